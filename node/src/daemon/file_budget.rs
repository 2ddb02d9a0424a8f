//! Divides the process's file descriptors so that connections cannot starve storage.

use node_api::http::{ErrorFormat, ServerOptions};
use node_drivers::disk::TABLE_FILES_MAX;
use protocol_base::limits::STORE_FILES_OPEN_MAX;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{debug, warn};

/// Connections to peers of any cluster.
const PEER_CONNECTIONS_MAX: usize = 512;

/// S3 connections that are served, and those held open for a 503 response. They are separate from
/// the native API's, so that S3 clients cannot lock an operator out.
const S3_CONNECTIONS_MAX: usize = 1024;
const S3_REJECTIONS_MAX: usize = 64;

/// The same for the website listener, whose clients are anonymous.
const WEBSITE_CONNECTIONS_MAX: usize = 512;
const WEBSITE_REJECTIONS_MAX: usize = 64;

/// Further table files per database, if the limit leaves room. A lookup in a table that is not open
/// must first open it and read its footer and index. In total, 16 GiB of tables stay open.
const EXTRA_TABLE_FILES_MAX: usize = 1024 - TABLE_FILES_MAX;

/// Descriptors that do not scale with the limit: segment files, 128 pending peer connections, 192
/// for the content index, and 72 for listeners, write-ahead logs, compactions, the other search
/// indexes and a parser's pipes.
const FIXED: usize = STORE_FILES_OPEN_MAX + 128 + 192 + 72;

/// How many file descriptors each subsystem may hold.
#[derive(Debug)]
pub(crate) struct FileBudget {
    pub(crate) http: ServerOptions,
    pub(crate) s3: ServerOptions,
    pub(crate) website: ServerOptions,
    pub(crate) peer_connections: usize,
    /// For each of the two databases.
    pub(crate) table_files: usize,
}

impl FileBudget {
    /// Raises the soft limit to the hard limit and returns budgets that fit within it.
    pub(crate) fn acquire(serves_s3: bool, serves_websites: bool) -> Self {
        Self::within(raise_limit(), serves_s3, serves_websites)
    }

    fn within(limit: usize, serves_s3: bool, serves_websites: bool) -> Self {
        let mut http = ServerOptions::default();
        let s3_wanted = if serves_s3 { S3_CONNECTIONS_MAX + S3_REJECTIONS_MAX } else { 0 };
        let website_wanted =
            if serves_websites { WEBSITE_CONNECTIONS_MAX + WEBSITE_REJECTIONS_MAX } else { 0 };
        let wanted = http.connections_max
            + http.rejections_max
            + s3_wanted
            + website_wanted
            + PEER_CONNECTIONS_MAX
            + 2 * TABLE_FILES_MAX;
        // A very low limit cannot cover the worst case of `FIXED`, but a small peer still works.
        let available = limit.saturating_sub(FIXED).max(limit / 4).min(wanted);
        let share = |full: usize| (full * available / wanted).max(1);
        http.connections_max = share(http.connections_max);
        http.rejections_max = share(http.rejections_max);
        let s3 = ServerOptions {
            connections_max: share(S3_CONNECTIONS_MAX),
            rejections_max: share(S3_REJECTIONS_MAX),
            error_format: ErrorFormat::S3,
            ..ServerOptions::default()
        };
        let website = ServerOptions {
            connections_max: share(WEBSITE_CONNECTIONS_MAX),
            rejections_max: share(WEBSITE_REJECTIONS_MAX),
            ..ServerOptions::default()
        };
        let peer_connections = share(PEER_CONNECTIONS_MAX);
        if available < wanted {
            warn!(
                limit,
                needed = FIXED + wanted,
                http_connections = http.connections_max,
                peer_connections,
                "the open file limit is low, so connection limits were reduced; \
                 raise it with ulimit -n or LimitNOFILE"
            );
        }
        let spare = limit.saturating_sub(FIXED + wanted);
        let table_files = share(TABLE_FILES_MAX) + (spare / 2).min(EXTRA_TABLE_FILES_MAX);
        Self { http, s3, website, peer_connections, table_files }
    }
}

/// Returns the soft limit after trying to raise it.
fn raise_limit() -> usize {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        debug!(err = %error, "cannot raise the open file limit");
    }
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::FileBudget;

    #[test]
    fn tables_get_only_the_descriptors_that_connections_leave() {
        for (limit, table_files) in [(3_720, 256), (3_920, 356), (usize::MAX, 1_024)] {
            let budget = FileBudget::within(limit, true, false);
            assert_eq!(budget.table_files, table_files);
            assert_eq!(budget.http.connections_max, 1_024);
        }
    }
}
