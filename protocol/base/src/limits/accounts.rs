//! Limits for passwords, invitations, browser sessions and groups.

/// Shortest password of a user, in characters.
pub const PASSWORD_CHARS_MIN: usize = 8;

/// Longest password. It fits any passphrase, and a request body that carries two.
pub const PASSWORD_BYTES_MAX: usize = 1024;

/// Default lifetime of an invitation: one week.
pub const INVITATION_TTL_MS: u64 = 7 * 86_400_000;

/// Longest lifetime of an invitation or a browser session: 30 days.
pub const LOGIN_TTL_MS_MAX: u64 = 30 * 86_400_000;

/// Browser sessions per user. Beyond the limit, the oldest is closed.
pub const USER_SESSIONS_MAX: usize = 64;

/// Expired sessions that each sign-in purges. Any value above 1 drains a backlog.
pub const SESSION_PURGE_STEP: usize = 16;

/// Groups per cluster. One response lists them.
pub const GROUPS_MAX: usize = 1000;

/// Members per group. One command removes them all, and one response lists them.
pub const GROUP_MEMBERS_MAX: usize = 1000;

/// Groups per user. They share one row, which a permission check reads.
pub const USER_GROUPS_MAX: usize = 64;

/// Group grants per bucket. They share one row, which a permission check reads.
pub const BUCKET_GROUPS_MAX: usize = 64;
