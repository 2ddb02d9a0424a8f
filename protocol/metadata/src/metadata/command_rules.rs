//! States the feature level of each command, and how the audit log records it.
//!
//! No match here has a catch-all arm, so a new command does not compile until it has a row. A
//! released row never changes: an older peer stops on a command that it cannot decode, and replicas
//! diverge if their audit logs differ. `protocol/tests/vectors/commands.txt` pins the rows.
#![deny(clippy::wildcard_enum_match_arm)]

use protocol_base::level::FeatureLevel;

use super::access::AccessOp;
use super::accounts::oidc::{OidcOp, Verdict};
use super::accounts::{AccountOp, GroupOp, LoginOp};
use super::alerts::AlertOp;
use super::class::ClassOp;
use super::command::Op;
use super::control::ControlOp;
use super::folders::FolderOp;
use super::follows::FollowOp;
use super::friends::FriendOp;
use super::https::HttpsOp;
use super::notification::NotificationOp;
use super::path_grant::PathGrantOp;
use super::quota::QuotaOp;
use super::s3::{BucketChange, S3Op, VersionChange};
use super::setting::{BucketSetting, SettingOp};
use super::share::ShareOp;
use super::trash::TrashOp;
use crate::metadata::feature;
use Audit::{ByHandler, Never, Verbatim};

const INITIAL: FeatureLevel = feature::INITIAL;
const ACCESS_CONTROL: FeatureLevel = feature::ACCESS_CONTROL;
const DATA_SAFETY: FeatureLevel = feature::DATA_SAFETY;
const FILES: FeatureLevel = feature::FILES;

/// How the audit log records a command that succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Audit {
    /// The log stores the command as it was proposed.
    Verbatim,
    /// The command's handler writes the entry, to remove secrets or to skip a command without effect.
    ByHandler,
    /// The log has no entry of this kind. A side effect, such as a bucket that a write creates, is
    /// recorded as the command that has only that effect.
    Never,
}

/// The lowest level at which a command may be proposed, and its audit entry.
pub(super) type Rules = (FeatureLevel, Audit);

impl Op {
    /// Returns the lowest level at which this command may be proposed.
    #[must_use]
    pub const fn required_level(&self) -> FeatureLevel {
        self.rules().0
    }

    pub(super) const fn audit(&self) -> Audit {
        self.rules().1
    }

    const fn rules(&self) -> Rules {
        match self {
            Self::SetCluster { .. }
            | Self::CreateUser { .. }
            | Self::RemoveUser { .. }
            | Self::CreateToken { .. }
            | Self::RevokeToken { .. }
            | Self::RemoveBucket { .. }
            | Self::SetBucket { .. }
            | Self::Invite { .. }
            | Self::RevokeTicket { .. }
            | Self::Join { .. }
            | Self::SetMember { .. }
            | Self::Drain { .. }
            | Self::Undrain { .. }
            | Self::RemoveMember { .. } => (INITIAL, Verbatim),
            Self::CreateBucket { .. } => (INITIAL, ByHandler),
            Self::Found { .. }
            | Self::Put { .. }
            | Self::Delete { .. }
            | Self::DeleteVersion { .. }
            | Self::DeleteVersionIf { .. }
            | Self::Copy { .. }
            | Self::Move { .. }
            | Self::Restore { .. }
            | Self::SetObject { .. }
            | Self::Pin { .. }
            | Self::Unpin { .. }
            | Self::SetPin { .. }
            | Self::Purge { .. }
            | Self::OpenSession { .. }
            | Self::RenewSession { .. }
            | Self::CloseSession { .. }
            | Self::BeginUpload { .. }
            | Self::RenewUpload { .. }
            | Self::EndUpload { .. }
            | Self::Expire { .. }
            | Self::LockAcquire { .. }
            | Self::LockRenew { .. }
            | Self::LockRelease { .. }
            | Self::LockWithdraw { .. }
            | Self::SetAddresses { .. }
            | Self::Drained { .. }
            | Self::SetTopology { .. }
            | Self::RetireTopologies { .. }
            | Self::SetCatalogKey { .. } => (INITIAL, Never),
            Self::CreateS3Key(_) => (ACCESS_CONTROL, ByHandler),
            Self::ScanBucket { .. } => (ACCESS_CONTROL, Never),
            Self::Control(op) => op.rules(),
            Self::Access(op) => op.rules(),
            Self::S3(op) => op.rules(),
            Self::Quota(op) => op.rules(),
            Self::Class(op) => op.rules(),
            Self::Setting(op) => op.rules(),
            Self::Trash(op) => op.rules(),
            Self::Login(op) => op.rules(),
            Self::Group(op) => op.rules(),
            Self::Share(op) => op.rules(),
            Self::Notification(op) => op.rules(),
            Self::Folder(FolderOp::Begin { .. }) => (feature::FOLDER_OPERATIONS, ByHandler),
            Self::Folder(FolderOp::Step { .. } | FolderOp::Stop { .. }) => {
                (feature::FOLDER_OPERATIONS, Never)
            }
        }
    }
}

impl ControlOp {
    const fn rules(&self) -> Rules {
        match self {
            // These raise the level. Their proposer checks that every member can decode them.
            Self::RaiseLevel { .. } | Self::Recover { .. } => (INITIAL, Verbatim),
            Self::PauseGc { .. } | Self::SetTimeouts { .. } => (ACCESS_CONTROL, Verbatim),
        }
    }
}

impl AccessOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::CreateRestrictedUser { .. }
            | Self::SetRestricted { .. }
            | Self::Grant(_)
            | Self::Revoke { .. }
            | Self::CreateExpiringToken { .. }
            | Self::SetBucketPublic { .. } => (ACCESS_CONTROL, Verbatim),
        }
    }
}

impl S3Op {
    const fn rules(&self) -> Rules {
        match self {
            Self::CreateBucket { .. } => (ACCESS_CONTROL, ByHandler),
            Self::Put(_)
            | Self::NativePut(_)
            | Self::Delete { .. }
            | Self::CreateMultipart { .. }
            | Self::PutPart { .. }
            | Self::AbortMultipart { .. }
            | Self::Expire { .. }
            | Self::SetMetadata { .. } => (ACCESS_CONTROL, Never),
            Self::ConfigureBucket { change, .. } => match change {
                BucketChange::Versioning { .. }
                | BucketChange::ObjectLock(_)
                | BucketChange::PublicRead(_) => (ACCESS_CONTROL, Verbatim),
                BucketChange::Cors(_) | BucketChange::Lifecycle(_) | BucketChange::Tags(_) => {
                    (ACCESS_CONTROL, Never)
                }
            },
            Self::SetVersion { change, .. } => match change {
                VersionChange::Tags(_)
                | VersionChange::PublicRead(_)
                | VersionChange::Retention { .. }
                | VersionChange::LegalHold(_) => (ACCESS_CONTROL, Never),
            },
        }
    }
}

impl QuotaOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Set { .. } => (DATA_SAFETY, Verbatim),
            Self::ChargeUpload { .. } | Self::Count => (DATA_SAFETY, Never),
            Self::ChargeUploadFor { .. } | Self::Sweep => (feature::THINNING, Never),
        }
    }
}

impl ClassOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Set { .. } => (DATA_SAFETY, Verbatim),
            Self::Scan { .. } | Self::Convert { .. } | Self::Mix { .. } => (DATA_SAFETY, Never),
            Self::Announce { .. } => (FILES, Never),
        }
    }
}

impl SettingOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::RequireEncryption(_) => (DATA_SAFETY, Verbatim),
            Self::JoinEncrypted { .. } => (DATA_SAFETY, ByHandler),
            Self::AuthenticatedRead { .. } | Self::Encrypts { .. } => (DATA_SAFETY, Never),
            Self::ClusterUrl(_) | Self::DegradedWrites(_) => (FILES, Verbatim),
            Self::CreateHome => (FILES, ByHandler),
            Self::MarkSingleCopies { .. } | Self::ClearSingleCopies { .. } => (FILES, Never),
            Self::WaitForZones(_) => (feature::ZONE_WAITS, Verbatim),
            Self::Audience(_) => (feature::FRIENDS, Verbatim),
            Self::PublishFolder { .. } => (feature::PUBLISHED_FOLDERS, Verbatim),
            Self::Bucket { setting, .. } => setting.rules(),
            Self::Https(op) => op.rules(),
            Self::Friend(op) => op.rules(),
            Self::Follow(op) => op.rules(),
            Self::Alert(AlertOp::Add(_) | AlertOp::Remove { .. }) => (feature::ALERTS, ByHandler),
            Self::PartTime { .. } => (feature::PART_TIME, Verbatim),
            Self::Presence { .. } => (feature::PART_TIME, Never),
            Self::ListPeople(_) => (feature::LISTED_PEOPLE, Verbatim),
            Self::HoldDeliveries(_) => (feature::PRIVATE_DEFAULTS, Verbatim),
        }
    }
}

impl BucketSetting {
    const fn rules(&self) -> Rules {
        match self {
            Self::Policy(Some((policy, _))) => (policy.required_level(), Verbatim),
            Self::Policy(None)
            | Self::PublicAccessBlock(_)
            | Self::Ownership(_)
            | Self::Acl(_)
            | Self::Website(_)
            | Self::Encryption(_)
            | Self::KeepDeleted(_) => (DATA_SAFETY, Verbatim),
            Self::IndexContents(_) => (FILES, Verbatim),
            Self::ThinHistory(_) => (feature::THINNING, Verbatim),
            Self::Private => (feature::PRIVATE_BUCKETS, Verbatim),
            Self::Open | Self::Home => (feature::PRIVATE_DEFAULTS, Verbatim),
        }
    }
}

impl HttpsOp {
    pub(super) const fn rules(&self) -> Rules {
        match self {
            Self::SetAuthority(_) => (FILES, ByHandler),
            Self::SetAcme(_) => (FILES, Never),
            Self::ReplaceAuthority { .. } => (feature::CA_REPLACEMENT, ByHandler),
            Self::ForgetRetired { .. } | Self::PauseAcme { .. } => (feature::CA_REPLACEMENT, Never),
        }
    }
}

impl FriendOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Invite { .. }
            | Self::Revoke { .. }
            | Self::Rename { .. }
            | Self::Remove { .. } => (feature::FRIENDS, Verbatim),
            Self::Redeem { .. } | Self::Add { .. } => (feature::FRIENDS, ByHandler),
            Self::SetRoster { .. } => (feature::FRIENDS, Never),
            Self::SetAddress { .. } => (feature::FRIEND_ADDRESS, Verbatim),
        }
    }
}

impl FollowOp {
    pub(super) const fn rules(&self) -> Rules {
        match self {
            Self::Add { .. }
            | Self::SetLimit { .. }
            | Self::Confirm { .. }
            | Self::Remove { .. } => (feature::FOLLOWS, ByHandler),
            Self::Copy(_) | Self::Mark { .. } => (feature::FOLLOWS, Never),
            Self::Adopt { .. } | Self::Approve { .. } => (feature::ADOPTED_COPIES, ByHandler),
            Self::Claim { .. } | Self::ClaimEqual { .. } => (feature::ADOPTED_COPIES, Never),
            Self::Write { .. } => (feature::FOLLOWED_DATES, Never),
            Self::ExpectPublication { .. } => (feature::ENDED_PUBLICATIONS, Never),
            Self::AddExact { .. } | Self::ConfirmExact { .. } => (feature::MIRRORS, ByHandler),
            Self::Trash { .. } => (feature::MIRRORS, Never),
        }
    }
}

impl TrashOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Undelete { .. }
            | Self::Discard { .. }
            | Self::Revert { .. }
            | Self::ExpireHistory => (DATA_SAFETY, Never),
            Self::ReportRename { .. } => (feature::FOLDER_RENAMES, Never),
            Self::Rewind { .. } => (feature::REWIND, Never),
        }
    }
}

impl LoginOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::SetPassword { .. }
            | Self::RemovePassword { .. }
            | Self::Invite { .. }
            | Self::RevokeInvitation { .. }
            | Self::AcceptInvitation { .. }
            | Self::CloseSession { .. }
            | Self::CloseSessions { .. } => (DATA_SAFETY, ByHandler),
            Self::OpenSession { .. } => (DATA_SAFETY, Never),
            Self::Oidc(op) => op.rules(),
            Self::Account(
                AccountOp::Disable { .. }
                | AccountOp::Enable { .. }
                | AccountOp::SetDisplayName { .. }
                | AccountOp::CreateDevicePassword { .. }
                | AccountOp::HandOver { .. }
                | AccountOp::BindTokenFile { .. },
            ) => (feature::ACCOUNT_STATES, ByHandler),
            Self::Account(AccountOp::Issue(_) | AccountOp::LogOut) => {
                (feature::PRIVATE_DEFAULTS, ByHandler)
            }
        }
    }
}

impl OidcOp {
    pub(super) const fn rules(&self) -> Rules {
        match self {
            Self::Configure(_) | Self::Remove | Self::SignIn(_) | Self::Unlink { .. } => {
                (FILES, ByHandler)
            }
            Self::Admit(_) | Self::Relink { .. } | Self::SetDefaultQuota(_) => {
                (feature::OIDC_RENEWALS, ByHandler)
            }
            Self::StartRenewal { .. } => (feature::OIDC_RENEWALS, Never),
            Self::FinishRenewal(result) => match result.verdict {
                Verdict::Confirmed { .. }
                | Verdict::Refused
                | Verdict::Failed(_)
                | Verdict::Unanswered(_) => (feature::OIDC_RENEWALS, ByHandler),
                Verdict::Renewed { .. } => (feature::OIDC_OUTAGES, ByHandler),
            },
            Self::SetAskConsent(_) => (feature::OIDC_CONSENT, ByHandler),
        }
    }
}

impl GroupOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Create { .. }
            | Self::Remove { .. }
            | Self::AddMember { .. }
            | Self::RemoveMember { .. }
            | Self::Grant(_)
            | Self::Revoke { .. } => (DATA_SAFETY, ByHandler),
        }
    }
}

impl ShareOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Create(_) | Self::Revoke { .. } => (DATA_SAFETY, ByHandler),
            Self::Receive { .. } => (DATA_SAFETY, Never),
            Self::ReceiveWithMetadata { .. } => (FILES, Never),
            Self::Follow { .. } => (FILES, ByHandler),
            Self::End { .. } | Self::Return { .. } => (feature::TENURES, ByHandler),
            Self::CreateFixed(_) => (feature::FIXED_LINKS, ByHandler),
            Self::Grant(op) => match op {
                PathGrantOp::Set { .. }
                | PathGrantOp::Revoke { .. }
                | PathGrantOp::Follow { .. } => (FILES, ByHandler),
                PathGrantOp::Hide { .. } => (feature::HIDDEN_SHARES, ByHandler),
            },
        }
    }
}

impl NotificationOp {
    const fn rules(&self) -> Rules {
        match self {
            Self::Create(_) | Self::Change { .. } | Self::Remove { .. } | Self::SetRules { .. } => {
                (DATA_SAFETY, ByHandler)
            }
            Self::Acknowledge { .. } | Self::Sweep => (DATA_SAFETY, Never),
            Self::CreateAuthorized { .. } | Self::ChangeAuthorized { .. } => (FILES, ByHandler),
        }
    }
}
