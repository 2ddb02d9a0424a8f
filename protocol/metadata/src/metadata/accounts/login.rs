//! Commands and records for passwords, invitations and browser sessions.

use core::fmt;
use core::net::IpAddr;
use core::time::Duration;

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::oidc::OidcOp;
use super::state::AccountOp;
use crate::metadata::name::{Label, UserName};

/// An Argon2id hash (version 1.3, one lane) of a password in Unicode NFKC. `Debug` hides it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash {
    /// The memory cost.
    pub memory_kib: u32,
    /// The time cost.
    pub passes: u32,
    /// Random bytes from the proposing peer.
    pub salt: [u8; 16],
    /// Argon2's output.
    pub digest: [u8; 32],
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

/// A user's current password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// The log index that set it.
    pub id: u64,
    pub hash: PasswordHash,
    pub changed: WallTime,
}

/// A one-time right to set a user's password. A user has at most one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    pub user: UserName,
    /// SHA-256 of the secret in the link.
    pub secret_hash: [u8; 32],
    pub expires: WallTime,
}

/// A signed-in browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginSession {
    /// The log index that opened it.
    pub id: u64,
    pub user: UserName,
    /// SHA-256 of the secret in the cookie.
    pub secret_hash: [u8; 32],
    /// The token that opened it, or `None` for a password or single sign-on. A user never has both.
    pub token: Option<u64>,
    pub created: WallTime,
    pub expires: WallTime,
    /// The client's address when it signed in.
    pub address: Option<IpAddr>,
    /// A description of the browser.
    pub client: Label,
}

/// A command that changes how a user signs in. Variants are only appended.
///
/// The commands that create a password or a session give [`crate::metadata::Outcome::TokenCreated`]
/// with its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginOp {
    /// Sets a password, and ends the user's sessions and invitation. From feature level 8, it also
    /// ends their other logins, and a reset ends all that was made with the old password. For the
    /// user and administrators.
    SetPassword {
        user: UserName,
        hash: PasswordHash,
        /// The id of the password that the sender proved to know. Only an administrator can replace
        /// a password without it.
        verified: Option<u64>,
    },
    /// Removes a password, and ends what a reset ends. For administrators.
    RemovePassword { user: UserName },
    /// Creates or replaces a user's invitation. For administrators.
    Invite { user: UserName, secret_hash: [u8; 32], ttl_ms: u64 },
    /// Removes a user's invitation. For administrators.
    RevokeInvitation { user: UserName },
    /// Like `SetPassword`, with an invitation as the authority. From feature level 4, it also
    /// creates the user's home. For peers.
    AcceptInvitation { user: UserName, secret_hash: [u8; 32], hash: PasswordHash },
    /// Opens a session for the actor, who must have presented a token or a password.
    OpenSession { secret_hash: [u8; 32], ttl_ms: u64, client: Label },
    /// Ends a session. For its user and administrators.
    CloseSession { id: u64 },
    /// Ends all sessions of a user, including peer-local ones. For the user and administrators.
    CloseSessions { user: UserName },
    /// Single sign-on, from feature level 4.
    Oidc(OidcOp),
    /// Account states, display names and device passwords, from feature level 5.
    Account(AccountOp),
}

impl LoginOp {
    /// Returns the command with zeros in place of its hashes, for the audit log.
    pub(in crate::metadata) fn redacted(&self) -> Self {
        let mut op = self.clone();
        match &mut op {
            Self::SetPassword { hash, .. } => *hash = PasswordHash::default(),
            Self::AcceptInvitation { secret_hash, hash, .. } => {
                (*secret_hash, *hash) = ([0; 32], PasswordHash::default());
            }
            Self::Invite { secret_hash, .. } | Self::OpenSession { secret_hash, .. } => {
                *secret_hash = [0; 32];
            }
            Self::Oidc(op) => op.redact(),
            Self::Account(AccountOp::CreateDevicePassword { hash, .. }) => *hash = [0; 32],
            Self::Account(AccountOp::Issue(credential)) => credential.redact(),
            Self::Account(_)
            | Self::RemovePassword { .. }
            | Self::RevokeInvitation { .. }
            | Self::CloseSession { .. }
            | Self::CloseSessions { .. } => {}
        }
        op
    }

    /// Returns the audit log's action and description. `index` is the command's.
    pub(in crate::metadata) fn describe(&self, index: u64) -> (&'static str, String) {
        match self {
            Self::SetPassword { user, .. } => {
                ("password.set", format!("set the password of {user}"))
            }
            Self::RemovePassword { user } => {
                ("password.remove", format!("remove the password of {user}"))
            }
            Self::Invite { user, ttl_ms, .. } => {
                let lifetime = protocol_base::duration::format(Duration::from_millis(*ttl_ms));
                ("invitation.create", format!("invite {user}, valid for {lifetime}"))
            }
            Self::RevokeInvitation { user } => {
                ("invitation.revoke", format!("revoke the invitation of {user}"))
            }
            Self::AcceptInvitation { user, .. } => {
                ("password.set", format!("set the password of {user} with an invitation"))
            }
            Self::OpenSession { .. } => ("session.create", "sign in".to_owned()),
            Self::CloseSession { id } => ("session.revoke", format!("revoke session {id}")),
            Self::CloseSessions { user } => {
                ("session.revoke", format!("revoke all sessions of {user}"))
            }
            Self::Oidc(op) => op.describe(),
            Self::Account(op) => op.describe(index),
        }
    }
}
