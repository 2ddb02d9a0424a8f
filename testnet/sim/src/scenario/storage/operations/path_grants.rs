//! Requests that share files and folders with users and groups, use them, and take them away.

use std::sync::Arc;

use node_services::meta::Freshness;
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::handover::{Cursor, Holding, plan};
use protocol_metadata::metadata::path_grant::{PathGrant, PathGrantOp, Recipient};
use protocol_metadata::metadata::policy::{Action, Operation};
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, Grant, ObjectName, Op, Precondition, Principal, SettingOp, Source,
    UserName,
};

use super::drives::{delete, rename, with_key, write};
use super::settings::apply_policy;
use crate::properties::Property;
use crate::scenario::storage::checks::recipients::{given, held_by};
use crate::scenario::storage::client::Client;
use crate::scenario::storage::policy::{Rule, Sender, Verb, When, covers};

/// Draws an object that exists.
fn pick_file(client: &mut Client) -> Result<ObjectName, Fault> {
    let view = Arc::clone(&client.view);
    client.pick(view.objects.keys().filter(|name| view.root(name).is_some())).cloned()
}

/// Draws a grant that has files, and returns it with them.
fn pick_grant(client: &mut Client) -> Result<(PathGrant, Vec<ObjectName>), Fault> {
    let view = Arc::clone(&client.view);
    let with_files = view.path_grants.values().map(|grant| {
        let files = view.objects.keys().filter(|it| covers(grant, it) && view.root(it).is_some());
        (grant.clone(), files.cloned().collect::<Vec<_>>())
    });
    client.pick(with_files.filter(|(_, files)| !files.is_empty()))
}

/// Returns a command that shares a file or its folder.
fn give(client: &mut Client, file: &ObjectName, recipient: Recipient) -> Result<Op, Fault> {
    let ObjectName { bucket, key } = match file.key.as_str().rsplit_once('/') {
        Some((folder, _)) if !client.one_in(4) => with_key(file, &format!("{folder}/")),
        Some(_) | None => file.clone(),
    };
    let access = client.pick([Access::Read, Access::Write, Access::Write])?;
    Ok(PathGrantOp::Set { bucket, key, recipient, access }.into())
}

pub(super) async fn set_path_grant(mut client: Client) -> Result<(), Fault> {
    let file = pick_file(&mut client)?;
    let view = Arc::clone(&client.view);
    let users = view.users.keys().filter(|it| view.granted(it, &file.bucket) < Some(Access::Write));
    let groups = view.groups.keys().cloned().map(Recipient::Group);
    let recipient = client.pick(users.cloned().map(Recipient::User).chain(groups))?;
    let op = give(&mut client, &file, recipient)?;
    client.send(&file.bucket, Access::Write, op).await
}

pub(super) async fn revoke_path_grant(mut client: Client) -> Result<(), Fault> {
    let (grant, _) = pick_grant(&mut client)?;
    client.send(&grant.bucket, Access::Manage, PathGrantOp::Revoke { id: grant.id }.into()).await
}

pub(super) async fn hide_path_grant(mut client: Client) -> Result<(), Fault> {
    let (grant, _) = pick_grant(&mut client)?;
    let view = Arc::clone(&client.view);
    let user = client.pick(view.users.keys().filter(|it| view.receives(it, &grant)))?;
    let op = PathGrantOp::Hide { id: grant.id, is_hidden: !client.one_in(3) };
    client.commit(Actor::User(user.clone()), op.into(), None).await.map(drop)
}

/// Plans a handover and runs it. Some are interrupted.
pub(super) async fn hand_over(mut client: Client) -> Result<(), Fault> {
    let view = Arc::clone(&client.view);
    let holders = given(&view).map(|(user, _)| user).chain(view.pins.iter().map(|it| &it.user));
    let user = client.pick(holders.filter(|it| !view.is_admin(it)))?;
    let to = client.user()?;
    let leaving = user.clone();
    let read = move |state: &dyn Source| {
        let (mut holdings, mut next) = (Vec::new(), Some(Cursor::default()));
        while let Some(cursor) = next {
            let (page, rest) = plan(state, &leaving, &cursor)?;
            holdings.extend(page);
            next = rest;
        }
        Ok(holdings)
    };
    let holdings = client.node.meta().read(Freshness::Latest, read).await?;
    client.expect(Property::Kept, &format!("{user} has {holdings:?}"), |view| {
        holdings.iter().filter(|it| !matches!(it, Holding::Charges(_))).eq(&held_by(view, user))
    });
    for holding in holdings {
        let op = AccountOp::HandOver { user: user.clone(), to: to.clone(), holding };
        client.commit(Actor::User(UserName::admin()), op.into(), None).await?;
        if client.one_in(3) {
            break;
        }
    }
    Ok(())
}

/// Reads and changes a shared file as a recipient, who may not be allowed to.
pub(super) async fn use_path_grant(mut client: Client) -> Result<(), Fault> {
    let (grant, files) = pick_grant(&mut client)?;
    let file = client.pick(files)?;
    let user = match grant.recipient {
        Recipient::User(user) => user,
        Recipient::Group(_) => client.user()?,
    };
    let other = client.name()?;
    let sibling = with_key(&file, &format!("{}2", file.key));
    for name in [&file, &sibling] {
        check_read(&client, &user, name).await?;
    }
    let actor = Actor::User(user);
    let bytes = client.content();
    match client.prng.below(5) {
        0 => rename(&client, &actor, &file, &other).await,
        1 => rename(&client, &actor, &file, &sibling).await,
        2 => delete(&client, &actor, &file).await,
        _ => write(&client, &actor, &file, bytes).await,
    }
}

/// Has a recipient save a file, and move it to a folder of the same bucket that a policy opens to them.
pub(super) async fn leave_share(mut client: Client) -> Result<(), Fault> {
    let view = Arc::clone(&client.view);
    let bucket = pick_file(&mut client)?.bucket;
    let is_outsider = |user: &&UserName| {
        !view.reads_bucket(Sender { user: Some(user), context: &client.context }, &bucket)
    };
    let outsiders = Vec::from_iter(view.users.keys().filter(is_outsider).cloned());
    let user = client.pick(outsiders)?;
    let (owner, recipient) = (client.actor(&bucket, Access::Manage)?, Actor::User(user.clone()));
    let folder =
        ObjectName { bucket: bucket.clone(), key: "team/".parse().expect("the key is valid") };
    let file = with_key(&folder, "team/plan");
    let bytes = client.content();
    write(&client, &owner, &file, bytes).await?;
    let share = PathGrantOp::Set {
        bucket: bucket.clone(),
        key: folder.key,
        recipient: Recipient::User(user.clone()),
        access: Access::Write,
    };
    client.commit(owner, share.into(), None).await?;
    let bytes = client.content();
    write(&client, &recipient, &file, bytes).await?;
    let (verb, prefix) = (Verb::Write, "logs/".to_owned());
    let rule = Rule { is_deny: false, user: Some(user), verb, prefix, when: When::Always };
    apply_policy(&mut client, bucket, vec![rule]).await?;
    rename(&client, &recipient, &file, &with_key(&file, "logs/plan")).await
}

/// Renames a shared file or folder.
pub(super) async fn move_granted(mut client: Client) -> Result<(), Fault> {
    let (grant, files) = pick_grant(&mut client)?;
    let actor = client.actor(&grant.bucket, Access::Write)?;
    move_item(&client, &actor, grant, &files).await
}

async fn move_item(
    client: &Client,
    actor: &Actor,
    grant: PathGrant,
    files: &[ObjectName],
) -> Result<(), Fault> {
    for file in files {
        rename(client, actor, file, &with_key(file, &renamed(file.key.as_str()))).await?;
    }
    if grant.is_folder() {
        let to = Some(renamed(grant.key.as_str()));
        let op = PathGrantOp::Follow { bucket: grant.bucket, from: grant.key, to };
        client.commit(actor.clone(), op.into(), None).await?;
    }
    Ok(())
}

fn revert(name: ObjectName, to: WallTime) -> Op {
    Op::Trash(TrashOp::Revert { name, to, precondition: Precondition::default() })
}

/// Renames a shared file or folder, and undoes that with a restore.
pub(super) async fn undo_move(mut client: Client) -> Result<(), Fault> {
    let (grant, files) = pick_grant(&mut client)?;
    let actor = client.actor(&grant.bucket, Access::Write)?;
    let to = client.ledger.timeline().times().last().unwrap_or_default();
    let id = grant.id;
    move_item(&client, &actor, grant, &files).await?;
    for file in files {
        let moved = with_key(&file, &renamed(file.key.as_str()));
        client.commit(actor.clone(), revert(file, to), None).await?;
        client.commit(actor.clone(), revert(moved, to), None).await?;
    }
    client.commit(actor, Op::Share(ShareOp::Return { id, to }), None).await.map(drop)
}

/// Renames a file, shares a new one of that name, and restores the first.
pub(super) async fn reuse_name(mut client: Client) -> Result<(), Fault> {
    let file = pick_file(&mut client)?;
    let actor = client.actor(&file.bucket, Access::Manage)?;
    let to = client.ledger.timeline().times().last().unwrap_or_default();
    let recipient = Recipient::User(client.user()?);
    let share = give(&mut client, &file, recipient)?;
    let bytes = client.content();
    rename(&client, &actor, &file, &with_key(&file, &renamed(file.key.as_str()))).await?;
    write(&client, &actor, &file, bytes).await?;
    client.commit(actor.clone(), share, None).await?;
    client.commit(actor, revert(file, to), None).await.map(drop)
}

/// Reports that another file or folder is taking a shared name.
pub(super) async fn replace_granted(mut client: Client) -> Result<(), Fault> {
    let (PathGrant { bucket, key, .. }, _) = pick_grant(&mut client)?;
    let name = ObjectName { bucket: bucket.clone(), key };
    client.send(&bucket, Access::Write, Op::Share(ShareOp::End { name, drop_box: None })).await
}

fn renamed(key: &str) -> String {
    key.strip_prefix("moved-").map_or_else(|| format!("moved-{key}"), str::to_owned)
}

/// Deletes a shared file, and then restores it or gives its name to another.
pub(super) async fn delete_granted(mut client: Client) -> Result<(), Fault> {
    let (grant, files) = pick_grant(&mut client)?;
    let name = client.pick(files)?;
    let actor = client.actor(&grant.bucket, Access::Write)?;
    delete(&client, &actor, &name).await?;
    if client.one_in(2) {
        let bytes = client.content();
        return write(&client, &actor, &name, bytes).await;
    }
    let version = client.view.versions(&name)[0].object.version;
    client.commit(actor, Op::Trash(TrashOp::Undelete { name, version }), None).await.map(drop)
}

/// Creates a user who receives a share, gives one and gets a home, and removes the user again.
pub(super) async fn remove_sharing_user(mut client: Client) -> Result<(), Fault> {
    let name = UserName::new("intern").expect("the name is valid");
    let admin = Actor::User(UserName::admin());
    let intern = Actor::User(name.clone());
    let file = pick_file(&mut client)?;
    if !client.view.users.contains_key(&name) {
        let colleague = Recipient::User(client.user()?);
        let grant =
            Grant { bucket: file.bucket.clone(), user: name.clone(), access: Access::Write };
        let steps = vec![
            (admin.clone(), Op::Access(AccessOp::CreateRestrictedUser { name: name.clone() })),
            (intern.clone(), Op::Setting(SettingOp::CreateHome)),
            (admin.clone(), give(&mut client, &file, Recipient::User(name.clone()))?),
            (admin.clone(), Op::Access(AccessOp::Grant(grant))),
            (intern, give(&mut client, &file, colleague)?),
        ];
        for (actor, op) in steps {
            client.commit(actor, op, None).await?;
        }
    }
    client.commit(admin, Op::RemoveUser { name }, None).await.map(drop)
}

/// Compares the permission check of a peer with the model.
async fn check_read(client: &Client, user: &UserName, name: &ObjectName) -> Result<(), Fault> {
    let reader = user.clone();
    let ObjectName { bucket, key } = name.clone();
    let context = Arc::clone(&client.context);
    let read = move |state: &dyn Source| {
        let Some(principal) = Principal::named(state, &reader)? else { return Ok(None) };
        let rights = principal.with_context(Arc::clone(&context)).rights(state, &bucket)?;
        Ok(rights.map(|it| it.allows(&Operation::on_object(Action::GetObject, key.as_str()))))
    };
    if let Some(is_allowed) = client.node.meta().read(Freshness::Latest, read).await? {
        let sender = Sender { user: Some(user), context: &client.context };
        let claim = format!("the permission of {sender:?} to read {name:?} is {is_allowed}");
        client
            .expect(Property::Permitted, &claim, |view| view.may_read(sender, name) == is_allowed);
    }
    Ok(())
}
