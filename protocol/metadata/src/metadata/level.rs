//! The feature level that each command requires.

use super::accounts::LoginOp;
use super::class::ClassOp;
use super::command::Op;
use super::control::ControlOp;
use super::friends::FriendOp;
use super::notification::NotificationOp;
use super::path_grant::PathGrantOp;
use super::quota::QuotaOp;
use super::setting::{BucketSetting, SettingOp};
use super::share::ShareOp;
pub use protocol_base::level::{FeatureLevel, UnsupportedLevel};

impl Op {
    /// Returns the lowest level at which this command may be proposed.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "all other commands predate feature levels")]
    pub const fn required_level(&self) -> FeatureLevel {
        match self {
            // These raise the level. Their proposer checks that every member can decode them.
            Self::Control(ControlOp::RaiseLevel { .. } | ControlOp::Recover { .. }) => {
                FeatureLevel::RELEASED
            }
            Self::Control(ControlOp::PauseGc { .. } | ControlOp::SetTimeouts { .. }) => {
                FeatureLevel::ACCESS_CONTROL
            }
            Self::Access(_) | Self::S3(_) | Self::CreateS3Key(_) => FeatureLevel::ACCESS_CONTROL,
            Self::ScanBucket { .. } => FeatureLevel::ACCESS_CONTROL,
            Self::Setting(SettingOp::Https(op)) => op.required_level(),
            Self::Setting(SettingOp::Friend(FriendOp::SetAddress { .. })) => FeatureLevel::EVIDENCE,
            Self::Setting(SettingOp::Follow(op)) => op.required_level(),
            Self::Setting(SettingOp::Bucket {
                setting: BucketSetting::Policy(Some((policy, _))),
                ..
            }) => policy.required_level(),
            Self::Setting(
                SettingOp::Bucket { setting: BucketSetting::IndexContents(_), .. }
                | SettingOp::ClusterUrl(_)
                | SettingOp::DegradedWrites(_)
                | SettingOp::CreateHome
                | SettingOp::MarkSingleCopies { .. }
                | SettingOp::ClearSingleCopies { .. },
            ) => FeatureLevel::FILES,
            Self::Setting(
                SettingOp::WaitForZones(_)
                | SettingOp::Bucket { setting: BucketSetting::ThinHistory(_), .. }
                | SettingOp::Friend(_)
                | SettingOp::Alert(_)
                | SettingOp::Audience(_)
                | SettingOp::PublishFolder { .. },
            ) => FeatureLevel::RESILIENCE,
            Self::Quota(QuotaOp::ChargeUploadFor { .. } | QuotaOp::Sweep) => {
                FeatureLevel::RESILIENCE
            }
            Self::Class(ClassOp::Announce { .. }) => FeatureLevel::FILES,
            Self::Quota(_) | Self::Class(_) | Self::Setting(_) => FeatureLevel::DATA_SAFETY,
            Self::Trash(_) => FeatureLevel::DATA_SAFETY,
            Self::Login(LoginOp::Oidc(op)) => op.required_level(),
            Self::Login(LoginOp::Account(_)) => FeatureLevel::RESILIENCE,
            Self::Login(_) | Self::Group(_) => FeatureLevel::DATA_SAFETY,
            Self::Notification(
                NotificationOp::CreateAuthorized { .. } | NotificationOp::ChangeAuthorized { .. },
            ) => FeatureLevel::FILES,
            Self::Share(ShareOp::ReceiveWithMetadata { .. }) => FeatureLevel::FILES,
            Self::Share(ShareOp::Grant(PathGrantOp::Hide { .. })) => FeatureLevel::RESILIENCE,
            Self::Share(ShareOp::Follow { .. } | ShareOp::Grant(_)) => FeatureLevel::FILES,
            Self::Share(ShareOp::End { .. } | ShareOp::Return { .. }) => FeatureLevel::RESILIENCE,
            Self::Share(ShareOp::CreateFixed(_)) => FeatureLevel::EVIDENCE,
            Self::Share(_) | Self::Notification(_) => FeatureLevel::DATA_SAFETY,
            _ => FeatureLevel::RELEASED,
        }
    }
}
