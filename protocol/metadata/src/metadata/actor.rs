//! Identifies who sent a command.

use serde::{Deserialize, Serialize};

use super::name::UserName;

/// The sender of a command, whose permissions apply to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// A peer acting for the cluster. It has administrator rights.
    System,
    /// A user whose token the proposing peer checked.
    User(UserName),
    /// A user and their token. The token is checked again when the command is applied, because the
    /// proposing peer may not have seen its revocation.
    Bearer {
        /// The user.
        user: UserName,
        /// The id of the token, or of a browser session or a password.
        token: u64,
    },
}

impl Actor {
    /// Returns the actor of an unsigned S3 request. No token has its id, so it has only the rights
    /// that a policy or an ACL gives to everyone.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::Bearer { user: UserName::anonymous(), token: 0 }
    }

    /// Returns whether this is [`Self::anonymous`].
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        matches!(self, Self::Bearer { user, token: 0 } if *user == UserName::anonymous())
    }

    /// Returns the user, or `None` if a peer issued the command on its own behalf.
    #[must_use]
    pub const fn user(&self) -> Option<&UserName> {
        match self {
            Self::System => None,
            Self::User(user) | Self::Bearer { user, .. } => Some(user),
        }
    }
}
