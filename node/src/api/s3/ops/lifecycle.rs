//! A bucket's lifecycle rules.

use protocol::limits::TAGS_MAX;
use protocol::metadata::s3::{self, BucketChange, Expiration, RuleFilter, query};
use protocol::metadata::{Access, Source};
use s3s::dto::*;

use super::tagging;
use crate::api::s3::call::{Call, Opened};
use crate::api::s3::error::{Result, error};
use crate::api::s3::fields;

pub(in crate::api::s3) async fn get(
    call: &Call,
    _: GetBucketLifecycleConfigurationInput,
) -> Result<GetBucketLifecycleConfigurationOutput> {
    let read = |state: &dyn Source, open: Opened| Ok(query::lifecycle(state, &open.bucket.name)?);
    let rules = call.read(Access::Read, read).await?;
    if rules.is_empty() {
        return Err(error!(NoSuchLifecycleConfiguration, "the bucket has no lifecycle rules"));
    }
    let rules = Some(rules.into_iter().map(format_rule).collect());
    Ok(GetBucketLifecycleConfigurationOutput { rules, ..Default::default() })
}

pub(in crate::api::s3) async fn set(
    call: &Call,
    input: PutBucketLifecycleConfigurationInput,
) -> Result<PutBucketLifecycleConfigurationOutput> {
    let rules = input.lifecycle_configuration.unwrap_or_default().rules;
    if rules.is_empty() {
        return Err(error!(MalformedXML, "a lifecycle configuration needs at least one rule"));
    }
    let rules = rules.into_iter().enumerate().map(|(index, rule)| parse_rule(index, rule));
    call.configure(BucketChange::Lifecycle(rules.collect::<Result<_>>()?)).await?;
    Ok(PutBucketLifecycleConfigurationOutput::default())
}

pub(in crate::api::s3) async fn clear(
    call: &Call,
    _: DeleteBucketLifecycleInput,
) -> Result<DeleteBucketLifecycleOutput> {
    call.configure(BucketChange::Lifecycle(Vec::new())).await?;
    Ok(DeleteBucketLifecycleOutput::default())
}

fn parse_rule(index: usize, rule: LifecycleRule) -> Result<s3::LifecycleRule> {
    if rule.transitions.is_some() || rule.noncurrent_version_transitions.is_some() {
        return Err(error!(
            NotImplemented,
            "there is one storage class, so there are no transitions"
        ));
    }
    let enabled = match rule.status.as_str() {
        ExpirationStatus::ENABLED => true,
        ExpirationStatus::DISABLED => false,
        _ => return Err(error!(MalformedXML, "Status must be Enabled or Disabled")),
    };
    let has_bare_prefix = rule.prefix.is_some();
    let filter = match (rule.prefix, rule.filter) {
        (Some(_), Some(_)) => return Err(error!(MalformedXML, "specify either Prefix or Filter")),
        (Some(prefix), None) => RuleFilter { prefix, ..RuleFilter::default() },
        (None, filter) => parse_filter(filter.unwrap_or_default())?,
    };
    let LifecycleExpiration { days, date, expired_object_delete_marker } =
        rule.expiration.unwrap_or_default();
    let expiration = match (fields::unsigned(days, "Days")?, date, expired_object_delete_marker) {
        (None, None, None | Some(false)) => None,
        (Some(days), None, None | Some(false)) => Some(Expiration::Days(days)),
        (None, Some(date), None | Some(false)) => Some(Expiration::Date(fields::wall_time(date))),
        (None, None, Some(true)) => Some(Expiration::DeleteMarker),
        _ => return Err(error!(MalformedXML, "an Expiration can have only one condition")),
    };
    let noncurrent = rule.noncurrent_version_expiration.unwrap_or_default();
    if noncurrent.newer_noncurrent_versions.is_some() && noncurrent.noncurrent_days.is_none() {
        return Err(error!(MalformedXML, "NewerNoncurrentVersions needs NoncurrentDays"));
    }
    let abort = rule.abort_incomplete_multipart_upload.unwrap_or_default();
    Ok(s3::LifecycleRule {
        id: rule.id.filter(|id| !id.is_empty()).unwrap_or_else(|| format!("unnamed-{}", index + 1)),
        enabled,
        filter,
        has_bare_prefix,
        expiration,
        noncurrent_days: fields::unsigned(noncurrent.noncurrent_days, "NoncurrentDays")?,
        noncurrent_kept: fields::unsigned(noncurrent.newer_noncurrent_versions, "a version count")?,
        abort_days: fields::unsigned(abort.days_after_initiation, "DaysAfterInitiation")?,
    })
}

fn parse_filter(mut filter: LifecycleRuleFilter) -> Result<RuleFilter> {
    let all = match filter.and.take() {
        Some(all) if filter == LifecycleRuleFilter::default() => all,
        Some(_) => return Err(error!(MalformedXML, "And must be the only element of a Filter")),
        None => LifecycleRuleAndOperator {
            prefix: filter.prefix,
            tags: filter.tag.map(|tag| vec![tag]),
            object_size_greater_than: filter.object_size_greater_than,
            object_size_less_than: filter.object_size_less_than,
        },
    };
    Ok(RuleFilter {
        prefix: all.prefix.unwrap_or_default(),
        tags: tagging::parse(Tagging { tag_set: all.tags.unwrap_or_default() }, TAGS_MAX)?.into(),
        larger_than: fields::unsigned(all.object_size_greater_than, "ObjectSizeGreaterThan")?,
        smaller_than: fields::unsigned(all.object_size_less_than, "ObjectSizeLessThan")?,
    })
}

fn format_rule(rule: s3::LifecycleRule) -> LifecycleRule {
    let expiration = rule.expiration.map(|expiration| {
        let mut formatted = LifecycleExpiration::default();
        match expiration {
            Expiration::Days(days) => formatted.days = Some(fields::int(days)),
            Expiration::Date(date) => formatted.date = Some(fields::timestamp(date)),
            Expiration::DeleteMarker => formatted.expired_object_delete_marker = Some(true),
        }
        formatted
    });
    let status = if rule.enabled { ExpirationStatus::ENABLED } else { ExpirationStatus::DISABLED };
    LifecycleRule {
        id: Some(rule.id),
        status: ExpirationStatus::from_static(status),
        prefix: rule.has_bare_prefix.then(|| rule.filter.prefix.clone()),
        filter: (!rule.has_bare_prefix).then(|| format_filter(rule.filter)),
        expiration,
        noncurrent_version_expiration: rule.noncurrent_days.map(|days| {
            NoncurrentVersionExpiration {
                noncurrent_days: Some(fields::int(days)),
                newer_noncurrent_versions: rule.noncurrent_kept.map(fields::int),
            }
        }),
        abort_incomplete_multipart_upload: rule.abort_days.map(|days| {
            AbortIncompleteMultipartUpload { days_after_initiation: Some(fields::int(days)) }
        }),
        transitions: None,
        noncurrent_version_transitions: None,
    }
}

fn format_filter(filter: RuleFilter) -> LifecycleRuleFilter {
    let mut tags = tagging::tag_set(&filter.tags);
    let [object_size_greater_than, object_size_less_than] =
        [filter.larger_than, filter.smaller_than].map(|size| size.map(fields::long));
    let others = tags.len() + object_size_greater_than.iter().chain(&object_size_less_than).count();
    let prefix = Some(filter.prefix).filter(|prefix| !prefix.is_empty() || others == 0);
    if others + usize::from(prefix.is_some()) == 1 {
        let (tag, and) = (tags.pop(), None);
        return LifecycleRuleFilter {
            and,
            object_size_greater_than,
            object_size_less_than,
            prefix,
            tag,
        };
    }
    let tags = Some(tags);
    let all =
        LifecycleRuleAndOperator { object_size_greater_than, object_size_less_than, prefix, tags };
    LifecycleRuleFilter { and: Some(all), ..Default::default() }
}
