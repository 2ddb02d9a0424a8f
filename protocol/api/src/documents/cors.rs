//! CORS rules as a document.

use protocol_metadata::metadata::s3::CorsRule;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Result, int, invalid, malformed, unsigned};

/// A bucket's CORS rules. They apply to the S3 API and websites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct CorsDocument {
    /// The first rule that allows a request applies.
    #[serde(rename = "CORSRules")]
    pub cors_rules: Vec<CorsRuleDocument>,
}

/// One CORS rule. An origin or a request header may contain one `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct CorsRuleDocument {
    #[serde(rename = "ID", skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub allowed_origins: Vec<String>,
    /// `GET`, `HEAD`, `PUT`, `POST` or `DELETE`.
    pub allowed_methods: Vec<String>,
    /// Request headers that a preflight may ask for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_headers: Option<Vec<String>>,
    /// Response headers that scripts may read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expose_headers: Option<Vec<String>>,
    /// How long a browser may cache a preflight response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age_seconds: Option<i32>,
}

impl CorsDocument {
    /// Describes stored rules, if there are any.
    #[must_use]
    pub fn of(rules: Vec<CorsRule>) -> Option<Self> {
        let listed = |names: Vec<String>| (!names.is_empty()).then_some(names);
        let rules = rules.into_iter().map(|rule| CorsRuleDocument {
            id: rule.id,
            allowed_origins: rule.origins,
            allowed_methods: rule.methods,
            allowed_headers: listed(rule.headers),
            expose_headers: listed(rule.expose),
            max_age_seconds: rule.max_age_s.map(int),
        });
        Some(Self { cors_rules: rules.collect() }).filter(|all| !all.cors_rules.is_empty())
    }

    /// Returns the rules to store.
    pub fn into_rules(self) -> Result<Vec<CorsRule>> {
        if self.cors_rules.is_empty() {
            return Err(malformed("a CORS configuration needs at least one rule"));
        }
        let rules = self.cors_rules.into_iter().map(|rule| {
            if rule.id.as_ref().is_some_and(|id| id.chars().count() > 255) {
                return Err(invalid("the ID of a CORS rule can have 255 characters"));
            }
            Ok(CorsRule {
                id: rule.id,
                origins: rule.allowed_origins,
                methods: rule.allowed_methods,
                headers: rule.allowed_headers.unwrap_or_default(),
                expose: rule.expose_headers.unwrap_or_default(),
                max_age_s: unsigned(rule.max_age_seconds, "MaxAgeSeconds")?,
            })
        });
        rules.collect()
    }
}
