//! `shoal fsck --delete-lost`: removes the versions and pins whose data is lost.
//!
//! `shoal rm` is not enough for that, because a trash period or versioning keeps the lost version.
#![expect(clippy::disallowed_methods, reason = "the client runs outside Env")]

use cli_base::output;
use cli_base::target::Name;
use cli_client::endpoint::{Endpoints, IDLE_TIMEOUT, Routing};
use cli_client::request::ApiRequest;
use protocol_api::doctor::text::{peer_argument, shell_word};
use protocol_api::{FsckProblem, FsckState, Object, Status};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use tokio::time::timeout;

use crate::render;

/// Fails while a disk is absent, because the objects that appear lost may be on it.
pub(crate) fn check_disks(status: &Status) -> Result<(), Fault> {
    for member in &status.peers {
        let mut disks = member.stats.iter().flat_map(|stats| &stats.disks);
        if let Some(disk) = disks.find(|disk| disk.state.is_absent()) {
            let detail = format!(
                "possible data loss: the unreadable objects may be on the disk {} of {}; reconnect it and \
                 mount it again, or give it up with `shoal cluster replace {} --disk {}`",
                disk.path,
                render::status::name(&member.peer),
                peer_argument(status, &member.peer),
                shell_word(&disk.path),
            );
            return Err(Fault::new(Kind::Corrupt, detail));
        }
    }
    Ok(())
}

/// Removes the lost ones among `problems`, and returns them. A refusal, such as for an object
/// lock, is printed and does not stop the others.
pub(crate) async fn remove(
    endpoints: &Endpoints,
    problems: &[FsckProblem],
) -> Result<Vec<FsckProblem>, Fault> {
    let mut removed = Vec::new();
    // Older versions go first, so that a lost one does not become current.
    for problem in problems.iter().rev().filter(|problem| problem.state == FsckState::Lost) {
        match remove_one(endpoints, problem).await {
            Ok(()) => removed.push(problem.clone()),
            // Removing a pin also removes the other users' pins of the same content.
            Err(fault) if fault.kind == Kind::NotFound => removed.push(problem.clone()),
            Err(fault) if fault.kind == Kind::Unavailable => return Err(fault),
            Err(fault) => output::fault(&fault),
        }
    }
    Ok(removed)
}

async fn remove_one(endpoints: &Endpoints, problem: &FsckProblem) -> Result<(), Fault> {
    let FsckProblem { bucket: Some(bucket), key: Some(key), version: Some(version), .. } = problem
    else {
        let path = format!("content/{}", problem.cid);
        let request = ApiRequest::write(Method::DELETE, path, format!("remove {}", problem.cid));
        return request.execute(endpoints).await;
    };
    let name = Name::new(bucket, key).map_err(|reason| Fault::new(Kind::Invalid, reason))?;
    let operation = format!("remove version {version} of {name}");
    // A peer of version 0.5 reports a multipart object that has lost only its part list.
    if problem.lost_blocks == 1 && is_readable(endpoints, &name, version).await? {
        let detail = format!(
            "version {version} of {name} can still be read, so it was kept; download it and upload \
             it again, then remove it with `shoal rm --version`"
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    let request = ApiRequest::write(Method::DELETE, name.path("objects"), operation);
    request.parameter("version", version).execute(endpoints).await?;
    let current = ApiRequest::object_metadata(&name, None);
    if problem.current && current.send::<Object>(endpoints).await.is_ok() {
        output::warning(&format!("{name} has gone back to an older version"));
    }
    Ok(())
}

/// Reads a version to its end, and discards the bytes. Only a report of data loss counts as
/// unreadable, because the caller then removes the version for good.
async fn is_readable(endpoints: &Endpoints, name: &Name, version: &str) -> Result<bool, Fault> {
    let request = ApiRequest::get(name.path("objects"), format!("read {name}"));
    let request = request.parameter("version", version);
    let read = endpoints.with_failover(Routing::InOrder, async |peer| {
        let mut response = request.send_to(endpoints, peer).await?;
        loop {
            match timeout(IDLE_TIMEOUT, response.chunk()).await {
                Ok(Ok(Some(_))) => {}
                Ok(Ok(None)) => return Ok(true),
                // A peer also closes the connection at a lost block, but then reports the loss to
                // the next read.
                Ok(Err(cause)) => return Err(peer.connection_error(&request.operation, &cause)),
                Err(_) => return Err(peer.connection_error(&request.operation, &"it stalled")),
            }
        }
    });
    match read.await {
        Err(fault) if fault.kind == Kind::Corrupt => Ok(false),
        read => read,
    }
}
