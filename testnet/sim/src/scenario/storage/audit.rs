//! Checks that, once the faults stop, garbage collection frees all garbage and nothing else.

use std::collections::BTreeMap;
use std::time::Duration;

use node_services::meta::Freshness;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_metadata::metadata::s3::{Attributes, Condition, S3Op};
use protocol_metadata::metadata::{Actor, BucketSetting, Op, SettingOp, UserName};

use super::client::Client;
use super::incidents::Site;
use super::operations::reads::read_back;
use super::view::View;
use super::{Workload, erasure};
use crate::properties::Property;
use crate::scenario::cluster::Host;
use crate::scenario::garbage;

const TIMEOUT: Duration = Duration::from_secs(30);

/// How often a request is tried, and the pause between tries. Together they exceed the time that a
/// cluster may take to heal.
const ATTEMPTS: usize = 30;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The content of an upload, as a listing describes it.
struct ListedUpload {
    owner: String,
    root: Cid,
    size: u64,
    attributes: Attributes,
    /// The command that removes the listed entry.
    removal: Op,
}

pub(super) async fn run(site: &mut Site) {
    site.correct_clocks();
    site.rejoin(0).await;
    site.resume_collection().await;
    remove_unrecoverable(site).await;
    if site.ledger.workload == Workload::Erasure {
        erasure::settle(site).await;
    }
    let ledger = &site.ledger;
    let found = garbage::find(&site.cluster).await;
    // A peer keeps what may belong to a damaged object, and a lock can prevent its removal.
    if let Some(detail) = found.filter(|_| !ledger.is_damaged()) {
        ledger.record_violation(Property::Collected, detail);
    }
    for host in site.machines() {
        if let Err(fault) = retry(site, &host, compare_metadata).await {
            site.ledger.record_violation(
                Property::Heals,
                format!("n{} cannot list: {fault}", host.number),
            );
        }
    }
    let uploads: BTreeMap<OwnerId, ListedUpload> =
        listed(&site.ledger.view()).into_iter().collect();
    for (upload, ListedUpload { owner, root, size, attributes, .. }) in uploads {
        let read = async move |client: Client| {
            // A lifecycle rule may have removed it since.
            if client.ledger.is_unrecoverable(upload) || !client.view.uploads.contains_key(&upload)
            {
                return Ok(());
            }
            read_back(&client, root, size, &attributes).await
        };
        let host = site.any_member();
        if let Err(fault) = retry(site, &host, read).await {
            let detail = format!("{owner}, upload {upload}, is unreadable: {fault}");
            return site.ledger.record_violation(Property::Kept, detail);
        }
    }
}

/// Deletes recovered entries whose blocks were already freed, as the manual advises.
async fn remove_unrecoverable(site: &mut Site) {
    if !site.ledger.is_damaged() {
        return;
    }
    let view = site.ledger.view();
    // A policy could deny the removals.
    let guarded = view.buckets.iter().filter(|(_, bucket)| !bucket.access.policy.is_empty());
    let mut removals: Vec<Op> = guarded
        .map(|(name, _)| {
            Op::Setting(SettingOp::Bucket {
                name: name.clone(),
                setting: BucketSetting::Policy(None),
            })
        })
        .collect();
    let lost =
        listed(&view).into_iter().filter(|(upload, _)| site.ledger.is_unrecoverable(*upload));
    removals.extend(lost.map(|(_, listed)| listed.removal));
    for removal in removals {
        let remove = async move |client: Client| match client
            .commit(Actor::User(UserName::admin()), removal, None)
            .await
        {
            Err(fault) if fault.kind == Kind::Unavailable => Err(fault),
            Ok(_) | Err(_) => Ok(()),
        };
        let host = site.any_member();
        drop(retry(site, &host, remove).await);
    }
}

async fn compare_metadata(client: Client) -> Result<(), Fault> {
    let listed = client.node.meta().read(Freshness::Latest, View::read).await?;
    client.expect(Property::Agreed, "a peer's metadata matches the log", |view| *view == listed);
    Ok(())
}

/// Returns every pin, part and version.
fn listed(view: &View) -> Vec<(OwnerId, ListedUpload)> {
    let mut all = Vec::new();
    for pin in &view.pins {
        let (owner, root, size) = (format!("the pin of {}", pin.user), pin.root, pin.size);
        let removal = Op::Unpin { root };
        all.push((
            pin.upload,
            ListedUpload { owner, root, size, attributes: Attributes::default(), removal },
        ));
    }
    for (id, upload) in &view.multiparts {
        for part in &upload.parts {
            let (owner, root, size) = (format!("a part of upload {id}"), part.root, part.size);
            let removal = Op::S3(S3Op::AbortMultipart { name: upload.name.clone(), id: *id });
            all.push((
                part.upload,
                ListedUpload { owner, root, size, attributes: Attributes::default(), removal },
            ));
        }
    }
    for (name, version) in view.all_versions() {
        let Some(content) = &version.object.content else { continue };
        let (id, condition) = (Some(version.id()), Condition::default());
        let listed = ListedUpload {
            owner: format!("version {} of {name:?}", version.object.version),
            root: content.root,
            size: content.size,
            attributes: version.attributes.clone(),
            removal: Op::S3(S3Op::Delete {
                name: name.clone(),
                version: id,
                condition,
                bypass: true,
            }),
        };
        all.push((content.upload, listed));
    }
    all
}

/// Sends a request until it succeeds, and otherwise returns its last error.
async fn retry<F>(
    site: &mut Site,
    host: &Host,
    request: impl FnOnce(Client) -> F + Clone,
) -> Result<(), Fault>
where
    F: Future<Output = Result<(), Fault>> + Send + 'static,
{
    let mut last = Fault::new(Kind::Unavailable, "the peer did not respond");
    for _ in 0..ATTEMPTS {
        let (request, prng) = (request.clone(), site.prng.fork());
        match host.call(TIMEOUT, |node| request(Client::new(node, &site.ledger, prng))).await {
            Some(Ok(())) => return Ok(()),
            Some(Err(fault)) => last = fault,
            None => {}
        }
        site.run_for(RETRY_INTERVAL).await;
    }
    Err(last)
}
