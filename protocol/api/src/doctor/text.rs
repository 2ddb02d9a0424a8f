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

/// Names a disk with its machine. Only a blocks directory has an id.
pub(super) fn disk_name(disk: &DiskStatus, machine: &str) -> String {
    if disk.id.is_none() && (disk.errors.is_some() || disk.device.is_some()) {
        format!("the system disk of {machine}")
    } else {
        format!("{} on {machine}", disk.path)
    }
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
    // Messages show a control character as a space, which would name another file, and they enclose
    // commands in backticks.
    if word.contains(|c| c == '`' || is_terminal_control(c)) {
        return format!("$'{}'", word.as_bytes().escape_ascii().to_string().replace('`', r"\x60"));
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Returns whether `c` is a control character, a line or paragraph separator, or a bidirectional
/// formatting character (Unicode Standard Annex 9, table 1).
pub fn is_terminal_control(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

/// Formats a duration approximately: `3 minutes`.
pub(crate) fn duration_text(millis: u64) -> String {
    let units = [("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000)];
    let fitting = units.into_iter().find(|(_, size)| millis >= 2 * size);
    let (unit, size) = fitting.unwrap_or(("second", 1000));
    let count = millis.saturating_add(size / 2) / size;
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::shell_word;

    #[test]
    fn quoting_keeps_every_character_of_a_name() {
        assert_eq!(shell_word("b/写真 1"), "'b/写真 1'");
        assert_eq!(shell_word("b/a\n'`\u{202e}"), r"$'b/a\n\'\x60\xe2\x80\xae'");
    }
}
