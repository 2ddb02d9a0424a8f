//! A bucket's lifecycle rules.

use protocol_api::documents::{
    AbortUploads, AllConditions, ExpireCurrent, ExpireNoncurrent, LifecycleDocument,
    LifecycleFilter, LifecycleRuleDocument, TagCondition,
};
use protocol_api::s3::parse_date;
use protocol_base::WallTime;
use protocol_base::limits::TAGS_MAX;
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::s3::{BucketChange, query};
use s3s::dto::*;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::tagging;
use crate::s3::call::{Call, Opened};
use crate::s3::error::{Result, error};
use crate::s3::fields;

pub(in crate::s3) async fn get(
    call: &Call,
    _: GetBucketLifecycleConfigurationInput,
) -> Result<GetBucketLifecycleConfigurationOutput> {
    let read = |state: &dyn Source, open: Opened| Ok(query::lifecycle(state, &open.bucket.name)?);
    let document = LifecycleDocument::of(call.read(read).await?, date_text)
        .ok_or_else(|| error!(NoSuchLifecycleConfiguration, "the bucket has no lifecycle rules"))?;
    let rules = Some(document.rules.into_iter().map(format_rule).collect());
    Ok(GetBucketLifecycleConfigurationOutput {
        rules,
        transition_default_minimum_object_size: Some(minimum_size()),
    })
}

pub(in crate::s3) async fn set(
    call: &Call,
    input: PutBucketLifecycleConfigurationInput,
) -> Result<PutBucketLifecycleConfigurationOutput> {
    let rules = input.lifecycle_configuration.unwrap_or_default().rules;
    let minimum = input.transition_default_minimum_object_size;
    let document = LifecycleDocument {
        rules: rules.into_iter().map(parse_rule).collect::<Result<_>>()?,
        transition_default_minimum_object_size: minimum.map(|size| size.as_str().to_owned()),
    };
    call.configure(BucketChange::Lifecycle(document.into_rules()?)).await?;
    Ok(PutBucketLifecycleConfigurationOutput {
        transition_default_minimum_object_size: Some(minimum_size()),
    })
}

/// Returns S3's default minimum object size for transitions. Shoal has no transitions, but clients
/// read the setting back.
fn minimum_size() -> TransitionDefaultMinimumObjectSize {
    TransitionDefaultMinimumObjectSize::from_static(
        TransitionDefaultMinimumObjectSize::ALL_STORAGE_CLASSES_128K,
    )
}

pub(in crate::s3) async fn clear(
    call: &Call,
    _: DeleteBucketLifecycleInput,
) -> Result<DeleteBucketLifecycleOutput> {
    call.configure(BucketChange::Lifecycle(Vec::new())).await?;
    Ok(DeleteBucketLifecycleOutput::default())
}

fn date_text(date: WallTime) -> String {
    OffsetDateTime::from(fields::timestamp(date)).format(&Rfc3339).unwrap_or_default()
}

/// Converts a rule from its S3 form. The schema check has already rejected transitions, and any
/// action that lacks its number of days.
fn parse_rule(rule: LifecycleRule) -> Result<LifecycleRuleDocument> {
    let expiration = |LifecycleExpiration { days, date, expired_object_delete_marker }| {
        let date = date.map(|date| fields::wall_time(date, "Date")).transpose();
        date.map(|date| ExpireCurrent {
            days,
            date: date.map(date_text),
            expired_object_delete_marker,
        })
    };
    let noncurrent = |it: NoncurrentVersionExpiration| ExpireNoncurrent {
        noncurrent_days: it.noncurrent_days.unwrap_or(0),
        newer_noncurrent_versions: it.newer_noncurrent_versions,
    };
    let abort = |it: AbortIncompleteMultipartUpload| AbortUploads {
        days_after_initiation: it.days_after_initiation.unwrap_or(0),
    };
    Ok(LifecycleRuleDocument {
        id: rule.id,
        status: rule.status.as_str().to_owned(),
        prefix: rule.prefix,
        filter: rule.filter.map(parse_filter).transpose()?,
        expiration: rule.expiration.map(expiration).transpose()?,
        noncurrent_version_expiration: rule.noncurrent_version_expiration.map(noncurrent),
        abort_incomplete_multipart_upload: rule.abort_incomplete_multipart_upload.map(abort),
    })
}

fn parse_filter(filter: LifecycleRuleFilter) -> Result<LifecycleFilter> {
    let and = |all: LifecycleRuleAndOperator| {
        parse_tags(all.tags.unwrap_or_default()).map(|tags| AllConditions {
            prefix: all.prefix,
            tags: Some(tags),
            object_size_greater_than: all.object_size_greater_than,
            object_size_less_than: all.object_size_less_than,
        })
    };
    Ok(LifecycleFilter {
        prefix: filter.prefix,
        tag: parse_tags(Vec::from_iter(filter.tag))?.pop(),
        object_size_greater_than: filter.object_size_greater_than,
        object_size_less_than: filter.object_size_less_than,
        and: filter.and.map(and).transpose()?,
    })
}

/// S3 has its own limits on the length of a tag.
fn parse_tags(tag_set: Vec<Tag>) -> Result<Vec<TagCondition>> {
    let tags = tagging::parse(Tagging { tag_set }, TAGS_MAX)?;
    Ok(tags.as_map().clone().into_iter().map(|(key, value)| TagCondition { key, value }).collect())
}

fn format_rule(rule: LifecycleRuleDocument) -> LifecycleRule {
    let expiration = |it: ExpireCurrent| LifecycleExpiration {
        days: it.days,
        date: it.date.as_deref().and_then(parse_date).map(fields::timestamp),
        expired_object_delete_marker: it.expired_object_delete_marker,
    };
    let noncurrent = |it: ExpireNoncurrent| NoncurrentVersionExpiration {
        noncurrent_days: Some(it.noncurrent_days),
        newer_noncurrent_versions: it.newer_noncurrent_versions,
    };
    let abort = |it: AbortUploads| AbortIncompleteMultipartUpload {
        days_after_initiation: Some(it.days_after_initiation),
    };
    LifecycleRule {
        id: rule.id,
        status: rule.status.into(),
        prefix: rule.prefix,
        filter: rule.filter.map(format_filter),
        expiration: rule.expiration.map(expiration),
        noncurrent_version_expiration: rule.noncurrent_version_expiration.map(noncurrent),
        abort_incomplete_multipart_upload: rule.abort_incomplete_multipart_upload.map(abort),
        transitions: None,
        noncurrent_version_transitions: None,
    }
}

fn format_filter(filter: LifecycleFilter) -> LifecycleRuleFilter {
    let tag = |TagCondition { key, value }| Tag { key: Some(key), value: Some(value) };
    LifecycleRuleFilter {
        prefix: filter.prefix,
        tag: filter.tag.map(tag),
        object_size_greater_than: filter.object_size_greater_than,
        object_size_less_than: filter.object_size_less_than,
        and: filter.and.map(|all| LifecycleRuleAndOperator {
            prefix: all.prefix,
            tags: all.tags.map(|tags| tags.into_iter().map(tag).collect()),
            object_size_greater_than: all.object_size_greater_than,
            object_size_less_than: all.object_size_less_than,
        }),
    }
}
