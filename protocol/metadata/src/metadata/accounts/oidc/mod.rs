//! Commands and records for single sign-on through one OpenID Connect provider, from feature level 4.
//!
//! A gateway verifies the provider's ID token and proposes [`OidcOp::SignIn`]. A person is
//! identified by the issuer and the subject alone, never by a name or an address.
//!
//! The provider does not report that it has removed someone. A linked user therefore has no
//! password, and all their credentials end at [`OidcAccount::expires`], which only a sign-in moves.

mod provider;

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::group::GroupName;
use crate::metadata::name::{Label, UserName};
pub use provider::{GroupMapping, OidcProvider, OidcSecrets, is_provider_text, is_secure_url};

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

/// A command for single sign-on. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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
}

impl OidcOp {
    /// Removes the secrets and hashes, for the audit log.
    pub(super) fn redact(&mut self) {
        match self {
            Self::Configure(provider) => provider.secrets = OidcSecrets::default(),
            Self::SignIn(sign_in) => sign_in.secret_hash = [0; 32],
            Self::Remove | Self::Unlink { .. } => {}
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
        }
    }
}
