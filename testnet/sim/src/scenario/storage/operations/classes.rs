//! Requests that change a bucket's class, and that read or extend content large enough to be coded.

use std::sync::Arc;

use protocol_base::{Codec, Fault, Kind};
use protocol_metadata::metadata::s3::Version;
use protocol_metadata::metadata::{Access, ClassOp, ObjectName, Op};

use super::reads::read_back;
use super::writes::append_to;
use crate::properties::Property;
use crate::scenario::holdings;
use crate::scenario::storage::client::Client;
use crate::scenario::storage::erasure::{CLASS_REFUSED, DECODED_READ};

/// Small clusters refuse the wider ones.
const CLASSES: [&str; 8] = ["replicated", "replicated", "2+1", "2+1", "2+1", "3+1", "2+2", "3+2"];

pub(super) async fn set_class(mut client: Client) -> Result<(), Fault> {
    let (bucket, class) = (client.bucket()?, client.pick(CLASSES)?);
    let class = class.parse().expect("the class is valid");
    let op = Op::Class(ClassOp::Set { bucket: bucket.clone(), class });
    let result = client.send(&bucket, Access::Manage, op).await;
    if result.as_ref().is_err_and(|fault| fault.kind == Kind::Conflict) {
        client.ledger.count(CLASS_REFUSED);
    }
    result?;
    client.expect(Property::Named, &format!("{bucket} has class {class}"), |view| {
        view.buckets.get(&bucket).is_some_and(|bucket| bucket.class == class)
    });
    Ok(())
}

fn large_version(client: &mut Client, bytes_min: u64) -> Result<(ObjectName, Version), Fault> {
    let view = Arc::clone(&client.view);
    let large = view.all_versions().filter(|(_, version)| version.object.size() >= bytes_min);
    client.pick(large).map(|(name, version)| (name.clone(), version.clone()))
}

/// Only a file of several leaves has one that an append keeps.
pub(super) async fn append_to_large(mut client: Client) -> Result<(), Fault> {
    let (name, _) = large_version(&mut client, 256 << 10)?;
    append_to(client, name).await
}

/// Faults can make content unavailable, but no conversion makes it look absent or lost.
pub(super) async fn read_large(mut client: Client) -> Result<(), Fault> {
    let (name, version) = large_version(&mut client, 128 << 10)?;
    let content = client.pick(version.object.content)?;
    let (root, size, ledger) = (content.root, content.size, &client.ledger);
    let outage_reads = || -> u64 {
        ledger.cluster().hosts().iter().map(|host| host.machine.device().outage_reads()).sum()
    };
    let outage_reads_before = outage_reads();
    let result = read_back(&client, root, size, &version.attributes).await;
    let view = ledger.view();
    let current =
        view.version(&name, version.object.version).and_then(|it| it.object.content.as_ref());
    match &result {
        Ok(()) => {
            let cluster = ledger.cluster();
            let mut blocks = holdings::blocks(&cluster, root, size).unwrap_or_default().into_keys();
            if blocks.any(|cid| {
                cid.codec() == Codec::Raw && holdings::holders(&cluster, &cid).is_empty()
            }) {
                ledger.count(DECODED_READ);
            }
        }
        // The disks did return corrupt data during this read. The final checks demand the content back.
        Err(fault) if fault.kind == Kind::Corrupt && outage_reads() != outage_reads_before => {}
        // After a recovery, the holders may not have rejoined yet.
        Err(fault)
            if matches!(fault.kind, Kind::NotFound | Kind::Corrupt) && !view.is_recovered =>
        {
            if current.is_some_and(|content| content.root == root) {
                ledger
                    .record_violation(Property::Readable, format!("{name:?} looked lost: {fault}"));
            }
        }
        Err(_) => {}
    }
    result
}
