//! Descriptions that the checks share with other views of the status.

use protocol_base::byte_count;

use crate::{ClassStatus, DiskStatus, Peer, PeerStats, Status};

/// Lists the disks of the peers that have several, or a faulty one.
pub fn notable_disks(status: &Status) -> impl Iterator<Item = (&Peer, &PeerStats, &DiskStatus)> {
    let peers =
        status.peers.iter().filter_map(|member| Some((&member.peer, member.stats.as_ref()?)));
    let is_faulty = |disk: &DiskStatus| disk.error.is_some();
    let peers =
        peers.filter(move |(_, stats)| stats.disks.len() > 1 || stats.disks.iter().any(is_faulty));
    peers.flat_map(|(peer, stats)| stats.disks.iter().map(move |disk| (peer, stats, disk)))
}

/// Describes the conversions of all buckets, if any versions are pending.
pub fn conversion(classes: &ClassStatus) -> Option<String> {
    let (versions, size) = (classes.pending_versions, byte_count::format(classes.pending_bytes));
    let plural = if versions == 1 { "" } else { "s" };
    let waiting = classes.waiting_for.as_ref().map(|reason| format!(", waiting for {reason}"));
    let waiting = waiting.unwrap_or_default();
    (versions > 0)
        .then(|| format!("Conversion: {versions} version{plural} ({size}) left{waiting}."))
}

pub fn name(peer: &Peer) -> &str {
    if peer.name.is_empty() { &peer.peer_id } else { &peer.name }
}

/// Returns the argument that selects a peer in a command: its name, or its id if that is ambiguous.
pub fn peer_argument(status: &Status, peer: &Peer) -> String {
    let namesakes = status.peers.iter().filter(|member| member.peer.name == peer.name).count();
    let is_usable = namesakes == 1 && peer.name.starts_with(char::is_alphanumeric);
    shell_word(if is_usable { &peer.name } else { &peer.peer_id })
}

/// Quotes a word for a POSIX shell, if it needs that.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    // Output replaces control and bidirectional characters, so the command would name another file.
    let is_hidden = |c: char| {
        c.is_control()
            || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    if word.contains(is_hidden) {
        let escaped = |c: char| match is_hidden(c) || "'\\".contains(c) {
            true => c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect(),
            false => c.to_string(),
        };
        return format!("$'{}'", word.chars().map(escaped).collect::<String>());
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Formats a duration approximately: `3 minutes`.
pub(crate) fn duration_text(millis: u64) -> String {
    let units = [("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000)];
    let fitting = units.into_iter().find(|(_, size)| millis >= 2 * size);
    let (unit, size) = fitting.unwrap_or(("second", 1000));
    let count = millis.saturating_add(size / 2) / size;
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}
