//! Requests that read, with the permission checks that both APIs use.

use node::Root;
use node::meta::Freshness;
use node::objects::s3;
use protocol::dag::ByteRange;
use protocol::metadata::s3::{Assembly, query};
use protocol::metadata::{Principal, Source};
use protocol::{Cid, Fault};

use crate::sim::properties::Property;
use crate::sim::scenario::storage::client::Client;

pub(super) async fn read_object(mut client: Client) -> Result<(), Fault> {
    let (user, (name, _)) = (client.user()?, client.version()?);
    let (reader, wanted) = (user.clone(), name.clone());
    let read = move |state: &dyn Source| {
        let Some(principal) = Principal::named(state, &reader)? else { return Ok(None) };
        if principal.bucket(state, &wanted.bucket)?.is_none() {
            return Ok(None);
        }
        query::find(state, &wanted.bucket, &wanted.key, None).map(Some)
    };
    let found = client.node.meta().read(Freshness::Latest, read).await?;
    let claim = format!("{user}'s permission to read {name:?} is {}", found.is_some());
    client.expect(Property::Permitted, &claim, |view| {
        view.may_read(&user, &name.bucket) == found.is_some()
    });
    let Some(newest) = found else { return Ok(()) };
    client.expect(Property::Named, &format!("{name:?} is {newest:?}"), |view| {
        view.versions(&name).first() == newest.as_ref()
    });
    let newest = client.pick(newest)?;
    let content = client.pick(newest.object.content)?;
    read_back(&client, content.root, content.size, newest.attributes.assembly).await
}

/// A restricted user reads content by its CID only if they pinned it or it is published.
pub(super) async fn read_by_cid(mut client: Client) -> Result<(), Fault> {
    let (user, (_, root)) = (client.user()?, client.pick(client.view.uploads.clone())?);
    let reader = user.clone();
    let read = move |state: &dyn Source| match Principal::named(state, &reader)? {
        Some(principal) => principal.may_read_root(state, &root),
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
        is_allowed == (view.is_unrestricted(&user) || is_pinned || is_published)
    });
    Ok(())
}

/// Downloads content, and then each of its parts as S3's `partNumber` does. Wrong bytes are a
/// violation. A failure is left to the caller.
pub(in crate::sim::scenario::storage) async fn read_back(
    client: &Client,
    root: Cid,
    size: u64,
    assembly: Option<Assembly>,
) -> Result<(), Fault> {
    let report_mismatch = |what| {
        client.ledger.record_violation(Property::Genuine, format!("{root} has the wrong {what}"))
    };
    let whole = download(client, root, ByteRange::default()).await?;
    let expected = client.ledger.content(&root);
    if whole.len() as u64 != size || expected.is_some_and(|expected| expected != whole) {
        report_mismatch("bytes");
    }
    let Some(assembly) = assembly else { return Ok(()) };
    let manifest = Box::pin(s3::manifest(client.node.objects(), assembly.manifest)).await?;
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
