//! Notification rules as a document.

use protocol_metadata::metadata::notification::Rule;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Result, invalid};

/// A bucket's notification rules. S3 clients know a webhook as a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct NotificationDocument {
    #[serde(default)]
    pub queue_configurations: Vec<NotificationRuleDocument>,
}

/// One notification rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct NotificationRuleDocument {
    /// By default `rule-` and a number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `arn:shoal:sqs::NAME:webhook`.
    pub queue_arn: String,
    /// Names such as `s3:ObjectCreated:*`.
    pub events: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<NotificationFilter>,
}

/// Limits a rule to some keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct NotificationFilter {
    #[serde(default)]
    pub key: KeyFilter,
}

/// At most one prefix and one suffix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct KeyFilter {
    #[serde(default)]
    pub filter_rules: Vec<KeyFilterRule>,
}

/// Text that a key must start or end with. It has no wildcards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct KeyFilterRule {
    /// `prefix` or `suffix`, in any case.
    pub name: String,
    pub value: String,
}

impl NotificationFilter {
    /// Returns the filter with these rules, if there are any.
    #[must_use]
    pub fn of(filter_rules: Vec<KeyFilterRule>) -> Option<Self> {
        (!filter_rules.is_empty()).then_some(Self { key: KeyFilter { filter_rules } })
    }

    fn into_prefix_and_suffix(self) -> Result<(String, String)> {
        let mut prefix = None;
        let mut suffix = None;
        for KeyFilterRule { name, value } in self.key.filter_rules {
            let slot = match name.to_ascii_lowercase().as_str() {
                "prefix" => &mut prefix,
                "suffix" => &mut suffix,
                _ => return Err(invalid("the name of a filter rule must be prefix or suffix")),
            };
            if slot.replace(value).is_some() {
                return Err(invalid("a filter can have only one prefix and one suffix"));
            }
        }
        Ok((prefix.unwrap_or_default(), suffix.unwrap_or_default()))
    }
}

impl NotificationDocument {
    /// Describes stored rules, if there are any.
    #[must_use]
    pub fn of(rules: Vec<Rule>) -> Option<Self> {
        let describe = |Rule { id, arn, events, prefix, suffix }: Rule| {
            let parts = [("prefix", prefix), ("suffix", suffix)].into_iter();
            let parts = parts.filter(|(_, value)| !value.is_empty());
            let parts = parts.map(|(name, value)| KeyFilterRule { name: name.to_owned(), value });
            let filter = NotificationFilter::of(parts.collect());
            NotificationRuleDocument { id: Some(id), queue_arn: arn, events, filter }
        };
        let queue_configurations: Vec<_> = rules.into_iter().map(describe).collect();
        (!queue_configurations.is_empty()).then_some(Self { queue_configurations })
    }

    /// Returns the rules to store. As in S3, a document without rules turns notifications off.
    pub fn into_rules(self) -> Result<Vec<Rule>> {
        let all = self.queue_configurations;
        let taken: std::collections::BTreeSet<String> =
            all.iter().filter_map(|rule| rule.id.clone()).collect();
        let mut free = (1_u64..).map(|it| format!("rule-{it}")).filter(|id| !taken.contains(id));
        let mut rules = Vec::with_capacity(all.len());
        for NotificationRuleDocument { id, queue_arn, events, filter } in all {
            let (prefix, suffix) = filter.unwrap_or_default().into_prefix_and_suffix()?;
            let id = id.filter(|id| !id.is_empty()).or_else(|| free.next()).unwrap_or_default();
            rules.push(Rule { id, arn: queue_arn, events, prefix, suffix });
        }
        Ok(rules)
    }
}
