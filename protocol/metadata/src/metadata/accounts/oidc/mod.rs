//! Commands and records for single sign-on through one OpenID Connect provider, from feature level 4.
//!
//! A gateway verifies the provider's ID token and proposes [`OidcOp::Admit`]. A person is
//! identified by the issuer and the subject alone, never by a name or an address.
//!
//! The provider does not report that it has removed someone. A linked user therefore has no
//! password, and all their credentials end at [`OidcAccount::expires`], which only a sign-in or a
//! [`Renewal`] moves.

mod provider;
pub mod query;
mod renewal;

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::group::GroupName;
use crate::metadata::name::{Label, UserName};
pub use provider::{GroupMapping, OidcProvider, OidcSecrets, is_provider_text, is_secure_url};
pub(in crate::metadata) use renewal::is_outage;
pub use renewal::{
    ClaimDetails, GroupsClaim, ProfileHistory, REFRESH_TOKEN_BYTES_MAX, RefreshToken, Renewal,
    RenewalEvidence, RenewalResult, SUMMARY_BYTES_MAX, Verdict, summary_of,
};

/// Why a renewal without a profile does not confirm an account. See [`ProfileHistory`].
pub(in crate::metadata) const PROFILE_LOST: &str =
    "the provider no longer sends a name or an email address";

/// What feature level 5 adds to the provider's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcState {
    /// The byte quota of each new user.
    pub default_quota: Option<u64>,
    /// The log index that last set another client ID, which may have changed every subject.
    pub client_changed: u64,
    /// When someone last lacked the required group, and what the provider sent about them.
    pub last_refusal: Option<(WallTime, String)>,
}

/// The link between a user and their identity at a provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcAccount {
    pub issuer: String,
    pub subject: String,
    /// The latest time at which the user's sessions, tokens and S3 keys expire.
    pub expires: WallTime,
    /// The groups that the last sign-in gave. The next one withdraws those that are no longer mapped.
    pub groups: BTreeSet<GroupName>,
    /// The expiry that each token was created with, by its id. No sign-in extends a token beyond it.
    pub requested_expiries: BTreeMap<u64, Option<WallTime>>,
}

/// What a gateway learned from a verified ID token, and the session to open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcSignIn {
    /// The [`OidcProvider::revision`] under which the token was verified.
    pub revision: u64,
    pub subject: String,
    /// The preferred name of a new user. If it is taken, a number is appended.
    pub name: UserName,
    /// The person's groups at the provider, limited to those that the settings mention.
    pub groups: BTreeSet<String>,
    /// The session of an existing user who asked to be linked to this identity.
    pub linking_session: Option<u64>,
    /// SHA-256 of the secret in the new session's cookie.
    pub secret_hash: [u8; 32],
    /// A description of the browser.
    pub client: Label,
}

/// A sign-in, with what feature level 5 adds to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcAdmission {
    pub sign_in: OidcSignIn,
    pub details: ClaimDetails,
    pub refresh_token: Option<RefreshToken>,
}

/// A command for single sign-on. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OidcOp {
    /// Sets the provider, if the stored one has the same revision. For administrators.
    Configure(Box<OidcProvider>),
    /// Removes the provider. Its users stay linked to its issuer. For administrators.
    Remove,
    /// Creates or links the user if necessary, updates their groups, extends their credentials and
    /// opens a session. For peers.
    SignIn(Box<OidcSignIn>),
    /// Makes a user local and ends their sessions. Their tokens keep their current expiry. For
    /// administrators.
    Unlink { user: UserName },
    /// Replaces `SignIn` from feature level 5. Without the required group, it disables the user.
    /// A refused or disabled person gets no session, and the outcome is `Outcome::Done`. For peers.
    Admit(Box<OidcAdmission>),
    /// Takes the lease on a refresh token, if it is due and neither the [`Renewal::version`] nor the
    /// provider's revision has changed. Gives the lease as `Outcome::TokenCreated`. For peers.
    StartRenewal { user: UserName, version: u64, revision: u64 },
    /// Returns a lease, and updates the account. For peers.
    FinishRenewal(Box<RenewalResult>),
    /// Moves a linked user to the current issuer. They keep their subject, or take the identity of
    /// the user `from`, who is unlinked. For administrators.
    Relink { user: UserName, from: Option<UserName> },
    /// Sets [`OidcState::default_quota`]. For administrators.
    SetDefaultQuota(Option<u64>),
    /// Sets whether a sign-in sends `prompt=consent`. For administrators, from feature level 6.
    SetAskConsent(bool),
}

impl OidcOp {
    /// Removes the secrets and hashes, for the audit log.
    pub(super) fn redact(&mut self) {
        match self {
            Self::Configure(provider) => provider.secrets = OidcSecrets::default(),
            Self::SignIn(sign_in) => sign_in.secret_hash = [0; 32],
            Self::Admit(admission) => {
                admission.sign_in.secret_hash = [0; 32];
                admission.refresh_token = None;
            }
            Self::FinishRenewal(result) => result.refresh_token = None,
            Self::Remove
            | Self::Unlink { .. }
            | Self::StartRenewal { .. }
            | Self::Relink { .. }
            | Self::SetDefaultQuota(_)
            | Self::SetAskConsent(_) => {}
        }
    }

    /// Returns the audit log's action and description.
    pub(super) fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Configure(provider) => {
                let OidcProvider { issuer, client_id, .. } = &**provider;
                ("oidc.set", format!("set up single sign-on with {issuer} as client {client_id}"))
            }
            Self::Remove => ("oidc.remove", "remove the single sign-on provider".to_owned()),
            Self::SignIn(sign_in) => {
                let OidcSignIn { name, subject, groups, .. } = &**sign_in;
                let groups: Vec<&String> = groups.iter().collect();
                let identity = format!("subject {subject:?} with the provider's groups {groups:?}");
                match sign_in.linking_session {
                    Some(_) => ("oidc.link", format!("link {name} to {identity}")),
                    None => ("oidc.admit", format!("admit {name} as {identity}")),
                }
            }
            Self::Unlink { user } => ("oidc.unlink", format!("unlink {user} from single sign-on")),
            // The audit log records a successful admission as `SignIn`.
            Self::Admit(admission) => {
                let OidcAdmission { sign_in, details, .. } = &**admission;
                ("oidc.refuse", format!("refuse {}: {}", sign_in.name, details.summary))
            }
            Self::StartRenewal { user, .. } => {
                ("oidc.renew", format!("ask the provider about {user}"))
            }
            Self::FinishRenewal(result) => {
                let reason = match &result.verdict {
                    Verdict::Renewed { details, has_profile: false, .. } => {
                        &format!("it sent no name or email address, and {}", details.summary)
                    }
                    Verdict::Confirmed { details, .. } | Verdict::Renewed { details, .. } => {
                        &details.summary
                    }
                    Verdict::Refused => "it refused the refresh token",
                    Verdict::Failed(reason) | Verdict::Unanswered(reason) => reason,
                };
                ("oidc.renew", format!("update {} from the provider: {reason}", result.user))
            }
            Self::Relink { user, from } => {
                let owner = from.as_ref().unwrap_or(user);
                (
                    "oidc.link",
                    format!("link {user} to the current provider with the subject of {owner}"),
                )
            }
            Self::SetDefaultQuota(bytes) => {
                let quota =
                    bytes.map_or("no quota".to_owned(), |it| format!("a quota of {it} bytes"));
                ("oidc.set", format!("give new single sign-on users {quota}"))
            }
            Self::SetAskConsent(asks) => {
                let verb = if *asks { "ask" } else { "stop asking" };
                ("oidc.set", format!("{verb} for consent at each single sign-on"))
            }
        }
    }
}
