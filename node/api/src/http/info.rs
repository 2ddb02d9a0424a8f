//! Describes objects and buckets with their visibility, mode, object lock and lifecycle rules.

use protocol_api as api;
use protocol_base::WallTime;
use protocol_metadata::metadata::policy::{Acl, Action, Operation, Rights};
use protocol_metadata::metadata::s3::{
    self, Expiration, LifecycleRule, RetentionMode, RuleFilter, Versioning,
};
use protocol_metadata::metadata::thinning::BucketHistory;
use protocol_metadata::metadata::{
    NamedObject, ObjectName, ObjectVersion, Pin, Source, SourceError, home, query, trash,
};

use super::documents::{self, time_text};

const DAY_MS: u64 = 86_400_000;

/// Describes a version. Its tags and user metadata need the right to read it.
pub(super) fn object(
    state: &dyn Source,
    rights: &Rights,
    name: &ObjectName,
    version: &ObjectVersion,
    is_current: bool,
) -> Result<api::Object, SourceError> {
    let stored = s3::query::with_attributes(state, &name.bucket, &name.key, version.clone())?;
    let public_read = s3::is_public_read(state, &name.bucket, &name.key, &stored)?;
    let attributes = stored.attributes;
    let on = |action: Action| {
        let operation = Operation::on_object(action.versioned(!is_current), name.key.as_str());
        operation.with_existing_tags(Some(&version.tags))
    };
    let is_shown = |action| !rights.denies(&on(action));
    let customer_key = attributes.sealed_key().is_some();
    let root = version.content.as_ref().map(|content| content.root);
    let status = api::ObjectStatus {
        public_bucket: is_current
            && !customer_key
            && (query::is_bucket_public(state, &name.bucket)?
                || query::public_folder_of(state, &name.bucket, name.key.as_str())?.is_some()),
        public_read,
        public_policy: root.is_some() && rights.is_open_to_anonymous(&on(Action::GetObject)),
        customer_key,
        public_cid: root.map_or(Ok(false), |root| query::is_public(state, &root))?,
        retention: attributes.retention.filter(|_| is_shown(Action::GetObjectRetention)).map(
            |retention| api::RetentionInfo {
                mode: mode_name(retention.mode),
                until: time_text(retention.until),
            },
        ),
        legal_hold: attributes.legal_hold && is_shown(Action::GetObjectLegalHold),
    };
    let object = documents::object(name, version, is_current);
    let saved = query::saved_at(state, name, version)?;
    let saved = (saved != version.modified).then(|| time_text(saved));
    let mut object = api::Object { metadata: attributes.metadata.into(), saved, status, ..object };
    let is_readable = rights.allows(&on(Action::GetObject));
    if !is_readable {
        object.metadata.clear();
    }
    if !(is_readable && is_shown(Action::GetObjectTagging)) {
        object.tags.clear();
    }
    Ok(object)
}

/// Describes a current version in a listing.
pub(super) fn listed(
    state: &dyn Source,
    rights: &Rights,
    found: &NamedObject,
    with_metadata: bool,
) -> Result<api::Object, SourceError> {
    let mut info = object(state, rights, &found.name, &found.object, true)?;
    if !with_metadata {
        info.metadata.clear();
    }
    Ok(info)
}

/// Describes a pin, given with whether it is published.
pub(super) fn pin(state: &dyn Source, pin: &(Pin, bool)) -> Result<api::Object, SourceError> {
    let mut info = documents::pin(pin);
    info.status.public_cid = query::is_public(state, &pin.0.root)?;
    Ok(info)
}

/// Describes a bucket, without the settings that their own routes would refuse to show.
pub(super) fn bucket(
    state: &dyn Source,
    rights: &Rights,
    with_rules: bool,
) -> Result<api::Bucket, SourceError> {
    let mut info = bucket_with_all_settings(state, rights, with_rules)?;
    let allows = |action| rights.allows(&Operation::on_bucket(action));
    let shows_policy = allows(Action::GetBucketPolicyStatus) || allows(Action::GetBucketPolicy);
    info.policy &= shows_policy;
    info.public_read &= allows(Action::GetBucketAcl);
    info.public_access &= match rights.settings().has_public_policy() {
        true => shows_policy,
        false => allows(Action::GetBucketAcl),
    };
    info.website &= allows(Action::GetBucketWebsite);
    if !allows(Action::GetBucketObjectLockConfiguration) {
        info.object_lock = false;
        info.default_retention = None;
    }
    if !allows(Action::GetBucketVersioning) {
        info.keep_deleted_ms = None;
        // A client that works with some of the files must know whether a change can be undone.
        let denies = |action| rights.denies(&Operation::on_bucket(action));
        if denies(Action::GetBucketVersioning) && denies(Action::ListBucket) {
            info.versioning.clear();
            info.trash_period_ms = None;
        }
    }
    Ok(info)
}

/// Describes a bucket. Listings leave out the rules, because a bucket can have many. A user who
/// may list only part of it learns neither its usage nor its rules.
pub(super) fn bucket_with_all_settings(
    state: &dyn Source,
    rights: &Rights,
    with_rules: bool,
) -> Result<api::Bucket, SourceError> {
    let mut record = rights.bucket().clone();
    let name = &rights.bucket().name;
    let config = s3::query::config(state, name)?;
    let rules = match rights.allows(&Operation::on_bucket(Action::GetLifecycleConfiguration)) {
        true => s3::query::lifecycle(state, name)?,
        false => Vec::new(),
    };
    let mut stored = query::bucket_class(state, name)?;
    if !rights.allows(&Operation::listing(Action::ListBucket, "", None)) {
        (record.objects, record.versions, record.bytes) = (0, 0, 0);
        (stored.pending_versions, stored.pending_bytes) = (0, 0);
    }
    let settings = rights.settings();
    let acl = if settings.honours_acls() { settings.acl(config.public_read) } else { Acl::Private };
    let versioning = match config.versioning {
        Versioning::Native => "native",
        Versioning::Unversioned => "unversioned",
        Versioning::Enabled => "enabled",
        Versioning::Suspended => "suspended",
    };
    let default_retention = config.default_retention.map(|retention| api::DefaultRetentionInfo {
        mode: mode_name(retention.mode),
        days: retention.starting(WallTime::default()).until.as_unix_millis() / DAY_MS,
    });
    let conversion = api::Conversion {
        pending_versions: stored.pending_versions,
        pending_bytes: stored.pending_bytes,
        scanning: query::is_class_scanning(state, name)?,
        waiting_for: None,
    };
    let (keep_deleted_ms, trash_period_ms) = match config.versioning == Versioning::Native {
        true => (trash::own_period(state, name)?, Some(trash::period(state, name)?)),
        false => (None, None),
    };
    let history = BucketHistory::of(state, name)?;
    let mut info = api::Bucket {
        name: name.to_string(),
        owner: record.owner.to_string(),
        created: time_text(record.created),
        objects: record.objects,
        versions: record.versions,
        bytes: record.bytes,
        keep_versions: record.keep_versions,
        quota_bytes: record.quota_bytes,
        quota_objects: record.quota_objects,
        access: rights.highest_access().to_string(),
        public: query::is_bucket_public(state, name)?,
        public_folders: query::public_folders(state, name)?,
        scanning: query::is_scanning(state, name)?,
        class: stored.class.to_string(),
        conversion: (conversion.pending_versions > 0 || conversion.scanning).then_some(conversion),
        versioning: versioning.to_owned(),
        keep_deleted_ms,
        trash_period_ms,
        public_read: acl.lets_read(false),
        policy: settings.policy().is_some(),
        public_access: settings.has_public_policy()
            || ![Acl::Private, Acl::PublicRead].contains(&acl),
        website: s3::query::website(state, name)?.is_some(),
        object_lock: config.object_lock,
        default_retention,
        active_lifecycle_rules: rules.iter().filter(|rule| rule.enabled).count() as u64,
        lifecycle: if with_rules { rules.iter().map(lifecycle_rule).collect() } else { Vec::new() },
        index_contents: query::indexes_contents(state, name)?,
        thin_history: history.is_thinned(),
        private: home::is_private(state, name)?,
        home: home::is_home(state, rights.bucket())?,
        counted_bytes: Some(history.counted_bytes(&record)).filter(|it| *it != record.bytes),
    };
    if !rights.allows(&Operation::listing(Action::ListBucket, "", None)) {
        let shared = rights.shared_paths();
        info.public_folders.retain(|folder| {
            shared.iter().any(|path| {
                path.starts_with(folder.as_str())
                    || (path.ends_with('/') && folder.starts_with(path))
            })
        });
    }
    // A public policy opens the bucket's objects, and says nothing about its owner.
    if !rights.is_listed() {
        info.owner.clear();
        info.quota_bytes = None;
        info.quota_objects = None;
    }
    if rights.has_shares() && !rights.is_listed() {
        info.scanning = false;
        info.conversion = None;
    }
    Ok(info)
}

fn mode_name(mode: RetentionMode) -> String {
    match mode {
        RetentionMode::Governance => "governance".to_owned(),
        RetentionMode::Compliance => "compliance".to_owned(),
    }
}

fn lifecycle_rule(rule: &LifecycleRule) -> api::LifecycleRuleInfo {
    let days = |count: u32| format!("{count} day{}", if count == 1 { "" } else { "s" });
    let current = rule.expiration.map(|expiration| match expiration {
        Expiration::Days(count) => format!("delete objects {} after they are written", days(count)),
        Expiration::Date(date) => format!("delete objects from {}", time_text(date)),
        Expiration::DeleteMarker => "remove delete markers that hide no version".to_owned(),
    });
    let older = rule.noncurrent_days.map(|count| {
        let kept = rule.noncurrent_kept.map(|kept| format!(", except the newest {kept}"));
        let kept = kept.unwrap_or_default();
        format!("remove older versions {} after they are replaced{kept}", days(count))
    });
    let uploads = rule
        .abort_days
        .map(|count| format!("abort multipart uploads {} after they start", days(count)));
    api::LifecycleRuleInfo {
        id: rule.id.clone(),
        enabled: rule.enabled,
        scope: scope(&rule.filter),
        actions: [current, older, uploads].into_iter().flatten().collect(),
    }
}

fn scope(RuleFilter { prefix, tags, larger_than, smaller_than }: &RuleFilter) -> String {
    let mut terms = Vec::new();
    terms.extend((!prefix.is_empty()).then(|| format!("prefix {prefix:?}")));
    terms.extend(tags.iter().map(|(name, value)| format!("tag {name}={value}")));
    terms.extend(larger_than.map(|bytes| format!("more than {bytes} bytes")));
    terms.extend(smaller_than.map(|bytes| format!("fewer than {bytes} bytes")));
    if terms.is_empty() {
        return "all objects".to_owned();
    }
    format!("objects with {}", terms.join(" and "))
}
