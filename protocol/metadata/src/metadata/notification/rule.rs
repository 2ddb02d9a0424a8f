//! A bucket's notification rule: which events of which keys go to which webhook.

use percent_encoding::percent_decode_str;
use protocol_base::level::FeatureLevel;
use protocol_base::limits::KEY_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::{EventKind, WebhookName};
use crate::metadata::feature;

const TEXT_BYTES_MAX: usize = 255;

/// One rule. It keeps the client's spelling, because provisioning tools compare what they read back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Unique in the bucket. Events carry it.
    pub id: String,
    /// See [`WebhookName::from_arn`].
    pub arn: String,
    /// Names such as `s3:ObjectCreated:Put` and `s3:ObjectRemoved:*`.
    pub events: Vec<String>,
    pub prefix: String,
    pub suffix: String,
}

impl Rule {
    /// Returns its webhook, unless the ARN is invalid.
    #[must_use]
    pub fn webhook(&self) -> Option<WebhookName> {
        WebhookName::from_arn(&self.arn)
    }

    pub(in crate::metadata) fn matches(&self, kind: EventKind, key: &str) -> bool {
        key.starts_with(&self.prefix)
            && key.ends_with(&self.suffix)
            && self.events.iter().any(|pattern| selects(pattern, kind))
    }

    /// Returns the rule with its filter URL-decoded, if that changes it.
    pub(in crate::metadata) fn decoded(&self) -> Option<Self> {
        let decode = |text: &str| {
            percent_decode_str(&text.replace('+', " ")).decode_utf8().ok().map(String::from)
        };
        let decoded =
            Self { prefix: decode(&self.prefix)?, suffix: decode(&self.suffix)?, ..self.clone() };
        (decoded != *self).then_some(decoded)
    }

    /// Returns why the rule is invalid, or `None` if it is valid.
    pub(in crate::metadata) fn defect(&self, level: FeatureLevel) -> Option<String> {
        let exists = |kind: &EventKind| *kind != EventKind::Post || level >= feature::FORM_EVENTS;
        let is_known =
            |name: &str| EventKind::ALL.into_iter().filter(exists).any(|kind| selects(name, kind));
        Some(if self.id.is_empty() || self.id.len() > TEXT_BYTES_MAX {
            format!("the ID of a notification rule needs 1 to {TEXT_BYTES_MAX} bytes")
        } else if self.arn.len() > TEXT_BYTES_MAX || self.webhook().is_none() {
            "the ARN of a webhook is arn:shoal:sqs::NAME:webhook; list them with `shoal webhook ls`"
                .to_owned()
        } else if self.prefix.len().max(self.suffix.len()) > KEY_BYTES_MAX {
            format!("a prefix or suffix can have {KEY_BYTES_MAX} bytes")
        } else if self.events.is_empty() {
            "a notification rule needs at least one event".to_owned()
        } else {
            let unknown = self.events.iter().find(|name| !is_known(name))?;
            format!(
                "the event {:?} is not supported; use s3:ObjectCreated:*, s3:ObjectRemoved:*, \
                 s3:LifecycleExpiration:*, s3:ObjectTagging:* or s3:ObjectAcl:Put",
                unknown.chars().take(80).collect::<String>()
            )
        })
    }
}

fn selects(pattern: &str, kind: EventKind) -> bool {
    let Some(pattern) = pattern.strip_prefix("s3:") else { return false };
    match pattern.strip_suffix(":*") {
        Some(family) => kind.name().split(':').next() == Some(family),
        None => pattern == kind.name(),
    }
}
