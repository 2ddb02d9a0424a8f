//! Requests that create and revoke share links, and those of their visitors.

use std::sync::Arc;

use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::policy::PublicAccessBlock;
use protocol_metadata::metadata::s3::UserMetadata;
use protocol_metadata::metadata::share::{NewShare, Scope, ShareOp, ShareSecret, Volume, query};
use protocol_metadata::metadata::{
    Access, Actor, Content, ContentType, Label, ObjectName, Op, Source,
};

use crate::properties::Property;
use crate::scenario::storage::client::Client;
use crate::scenario::storage::view::{DESKTOP_TRASH, View};

pub(super) async fn create_share(mut client: Client) -> Result<(), Fault> {
    let (ObjectName { bucket, key }, _) = client.version()?;
    let prefix = client.pick(["", "logs/"])?.to_owned();
    let limit = Volume { bytes: client.pick([4 << 10, 1 << 20])?, files: client.pick(1..4)? };
    let (scope, needed) = match client.prng.below(5) {
        0 => (Scope::Folder(prefix), Access::Read),
        1 | 2 => (Scope::File(key), Access::Read),
        _ => (Scope::DropBox { prefix, limit }, Access::Write),
    };
    let mut secret = ShareSecret::default();
    client.node.env().fill_secret(&mut secret.0);
    let ttl_ms = client.pick([None, None, Some(2_000), Some(60_000)])?;
    let (actor, label) = (client.actor(&bucket, needed)?, Label::default());
    let is_fixed = matches!(scope, Scope::File(_)) && secret.0[0].is_multiple_of(2);
    let new = NewShare { secret, bucket, scope, label, ttl_ms, password: None };
    let created = client.commit(actor, Op::Share(ShareOp::create(new, is_fixed)), None).await?;
    client.expect(Property::Named, &format!("{created:?} is a link"), |view| {
        created.created_id().is_some_and(|id| view.shares.contains_key(&id))
    });
    Ok(())
}

pub(super) async fn revoke_share(mut client: Client) -> Result<(), Fault> {
    let (id, share) = client.pick(client.view.shares.clone())?;
    let user = if client.one_in(2) { share.creator } else { client.user()? };
    client.commit(Actor::User(user), Op::Share(ShareOp::Revoke { id }), None).await?;
    client.expect(Property::Named, &format!("link {id} is revoked"), |view| {
        !view.shares.contains_key(&id)
    });
    Ok(())
}

/// Skips the gateway's early checks, so that the commit must enforce the limits.
pub(super) async fn drop_file(mut client: Client) -> Result<(), Fault> {
    let view = Arc::clone(&client.view);
    let share = client.pick(view.shares.values().filter(|share| share.room().is_some()))?;
    let (name, bytes) = (client.pick(["a", "c", "logs"])?.to_owned(), client.content());
    let staged = client.stage(bytes).await?;
    let (root, size, upload) = (staged.root(), staged.size(), staged.owner());
    let content = Content { root, size, content_type: ContentType::default(), upload };
    let metadata = UserMetadata::new([("mtime".to_owned(), size.to_string())].into())?;
    let op = Op::Share(match client.one_in(2) {
        true => ShareOp::Receive { id: share.id, name, content },
        false => ShareOp::ReceiveWithMetadata { id: share.id, name, content, metadata },
    });
    client.commit(Actor::User(share.creator.clone()), op, Some(staged)).await?;
    client.expect(Property::Named, &format!("a dropped file has content {root}"), |view| {
        let mut contents = view.all_versions().filter_map(|(_, it)| it.object.content.as_ref());
        contents.any(|content| content.root == root)
    });
    Ok(())
}

/// Opens a file link as a gateway does. It must work exactly while its creator may share the file.
pub(super) async fn open_share(mut client: Client) -> Result<(), Fault> {
    let share = client.pick(client.view.shares.clone().into_values())?;
    let Scope::File(key) = share.scope.clone() else { return Ok(()) };
    let (context, now) = (Arc::clone(&client.context), client.node.env().wall());
    let secret = share.secret.expose();
    let read = move |state: &dyn Source| match query::by_secret(state, &secret)? {
        Some(share) => Ok((share.rights(state, &context, now)?.is_ok(), Some(share))),
        None => Ok((false, None)),
    };
    let (is_active, current) = client.node.meta().read(Freshness::Latest, read).await?;
    // The link may have followed its file or changed hands since the request began.
    let share = current.unwrap_or(share);
    let key = if let Scope::File(moved) = share.scope.clone() { moved } else { key };
    let (creator, name) =
        (Actor::User(share.creator.clone()), ObjectName { bucket: share.bucket.clone(), key });
    let may_work = |view: &View| {
        view.shares.contains_key(&share.id)
            && !view.ended_shares.contains(&share.id)
            && !name.key.as_str().starts_with(DESKTOP_TRASH)
            && share.expires.is_none_or(|expires| now < expires)
            && view.buckets[&name.bucket].access.block == PublicAccessBlock::default()
            && view.may_read_unshared(client.sender(&creator), &name)
    };
    // Without a grant, it depends on whether a policy or only the user's role allows the read.
    client.expect(Property::Permitted, &format!("{share:?} is active: {is_active}"), |view| {
        match is_active {
            true => may_work(view),
            false => {
                !may_work(view) || !view.has(client.sender(&creator), &name.bucket, Access::Read)
            }
        }
    });
    Ok(())
}
