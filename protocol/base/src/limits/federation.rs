//! Limits for catalog exchange and content discovery between clusters.
//!
//! The *overlay* is the network that connects peers of different clusters. A *guest* is a peer of another cluster that
//! this peer serves. `protocol_federation::catalog` explains heads and pulls.

use core::time::Duration;

use super::{
    ADDRESS_BYTES_MAX, BLOCK_BYTES_MAX, BUCKET_NAME_BYTES_MAX, CONTENT_TYPE_BYTES_MAX,
    KEY_BYTES_MAX, TAG_NAME_BYTES_MAX, TAG_VALUE_BYTES_MAX, TAGS_MAX,
};

/// Default limit on entries stored per remote cluster: 80 MB of index, and 8 MB of memory during
/// reconciliation.
pub const CATALOG_QUOTA: u64 = 200_000;

/// Tag bytes stored per remote entry, reduced by half the key's length. Tags are indexed several
/// times, so this caps an entry at about 4 KiB on disk. A typical entry takes 400 bytes.
pub const CATALOG_TAGS_BYTES_MAX: usize = 512;

/// Longest content type stored for a remote entry. A longer one is treated as unknown.
pub const CATALOG_TYPE_BYTES_MAX: usize = 127;

/// Default limit on entries stored across all remote clusters.
pub const CATALOGS_QUOTA: u64 = 2_000_000;

/// Default bandwidth served to remote clusters, in bytes per second: a quarter of a gigabit link.
pub const GUEST_RATE: u64 = 32 << 20;

/// Largest signed catalog head. Gossip carries only notifications, not entries.
pub const CATALOG_HEAD_BYTES_MAX: usize = 2 << 10;

/// Contacts listed in a catalog head: as many as fit beside the name, since some may be offline.
pub const CATALOG_CONTACTS_MAX: usize = 6;
const _: () =
    assert!(CATALOG_CONTACTS_MAX * (ADDRESS_BYTES_MAX + 3) + 512 <= CATALOG_HEAD_BYTES_MAX);

/// Largest catalog entry: maximum-length names, 16 maximum-length tags and overhead.
pub const CATALOG_ENTRY_BYTES_MAX: usize = 16 << 10;
const _: () = assert!(
    CATALOG_ENTRY_BYTES_MAX
        >= KEY_BYTES_MAX
            + BUCKET_NAME_BYTES_MAX
            + CONTENT_TYPE_BYTES_MAX
            + TAGS_MAX * (TAG_NAME_BYTES_MAX + TAG_VALUE_BYTES_MAX + 6)
            + 256
);

/// Largest request from a remote cluster: a reconciliation message or 1,024 IDs.
pub const OVERLAY_REQUEST_BYTES_MAX: usize = 64 << 10;

/// Largest response to a remote cluster: one block and its framing.
pub const OVERLAY_RESPONSE_BYTES_MAX: usize = BLOCK_BYTES_MAX as usize + (16 << 10);

/// Catalog entries that one request from a remote cluster may ask for.
pub const OVERLAY_IDS_MAX: usize = 1_024;
const _: () = assert!(OVERLAY_IDS_MAX * 33 + 256 <= OVERLAY_REQUEST_BYTES_MAX);

/// Entry bytes per response: a quarter of the largest response, to avoid blocking a slow link.
pub const OVERLAY_ENTRIES_BYTES_MAX: usize = 512 << 10;
const _: () =
    assert!(OVERLAY_ENTRIES_BYTES_MAX + CATALOG_ENTRY_BYTES_MAX <= OVERLAY_RESPONSE_BYTES_MAX);

/// Ranges in a catalog's digest. A full catalog of typical entries has a quarter of them.
pub const DIGEST_RANGES_MAX: usize = 1 << 14;

/// Largest signed digest. It fits in one response together with a range.
pub const DIGEST_BYTES_MAX: usize = 1 << 20;
const _: () = assert!(DIGEST_RANGES_MAX * 60 + 2 * CATALOG_HEAD_BYTES_MAX <= DIGEST_BYTES_MAX);
const _: () = assert!(DIGEST_BYTES_MAX + 2 * OVERLAY_ENTRIES_BYTES_MAX <= BLOCK_BYTES_MAX as usize);

/// Signed bytes that a holder stores for each entry of its quota. A typical entry has 150. A catalog
/// with a higher average has no digest, so only its origin serves it.
pub const DIGEST_ENTRY_BYTES_MAX: u64 = 1 << 10;

/// Default bytes that a peer sends per day to serve other clusters' catalogs: 200,000 typical names.
pub const CATALOG_BUDGET: u64 = 32 << 20;

/// How long a holder serves its copy after it has learned of a newer version.
pub const CATALOG_OUTDATED_MAX: Duration = Duration::from_secs(60);

/// How long holders serve a catalog after its origin's last head.
pub const CATALOG_SILENCE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Heads per response, at most 512 KiB. The requester learns the rest through gossip.
pub const HEADS_PER_RESPONSE_MAX: usize = 256;
const _: () =
    assert!(HEADS_PER_RESPONSE_MAX * CATALOG_HEAD_BYTES_MAX <= OVERLAY_RESPONSE_BYTES_MAX);

/// Runs of surviving entries per response. At 2 to 10 bytes each they take about 200 KiB.
pub const CATALOG_RUNS_MAX: usize = 1 << 16;

/// Runs allowed per removed entry. Reconciliation, the alternative, costs about 500 bytes for each.
pub const CATALOG_RUNS_OF_ONE: usize = 128;

/// Largest reconciliation response: about 8,000 IDs.
pub const RECONCILE_ANSWER_BYTES_MAX: usize = 256 << 10;

/// Largest response when comparing heads: about 500 heads, for a peer that knows none.
pub const HEADS_COMPARED_BYTES_MAX: usize = 16 << 10;

/// Interval for requesting missed heads from a known peer. Gossip is lossy and is not resent.
pub const CATALOG_ASK_PAUSE: Duration = Duration::from_secs(30);

/// Messages per reconciliation: twice what a million missing IDs need.
pub const RECONCILE_ROUNDS_MAX: usize = 256;

/// Minimum interval between accepted heartbeat heads from one cluster.
pub const CATALOG_HEAD_PAUSE: Duration = Duration::from_secs(5);

/// Shortest and longest interval for re-announcing an unchanged catalog. The interval grows with
/// the number of clusters.
pub const CATALOG_REFRESH: Duration = Duration::from_secs(30);
/// See [`CATALOG_REFRESH`].
pub const CATALOG_REFRESH_MAX: Duration = Duration::from_secs(24 * 3600);

/// Bytes that every overlay peer sends per head: about eight copies of 500 bytes plus gossip
/// announcements. Taken from a simulation of the mesh.
pub const HEAD_COST_BYTES: u64 = 4_300;

/// Bytes per second that a peer spends on heads when idle. This is small next to keep-alive
/// traffic.
pub const HEAD_BUDGET_BYTES: u64 = 1_500;

/// Minimum interval between forwarded heads that announce a change in one cluster.
pub const CATALOG_FORWARD_INTERVAL: Duration = Duration::from_millis(500);

/// Burst size and refill interval of the rate limit on previously unknown clusters.
pub const CATALOG_NEW_BURST: u32 = 500;
/// See [`CATALOG_NEW_BURST`].
pub const CATALOG_NEW_PAUSE: Duration = Duration::from_millis(200);

/// Average interval between forwarded heads, across all new clusters that were never used locally.
/// The same rate is allowed again if a few clusters exhaust it. This caps traffic at 170 kB/s
/// however many clusters an attacker creates.
pub const CATALOG_NEW_FORWARD_INTERVAL: Duration = Duration::from_millis(50);

/// Scheduling penalty for a catalog with no entries stored yet.
pub const CATALOG_PULL_PENALTY: Duration = Duration::from_secs(60);

/// Each failed pull adds [`CATALOG_PULL_PENALTY`] again, up to this many times.
pub const CATALOG_PULL_PENALTIES_MAX: u32 = 8;

/// Concurrent catalog pulls. Friends and followed clusters have as many slots of their own.
pub const CATALOG_PULLS_MAX: usize = 8;

/// Concurrent pulls of catalogs whose last pull yielded nothing. Half of all slots, so that
/// unresponsive clusters cannot block the rest.
pub const CATALOG_UNPROVEN_MAX: usize = 4;

/// Concurrent pulls of catalogs never used locally. Cluster identities are free to create, so they
/// must not delay the catalogs that users search.
pub const CATALOG_UNUSED_MAX: usize = 6;

/// Entries pulled without penalty, and the delay that each further entry adds before the next pull.
/// This limits each cluster to a sustained 1,000 entries per second.
pub const CATALOG_CHANGES_FREE: u32 = 2_000;
/// See [`CATALOG_CHANGES_FREE`].
pub const CATALOG_CHANGE_PAUSE: Duration = Duration::from_millis(1);

/// Base and per-entry time after which a pull counts as slow. That cluster's next pull must use one
/// of the [`CATALOG_UNPROVEN_MAX`] slots.
pub const CATALOG_SLOW: Duration = Duration::from_secs(5);
/// See [`CATALOG_SLOW`].
pub const CATALOG_SLOW_ENTRY: Duration = Duration::from_millis(2);

/// Entries allowed beyond 125% of the count in a catalog's head, since it may grow during a pull.
pub const CATALOG_GROWTH: u64 = 1_000;

/// How long a cluster with stored entries is safe from eviction after it was last seen.
pub const CATALOG_KEPT: Duration = Duration::from_secs(24 * 3600);

/// How long a catalog may go unused, since admission or its last use, before it can be evicted to
/// make room.
pub const CATALOG_TRIAL: Duration = Duration::from_secs(7 * 24 * 3600);

/// Minimum time that an admitted cluster stays in the registry.
pub const CATALOG_RESIDENCY_MIN: Duration = Duration::from_secs(3600);

/// Unused catalogs that displaced others share one eighth of the quota. An attacker who creates
/// many clusters can evict no more than that per [`CATALOG_TRIAL`]. If new clusters fill more than
/// this share of a full registry, the most recently admitted can be evicted.
pub const CATALOG_TRIAL_SHARE: u64 = 8;

/// How long a cluster may be silent before its entries are deleted. This outlasts a long shutdown.
pub const CATALOG_EXPIRY: Duration = Duration::from_secs(90 * 24 * 3600);
const _: () = assert!(CATALOG_EXPIRY.as_secs() > 10 * CATALOG_REFRESH_MAX.as_secs());

/// Source peers per remote root, drawn from a few clusters that list or provide it.
pub const CONTENT_SOURCES_MAX: usize = 64;

/// Peers in a cluster that announce each public root, since some may be offline.
pub const PROVIDERS_OF_ROOT: usize = 3;

/// Lifetime and renewal interval of a provider record. Two renewals fit in one lifetime, so a
/// single failure is harmless.
pub const PROVIDER_KEPT: Duration = Duration::from_secs(24 * 3600);
/// See [`PROVIDER_KEPT`].
pub const PROVIDE_EVERY: Duration = Duration::from_secs(10 * 3600);
const _: () = assert!(2 * PROVIDE_EVERY.as_secs() < PROVIDER_KEPT.as_secs());

/// Minimum interval between a peer's announcements, each of which contacts 20 to 60 peers. A peer
/// can therefore keep 180,000 roots announced. Further roots lapse at times but remain in the
/// catalog.
pub const PROVIDE_PAUSE: Duration = Duration::from_millis(200);

/// Concurrent announcements. One that meets unresponsive peers takes a minute.
pub const PROVIDING_MAX: usize = 8;

/// Concurrent provider lookups.
pub const PROVIDER_SEARCHES_MAX: usize = 32;

/// How long a read waits for the first provider. Most lookups take under a second, but offline
/// peers can stretch one to a minute, which is too long to wait for "not found".
pub const PROVIDER_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Provider records stored per peer, at about 300 bytes each.
pub const PROVIDER_RECORDS_MAX: usize = 65_536;

/// Limits on records per provider and per key, so that neither can fill the table.
pub const PROVIDER_RECORDS_OF_PEER_MAX: usize = PROVIDER_RECORDS_MAX / 8;
/// See [`PROVIDER_RECORDS_OF_PEER_MAX`].
pub const PROVIDER_RECORDS_OF_NAME_MAX: usize = 20;

/// How far ahead a remote cluster's clock may be.
pub const CATALOG_CLOCK_SKEW_MAX: Duration = Duration::from_secs(600);

/// Retry delay for an unreachable cluster after gossip shows that it is alive.
pub const CATALOG_RETRY_HEARD: Duration = Duration::from_secs(5);

/// Initial and maximum delay after a failed pull. The delay doubles on each failure.
pub const CATALOG_RETRY: Duration = Duration::from_secs(1);
/// See [`CATALOG_RETRY`].
pub const CATALOG_RETRY_MAX: Duration = Duration::from_secs(120);

/// Invalid responses tolerated before a cluster is banned, and the length of the ban. A bad disk or
/// an old build may cause a few.
pub const CATALOG_FAULTS_MAX: u32 = 3;
/// See [`CATALOG_FAULTS_MAX`].
pub const CATALOG_BAN: Duration = Duration::from_secs(3600);
