//! `shoal follow`: manages the copies of other clusters' folders, which the peers keep current.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output::{self, bytes_text};
use cli_base::target::{RemotePath, segment, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{AddFollow, FollowInfo, FollowList, FollowState, SetFollow};
use protocol_base::{Fault, Kind};
use reqwest::Method;

use crate::args::friend::FollowCommand;
use crate::common::{audience, suggest};
use crate::paths::{Resolver, Use};
use crate::render::listing;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn run(
    paths: &Resolver<'_>,
    command: &FollowCommand,
    json: bool,
) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let request = match command {
        FollowCommand::Add { from, to, max_size, publish, audience, adopt, delete, .. } => {
            let origin = split_cluster(&from.bucket).filter(|(_, bucket)| !bucket.is_empty());
            let Some((cluster, bucket)) = origin else {
                let detail = format!(
                    "cannot follow {from}: expected NAME:BUCKET/PREFIX, such as ann:photos/2024"
                );
                return Err(Fault::new(Kind::Invalid, detail).into());
            };
            let to = paths.lasting(to, Use::WriteFolder).await?;
            if *publish {
                audience::settle(endpoints, *audience, async { Ok(()) }).await?;
            }
            ApiRequest::write(Method::POST, "follows", format!("follow {from}")).json(&AddFollow {
                cluster: cluster.to_owned(),
                from: format!("{bucket}/{}", from.prefix),
                to: to.to_string(),
                max_bytes: *max_size,
                publish: *publish,
                adopt: *adopt,
                delete: *delete,
            })
        }
        FollowCommand::Ls { follow, wait } => {
            let mut list = match follow {
                Some(follow) => FollowList { follows: vec![find(paths, follow).await?] },
                None => fetch(endpoints).await?,
            };
            for follow in list.follows.iter_mut().filter(|_| *wait) {
                *follow = Box::pin(settled(endpoints, follow)).await?;
            }
            if json { output::json(&list) } else { table(&list.follows) }?;
            return if *wait { require_equal(&list.follows) } else { Ok(()) };
        }
        FollowCommand::Set { follow, max_size } => {
            let path = path(&find(paths, follow).await?);
            ApiRequest::write(Method::PATCH, path, format!("change the limit of {follow}"))
                .json(&SetFollow { max_bytes: *max_size })
        }
        FollowCommand::Confirm { follow } => {
            let found = find(paths, follow).await?;
            if found.state != FollowState::NeedsConsent {
                let detail = format!("{follow} is not waiting for consent: {}", found.message);
                return Err(Fault::new(Kind::Conflict, detail).into());
            }
            let path = format!("{}/confirm", path(&found));
            ApiRequest::write(Method::POST, path, format!("confirm the changes to {follow}"))
        }
        FollowCommand::Approve { follow } => {
            let found = find(paths, follow).await?;
            if found.unapproved == 0 {
                let detail = format!("{follow} is not waiting for approval: {}", found.message);
                return Err(Fault::new(Kind::Conflict, detail).into());
            }
            let path = format!("{}/approve", path(&found));
            ApiRequest::write(Method::POST, path, format!("approve the files in {follow}"))
        }
        FollowCommand::Rm { follow } => {
            let found = find(paths, follow).await?;
            let FollowInfo { cluster, from, to, .. } = &found;
            let operation = format!("stop following {cluster}:{from}");
            ApiRequest::write(Method::DELETE, path(&found), operation).execute(endpoints).await?;
            if json {
                return output::json(&found);
            }
            let stay = if found.publish && found.files > 0 { "stay published" } else { "stay" };
            let line = format!("stopped following {cluster}:{from}; the files {stay} in {to}");
            return output::line(&output::plain(&line));
        }
    };
    let mut follows: [FollowInfo; 1] = [request.send(endpoints).await?];
    let waits = matches!(command, FollowCommand::Add { wait: true, .. });
    if waits {
        follows[0] = Box::pin(settled(endpoints, &follows[0])).await?;
    }
    if json { output::json(&follows[0]) } else { table(&follows) }?;
    if waits { require_equal(&follows) } else { Ok(()) }
}

/// Waits until the copy has all of the origin's newest catalog, or stops short of that.
#[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
async fn settled(endpoints: &Endpoints, follow: &FollowInfo) -> Result<FollowInfo, Fault> {
    let is_working =
        |it: &FollowInfo| matches!(it.state, FollowState::Checking | FollowState::Behind);
    let operation = format!("compare {} with its origin", follow.to);
    loop {
        let check = ApiRequest::write(Method::POST, format!("{}/check", path(follow)), &operation);
        let checked: FollowInfo = check.send(endpoints).await?;
        if !is_working(&checked) {
            return Ok(checked);
        }
        // Only the cluster is asked meanwhile, which costs the origin nothing.
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let follows = fetch(endpoints).await?.follows;
            if !follows.iter().any(|it| it.id == follow.id && is_working(it)) {
                break;
            }
        }
    }
}

fn require_equal(follows: &[FollowInfo]) -> Result<(), Failure> {
    let Some(follow) = follows.iter().find(|it| !it.equal) else {
        let none = || Fault::new(Kind::NotFound, "no folders are followed").into();
        return if follows.is_empty() { Err(none()) } else { Ok(()) };
    };
    let FollowInfo { id, cluster, from, to, message, .. } = follow;
    let mut detail = format!("{to} differs from {cluster}:{from}. {message}");
    if follow.state == FollowState::NeedsConsent {
        detail += &format!(" To confirm, run `{}`", suggest::command(&["follow", "confirm", id]));
    }
    Err(Fault::new(Kind::Conflict, detail).into())
}

pub(crate) async fn fetch(endpoints: &Endpoints) -> Result<FollowList, Fault> {
    let request = ApiRequest::get("follows", "list followed folders");
    request.send(endpoints).await
}

/// Finds a follow by its id, or else by its destination.
async fn find(paths: &Resolver<'_>, text: &RemotePath) -> Result<FollowInfo, Fault> {
    let follows = fetch(paths.endpoints).await?.follows;
    if let Some(follow) = follows.iter().find(|it| it.id == text.text()) {
        return Ok(follow.clone());
    }
    // The copy may have no files yet.
    let folder = Resolver::for_run(paths.endpoints, true)
        .stored(text, Use::MakeFolder)
        .await?
        .to_folder()
        .to_string();
    follows.into_iter().find(|it| it.to == folder).ok_or_else(|| {
        let detail =
            format!("{text} is not the ID or the copy of a followed folder; see `shoal follow ls`");
        Fault::new(Kind::NotFound, detail)
    })
}

fn path(follow: &FollowInfo) -> String {
    format!("follows/{}", segment(&follow.id))
}

fn table(follows: &[FollowInfo]) -> Result<(), Failure> {
    let row = |follow: &FollowInfo| {
        let exact = if follow.delete { " [exact]" } else { "" };
        let published = if follow.publish { " [published]" } else { "" };
        [
            follow.id.clone(),
            format!("{}:{}", follow.cluster, follow.from),
            format!("{}{exact}{published}", follow.to),
            format!("{} of {}", bytes_text(follow.used_bytes), bytes_text(follow.max_bytes)),
            follow.message.clone(),
        ]
    };
    let rows: Vec<_> = follows.iter().map(row).collect();
    listing::named_table(
        ["ID", "ORIGIN", "COPY", "SIZE", "STATE"],
        &rows,
        "No folders are followed",
    )
}
