//! Consensus safety, which property 4 depends on: all peers apply the same command at each log
//! index.

use std::collections::BTreeMap;

/// Bytes of an entry to show in a violation, which is enough to identify the command.
const SHOWN_BYTES: usize = 64;

/// The entry that was first applied at each index.
#[derive(Debug, Default)]
pub struct Log {
    entries: BTreeMap<u64, Vec<u8>>,
}

impl Log {
    /// Records an applied entry. Returns a description if another peer applied a different one.
    #[must_use]
    pub fn applied(&mut self, index: u64, bytes: &[u8]) -> Option<String> {
        let first = self.entries.entry(index).or_insert_with(|| bytes.to_vec());
        (first != bytes).then(|| {
            let (first, second) = (hex_prefix(first), hex_prefix(bytes));
            format!("entry {index} was applied as {first} and as {second}")
        })
    }
}

/// Returns the first bytes of a log entry in hexadecimal.
fn hex_prefix(bytes: &[u8]) -> String {
    hex::encode(&bytes[..bytes.len().min(SHOWN_BYTES)])
}

#[cfg(test)]
mod tests {
    use super::Log;

    #[test]
    fn detects_different_entries_at_one_index() {
        let mut log = Log::default();
        assert!(log.applied(1, b"a").is_none());
        assert!(log.applied(2, b"b").is_none());
        assert!(log.applied(1, b"a").is_none());
        assert!(log.applied(1, b"b").is_some());
    }
}
