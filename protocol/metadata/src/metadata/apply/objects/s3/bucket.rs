//! Creates S3 buckets and changes their settings.

use std::collections::BTreeSet;

use protocol_base::limits::S3_RULES_MAX;
use serde::Serialize;

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::name::{BucketName, Label};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Acl, Operation};
use crate::metadata::s3::keys::Section;
use crate::metadata::s3::{
    BucketChange, BucketConfig, CorsRule, LifecycleRule, S3Refusal, Versioning, query,
};
use crate::metadata::{feature, home};

impl Step<'_> {
    pub(super) fn create_s3_bucket(
        &mut self,
        name: &BucketName,
        object_lock: bool,
        public_read: bool,
        location: &Label,
    ) -> Result<Outcome, Stop> {
        self.create_bucket(name)?;
        let is_home = home::is_home(&self.draft, &self.bucket(name)?)?;
        if is_home && (object_lock || public_read) {
            return Err(invalid(format!(
                "{name} names a home, which starts without object lock or a public ACL; choose another name"
            )));
        }
        let versioning = match (is_home, object_lock) {
            (true, _) => Versioning::Native,
            (false, true) => Versioning::Enabled,
            (false, false) => Versioning::Unversioned,
        };
        // Only a native bucket has a trash.
        if !is_home && self.level()? >= feature::NEW_TRASH {
            self.store_trash_period(name, None)?;
        }
        let config = BucketConfig {
            versioning,
            object_lock,
            default_retention: None,
            public_read,
            location: location.clone(),
        };
        self.set_section(Section::Config, name, &config, config == BucketConfig::default())?;
        Ok(Outcome::Done)
    }

    pub(super) fn configure_bucket(
        &mut self,
        name: &BucketName,
        change: &BucketChange,
    ) -> Result<Outcome, Stop> {
        if let BucketChange::PublicRead(public_read) = change {
            self.set_bucket_acl(name, if *public_read { Acl::PublicRead } else { Acl::Private })?;
            return Ok(Outcome::Done);
        }
        self.authorize(name, &Operation::on_bucket(change.action()))?;
        let mut config = query::config(&self.draft, name)?;
        if matches!(change, BucketChange::Versioning { .. }) {
            self.end_native_mode(name)?;
            if config.versioning == Versioning::Unversioned {
                self.cut_history(name, self.at)?;
            }
        }
        match change {
            BucketChange::Versioning { enabled: true } => config.versioning = Versioning::Enabled,
            BucketChange::Versioning { enabled: false } => {
                config.versioning = Versioning::Suspended
            }
            BucketChange::ObjectLock(retention) => {
                (config.object_lock, config.default_retention) = (true, *retention);
            }
            BucketChange::PublicRead(_) => {}
            BucketChange::Cors(rules) => {
                check_rules(rules, CorsRule::defect)?;
                self.set_section(Section::Cors, name, rules, rules.is_empty())?;
            }
            BucketChange::Lifecycle(rules) => {
                check_rules(rules, LifecycleRule::defect)?;
                if rules.iter().map(|rule| &rule.id).collect::<BTreeSet<_>>().len() < rules.len() {
                    return Err(invalid("each lifecycle rule needs a different ID"));
                }
                self.set_section(Section::Lifecycle, name, rules, rules.is_empty())?;
                // Dates in the rules are converted to cluster time at this checkpoint.
                self.write_checkpoint()?;
                let revision = (name, self.index);
                self.set_section(Section::LifecycleRevision, name, &revision, rules.is_empty())?;
            }
            BucketChange::Tags(tags) => {
                self.set_section(Section::Tags, name, tags, tags.as_map().is_empty())?;
            }
        }
        if config.object_lock && config.versioning != Versioning::Enabled {
            return Err(S3Refusal::LockNeedsVersioning.into());
        }
        self.set_section(Section::Config, name, &config, config == BucketConfig::default())?;
        Ok(Outcome::Done)
    }

    pub(crate) fn set_section(
        &mut self,
        section: Section,
        bucket: &BucketName,
        value: &impl Serialize,
        is_empty: bool,
    ) -> Result<(), Stop> {
        if is_empty {
            self.delete(section.of(bucket));
        } else {
            self.set(section.of(bucket), value)?;
        }
        Ok(())
    }
}

fn check_rules<T>(rules: &[T], defect: fn(&T) -> Option<&'static str>) -> Result<(), Stop> {
    if rules.len() > S3_RULES_MAX {
        return Err(invalid(format!("a configuration can have at most {S3_RULES_MAX} rules")));
    }
    rules.iter().find_map(defect).map_or(Ok(()), |detail| Err(invalid(detail)))
}
