//! Limits for the replicated metadata: names, commands, leases and listings.

use super::FRAME_BODY_BYTES_MAX;

/// Largest metadata command. A frame body fits 32 of them, and one fits a topology of about 1,200
/// peers.
pub const COMMAND_BYTES_MAX: usize = 64 << 10;
const _: () = assert!(32 * COMMAND_BYTES_MAX <= FRAME_BODY_BYTES_MAX as usize);

/// Largest command result: an error with a bucket, a key and a reason.
pub const ANSWER_BYTES_MAX: usize = 4 << 10;

/// Log entries whose results are kept to deduplicate retries. At 10,000 commands per second this
/// covers over 6 s, several times the proposer's timeout.
pub const REQUESTS_REMEMBERED: u64 = 1 << 16;

/// Length limits for bucket names, from S3's naming rules.
pub const BUCKET_NAME_BYTES_MIN: usize = 3;
/// See [`BUCKET_NAME_BYTES_MIN`].
pub const BUCKET_NAME_BYTES_MAX: usize = 63;

/// Longest object key in UTF-8, as in S3.
pub const KEY_BYTES_MAX: usize = 1024;

/// Longest user name.
pub const USER_NAME_BYTES_MAX: usize = 64;

/// Longest name of a lock or lock owner.
pub const LOCK_NAME_BYTES_MAX: usize = 256;

/// Longest label of a token or ticket: one line of text.
pub const LABEL_BYTES_MAX: usize = 128;

/// Longest media type. RFC 6838 allows 127 bytes on each side of the slash.
pub const CONTENT_TYPE_BYTES_MAX: usize = 255;

/// Tags per object: S3's 10, plus a few for Shoal's own use.
pub const TAGS_MAX: usize = 16;

/// Longest tag name: half the worst-case size of S3's 128 four-byte characters.
pub const TAG_NAME_BYTES_MAX: usize = 256;

/// Longest tag value: half the worst-case size of S3's 256 four-byte characters.
pub const TAG_VALUE_BYTES_MAX: usize = 512;
const _: () = assert!(
    2 * KEY_BYTES_MAX + TAGS_MAX * (TAG_NAME_BYTES_MAX + TAG_VALUE_BYTES_MAX + 4)
        <= COMMAND_BYTES_MAX / 2
);

/// Alternatives in one precondition. Clients send one or two, and a long list costs only space.
pub const MATCH_TAGS_MAX: usize = 64;

/// Highest finite version retention for a bucket, as in S3 lifecycle rules. A write reads this many
/// versions to find the oldest. Unlimited retention is a separate setting.
pub const KEEP_VERSIONS_MAX: u32 = 100;

/// Excess versions removed per write after the retention limit is lowered.
pub const TRIM_VERSIONS_STEP: usize = 256;

/// Expired entries per purge command. Each may have a key of maximum length.
pub const PURGE_ENTRIES_MAX: usize = 48;
const _: () =
    assert!(PURGE_ENTRIES_MAX * (BUCKET_NAME_BYTES_MAX + KEY_BYTES_MAX + 32) <= COMMAND_BYTES_MAX);

/// Versions that one move carries. They are all rewritten by one command on every peer. From feature
/// level 4, their cost sets a lower limit.
pub const MOVE_VERSIONS_MAX: usize = 10_000;

/// Versions and pins removed per command, which takes a few milliseconds on every peer.
pub const PURGE_STEP: usize = 1024;

/// Objects visited per command when a bucket becomes public or private. Each emits one event per
/// subscriber, so a step fills at most a quarter of a subscriber's queue.
pub const BUCKET_SCAN_STEP: usize = super::META_EFFECTS_MAX / 4;

/// Buckets and pins counted per command after the upgrade to level 3. Each takes a few reads.
pub const USAGE_COUNT_STEP: usize = 512;

/// Catalog size beyond which public buckets add no entries. Other clusters cannot search a larger
/// catalog.
pub const CATALOG_ENTRIES_MAX: u64 = super::SUMMARY_NAMES_MAX as u64;

/// Users per cluster.
pub const USERS_MAX: u64 = 10_000;

/// Tokens per user.
pub const USER_TOKENS_MAX: u32 = 256;

/// Buckets per cluster. Listings are paginated, so this only guards against runaway clients.
pub const BUCKETS_MAX: u64 = 100_000;

/// Tickets stored, whether outstanding, used or expired.
pub const TICKETS_MAX: u64 = 1024;

/// Concurrent leases of all kinds. The leader keeps a timer of about 100 bytes for each.
pub const LEASES_MAX: u64 = 1 << 17;

/// Open upload sessions per member. A session starts every few minutes, and a long upload can keep
/// one open for days. Beyond the limit, the oldest is closed.
pub const MEMBER_SESSIONS_MAX: usize = 1024;

/// Waiters per lock.
pub const LOCK_WAITERS_MAX: u32 = 1024;

/// Shortest lease. Shorter ones would expire spuriously on a busy machine.
pub const LEASE_TTL_MS_MIN: u64 = 100;

/// Longest lease: one week, for an upload over a slow link.
pub const LEASE_TTL_MS_MAX: u64 = 7 * 24 * 3600 * 1000;

/// Longest grace period: 30 days.
pub const GRACE_MS_MAX: u64 = 30 * 24 * 3600 * 1000;

/// Shortest period for which a bucket can keep deleted objects.
pub const KEEP_DELETED_MS_MIN: u64 = 1000;

/// Longest period for which a bucket can keep deleted objects: ten years.
pub const KEEP_DELETED_MS_MAX: u64 = 3650 * 86_400_000;

/// How long a change is recorded, unless its bucket keeps deleted objects for longer: 30 days.
pub const HISTORY_MS_MIN: u64 = 30 * 86_400_000;

/// Renames and changes of metadata through which a restore follows one version. Each takes two reads.
pub const HISTORY_FORWARDS_MAX: usize = 1024;

/// Keys examined for one page of the trash or of a restore plan. Each takes a few reads.
pub const TRASH_SCAN_KEYS: usize = 4096;

/// How often an idle leader records cluster time, and so how much of it a change of leader loses.
pub const CLOCK_TICK_MS: u64 = 600_000;

/// How long a used, expired or revoked ticket is kept, so that a rejection can give the reason.
pub const TICKET_MEMORY_MS: u64 = 24 * 3600 * 1000;

/// Previous topologies kept for reading blocks that have not been rebalanced yet.
pub const TOPOLOGIES_KEPT: usize = 8;

/// Membership changes applied per topology. Each takes up to 200 ms on the leader.
pub const TOPOLOGY_CHANGES_MAX: usize = 16;

/// Rows per listing page, as in S3.
pub const LIST_ROWS_MAX: usize = 1000;

/// Rows that a scan reads from disk per batch.
pub const SCAN_ROWS: usize = 256;

/// Grants per bucket, and per user. One command removes them all, and one response lists them.
pub const GRANTS_MAX: usize = 1000;

/// Longest lifetime of a token that expires: ten years.
pub const TOKEN_TTL_MS_MAX: u64 = 3650 * 86_400_000;

/// Audit entries kept for administrators and peers, and as many again for other users. Each takes
/// about 100 bytes.
pub const AUDIT_LOG_ENTRIES: u64 = 10_000;
