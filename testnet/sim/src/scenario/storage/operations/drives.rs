//! The requests of a mounted drive: editors' saves, late edits, and renames of files and folders.

use std::sync::Arc;

use bytes::Bytes;
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::share::{NewShare, Scope, ShareOp, ShareSecret};
use protocol_metadata::metadata::trash::late_edit::EditBase;
use protocol_metadata::metadata::trash::{TrashOp, renamed_folder};
use protocol_metadata::metadata::{
    Access, Actor, Content, ContentType, Label, ObjectKey, ObjectName, Op, Precondition, Source,
    query,
};
use protocol_samples::ops;

use crate::properties::Property;
use crate::scenario::storage::client::Client;
use crate::scenario::storage::view::DESKTOP_TRASH;

#[derive(Clone, Copy)]
enum SaveStep {
    MakeBackup,
    DeleteBackup,
    Delete,
    WriteEmpty,
    Write,
    ReplaceWithTemporary,
}

/// Saves a file in one of the orders that editors use. Faults and other clients interrupt it.
pub(super) async fn save(mut client: Client) -> Result<(), Fault> {
    use SaveStep::{Delete, DeleteBackup, MakeBackup, ReplaceWithTemporary, Write, WriteEmpty};

    Arc::make_mut(&mut client.context).mark_from_drive();
    let (document, _) = client.version()?;
    let backup = with_key(&document, &format!("{}~", document.key));
    let temporary = with_key(&document, "save.tmp");
    let actor = client.actor(&document.bucket, Access::Write)?;
    let bytes = client.content();
    for step in client.pick([
        &[WriteEmpty, Write, Write][..],
        &[Delete, Write],
        &[MakeBackup, WriteEmpty, DeleteBackup, Write],
        &[MakeBackup, ReplaceWithTemporary, DeleteBackup],
    ])? {
        match step {
            MakeBackup => rename(&client, &actor, &document, &backup).await?,
            DeleteBackup => delete(&client, &actor, &backup).await?,
            Delete => delete(&client, &actor, &document).await?,
            WriteEmpty => write(&client, &actor, &document, Bytes::new()).await?,
            Write => write(&client, &actor, &document, bytes.clone()).await?,
            ReplaceWithTemporary => {
                write(&client, &actor, &temporary, bytes.clone()).await?;
                rename(&client, &actor, &temporary, &document).await?;
            }
        }
    }
    Ok(())
}

/// Sends an edit of a file that was deleted meanwhile, often after its folder was linked.
pub(super) async fn edit_late(mut client: Client) -> Result<(), Fault> {
    let (name, base) = client.version()?;
    let actor = client.actor(&name.bucket, Access::Write)?;
    delete(&client, &actor, &name).await?;
    if client.one_in(2) {
        let folder = name.key.as_str().trim_end_matches(|it| it != '/');
        let link = NewShare {
            secret: ShareSecret(u128::from(client.prng.below(u64::MAX)).to_be_bytes()),
            bucket: name.bucket.clone(),
            scope: Scope::Folder(folder.to_owned()),
            label: Label::default(),
            ttl_ms: None,
            password: None,
        };
        client.commit(actor.clone(), Op::Share(ShareOp::Create(Box::new(link))), None).await?;
    }
    let base = EditBase { key: name.key.clone(), version: base.object.version };
    Arc::make_mut(&mut client.context).set_edit_base(&base);
    let bytes = client.content();
    write(&client, &actor, &name, bytes).await
}

/// Renames the file or folder of a link, or moves it into or out of a desktop's trash.
pub(super) async fn rename_shared(mut client: Client) -> Result<(), Fault> {
    let view = Arc::clone(&client.view);
    let share = client.pick(view.shares.values().filter(|it| !it.scope.key().is_empty()))?;
    let from = share.scope.key();
    let prefix = if share.id.is_multiple_of(3) { DESKTOP_TRASH } else { "moved-" };
    let to = from.strip_prefix(prefix).map_or_else(|| format!("{prefix}{from}"), str::to_owned);
    let actor = client.actor(&share.bucket, Access::Write)?;
    for name in view.objects.keys().filter(|it| it.bucket == share.bucket) {
        if let Some(rest) = name.key.as_str().strip_prefix(from)
            && view.root(name).is_some()
        {
            rename(&client, &actor, name, &with_key(name, &format!("{to}{rest}"))).await?;
        }
    }
    if from.ends_with('/') {
        let op = ShareOp::Follow { id: share.id, from: from.to_owned(), to: Some(to) };
        client.commit(actor, Op::Share(op), None).await?;
    }
    Ok(())
}

/// Renames a folder, and asks where it went. Succeeds only if the cluster has recorded the rename.
pub(super) async fn rename_folder(mut client: Client) -> Result<(), Fault> {
    const REPORTED: &str = "renamed-";

    let view = Arc::clone(&client.view);
    let files = || view.objects.keys().filter(|it| view.root(it).is_some());
    let file = client.pick(files().filter(|it| it.key.as_str().contains('/')))?;
    let from = file.key.as_str().trim_end_matches(|it| it != '/').to_owned();
    let prefix = if client.one_in(4) { "unreported-" } else { REPORTED };
    let to = from.strip_prefix(prefix).map_or_else(|| format!("{prefix}{from}"), str::to_owned);
    let (bucket, actor) = (file.bucket.clone(), client.actor(&file.bucket, Access::Write)?);
    for name in files().filter(|it| it.bucket == bucket) {
        if let Some(rest) = name.key.as_str().strip_prefix(&from) {
            rename(&client, &actor, name, &with_key(name, &format!("{to}{rest}"))).await?;
        }
    }
    if prefix == REPORTED {
        let [from, to] = [&from, &to].map(|key| with_key(file, key).key);
        let op = TrashOp::ReportRename { bucket: bucket.clone(), from, to };
        client.commit(actor, Op::Trash(op), None).await?;
    }
    let member = EditBase { key: file.key.clone(), version: view.versions(file)[0].object.version };
    let folder = from.clone();
    let read = move |state: &dyn Source| match query::bucket(state, &bucket)? {
        Some(bucket) => renamed_folder::new_name(state, &bucket, &folder, &member, None),
        None => Ok(None),
    };
    let found = client.node.meta().read(Freshness::Latest, read).await?;
    let found = client.pick(found)?;
    client.expect(Property::Named, &format!("{from} was renamed to {found}"), |view| {
        let inside =
            |it: &&ObjectName| it.bucket == file.bucket && it.key.as_str().starts_with(&found);
        found.trim_start_matches(REPORTED) == from.trim_start_matches(REPORTED)
            && view.objects.keys().filter(inside).any(|it| view.root(it).is_some())
    });
    Ok(())
}

pub(super) fn with_key(name: &ObjectName, key: &str) -> ObjectName {
    ObjectName { bucket: name.bucket.clone(), key: ObjectKey::new(key).expect("the key is valid") }
}

pub(super) async fn write(
    client: &Client,
    actor: &Actor,
    name: &ObjectName,
    bytes: Bytes,
) -> Result<(), Fault> {
    let staged = client.stage(bytes).await?;
    let op = ops::put(
        name.bucket.clone(),
        name.key.clone(),
        Content {
            root: staged.root(),
            size: staged.size(),
            content_type: ContentType::default(),
            upload: staged.owner(),
        },
    );
    client.commit(actor.clone(), op, Some(staged)).await.map(drop)
}

pub(super) async fn rename(
    client: &Client,
    actor: &Actor,
    from: &ObjectName,
    to: &ObjectName,
) -> Result<(), Fault> {
    let op = ops::rename(from.clone(), to.clone());
    client.commit(actor.clone(), op, None).await.map(drop)
}

pub(super) async fn delete(client: &Client, actor: &Actor, name: &ObjectName) -> Result<(), Fault> {
    let ObjectName { bucket, key } = name.clone();
    let op = Op::Delete { bucket, key, precondition: Precondition::default() };
    client.commit(actor.clone(), op, None).await.map(drop)
}
