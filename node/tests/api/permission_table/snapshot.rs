//! Reads a daemon's metadata, to detect requests that change it.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use protocol_metadata::backup::BackupDecoder;

use crate::api::daemon::{Daemon, eventually};

/// Key prefixes of the metadata tables that peers update in the background: cached responses,
/// sessions, counters, addresses and topologies. A snapshot ignores them. A change to a cluster
/// member is still detected, because it appears in the audit log.
const BACKGROUND_TABLES: &[u8] = b"qQsSnmeE";

/// Whether `key` is an entry of the due list that the leader is about to purge, such as that of a
/// multipart upload that an earlier request ended.
fn is_due(key: &[u8]) -> bool {
    let [b'd', rest @ ..] = key else { return false };
    let at = Duration::from_millis(u64::from_be_bytes(rest[..8].try_into().unwrap()));
    UNIX_EPOCH + at <= SystemTime::now()
}

pub(super) async fn metadata_rows(daemon: &Daemon) -> BTreeSet<String> {
    let rows = eventually("a backup with no purge pending", async || {
        let response = daemon.admin("GET /api/v1/cluster/backup").send().await.ok()?;
        let backup = response.error_for_status().ok()?.bytes().await.ok()?;
        let mut decoder = BackupDecoder::default();
        let rows = decoder.push(&backup).unwrap();
        decoder.finish().unwrap();
        (!rows.iter().any(|(key, _)| is_due(key))).then_some(rows)
    })
    .await;
    let describe = |(key, value): &(bytes::Bytes, bytes::Bytes)| match key[..] {
        [table, ..] if BACKGROUND_TABLES.contains(&table) => None,
        // Ignore session leases and cluster time, which change in the background.
        [b'l', 0, ..] => None,
        [b'@', section, ..] if section != b'v' => None,
        // Compare only the key of an upload lease, because even a rejected commit renews the
        // sender's own lease.
        [b'l', 1, ..] => Some(key.escape_ascii().to_string()),
        _ => Some(format!("{} = {}", key.escape_ascii(), value.escape_ascii())),
    };
    rows.iter().filter_map(describe).collect()
}
