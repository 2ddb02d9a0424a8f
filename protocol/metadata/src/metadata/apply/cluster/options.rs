//! Applies [`SettingOp`].

use crate::metadata::address::parse_base_url;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::name::BucketName;
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{
    AccessSettings, Acl, Operation, Ownership, Policy, StoredPolicy, access_settings,
};
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::keys::Section;
use crate::metadata::s3::{self, BucketConfig};
use crate::metadata::setting::{BucketSetting, SettingOp, SettingRefusal};
use crate::metadata::value::Member;
use crate::metadata::{keys, query, table};

impl From<SettingRefusal> for Stop {
    fn from(refusal: SettingRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn setting(&mut self, op: &SettingOp) -> Result<Outcome, Stop> {
        self.require_level(feature::DATA_SAFETY)?;
        match op {
            SettingOp::Bucket { name, setting } => self.set_bucket_setting(name, setting)?,
            SettingOp::AuthenticatedRead { name, version } => {
                return self.set_object_acl(name, *version, Acl::AuthenticatedRead);
            }
            SettingOp::RequireEncryption(required) => self.require_encryption(*required)?,
            SettingOp::Encrypts { raft_id } => {
                if self.user().is_some() {
                    return Err(invalid("only a peer can report that it encrypts"));
                }
                query::member(&self.draft, *raft_id)?
                    .ok_or(Refusal::NoMember { raft_id: *raft_id })?;
                self.set_flag(keys::encrypts(*raft_id));
            }
            SettingOp::JoinEncrypted { secret_hash, member } => {
                let joined = self.join(secret_hash, member)?;
                self.set_flag(keys::encrypts(member.raft_id));
                self.audit(Op::Join { secret_hash: *secret_hash, member: Member::clone(member) })?;
                return Ok(joined);
            }
            SettingOp::ClusterUrl(url) => {
                self.check_cluster_option()?;
                match url.as_deref().map(parse_base_url).transpose().map_err(invalid)? {
                    Some(url) => self.set(keys::CLUSTER_URL.to_vec(), &url)?,
                    None => self.delete(keys::CLUSTER_URL.to_vec()),
                }
            }
            SettingOp::DegradedWrites(allowed) => {
                self.check_cluster_option()?;
                match allowed {
                    true => self.set_flag(keys::DEGRADED_WRITES.to_vec()),
                    false => self.delete(keys::DEGRADED_WRITES.to_vec()),
                }
                self.effect(Effect::SettingsChanged);
            }
            SettingOp::WaitForZones(waits) => {
                self.require_admin()?;
                self.require_level(feature::ZONE_WAITS)?;
                match waits {
                    true => self.delete(keys::SKIP_SLOW_ZONES.to_vec()),
                    false => self.set_flag(keys::SKIP_SLOW_ZONES.to_vec()),
                }
                self.effect(Effect::SettingsChanged);
            }
            SettingOp::ListPeople(is_on) => {
                self.require_admin()?;
                self.require_level(feature::LISTED_PEOPLE)?;
                match is_on {
                    true => self.set_flag(keys::LIST_PEOPLE.to_vec()),
                    false => self.delete(keys::LIST_PEOPLE.to_vec()),
                }
            }
            SettingOp::HoldDeliveries(is_on) => {
                self.require_admin()?;
                self.require_level(feature::PRIVATE_DEFAULTS)?;
                match is_on {
                    true => self.set_flag(keys::HOLD_DELIVERIES.to_vec()),
                    false => self.delete(keys::HOLD_DELIVERIES.to_vec()),
                }
            }
            SettingOp::MarkSingleCopies { holder } => self.mark_single_copies(*holder)?,
            SettingOp::ClearSingleCopies { holder, index } => {
                self.clear_single_copies(*holder, *index)?;
            }
            SettingOp::Friend(op) => {
                self.require_level(feature::FRIENDS)?;
                return self.change_friend(op);
            }
            SettingOp::Audience(audience) => {
                self.require_level(feature::FRIENDS)?;
                self.set_audience(*audience)?;
            }
            SettingOp::PublishFolder { bucket, prefix, public } => {
                self.require_level(feature::PUBLISHED_FOLDERS)?;
                self.set_folder_public(bucket, prefix.as_str(), *public)?;
            }
            SettingOp::Follow(op) => return self.change_follow(op),
            SettingOp::Alert(op) => return self.change_alerts(op),
            SettingOp::PartTime { peer, is_part_time } => {
                self.set_part_time(*peer, *is_part_time)?
            }
            SettingOp::Presence { peer, is_online } => self.record_presence(*peer, *is_online)?,
            SettingOp::CreateHome => self.create_home()?,
            SettingOp::Https(op) => {
                self.check_cluster_option()?;
                self.https(op)?;
            }
        }
        Ok(Outcome::Done)
    }

    fn check_cluster_option(&self) -> Result<(), Stop> {
        self.require_admin()?;
        self.require_level(feature::FILES)
    }

    fn set_bucket_setting(
        &mut self,
        name: &BucketName,
        setting: &BucketSetting,
    ) -> Result<(), Stop> {
        if let BucketSetting::Acl(acl) = setting {
            return self.set_bucket_acl(name, *acl);
        }
        if let BucketSetting::KeepDeleted(period) = setting {
            return self.set_trash_period(name, *period);
        }
        if let BucketSetting::IndexContents(is_on) = setting {
            self.require_level(feature::FILES)?;
            self.authorize_owner(name, setting.action())?;
            return self.set_index_contents(name, *is_on);
        }
        if let BucketSetting::ThinHistory(is_on) = setting {
            self.require_level(feature::THINNING)?;
            self.authorize_owner(name, setting.action())?;
            return self.set_thin_history(name, *is_on);
        }
        if *setting == BucketSetting::Private {
            self.require_level(feature::PRIVATE_BUCKETS)?;
            self.authorize_owner(name, setting.action())?;
            return self.make_private(name);
        }
        if *setting == BucketSetting::Home {
            return self.adopt_home(name);
        }
        if *setting == BucketSetting::Open {
            self.require_level(feature::PRIVATE_DEFAULTS)?;
            let bucket = self.authorize_owner(name, setting.action())?;
            return self.open_bucket(&bucket);
        }
        self.authorize(name, &Operation::on_bucket(setting.action()))?;
        let mut settings = access_settings(&self.draft, name)?;
        match setting {
            BucketSetting::Policy(policy) => {
                self.set_policy(name, &mut settings, policy.as_ref())?
            }
            BucketSetting::PublicAccessBlock(block) => {
                let blocks = block.is_some_and(|it| it.block_public_acls || it.ignore_public_acls);
                if blocks && query::publishes_later_files(&self.draft, name)? {
                    return Err(SettingRefusal::Published.into());
                }
                settings.block = *block;
            }
            BucketSetting::Ownership(ownership) => {
                let acl = settings.acl(s3::query::config(&self.draft, name)?.public_read);
                if *ownership == Some(Ownership::BucketOwnerEnforced) && acl != Acl::Private {
                    return Err(SettingRefusal::AclInUse.into());
                }
                settings.ownership = *ownership;
            }
            BucketSetting::Website(website) => {
                if let Some(defect) = website.as_ref().and_then(|website| website.defect()) {
                    return Err(invalid(defect));
                }
                if website.is_some() {
                    self.check_wider_audience(|follow| follow.to.bucket == *name)?;
                }
                self.set_optional(Section::Website, name, website.as_ref())?;
            }
            BucketSetting::Encryption(bucket_key) => {
                if bucket_key.is_some() && !query::requires_encryption(&self.draft)? {
                    return Err(SettingRefusal::EncryptionNotRequired.into());
                }
                self.set_optional(Section::Encryption, name, bucket_key.map(|it| (name, it)))?;
            }
            BucketSetting::Acl(_)
            | BucketSetting::KeepDeleted(_)
            | BucketSetting::ThinHistory(_)
            | BucketSetting::Private
            | BucketSetting::Open
            | BucketSetting::Home
            | BucketSetting::IndexContents(_) => {}
        }
        self.set_access_settings(name, &settings)
    }

    pub(crate) fn set_index_contents(
        &mut self,
        name: &BucketName,
        is_on: bool,
    ) -> Result<(), Stop> {
        if query::indexes_contents(&self.draft, name)? != is_on {
            self.set_optional(Section::IndexContents, name, is_on.then_some(name))?;
            self.effect(Effect::SettingsChanged);
        }
        Ok(())
    }

    fn set_policy(
        &mut self,
        name: &BucketName,
        settings: &mut AccessSettings,
        new: Option<&(Policy, String)>,
    ) -> Result<(), Stop> {
        let (policy, document) = new.map(|(policy, document)| (policy, document)).unzip();
        if let Some(policy) = policy {
            self.require_level(policy.required_level())?;
        }
        if policy.is_some_and(Policy::is_public)
            && settings.block.is_some_and(|it| it.block_public_policy)
        {
            return Err(SettingRefusal::PublicAccessBlocked.into());
        }
        for user in policy.into_iter().flat_map(Policy::users) {
            if !self.draft_has(&keys::user(user))? {
                return Err(SettingRefusal::UnknownPrincipal(user.to_string()).into());
            }
        }
        settings.policy =
            policy.map(|policy| StoredPolicy { policy: policy.clone(), index: self.index });
        self.set_optional(Section::PolicyDocument, name, document)?;
        let denies_reading = policy.is_some_and(Policy::denies_reading);
        self.set_optional(Section::DeniesReading, name, denies_reading.then_some(name))
    }

    /// Sets the ACL in both of its rows. Below feature level 3, only the first has a value.
    pub(crate) fn set_bucket_acl(&mut self, name: &BucketName, acl: Acl) -> Result<(), Stop> {
        let operation = Operation::on_bucket(BucketSetting::Acl(acl).action()).with_acl(acl.name());
        if let Some(rights) = self.rights(name)? {
            rights.check(&operation)?;
            rights.check_acl(acl)?;
        }
        let mut settings = access_settings(&self.draft, name)?;
        // A peer has no rights to check, but must not store this combination either.
        if acl != Acl::Private && settings.ownership == Some(Ownership::BucketOwnerEnforced) {
            return Err(SettingRefusal::AclsDisabled.into());
        }
        let public_read = acl.lets_read(false);
        let config = BucketConfig { public_read, ..s3::query::config(&self.draft, name)? };
        self.set_section(Section::Config, name, &config, config == BucketConfig::default())?;
        let extended = Some(acl).filter(|acl| ![Acl::Private, Acl::PublicRead].contains(acl));
        if core::mem::replace(&mut settings.acl, extended) != extended {
            self.set_access_settings(name, &settings)?;
        }
        Ok(())
    }

    fn set_access_settings(
        &mut self,
        name: &BucketName,
        settings: &AccessSettings,
    ) -> Result<(), Stop> {
        self.set_section(Section::Access, name, settings, *settings == AccessSettings::default())
    }

    pub(crate) fn set_optional(
        &mut self,
        section: Section,
        name: &BucketName,
        value: Option<impl serde::Serialize>,
    ) -> Result<(), Stop> {
        match value {
            Some(value) => self.set(section.of(name), &value)?,
            None => self.delete(section.of(name)),
        }
        Ok(())
    }

    fn require_encryption(&mut self, required: bool) -> Result<(), Stop> {
        self.require_admin()?;
        self.effect(Effect::SettingsChanged);
        if !required {
            let prefix = Section::Encryption.prefix().end();
            let first = table::values::<(BucketName, bool)>(&self.draft, &prefix, None, 1)?.pop();
            self.delete(keys::ENCRYPTION_REQUIRED.to_vec());
            return first
                .map_or(Ok(()), |(bucket, _)| Err(SettingRefusal::EncryptionInUse(bucket).into()));
        }
        let mut plain = Vec::new();
        for member in query::all_members(&self.draft)? {
            if !query::encrypts(&self.draft, member.raft_id)? && plain.len() < NAMED_MEMBERS_MAX {
                plain.push(member.name.to_string());
            }
        }
        if !plain.is_empty() {
            return Err(SettingRefusal::Unencrypted(plain.join(", ")).into());
        }
        self.set_flag(keys::ENCRYPTION_REQUIRED.to_vec());
        Ok(())
    }

    /// Admits a peer that does not encrypt, unless the cluster requires that.
    pub(crate) fn join_unencrypted(
        &mut self,
        hash: &[u8; 32],
        member: &Member,
    ) -> Result<Outcome, Stop> {
        // The ticket is checked first. A refusal discards the join.
        let joined = self.join(hash, member)?;
        if query::requires_encryption(&self.draft)?
            && !query::encrypts(&self.draft, member.raft_id)?
        {
            return Err(SettingRefusal::JoinUnencrypted.into());
        }
        Ok(joined)
    }
}

/// Maximum number of members listed in a refusal message.
const NAMED_MEMBERS_MAX: usize = 8;
