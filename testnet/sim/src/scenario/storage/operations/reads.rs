//! Requests that read, with the permission checks that both APIs use.

use std::sync::Arc;

use node_peer::Root;
use node_peer::objects::s3;
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::s3::{Attributes, query};
use protocol_metadata::metadata::{Actor, Principal, Source};

use crate::properties::Property;
use crate::scenario::storage::Workload;
use crate::scenario::storage::client::Client;
use crate::scenario::storage::policy::Sender;

pub(super) const SEALED_READ: &str = "sealed part list read";

pub(super) async fn read_object(mut client: Client) -> Result<(), Fault> {
    let actor = match client.ledger.workload {
        Workload::Storage => client.anyone()?,
        Workload::Erasure => Actor::User(client.user()?),
    };
    let (name, _) = client.version()?;
    let (reader, wanted) = (client.sender(&actor).user.cloned(), name.clone());
    let context = Arc::clone(&client.context);
    let read = move |state: &dyn Source| {
        let (bucket, context) = (&wanted.bucket, Arc::clone(&context));
        let rights = match reader.as_ref().map(|user| Principal::named(state, user)).transpose()? {
            Some(Some(principal)) => principal.with_context(context).rights(state, bucket)?,
            Some(None) => None,
            None => Rights::of_anonymous(state, bucket, context)?,
        };
        let get = Operation::on_object(Action::GetObject, wanted.key.as_str());
        if !rights.is_some_and(|rights| rights.allows(&get)) {
            return Ok(None);
        }
        query::find(state, &wanted.bucket, &wanted.key, None).map(Some)
    };
    let found = client.node.meta().read(Freshness::Latest, read).await?;
    let claim = format!(
        "the permission of {:?} to read {name:?} is {}",
        client.sender(&actor),
        found.is_some()
    );
    client.expect(Property::Permitted, &claim, |view| {
        view.may_read(client.sender(&actor), &name) == found.is_some()
    });
    let Some(newest) = found else { return Ok(()) };
    client.expect(Property::Named, &format!("{name:?} is {newest:?}"), |view| {
        view.versions(&name).first() == newest.as_ref()
    });
    let newest = client.pick(newest)?;
    let content = client.pick(newest.object.content)?;
    read_back(&client, content.root, content.size, &newest.attributes).await
}

/// A user who is restricted or denied any read gets content by its CID only if they pinned it or it
/// is published.
pub(super) async fn read_by_cid(mut client: Client) -> Result<(), Fault> {
    let (user, (_, root)) = (client.user()?, client.pick(client.view.uploads.clone())?);
    let (reader, context) = (user.clone(), Arc::clone(&client.context));
    let read = move |state: &dyn Source| match Principal::named(state, &reader)? {
        Some(principal) => principal.with_context(Arc::clone(&context)).may_read_root(state, &root),
        None => Ok(false),
    };
    let is_allowed = client.node.meta().read(Freshness::Latest, read).await?;
    let claim = format!("{user}'s permission to read {root} is {is_allowed}");
    client.expect(Property::Permitted, &claim, |view| {
        let mut current = view.objects.values().filter_map(|versions| versions.first());
        let is_published = current.any(|version| {
            let content = version.object.content.as_ref();
            version.object.public && content.is_some_and(|content| content.root == root)
        });
        let is_pinned = view.pins.iter().any(|pin| pin.root == root && pin.user == user);
        let sender = Sender { user: Some(&user), context: &client.context };
        is_allowed == (view.may_read_any_cid(sender) || is_pinned || is_published)
    });
    Ok(())
}

/// Downloads content, and then each of its parts as S3's `partNumber` does. Wrong bytes are a
/// violation. A failure is left to the caller.
pub(in crate::scenario::storage) async fn read_back(
    client: &Client,
    root: Cid,
    size: u64,
    attributes: &Attributes,
) -> Result<(), Fault> {
    let report_mismatch = |what| {
        client.ledger.record_violation(Property::Genuine, format!("{root} has the wrong {what}"))
    };
    let whole = download(client, root, ByteRange::default()).await?;
    let expected = client.ledger.content(&root);
    if whole.len() as u64 != size || expected.is_some_and(|expected| expected != whole) {
        report_mismatch("bytes");
    }
    let Some(assembly) = attributes.assembly else { return Ok(()) };
    let objects = client.node.objects();
    let manifest = if attributes.sealed_key().is_some() {
        let sealed = Box::pin(s3::sealed_manifest(objects, assembly.manifest)).await?;
        client.ledger.count(SEALED_READ);
        sealed.parts
    } else {
        Box::pin(s3::manifest(objects, assembly.manifest)).await?
    };
    let mut joined = Vec::new();
    for part in manifest.0.iter().filter(|part| part.size > 0) {
        let start = joined.len() as u64;
        joined.extend(
            download(client, root, ByteRange { start, end: Some(start + part.size) }).await?,
        );
    }
    if manifest.0.len() != assembly.parts as usize || joined != whole {
        report_mismatch("parts");
    }
    Ok(())
}

async fn download(client: &Client, root: Cid, range: ByteRange) -> Result<Vec<u8>, Fault> {
    let mut download = Box::pin(client.node.download(Root::Named(root), range)).await?;
    let mut bytes = Vec::new();
    while let Some(piece) = download.next().await {
        bytes.extend_from_slice(&piece?);
    }
    Ok(bytes)
}
