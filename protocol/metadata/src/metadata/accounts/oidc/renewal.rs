//! Records with which accounts follow the provider, from feature level 5.
//!
//! A provider may accept each refresh token only once. A peer therefore takes a lease on the token
//! through the log before it sends it, and returns the lease together with the next token.

use core::fmt;
use std::collections::BTreeSet;

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::OidcProvider;
use crate::metadata::name::{Label, UserName};

/// The longest refresh token that is stored. A signed token with many claims has a few KiB.
pub const REFRESH_TOKEN_BYTES_MAX: usize = 16 << 10;

/// The longest stored summary of claims or of an error.
pub const SUMMARY_BYTES_MAX: usize = 1024;

/// The time between renewals. With one failed attempt, a leaver still loses access in 15 minutes.
const INTERVAL_MS: u64 = 5 * 60_000;

/// The intervals without a successful renewal after which a token may have expired from disuse.
const OUTAGE_INTERVALS: u64 = 3;

/// How long a lease excludes other peers. It far exceeds the timeouts of one renewal's requests.
const LEASE_MS: u64 = 2 * 60_000;

/// A provider's refresh token. `Debug` hides it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefreshToken {
    pub secret: String,
    /// When the token expires, if the provider said so.
    pub expires: Option<WallTime>,
    /// Whether the sign-in did not request the offline access that the provider offers. The token
    /// may then end with the person's session there, so its refusal says nothing about their account.
    pub is_session_bound: bool,
}

impl RefreshToken {
    #[must_use]
    pub const fn new(secret: String) -> Self {
        Self { secret, expires: None, is_session_bound: false }
    }

    pub(in crate::metadata) const fn is_storable(&self) -> bool {
        self.secret.len() <= REFRESH_TOKEN_BYTES_MAX
    }
}

impl fmt::Debug for RefreshToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RefreshToken(..)")
    }
}

/// The renewal state of a user who has a refresh token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    pub user: UserName,
    /// The issuer of the token. No other one may receive it.
    pub issuer: String,
    pub client_id: String,
    /// The log index of the last sign-in or lease.
    pub version: u64,
    /// The log index of a lease that has not been returned.
    pub lease: Option<u64>,
    /// When the last lease began. A new token has none, so it is tried at once.
    pub attempted: Option<WallTime>,
    /// The last sign-in or successful renewal.
    pub confirmed: WallTime,
    /// Whether the provider has ever renewed this user's tokens for this client.
    pub has_succeeded: bool,
    /// Whether a renewal has replaced the token since the sign-in.
    pub rotates: bool,
    /// Whether the token may have a successor that was never stored.
    pub may_be_spent: bool,
    /// The groups claim that an earlier renewal had. Some providers omit an empty claim, and others
    /// omit it from every renewal, so only a claim that disappears means "no groups".
    pub seen_claim: Option<String>,
    /// Why the last renewal failed or was incomplete.
    pub error: Option<String>,
}

impl Renewal {
    /// Returns whether the token was issued by this provider, to this client.
    #[must_use]
    pub fn belongs_to(&self, provider: &OidcProvider) -> bool {
        self.issuer == provider.issuer && self.client_id == provider.client_id
    }

    /// Returns whether a peer may take the lease. New settings make every account due.
    #[must_use]
    pub fn is_due(&self, provider: &OidcProvider, now: WallTime) -> bool {
        let wait_ms = match self.lease {
            Some(_) => LEASE_MS,
            None if self.version < provider.revision => 0,
            None => interval_ms(provider),
        };
        // A time that a wrong clock put in the future must not suspend renewals.
        let has_waited =
            |at: WallTime| now.as_unix_millis().abs_diff(at.as_unix_millis()) >= wait_ms;
        self.belongs_to(provider) && self.attempted.is_none_or(has_waited)
    }
}

fn interval_ms(provider: &OidcProvider) -> u64 {
    INTERVAL_MS.min(provider.lifetime_ms / 4)
}

/// Returns whether renewals have stopped for too long since `last`, or the clock has jumped as far.
pub(in crate::metadata) fn is_outage(
    provider: &OidcProvider,
    last: WallTime,
    now: WallTime,
) -> bool {
    now.as_unix_millis().abs_diff(last.as_unix_millis()) > OUTAGE_INTERVALS * interval_ms(provider)
}

/// What tells a linked user's departure from an outage or a provider's habit, from feature level 6.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalEvidence {
    /// When the provider last issued or accepted a refresh token. `None` if a sign-in left none.
    pub token_accepted: Option<WallTime>,
    pub profile: ProfileHistory,
}

/// Whether renewals have carried a *profile*: the name claim, a display name or an email address.
///
/// Authelia renews a disabled person's tokens without one. Other providers omit it from every
/// renewal, so only a profile that disappears means a departure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProfileHistory {
    #[default]
    Unknown,
    NeverSent,
    /// A renewal since the last sign-in had a profile, while the settings had this name claim.
    Sent(String),
}

/// Whether the provider listed a person's groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupsClaim {
    #[default]
    Present,
    Absent,
    /// The provider says that it left them out, as Entra does for a member of many groups.
    Withheld,
}

/// What verified claims say beyond the subject and the groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimDetails {
    pub groups_claim: GroupsClaim,
    /// Empty if the provider sent none.
    pub display_name: Label,
    /// Describes the claims to an administrator who investigates a refusal.
    pub summary: String,
}

/// The provider's response to a refresh token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The person still has an account, with these of the groups that the settings mention.
    Confirmed {
        groups: BTreeSet<String>,
        details: ClaimDetails,
    },
    Refused,
    /// The response says nothing about the person, for this reason.
    Failed(String),
    /// No response arrived, for this reason. The provider may still have rotated the token.
    Unanswered(String),
    /// Replaces `Confirmed` from feature level 6. See [`ProfileHistory`] for `has_profile`.
    Renewed {
        groups: BTreeSet<String>,
        details: ClaimDetails,
        has_profile: bool,
    },
}

/// The result of one renewal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalResult {
    pub user: UserName,
    /// The [`Renewal::lease`] to return.
    pub lease: u64,
    /// The next token, if the provider rotates them. It is stored whatever the verdict.
    pub refresh_token: Option<RefreshToken>,
    pub verdict: Verdict,
}

/// Cuts a text to [`SUMMARY_BYTES_MAX`].
#[must_use]
pub fn summary_of(text: &str) -> String {
    text[..text.floor_char_boundary(SUMMARY_BYTES_MAX)].to_owned()
}
