//! Limits for queries, indexing and routing searches to remote clusters.

use core::time::Duration;

use super::OVERLAY_RESPONSE_BYTES_MAX;

/// Longest query string.
pub const SEARCH_QUERY_BYTES_MAX: usize = 1_024;

/// Clauses per query. Each scans part of the index, and a fuzzy clause scans many terms.
pub const SEARCH_CLAUSES_MAX: usize = 16;

/// Hits per result page.
pub const SEARCH_HITS_MAX: usize = 100;

/// Highlights per hit. Only a crafted name matches more often.
pub const SEARCH_HIGHLIGHTS_MAX: usize = 64;

/// Hits reachable across all pages. Ranking holds up to this many in memory.
pub const SEARCH_DEPTH_MAX: usize = 10_000;

/// Changed keys waiting to be indexed, at about 150 bytes each. This is many times what the busiest
/// cluster changes in a second or two.
pub const SEARCH_BACKLOG_MAX: usize = 65_536;

/// Names per catalog summary. Evaluating a query takes four bytes per name and query term.
pub const SUMMARY_NAMES_MAX: u32 = 1 << 22;

/// Largest catalog summary: 128 bits for each of [`SUMMARY_NAMES_MAX`] names.
pub const SUMMARY_BYTES_MAX: usize = 64 << 20;
// Offsets in a summary are 32-bit counts of bits.
const _: () = assert!(SUMMARY_BYTES_MAX <= (u32::MAX / 8) as usize);

/// Terms that a summary keeps from each name. It keeps as many from the other searchable fields.
pub const SUMMARY_WORDS_MAX: usize = 64;

/// Prefix length of a term in a summary. Longer terms are mostly hashes, which a prefix identifies.
pub const SUMMARY_WORD_BYTES_MAX: usize = 16;

/// Number of top results that query routing tries to fill, since users mostly look at those.
pub const ROUTE_TOP_HITS: usize = 10;

/// Summary bytes per response, the same as for entries.
pub const SUMMARY_PART_BYTES: usize = 512 << 10;
const _: () = assert!(SUMMARY_PART_BYTES + 64 <= OVERLAY_RESPONSE_BYTES_MAX);

/// A changing catalog's summary is refetched after this delay, or after its size divided by
/// [`SUMMARY_RATE_BYTES`] per second: about an hour for a million names. A query routed to that
/// cluster still finds newer entries.
pub const SUMMARY_PAUSE: Duration = Duration::from_secs(5);
/// See [`SUMMARY_PAUSE`].
pub const SUMMARY_RATE_BYTES: u64 = 4 << 10;

/// Delay before refetching a summary that did not fit in memory.
pub const SUMMARY_CROWDED_PAUSE: Duration = Duration::from_secs(3600);

/// Memory for all cached summaries. Estimated to hold several million names.
pub const SUMMARIES_BYTES_MAX: usize = 256 << 20;

/// Clusters listed in a search response.
pub const SEARCH_CLUSTERS_MAX: usize = 100;

/// Timeout for a remote search. It is short because a user is waiting.
pub const REMOTE_SEARCH_TIMEOUT: Duration = Duration::from_secs(1);
