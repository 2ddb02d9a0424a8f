//! Requests that create versions and pins.

use std::sync::Arc;

use bytes::Bytes;
use node_peer::UploadOptions;
use node_peer::objects::s3::Staged;
use node_peer::objects::{
    Base, Change, Description, EditAt, begin_upload, edit_object, end_upload, put_object, refer,
    upload_part_for,
};
use protocol_base::{Cid, Fault, OwnerId};
use protocol_metadata::metadata::s3::{Attributes, Condition, NewObject, Origin, PutObject, S3Op};
use protocol_metadata::metadata::{Access, Actor, Content, ObjectName, Op, Precondition, Tags};
use protocol_samples::ops;

use super::versions::retention;
use crate::properties::Property;
use crate::scenario::requests::new_request;
use crate::scenario::storage::Workload;
use crate::scenario::storage::client::{Client, body};

fn change(client: &mut Client, name: &ObjectName) -> Result<Change, Fault> {
    Ok(Change {
        actor: client.actor(&name.bucket, Access::Write)?,
        request: new_request(client.node.env()),
        name: name.clone(),
        precondition: Precondition::default(),
    })
}

/// Checks that an acknowledged write took effect.
fn expect_current(client: &Client, name: &ObjectName, root: Cid) {
    client.expect(Property::Named, &format!("{name:?} has content {root}"), |view| {
        let newest = view.versions(name).first().and_then(|it| it.object.content.as_ref());
        newest.is_some_and(|content| content.root == root)
    });
}

pub(super) async fn native_put(mut client: Client) -> Result<(), Fault> {
    let name = client.name()?;
    put_to(&mut client, &name).await
}

pub(super) async fn put_to(client: &mut Client, name: &ObjectName) -> Result<(), Fault> {
    let bytes = client.content();
    let (change, options) = (change(client, name)?, UploadOptions::default());
    let (objects, description) = (client.objects(), Description::default());
    let written = put_object(&objects, change, description, body(bytes.clone()), options).await?;
    client.ledger.record_content(written.root, bytes);
    expect_current(client, name, written.root);
    Ok(())
}

pub(super) async fn append(mut client: Client) -> Result<(), Fault> {
    let (name, _) = client.version()?;
    append_to(client, name).await
}

pub(super) async fn append_to(mut client: Client, name: ObjectName) -> Result<(), Fault> {
    let bytes = client.content();
    let (change, options) = (change(&mut client, &name)?, UploadOptions::default());
    let actor = change.actor.clone();
    let written = edit_object(&client.objects(), change, EditAt::End, body(bytes), options).await?;
    client.expect(Property::Permitted, &format!("{actor:?} may read {name:?}"), |view| {
        view.may_read(client.sender(&actor), &name)
    });
    expect_current(&client, &name, written.root);
    Ok(())
}

/// Draws the metadata of an S3 object, which may have a customer key, and may ask for a lock where
/// the bucket allows that. Only the S3 front end encrypts, so the sealed key is any text.
pub(super) fn new_object(client: &mut Client, name: &ObjectName) -> Result<NewObject, Fault> {
    let mut object = NewObject::default();
    if client.ledger.workload == Workload::Storage && client.one_in(4) {
        let sealed = client.prng.next_u64().to_string();
        object.attributes.headers.insert(Attributes::SEALED_KEY.to_owned(), sealed);
    }
    if client.view.buckets.get(&name.bucket).is_some_and(|bucket| bucket.config.object_lock) {
        object.attributes.retention = Some(retention(client)?).filter(|_| client.one_in(2));
        object.attributes.legal_hold = client.one_in(6);
    }
    Ok(object)
}

pub(super) fn put_of(
    name: ObjectName,
    (root, size, upload): (Cid, u64, OwnerId),
    object: NewObject,
    origin: Origin,
) -> PutObject {
    PutObject { name, root, size, upload, object, condition: Condition::default(), origin }
}

pub(super) async fn commit_put(
    client: &mut Client,
    put: PutObject,
    staged: Option<Staged>,
) -> Result<(), Fault> {
    let (name, root) = (put.name.clone(), put.root);
    let actor = client.actor(&name.bucket, Access::Write)?;
    client.commit(actor, Op::S3(S3Op::Put(Box::new(put))), staged).await?;
    expect_current(client, &name, root);
    Ok(())
}

async fn put_bytes(client: &mut Client, name: ObjectName, bytes: Bytes) -> Result<(), Fault> {
    let object = new_object(client, &name)?;
    let staged = client.stage_for(&name.bucket, bytes).await?;
    let put = put_of(name, (staged.root(), staged.size(), staged.owner()), object, Origin::Body);
    commit_put(client, put, Some(staged)).await
}

pub(super) async fn s3_put(mut client: Client) -> Result<(), Fault> {
    let (name, bytes) = (client.name()?, client.content());
    put_bytes(&mut client, name, bytes).await
}

/// Uploads a bucket's current objects unchanged, as a backup program does.
pub(super) async fn upload_again(mut client: Client) -> Result<(), Fault> {
    let (view, bucket) = (Arc::clone(&client.view), client.bucket()?);
    for (name, versions) in &view.objects {
        let content = versions.first().and_then(|newest| newest.object.content.as_ref());
        let bytes = content.and_then(|content| client.ledger.content(&content.root));
        if let Some(bytes) = bytes.filter(|_| name.bucket == bucket) {
            put_bytes(&mut client, name.clone(), bytes).await?;
        }
    }
    Ok(())
}

pub(super) async fn native_copy(mut client: Client) -> Result<(), Fault> {
    let ((from, source), to) = (client.version()?, client.name()?);
    let op = Op::Copy {
        from,
        version: client.one_in(2).then_some(source.object.version),
        to: to.clone(),
        from_precondition: Precondition::default(),
        to_precondition: Precondition::default(),
        tags: None,
        content_type: None,
    };
    client.send(&to.bucket, Access::Write, op).await
}

pub(super) async fn s3_copy(mut client: Client) -> Result<(), Fault> {
    let ((from, source), to) = (client.version()?, client.name()?);
    let content = client.pick(source.object.content)?;
    let origin = Origin::Copy { name: from, version: source.object.version, is_current: false };
    let object = NewObject { attributes: source.attributes.inherited(), ..NewObject::default() };
    let put = put_of(to, (content.root, content.size, content.upload), object, origin);
    commit_put(&mut client, put, None).await
}

/// Commits an upload that sends no block and takes them all from a stored version, as a sync does
/// after a rename. That version may be deleted and collected meanwhile.
pub(super) async fn reuse_blocks(mut client: Client) -> Result<(), Fault> {
    let ((from, source), to) = (client.version()?, client.name()?);
    let content = client.pick(source.object.content)?;
    let (root, size) = (content.root, content.size);
    let Change { actor, request, precondition, .. } = change(&mut client, &to)?;
    let base = client.view.may_read(client.sender(&actor), &from).then_some(Base { root, size });
    let objects = client.objects();
    let (upload, _) = begin_upload(&objects, actor.clone()).await?;
    let op = Op::Put {
        bucket: to.bucket.clone(),
        key: to.key.clone(),
        content: Content { upload, ..content },
        tags: Tags::default(),
        public: false,
        precondition,
        create_bucket: false,
    };
    let result = Box::pin(refer(&objects, actor.clone(), request, op, base)).await;
    if result.is_ok() {
        expect_current(&client, &to, root);
    }
    end_upload(&objects, actor, upload).await?;
    result.map(drop)
}

/// Stores content under a lease and commits it in another request, as the CLI and the console do.
pub(super) async fn leased_put(mut client: Client) -> Result<(), Fault> {
    let name = client.name()?;
    let bytes = client.content();
    let Change { actor, request, precondition, .. } = change(&mut client, &name)?;
    let objects = client.objects();
    let (upload, _) = begin_upload(&objects, actor.clone()).await?;
    let bucket = Some(name.bucket.clone());
    let options = UploadOptions::default();
    let part = upload_part_for(&objects, &actor, upload, bucket, body(bytes.clone()), options);
    let root = Box::pin(part).await?.root;
    client.ledger.record_content(root.cid, bytes);
    let op = Op::Put {
        bucket: name.bucket.clone(),
        key: name.key.clone(),
        content: Content {
            root: root.cid,
            size: root.size,
            content_type: Default::default(),
            upload,
        },
        tags: Tags::default(),
        public: false,
        precondition,
        create_bucket: false,
    };
    let result = Box::pin(refer(&objects, actor.clone(), request, op, None)).await;
    if result.is_ok() {
        expect_current(&client, &name, root.cid);
    }
    end_upload(&objects, actor, upload).await?;
    result.map(drop)
}

pub(super) async fn rename(mut client: Client) -> Result<(), Fault> {
    let ((from, _), to) = (client.version()?, client.name()?);
    let op = ops::rename(from, to.clone());
    client.send(&to.bucket, Access::Write, op).await
}

pub(super) async fn restore(mut client: Client) -> Result<(), Fault> {
    let (ObjectName { bucket, key }, old) = client.version()?;
    let (version, precondition) = (old.object.version, Precondition::default());
    let op = Op::Restore { bucket: bucket.clone(), key, version, precondition };
    client.send(&bucket, Access::Write, op).await
}

pub(super) async fn pin(mut client: Client) -> Result<(), Fault> {
    let (user, bytes) = (client.user()?, client.content());
    let (actor, request) = (Actor::User(user.clone()), new_request(client.node.env()));
    let pin =
        client.node.pin_content(actor, request, body(bytes.clone()), UploadOptions::default());
    let root = pin.await?.root.cid;
    client.ledger.record_content(root, bytes);
    client.expect(Property::Named, &format!("{user} pinned {root}"), |view| {
        view.pins.iter().any(|pin| pin.root == root && pin.user == user)
    });
    Ok(())
}

pub(super) async fn unpin(mut client: Client) -> Result<(), Fault> {
    let pin = client.pick(client.view.pins.clone())?;
    let user = if client.one_in(2) { pin.user } else { client.user()? };
    client.commit(Actor::User(user), Op::Unpin { root: pin.root }, None).await.map(drop)
}
