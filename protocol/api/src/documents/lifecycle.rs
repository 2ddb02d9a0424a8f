//! Lifecycle rules as a document.

use std::collections::BTreeMap;

use protocol_base::WallTime;
use protocol_base::limits::S3_RULES_MAX;
use protocol_metadata::metadata::Tags;
use protocol_metadata::metadata::s3::{Expiration, LifecycleRule, RuleFilter};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Result, int, invalid, malformed, rejection, unsigned};
use crate::s3::parse_date;

/// A bucket's lifecycle rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct LifecycleDocument {
    pub rules: Vec<LifecycleRuleDocument>,
    /// Only S3's default is accepted, `all_storage_classes_128K`. There are no transitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transition_default_minimum_object_size: Option<String>,
}

/// One lifecycle rule. It needs either `Filter` or `Prefix`, and at least one action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct LifecycleRuleDocument {
    /// A name that is unique in the bucket; generated if absent.
    #[serde(rename = "ID", skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `Enabled` or `Disabled`.
    pub status: String,
    /// The older form of a filter by prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<LifecycleFilter>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration: Option<ExpireCurrent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub noncurrent_version_expiration: Option<ExpireNoncurrent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub abort_incomplete_multipart_upload: Option<AbortUploads>,
}

/// At most one condition. Without any, the rule applies to the whole bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct LifecycleFilter {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag: Option<TagCondition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_size_greater_than: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_size_less_than: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub and: Option<AllConditions>,
}

/// Conditions that must all hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct AllConditions {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<TagCondition>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_size_greater_than: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_size_less_than: Option<i64>,
}

/// A tag that a version must have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct TagCondition {
    pub key: String,
    pub value: String,
}

/// When the newest version of a key expires. It takes one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct ExpireCurrent {
    /// Days after it was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub days: Option<i32>,
    /// Midnight UTC, such as `2030-01-01` or `2030-01-01T00:00:00Z`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date: Option<String>,
    /// When it is a delete marker without older versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expired_object_delete_marker: Option<bool>,
}

/// When older versions expire.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct ExpireNoncurrent {
    /// Days after they were replaced.
    pub noncurrent_days: i32,
    /// How many of them are kept regardless.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newer_noncurrent_versions: Option<i32>,
}

/// When unfinished multipart uploads are aborted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct AbortUploads {
    pub days_after_initiation: i32,
}

impl LifecycleDocument {
    /// Describes stored rules, if there are any. `date_text` formats a time as RFC 3339.
    #[must_use]
    pub fn of(rules: Vec<LifecycleRule>, date_text: fn(WallTime) -> String) -> Option<Self> {
        let rules: Vec<_> = rules.into_iter().map(|rule| format_rule(rule, date_text)).collect();
        (!rules.is_empty()).then_some(Self { rules, transition_default_minimum_object_size: None })
    }

    /// Returns the rules to store.
    pub fn into_rules(self) -> Result<Vec<LifecycleRule>> {
        let Self { rules, transition_default_minimum_object_size: minimum_size } = self;
        if minimum_size.is_some_and(|size| size != "all_storage_classes_128K") {
            return Err(rejection("NotImplemented", "lifecycle transitions are not supported"));
        }
        if !(1..=S3_RULES_MAX).contains(&rules.len()) {
            return Err(malformed(format!(
                "a lifecycle configuration needs 1 to {S3_RULES_MAX} rules"
            )));
        }
        let taken: Vec<String> = rules.iter().filter_map(|rule| rule.id.clone()).collect();
        let mut free = (1..=2 * S3_RULES_MAX)
            .map(|number| format!("unnamed-{number}"))
            .filter(|id| !taken.contains(id));
        let rules = rules.into_iter().map(|mut rule| {
            let id = rule.id.take().filter(|id| !id.is_empty()).or_else(|| free.next());
            parse_rule(id.unwrap_or_default(), rule)
        });
        rules.collect()
    }
}

fn parse_rule(id: String, rule: LifecycleRuleDocument) -> Result<LifecycleRule> {
    let enabled = match rule.status.as_str() {
        "Enabled" => true,
        "Disabled" => false,
        _ => return Err(malformed("Status must be Enabled or Disabled")),
    };
    let has_bare_prefix = rule.prefix.is_some();
    let filter = match (rule.prefix, rule.filter) {
        (Some(prefix), None) => RuleFilter { prefix, ..RuleFilter::default() },
        (None, Some(filter)) => parse_filter(filter)?,
        _ => {
            return Err(malformed(
                "a rule needs either Filter or Prefix; an empty Filter selects the whole bucket",
            ));
        }
    };
    let noncurrent = rule.noncurrent_version_expiration;
    let abort = rule.abort_incomplete_multipart_upload;
    if rule.expiration.is_none() && noncurrent.is_none() && abort.is_none() {
        return Err(rejection("InvalidRequest", "a rule needs at least one action"));
    }
    let (days, kept) =
        noncurrent.map(|it| (it.noncurrent_days, it.newer_noncurrent_versions)).unzip();
    Ok(LifecycleRule {
        id,
        enabled,
        filter,
        has_bare_prefix,
        expiration: rule.expiration.map_or(Ok(None), parse_expiration)?,
        noncurrent_days: unsigned(days, "NoncurrentDays")?,
        noncurrent_kept: unsigned(kept.flatten(), "NewerNoncurrentVersions")?,
        abort_days: unsigned(abort.map(|it| it.days_after_initiation), "DaysAfterInitiation")?,
    })
}

fn parse_expiration(expiration: ExpireCurrent) -> Result<Option<Expiration>> {
    let ExpireCurrent { days, date, expired_object_delete_marker } = expiration;
    let date = date.as_deref().map(parse_day).transpose()?;
    match (unsigned(days, "Days")?, date, expired_object_delete_marker) {
        (None, None, Some(false)) => Ok(None),
        (Some(days), None, None | Some(false)) => Ok(Some(Expiration::Days(days))),
        (None, Some(date), None | Some(false)) => Ok(Some(Expiration::Date(date))),
        (None, None, Some(true)) => Ok(Some(Expiration::DeleteMarker)),
        _ => Err(malformed(
            "an Expiration needs exactly one of Days, Date and ExpiredObjectDeleteMarker",
        )),
    }
}

/// The time and the zone are optional. Some languages write 1970 or earlier for an unset date, which
/// would expire everything at once.
fn parse_day(text: &str) -> Result<WallTime> {
    let parsed = ["", "Z", "T00:00:00Z"].iter().find_map(|rest| parse_date(&[text, rest].concat()));
    // `parse_date` drops fractions of a second.
    let fraction = text.split_once('.').map_or("", |(_, rest)| rest.trim_start_matches('0'));
    let is_whole = !fraction.starts_with(|c: char| c.is_ascii_digit());
    parsed.filter(|date| is_whole && date.as_unix_millis() > 0).ok_or_else(|| {
        invalid("Date must be midnight UTC of a day after 1970-01-01, such as 2030-01-01T00:00:00Z")
    })
}

fn parse_filter(filter: LifecycleFilter) -> Result<RuleFilter> {
    let LifecycleFilter { and, prefix, tag, object_size_greater_than, object_size_less_than } =
        filter;
    let sizes = object_size_greater_than.iter().chain(&object_size_less_than).count();
    if and.iter().count() + prefix.iter().count() + tag.iter().count() + sizes > 1 {
        return Err(malformed("a Filter can have one element; combine conditions in And"));
    }
    let and = and.map(|all| AllConditions { tags: all.tags.filter(|it| !it.is_empty()), ..all });
    if and == Some(AllConditions::default()) {
        return Err(malformed("And needs at least one condition"));
    }
    let tags = tag.map(|tag| vec![tag]);
    let all = and.unwrap_or(AllConditions {
        prefix,
        tags,
        object_size_greater_than,
        object_size_less_than,
    });
    let larger_than = unsigned(all.object_size_greater_than, "ObjectSizeGreaterThan")?;
    let smaller_than = unsigned(all.object_size_less_than, "ObjectSizeLessThan")?;
    if larger_than.is_some() && smaller_than.is_some() && larger_than >= smaller_than {
        let message = "ObjectSizeGreaterThan must be below ObjectSizeLessThan";
        return Err(rejection("InvalidRequest", message));
    }
    let mut tags = BTreeMap::new();
    for TagCondition { key, value } in all.tags.unwrap_or_default() {
        if tags.insert(key, value).is_some() {
            return Err(rejection("InvalidTag", "each tag in a filter needs its own key"));
        }
    }
    let tags = Tags::new(tags).map_err(|reason| rejection("InvalidTag", reason.to_string()))?;
    let prefix = all.prefix.unwrap_or_default();
    Ok(RuleFilter { prefix, tags: tags.into(), larger_than, smaller_than })
}

fn format_rule(rule: LifecycleRule, date_text: fn(WallTime) -> String) -> LifecycleRuleDocument {
    let expiration = rule.expiration.map(|expiration| {
        let mut formatted = ExpireCurrent::default();
        match expiration {
            Expiration::Days(days) => formatted.days = Some(int(days)),
            Expiration::Date(date) => formatted.date = Some(date_text(date)),
            Expiration::DeleteMarker => formatted.expired_object_delete_marker = Some(true),
        }
        formatted
    });
    // A rule with no action is returned with `ExpiredObjectDeleteMarker` set to false. That is the
    // only valid form of such a rule, so the client can submit it again unchanged.
    let is_idle = rule.noncurrent_days.is_none() && rule.abort_days.is_none();
    let idle = ExpireCurrent { expired_object_delete_marker: Some(false), ..Default::default() };
    LifecycleRuleDocument {
        id: Some(rule.id),
        status: if rule.enabled { "Enabled" } else { "Disabled" }.to_owned(),
        prefix: rule.has_bare_prefix.then(|| rule.filter.prefix.clone()),
        filter: (!rule.has_bare_prefix).then(|| format_filter(rule.filter)),
        expiration: expiration.or(is_idle.then_some(idle)),
        noncurrent_version_expiration: rule.noncurrent_days.map(|days| ExpireNoncurrent {
            noncurrent_days: int(days),
            newer_noncurrent_versions: rule.noncurrent_kept.map(int),
        }),
        abort_incomplete_multipart_upload: rule
            .abort_days
            .map(|days| AbortUploads { days_after_initiation: int(days) }),
    }
}

fn format_filter(filter: RuleFilter) -> LifecycleFilter {
    let mut tags: Vec<_> =
        filter.tags.into_iter().map(|(key, value)| TagCondition { key, value }).collect();
    let [object_size_greater_than, object_size_less_than] =
        [filter.larger_than, filter.smaller_than]
            .map(|size| size.map(|size| i64::try_from(size).unwrap_or(i64::MAX)));
    let others = tags.len() + object_size_greater_than.iter().chain(&object_size_less_than).count();
    let prefix = Some(filter.prefix).filter(|prefix| !prefix.is_empty() || others == 0);
    if others + usize::from(prefix.is_some()) == 1 {
        let tag = tags.pop();
        let and = None;
        return LifecycleFilter {
            prefix,
            tag,
            object_size_greater_than,
            object_size_less_than,
            and,
        };
    }
    let tags = (!tags.is_empty()).then_some(tags);
    let all = AllConditions { prefix, tags, object_size_greater_than, object_size_less_than };
    LifecycleFilter { and: Some(all), ..Default::default() }
}
