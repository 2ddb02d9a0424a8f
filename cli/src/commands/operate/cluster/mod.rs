//! `shoal cluster`: shows the cluster, and manages its members and join tickets.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time for a peer to be drained"
)]

mod backup;
mod ca;
mod member_removal;
mod replace;
pub(crate) mod settings;
mod setup_line;

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::human;
use cli_base::output::{self, Progress};
use cli_base::target::segment;
use cli_client::endpoint::{Endpoints, REQUEST_TIMEOUT};
use cli_client::request::{ApiRequest, millis};
use cli_client::status;
use protocol_api::doctor::text::shell_word;
use protocol_api::{
    Capacity, CapacityState, Cluster, CreateInvite, Indexing, Invited, Peer, SetClusterOptions,
    SetClusterSettings, SetPeer, Status,
};
use protocol_base::{Fault, Kind};
use reqwest::{Method, StatusCode};
use serde_json::json;
use tokio::time::Instant;

use crate::args::{ClusterCommand, Invite, PeerChange};
use crate::common::members::{find, read};
use crate::common::tickets::{list_tickets, revoke_ticket};
use crate::common::{audience, contents};
use crate::render;

/// How long one drain request waits. It must be well below the request timeout.
const DRAIN_POLL: Duration = Duration::from_secs(5);
const _: () = assert!(DRAIN_POLL.as_secs() * 2 < REQUEST_TIMEOUT.as_secs());

/// Longer than a peer waits for the other members' statistics.
const CAPACITY_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a subcommand against the first peer that responds.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &ClusterCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        ClusterCommand::Status if !json && output::is_terminal() => {
            let status = status::fetch(endpoints).await?.status;
            render::status::print(&status)?;
            let Some(backlog) = indexing(endpoints, &status).await else {
                return Ok(());
            };
            output::line(&format!("\nContents of files: {}.", contents::describe_indexing(backlog)))
        }
        ClusterCommand::Status => {
            let cluster = read(endpoints).await?;
            let detailed = detailed_status(endpoints).await.unwrap_or_default();
            let sizes = render::status::block_sizes(&detailed);
            let backlog = indexing(endpoints, &detailed).await;
            let capacity = detailed.capacity;
            let details = detailed.peer_details;
            let is_witness = |peer: &&Peer| details.get(&peer.peer_id).is_some_and(|it| it.witness);
            let witnesses: Vec<&Peer> = cluster.peers.iter().filter(is_witness).collect();
            if json {
                let mut document = settings::with_versions(endpoints, &cluster).await;
                if let Some(capacity) = capacity {
                    document["capacity"] = json!(capacity);
                }
                if let Some([logical, stored]) = sizes {
                    document["logical_bytes"] = json!(logical);
                    document["stored_bytes"] = json!(stored);
                }
                if let Some(safety) = &detailed.safety {
                    document["safety"] = json!(safety);
                    document["findings"] = json!(detailed.findings);
                    document["witnesses"] =
                        witnesses.iter().map(|it| it.peer_id.as_str()).collect();
                    document["attendance"] = json!(detailed.attendance);
                }
                if let Some(backlog) = backlog {
                    document["indexing"] = json!(backlog);
                }
                return output::json(&document);
            }
            let mut space = capacity.as_ref().map(space_summary).unwrap_or_default();
            if let Some([logical, stored]) = sizes.map(|sizes| sizes.map(output::bytes_text)) {
                space += &format!("  logical {logical}  stored {stored}");
            }
            for witness in witnesses {
                space += &format!("  witness {}", render::status::name(witness));
            }
            if let Some(safety) = &detailed.safety {
                space += &format!("  {}", safety.summary);
            }
            if let Some(backlog) = backlog {
                space += &format!("  contents {}", contents::describe_indexing(backlog));
            }
            output::line(&output::plain(&format!("{}{space}", summary(&cluster))))?;
            table(cluster.peers)
        }
        ClusterCommand::Peers => {
            let peers = read(endpoints).await?.peers;
            if json { output::json(&peers) } else { table(peers) }
        }
        ClusterCommand::Invite(args) => invite(endpoints, args, json).await,
        ClusterCommand::Invites => list_tickets(endpoints, "cluster/invites", json).await,
        ClusterCommand::Uninvite { id } => {
            revoke_ticket(endpoints, "cluster/invites", id, json).await
        }
        ClusterCommand::Drain { peer, wait, force } => {
            drain(endpoints, peer, *wait, *force, json).await
        }
        ClusterCommand::Remove { peer: name_or_id, force } => {
            let peer = find(endpoints, name_or_id).await?;
            let removal = member_removal::remove(endpoints, &peer.peer_id, &peer.name, *force);
            Box::pin(removal).await.map_err(|fault| as_typed(fault, &peer, name_or_id))?;
            if json {
                return output::json(&json!({ "peer_id": peer.peer_id, "name": peer.name }));
            }
            output::line(&output::plain(&format!("removed {}", render::peers::label(&peer))))
        }
        ClusterCommand::Replace(args) => Box::pin(replace::run(endpoints, args, json)).await,
        ClusterCommand::Ca(args) => Box::pin(ca::run(endpoints, args, json)).await,
        ClusterCommand::Set { peer, change } => set(endpoints, peer, change, json).await,
        ClusterCommand::Config {
            replicas,
            grace,
            timeouts,
            require_encryption,
            url,
            degraded_writes,
            wait_for_zones,
            audience,
            yes,
            list_people,
            hold_deliveries,
        } => {
            let change = SetClusterSettings {
                replicas: *replicas,
                grace_ms: grace.map(millis),
                timeouts: *timeouts,
            };
            let options = SetClusterOptions {
                url: url.clone(),
                degraded_writes: *degraded_writes,
                wait_for_zones: *wait_for_zones,
                audience: *audience,
                list_people: *list_people,
                hold_deliveries: *hold_deliveries,
            };
            if *audience == Some(protocol_api::Audience::Everyone) {
                audience::confirm_widening(endpoints, *yes).await?;
            }
            settings::config(endpoints, &change, &options, *require_encryption, json).await
        }
        ClusterCommand::Upgrade => settings::upgrade(endpoints, json).await,
        ClusterCommand::Backup { file, force, encryption_key_file } => {
            backup::run(endpoints, file, *force, encryption_key_file.as_deref(), json).await
        }
    }
}

/// Returns the status for its figures on space and safety, unless the endpoint fails or is too slow.
async fn detailed_status(endpoints: &Endpoints) -> Option<Status> {
    let request = ApiRequest::get("status", "read the usable space").timeout(CAPACITY_TIMEOUT);
    request.no_unavailable_retries().send::<Status>(endpoints).await.ok()
}

/// Returns the progress of content indexing, if there is anything to index.
async fn indexing(endpoints: &Endpoints, status: &Status) -> Option<Indexing> {
    let is_witness = status.peer_details.get(&status.peer_id).is_some_and(|it| it.witness);
    // A witness has no index, and checking the caller's rights needs a quorum.
    if is_witness || !status.health.quorum {
        return None;
    }
    let progress = contents::indexing(endpoints, None).await;
    progress.filter(|it| it.indexed > 0 || it.pending > 0 || it.skipped > 0)
}

async fn invite(endpoints: &Endpoints, args: &Invite, json: bool) -> Result<(), Failure> {
    let body = CreateInvite { valid_ms: args.valid_for.map(millis), label: args.label.clone() };
    let request = ApiRequest::write(Method::POST, "cluster/invites", "create a join ticket");
    let invited: Invited = request.json(&body).send(endpoints).await?;
    if json {
        return output::json(&invited);
    }
    if !output::is_terminal() {
        // Print only the ticket, so that a script can capture it.
        output::whole_line(&output::plain(&invited.ticket))?;
    }
    let snapshot = status::fetch(endpoints).await.unwrap_or_default();
    let key_flag = setup_line::encryption_flag(endpoints).await;
    let command = |ticket: &str| setup_line::join(ticket, &snapshot) + key_flag;
    if output::is_terminal() {
        let expires = human::time(&invited.expires);
        let sentence = format!("This ticket works once, until {expires}. On the new machine, run:");
        return output::suggestion(&sentence, &command(&invited.ticket));
    }
    // A script that captures the ticket must not leak it to a log of standard error.
    output::warning(&format!("on the new machine, run: {}", command("TICKET")));
    Ok(())
}

async fn set(
    endpoints: &Endpoints,
    name_or_id: &str,
    change: &PeerChange,
    json: bool,
) -> Result<(), Failure> {
    let peer = find(endpoints, name_or_id).await?;
    let body = SetPeer {
        zone: change.zone.clone(),
        capacity: change.capacity,
        part_time: change.part_time,
    };
    let operation = format!("change {}", render::status::name(&peer));
    let request = ApiRequest::write(Method::PATCH, path_of(&peer), operation).json(&body);
    let peer = match request.send::<Option<Peer>>(endpoints).await? {
        Some(changed) => changed,
        None => find(endpoints, &peer.peer_id).await?,
    };
    let name = render::status::name(&peer).to_owned();
    if json { output::json(&peer) } else { table(vec![peer]) }?;
    match change.part_time {
        Some(is_part_time) => explain_nights(endpoints, &name, is_part_time, json).await,
        None => Ok(()),
    }
}

/// Confirms a mark, and says what stops while the part-time machines are off.
async fn explain_nights(
    endpoints: &Endpoints,
    name: &str,
    is_part_time: bool,
    json: bool,
) -> Result<(), Failure> {
    if !json && output::is_terminal() {
        let effect = match is_part_time {
            true => {
                "is part-time, and may be off for four days at a time. Before you first turn it off, check with `shoal doctor` that its blocks have moved"
            }
            false => "counts as always on",
        };
        output::line(&output::plain(&format!("{name} {effect}.")))?;
    }
    let Some(status) = detailed_status(endpoints).await else {
        output::warning("cannot check what works at night; run `shoal doctor`");
        return Ok(());
    };
    let findings = status.findings.into_iter().flatten();
    for finding in findings.filter(|it| it.check == "part-time" && it.peer_id.is_none()) {
        output::warning(&format!("{}. {}", finding.message, finding.remedy.unwrap_or_default()));
    }
    Ok(())
}

/// Starts a drain and waits for it to finish.
///
/// # Errors
/// [`Kind::Unavailable`] if it takes longer than `wait`; draining continues.
async fn drain(
    endpoints: &Endpoints,
    name_or_id: &str,
    wait: Option<Duration>,
    force: bool,
    json: bool,
) -> Result<(), Failure> {
    let peer = find(endpoints, name_or_id).await?;
    let until = wait.map(|wait| Instant::now() + wait);
    let name = render::status::name(&peer).to_owned();
    let progress = Progress::start(&format!("moving files off {name}"), None);
    let mut is_accepted = false;
    let drained = loop {
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        let poll = left.map_or(DRAIN_POLL, |left| left.min(DRAIN_POLL));
        let operation = format!("drain {name}");
        let request = ApiRequest::write(Method::POST, path_of(&peer) + "/drain", operation)
            .parameter("wait_ms", millis(poll))
            .parameter_if("force", force.then_some(true));
        let result = request.send_with_status::<Option<Peer>>(endpoints).await;
        let (status, response) = result.map_err(|mut fault| {
            if is_accepted {
                fault.detail += "; draining continues, so run the command again to keep waiting";
            }
            as_typed(fault, &peer, name_or_id)
        })?;
        is_accepted = true;
        if status != StatusCode::ACCEPTED {
            break response.unwrap_or(peer);
        }
        if left.is_some_and(|left| left.is_zero()) {
            let detail = format!(
                "{name} is still draining{}; do not switch it off, and run the command again to keep waiting",
                offline_note(&read(endpoints).await?)
            );
            return Err(Fault::new(Kind::Unavailable, detail).into());
        }
    };
    progress.finish();
    if json {
        return output::json(&drained);
    }
    let safety = detailed_status(endpoints).await.and_then(|status| status.safety);
    let done = output::plain(&format!("drained {}", render::peers::label(&drained)));
    if safety.is_some_and(|safety| safety.single_copies) {
        let advice = "keep it running while `shoal doctor` reports files with one copy";
        return output::line(&format!("{done}: {advice}"));
    }
    output::line(&format!("{done}: it can be switched off"))?;
    if !output::is_terminal() {
        return Ok(());
    }
    let removal = format!("shoal cluster remove {}", shell_word(name_or_id));
    output::suggestion("To take it out of the cluster, run:", &removal)
}

/// Replaces the peer's id in an error with the argument that the user typed, which also selects it.
fn as_typed(fault: Fault, peer: &Peer, name_or_id: &str) -> Fault {
    Fault { detail: fault.detail.replace(&peer.peer_id, &shell_word(name_or_id)), ..fault }
}

/// Names the offline peers, which can hold up a drain.
fn offline_note(cluster: &Cluster) -> String {
    let offline =
        cluster.peers.iter().filter(|peer| peer.state != "alive" && peer.state != "draining");
    let names: Vec<&str> = offline.map(|peer| peer.name.as_str()).collect();
    match names.as_slice() {
        [] => String::new(),
        names => format!(" (it may be waiting for offline peers: {})", names.join(", ")),
    }
}

fn path_of(peer: &Peer) -> String {
    format!("cluster/peers/{}", segment(&peer.peer_id))
}

fn summary(cluster: &Cluster) -> String {
    let alive = cluster.peers.iter().filter(|peer| peer.state == "alive").count();
    format!(
        "cluster {}  id {}  epoch {}  leader {}  peers alive {alive} of {}",
        cluster.name,
        cluster.id,
        cluster.epoch,
        cluster.leader.as_deref().unwrap_or("-"),
        cluster.peers.len()
    )
}

/// Returns the fields that follow [`summary`] on its line.
fn space_summary(capacity: &Capacity) -> String {
    let [usable, free] = [capacity.usable_bytes, capacity.free_bytes].map(output::bytes_text);
    let mut text = format!("  usable {usable}  free {free}");
    if !capacity.limited_by.is_empty() {
        text += &format!("  limited by {}", capacity.limited_by.join(","));
    }
    if capacity.state == CapacityState::Full {
        text += "  full: uploads fail";
    } else if capacity.state == CapacityState::Reduced {
        text += "  low on space: new data gets fewer replicas or zones";
    }
    text
}

fn table(peers: Vec<Peer>) -> Result<(), Failure> {
    if output::is_terminal() {
        return render::peers::print(&peers);
    }
    let rows: Vec<_> = peers.into_iter().map(row).collect();
    output::table(["PEER", "NAME", "STATE", "RAFT", "ZONE", "USED", "CAPACITY", "ADDRESSES"], &rows)
}

fn row(peer: Peer) -> [String; 8] {
    let text = |value: String| if value.is_empty() { "-".to_owned() } else { value };
    let state = render::peers::state(&peer).to_owned();
    [
        peer.peer_id,
        text(peer.name),
        state,
        text(peer.raft),
        text(peer.zone),
        output::bytes_text(peer.used),
        output::bytes_text(peer.capacity),
        peer.addrs.join(" "),
    ]
}

#[cfg(test)]
mod tests {
    use protocol_api::Peer;
    use protocol_base::Kind;

    use super::row;
    use crate::common::members::choose;

    fn peers() -> Vec<Peer> {
        let peer = |id: &str, name: &str| Peer {
            peer_id: id.to_owned(),
            name: name.to_owned(),
            zone: String::new(),
            capacity: 0,
            used: 0,
            state: "alive".to_owned(),
            raft: "voter".to_owned(),
            drained: false,
            resting: false,
            addrs: Vec::new(),
        };
        vec![
            peer("12D3Kab", "attic"),
            peer("12D3Kac", "house"),
            peer("12D3Kac9", "12D3Kab"),
            peer("9", "house"),
        ]
    }

    #[test]
    fn a_drained_peer_is_distinguished_from_a_draining_one() {
        let label = |state: &str, drained| {
            let [_, _, label, ..] =
                row(Peer { state: state.to_owned(), drained, ..peers().remove(0) });
            label
        };
        assert_eq!(label("draining", false), "draining");
        assert_eq!(label("draining", true), "drained");
        assert_eq!(label("dead", true), "dead");
    }

    #[test]
    fn peers_are_matched_by_id_then_name_then_id_prefix() {
        let chosen = |name_or_id: &str| choose(peers(), name_or_id).map(|peer| peer.name);
        assert_eq!(chosen("12D3Kab").as_deref(), Ok("attic"), "an id before a name");
        assert_eq!(chosen("12D3Kac").as_deref(), Ok("house"), "an id before an id prefix");
        assert_eq!(chosen("attic").as_deref(), Ok("attic"));
        assert_eq!(chosen("12D3Kac9").as_deref(), Ok("12D3Kab"));
        assert_eq!(chosen("12D3Ka").unwrap_err().kind, Kind::Conflict);
        assert_eq!(chosen("house").unwrap_err().kind, Kind::Conflict, "two peers share the name");
        assert_eq!(chosen("cellar").unwrap_err().kind, Kind::NotFound);
        assert_eq!(chosen("").unwrap_err().kind, Kind::Invalid);
    }
}
