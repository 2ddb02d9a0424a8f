//! Operations on whole folders, which race with writes, revocations, stops and each other.

use std::sync::Arc;
use std::time::Duration;

use node_peer::objects::folders::{self, Begun, FolderCall};
use node_peer::objects::new_request;
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::folders::record::{Ending, FolderOperation};
use protocol_metadata::metadata::folders::{Folder, FolderAction, FolderOp, FolderRequest, Merge};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, ObjectName, Op, Precondition, Principal, UserName,
};

use super::drives::with_key;
use crate::properties::Property;
use crate::scenario::storage::client::{Client, no_target};
use crate::scenario::storage::view::View;

const WAIT: Duration = Duration::from_secs(10);

/// The longest delay of a competing request, which is about the time that an operation takes.
const RACE_MS_MAX: u64 = 30;

/// Draws an operation on the folder of `file`.
fn draw_request(client: &mut Client, file: &ObjectName) -> Result<FolderRequest, Fault> {
    let prefix = file.key.as_str().trim_end_matches(|it| it != '/');
    let folder = Folder { bucket: file.bucket.clone(), prefix: prefix.to_owned() };
    // These are the names that `drives::rename_folder` expects in the record of a rename.
    let renamed =
        prefix.strip_prefix("renamed-").map_or_else(|| format!("renamed-{prefix}"), str::to_owned);
    let to = match client.bucket()? {
        bucket if bucket != file.bucket && client.one_in(2) => {
            Folder { bucket, prefix: "logs/".into() }
        }
        _ => Folder { bucket: file.bucket.clone(), prefix: renamed },
    };
    let merge = client.pick([
        Merge::Never,
        Merge::Keep,
        Merge::Replace,
        Merge::Update,
        Merge::Overwrite,
    ])?;
    let action = match client.prng.below(8) {
        _ if client.view.root(file).is_none() && client.one_in(3) => FolderAction::Purge,
        _ if client.view.root(file).is_none() => {
            FolderAction::Restore { allows_new_readers: client.one_in(2) }
        }
        0..=3 if !prefix.is_empty() => FolderAction::Move { to, merge },
        4..=5 if !prefix.is_empty() => {
            FolderAction::Copy { to, merge, tags: None, content_type: None }
        }
        _ => FolderAction::Delete,
    };
    Ok(FolderRequest::new(folder, action))
}

async fn run(
    client: &Client,
    actor: &Actor,
    request: FolderRequest,
) -> Result<FolderOperation, Fault> {
    let meta = client.node.meta().for_client(&client.context);
    let sender = actor.clone();
    let principal = meta.read(Freshness::Latest, move |state| Principal::of_actor(state, &sender));
    let principal = principal.await?.ok_or_else(no_target)?;
    let principal = principal.with_context(Arc::clone(&client.context));
    let call = FolderCall { id: new_request(meta.env()), request, actor: actor.clone(), principal };
    let Begun::Recorded(id) = folders::begin(&meta, call.clone()).await? else {
        unreachable!("the cluster is at the latest level");
    };
    let operation = folders::wait(&meta, id, WAIT).await?;
    let again = folders::begin(&meta, call).await?;
    client.expect(
        Property::Named,
        &format!("the retry of operation {id} is {again:?}"),
        |_| matches!(again, Begun::Recorded(first) if first == id),
    );
    Ok(operation)
}

/// Runs an operation while another request changes its files or its user's rights, and sometimes undoes it.
pub(super) async fn change_folder(mut client: Client) -> Result<(), Fault> {
    let view = Arc::clone(&client.view);
    let in_folder = !client.one_in(6);
    let files = view.objects.keys().filter(|it| !in_folder || it.key.as_str().contains('/'));
    let file = client.pick(files)?.clone();
    let request = draw_request(&mut client, &file)?;
    let actor = client.actor(&file.bucket, Access::Write)?;
    let (admin, any) = (Actor::User(UserName::admin()), Precondition::default);
    let copy = |from: &ObjectName, to| Op::Copy {
        from: from.clone(),
        version: None,
        to,
        from_precondition: any(),
        to_precondition: any(),
        tags: None,
        content_type: None,
    };
    let sibling = with_key(&file, &format!("{}d", request.folder.prefix));
    if view.root(&file).is_some() && client.one_in(2) {
        client.commit(actor.clone(), copy(&file, sibling.clone()), None).await?;
    }
    let other = client.pick(view.objects.keys())?;
    let rival = match client.prng.below(8) {
        0..=2 => copy(other, client.pick([file.clone(), sibling])?),
        3..=4 => copy(other, request.new_name(&file.key).unwrap_or(sibling)),
        5 => Op::Access(AccessOp::Revoke { bucket: file.bucket.clone(), user: client.user()? }),
        6 => FolderOp::Begin { request: Box::new(draw_request(&mut client, &file)?), files: 0 }
            .into(),
        _ => FolderOp::Stop { id: client.node.meta().applied() + client.prng.below(2) }.into(),
    };
    let delay = Duration::from_millis(client.prng.below(RACE_MS_MAX));
    let race = async {
        client.node.env().sleep_until(client.node.env().now().after(delay)).await;
        client.commit(admin, rival, None).await
    };
    let (operation, _) = futures::future::join(run(&client, &actor, request.clone()), race).await;
    let operation = operation?;
    if operation.ending() == Some(&Ending::Finished)
        && operation.counts.refused == 0
        && matches!(request.action, FolderAction::Move { .. } | FolderAction::Delete)
    {
        let current = |view: &View, name| {
            view.root(name).and(view.versions(name).first()).map(|it| it.object.version)
        };
        for name in
            view.objects.keys().filter(|it| request.folder.contains(it) && view.root(it).is_some())
        {
            let claim = format!("operation {} took {name:?} away", operation.id);
            client
                .expect(Property::Named, &claim, |now| current(now, name) != current(&view, name));
        }
    }
    match operation.undo().ok().filter(|_| client.one_in(3)) {
        Some(undo) => run(&client, &actor, undo).await.map(drop),
        None => Ok(()),
    }
}
