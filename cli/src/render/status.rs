//! The terminal layout of `shoal cluster status`, and the peer labels that other views share.

use cli_base::failure::Failure;
use cli_base::layout::{elide, wrap};
use cli_base::output::{self, prose_width};
use protocol_api::doctor::text::notable_disks;
pub(crate) use protocol_api::doctor::text::{conversion, name};
use protocol_api::{Peer, PeerStatus, Status};
use protocol_base::byte_count;

/// Prints the safety and health sentences and tables of peers and disks.
pub(crate) fn print(status: &Status) -> Result<(), Failure> {
    let mut cluster = format!("Cluster {}", status.cluster_name);
    if output::shows_ids() {
        cluster += &format!(" ({})", status.cluster_id);
    }
    cluster += &format!(", feature level {}", status.feature_level);
    if status.gc_paused {
        cluster += ". Garbage collection is paused; resume it with `shoal gc --resume`.";
    }
    // The health summary already reports a lack of space.
    let space = status.capacity.as_ref().map(|capacity| &capacity.summary);
    let space = space.filter(|space| !status.health.summary.contains(*space));
    let sizes = block_sizes(status).map(|sizes| {
        let [logical, stored] = sizes.map(byte_count::format);
        format!("Blocks on the reachable peers: {logical} logical, {stored} stored.")
    });
    let conversion = conversion(&status.classes);
    let peers = status.peers.iter().map(|member| &member.peer);
    let part_time: Vec<&str> =
        peers.filter(|it| status.attendance.of(it).part_time).map(name).collect();
    let part_time =
        (!part_time.is_empty()).then(|| format!("Part-time: {}.", part_time.join(", ")));
    let paragraphs = [
        status.safety.as_ref().map(|safety| &safety.summary),
        Some(&status.health.summary),
        space,
        sizes.as_ref(),
        conversion.as_ref(),
        part_time.as_ref(),
        Some(&cluster),
    ];
    for paragraph in paragraphs.into_iter().flatten() {
        output::line(&(wrap(paragraph, prose_width()).join("\n") + "\n"))?;
    }
    let needs_ids = super::peers::needs_ids(status.peers.iter().map(|member| &member.peer));
    let shown = if needs_ids { 8 } else { 7 };
    let rows = status.peers.iter().map(|member| {
        let peer = &member.peer;
        let is_witness = status.peer_details.get(&peer.peer_id).is_some_and(|it| it.witness);
        [
            elide(name(peer), 18),
            state(status, member).to_owned(),
            role(status, peer).to_owned(),
            elide(zone(peer), 10),
            elide(version(member), 12),
            byte_count::format(peer.used),
            if is_witness { "witness".to_owned() } else { byte_count::format(peer.capacity) },
            // A prefix, so that commands accept it as PEER.
            peer.peer_id.chars().take(14).collect(),
        ][..shown]
            .to_vec()
    });
    output::narrowing_table(
        &["NAME", "STATE", "ROLE", "ZONE", "VERSION", "USED", "CAPACITY", "ID"][..shown],
        &rows.collect::<Vec<_>>(),
        &["VERSION", "ROLE"],
    )?;
    let disks = notable_disks(status).map(|(peer, _, disk)| {
        [
            elide(name(peer), 18),
            elide(&disk.path, 44),
            disk.state.name().to_owned(),
            byte_count::format(disk.used_bytes),
            disk.free_bytes.map_or_else(|| "-".to_owned(), byte_count::format),
        ]
    });
    let disks: Vec<_> = disks.collect();
    if disks.is_empty() {
        return Ok(());
    }
    output::line("")?;
    output::table(["PEER", "DISK", "STATE", "USED", "FREE"], &disks)
}

/// Returns the logical and the stored size of all blocks, if any peer compresses or has compressed.
pub(crate) fn block_sizes(status: &Status) -> Option<[u64; 2]> {
    let stats = || status.peers.iter().filter_map(|member| member.stats.as_ref());
    let logical: u64 = stats().filter_map(|stats| stats.logical_bytes).sum();
    let stored: u64 = stats().filter_map(|stats| stats.stored_bytes).sum();
    (stored < logical || stats().any(|stats| stats.compresses)).then_some([logical, stored])
}

fn version(member: &PeerStatus) -> &str {
    member.stats.as_ref().map_or("-", |stats| &stats.version)
}

pub(crate) fn zone(peer: &Peer) -> &str {
    if peer.zone.is_empty() { "-" } else { &peer.zone }
}

pub(crate) fn state<'a>(status: &Status, member: &'a PeerStatus) -> &'a str {
    match member.peer.state.as_str() {
        _ if status.attendance.is_resting(&member.peer) => "off",
        "alive" if !member.reachable => "suspect",
        "draining" if member.peer.drained => "drained",
        state => state,
    }
}

pub(crate) fn role<'a>(status: &Status, peer: &'a Peer) -> &'a str {
    if status.leader.as_ref() == Some(&peer.peer_id) { "leader" } else { &peer.raft }
}
