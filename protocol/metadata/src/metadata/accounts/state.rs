//! The state and the display name of an account, from feature level 5.
//!
//! Disabling deletes nothing. The permission check tests the state, so enabling restores every
//! credential that has not expired in the meantime.

use protocol_base::PeerId;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::LABEL_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::credential::NewCredential;
use super::handover::Holding;
use crate::metadata::name::{Label, UserName};

/// Whether a user may act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountState {
    Active,
    /// If both disabled the account, this names the administrator.
    Disabled(DisabledBy),
    /// The user does not exist.
    Departed,
}

/// Who disabled an account. Neither can lift what the other decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisabledBy {
    Admin,
    /// The single sign-on provider.
    Provider,
}

/// What level 5 adds to a user. It is one row, because every request reads it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Profile {
    pub(in crate::metadata) disabled_by_admin: bool,
    pub(in crate::metadata) disabled_by_provider: bool,
    pub(in crate::metadata) display_name: Option<Label>,
}

impl Profile {
    pub(in crate::metadata) fn disabled_by(&self) -> Option<DisabledBy> {
        let by_provider = self.disabled_by_provider.then_some(DisabledBy::Provider);
        self.disabled_by_admin.then_some(DisabledBy::Admin).or(by_provider)
    }

    pub(in crate::metadata) fn is_active(&self) -> bool {
        self.disabled_by().is_none() || Bugs::injected().has(Bug::IgnoreDisabled)
    }
}

/// A command on an account. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountOp {
    /// Stops all of a user's access. For administrators.
    Disable { user: UserName },
    /// Reverses `Disable`. For administrators.
    Enable { user: UserName },
    /// Sets a display name, or removes it if `name` is empty. For the user and administrators.
    SetDisplayName { user: UserName, name: Label },
    /// Like `Op::CreateToken`, for a token whose revocation also ends the credentials that were
    /// made with it.
    CreateDevicePassword { user: UserName, hash: [u8; 32], label: Label, ttl_ms: Option<u64> },
    /// Passes a part of what `user` has to the user `to`. For administrators.
    HandOver { user: UserName, to: UserName, holding: Holding },
    /// Makes the removal of `peer` revoke the token in its `admin-token` file. For peers.
    BindTokenFile { token: u64, peer: PeerId },
    /// Creates a token of any kind. For the user and administrators, from feature level 8.
    Issue(Box<NewCredential>),
    /// Ends the password login that sends it, and leaves what was made with it. From feature level 8.
    LogOut,
}

impl AccountOp {
    /// Returns the audit log's action and description. `index` is the command's.
    pub(super) fn describe(&self, index: u64) -> (&'static str, String) {
        match self {
            Self::Issue(credential) => ("token.create", credential.describe(index)),
            Self::LogOut => ("token.revoke", "log out".to_owned()),
            Self::Disable { user } => ("user.disable", format!("disable user {user}")),
            Self::Enable { user } => ("user.enable", format!("enable user {user}")),
            Self::HandOver { user, to, holding } => {
                ("user.handover", format!("pass {holding} from {user} to {to}"))
            }
            Self::SetDisplayName { user, name } => {
                ("user.set", format!("set the display name of {user} to {:?}", name.as_str()))
            }
            Self::BindTokenFile { token, peer } => {
                ("token.bind", format!("make token {token} end with the removal of peer {peer}"))
            }
            Self::CreateDevicePassword { user, label, .. } => {
                ("token.create", format!("create device password {:?} for {user}", label.as_str()))
            }
        }
    }
}

/// Returns whether a character breaks a line, or reorders the user name that is shown beside it.
pub(in crate::metadata) fn disturbs_layout(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Makes a valid display name from text that its owner cannot correct, such as a provider's claim.
#[must_use]
pub fn clean_display_name(text: &str) -> Label {
    let text = text.replace(disturbs_layout, "");
    let text = text.trim_start();
    Label::new(text[..text.floor_char_boundary(LABEL_BYTES_MAX)].trim_end()).unwrap_or_default()
}
