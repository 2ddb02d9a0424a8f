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

/// Longest subject or text setting of an OpenID Connect provider. A subject has at most 255 bytes.
pub const OIDC_TEXT_BYTES_MAX: usize = 256;

/// Longest PEM text with the provider's CA certificates.
pub const OIDC_CA_BYTES_MAX: usize = 16 << 10;

/// Mappings of the provider's groups. One user can be a member of all the mapped groups.
pub const OIDC_MAPPINGS_MAX: usize = USER_GROUPS_MAX;

/// Default time for which credentials work after a sign-in through the provider: 30 days.
pub const OIDC_LIFETIME_MS: u64 = 30 * 86_400_000;

/// Lowest setting for [`OIDC_LIFETIME_MS`]: one minute.
pub const OIDC_LIFETIME_MS_MIN: u64 = 60_000;

/// Highest setting for [`OIDC_LIFETIME_MS`]: one year.
pub const OIDC_LIFETIME_MS_MAX: u64 = 365 * 86_400_000;
