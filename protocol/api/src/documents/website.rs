//! Website settings as a document.

use protocol_metadata::metadata::ObjectKey;
use protocol_metadata::metadata::s3::{RoutingRule, Scheme, Website};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Result, invalid};

/// A bucket's website: either `IndexDocument` with the optional fields, or only `RedirectAllRequestsTo`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct WebsiteDocument {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index_document: Option<WebsiteIndex>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_document: Option<WebsiteError>,
    /// The first rule that matches a request applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_rules: Option<Vec<RoutingRuleDocument>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redirect_all_requests_to: Option<RedirectAll>,
}

/// The object that stands for its folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct WebsiteIndex {
    /// A name without a slash, such as `index.html`.
    pub suffix: String,
}

/// The object that is sent with status 404.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct WebsiteError {
    pub key: String,
}

/// Another host that serves the same paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct RedirectAll {
    pub host_name: String,
    /// `http` or `https`; by default, that of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
}

/// A redirect and the requests that it applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct RoutingRuleDocument {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<RedirectCondition>,
    pub redirect: RedirectTarget,
}

/// The requests that are redirected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct RedirectCondition {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_prefix_equals: Option<String>,
    /// `403` or `404`. Either means that the key has no public object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_error_code_returned_equals: Option<String>,
}

/// What a redirect changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct RedirectTarget {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_name: Option<String>,
    /// `http` or `https`; by default, that of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_key_with: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_key_prefix_with: Option<String>,
    /// `301` (the default), `302`, `303`, `307` or `308`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_redirect_code: Option<String>,
}

impl WebsiteDocument {
    /// Describes stored settings.
    #[must_use]
    pub fn of(website: Website) -> Self {
        match website {
            Website::Elsewhere { host, scheme } => {
                let all = RedirectAll { host_name: host, protocol: protocol_of(scheme) };
                Self { redirect_all_requests_to: Some(all), ..Self::default() }
            }
            Website::Pages { index, error, rules } => Self {
                index_document: Some(WebsiteIndex { suffix: index }),
                error_document: error.map(|key| WebsiteError { key: key.into() }),
                routing_rules: (!rules.is_empty())
                    .then(|| rules.into_iter().map(format_rule).collect()),
                redirect_all_requests_to: None,
            },
        }
    }

    /// Returns the settings to store.
    pub fn into_website(self) -> Result<Website> {
        let rules = self.routing_rules.unwrap_or_default();
        match (self.index_document, self.redirect_all_requests_to) {
            (None, Some(all)) if self.error_document.is_none() && rules.is_empty() => {
                Ok(Website::Elsewhere { host: all.host_name, scheme: scheme_of(all.protocol)? })
            }
            (Some(index), None) => {
                let error = self.error_document.map(|it| ObjectKey::new(&it.key)).transpose();
                Ok(Website::Pages {
                    index: index.suffix,
                    error: error.map_err(|reason| invalid(format!("ErrorDocument: {reason}")))?,
                    rules: rules.into_iter().map(parse_rule).collect::<Result<_>>()?,
                })
            }
            _ => Err(invalid("a website needs IndexDocument, or only RedirectAllRequestsTo")),
        }
    }
}

fn protocol_of(scheme: Option<Scheme>) -> Option<String> {
    scheme.map(|scheme| scheme.name().to_owned())
}

fn scheme_of(protocol: Option<String>) -> Result<Option<Scheme>> {
    let parse = |name: String| {
        Scheme::parse(&name).ok_or_else(|| invalid("Protocol must be http or https"))
    };
    protocol.map(parse).transpose()
}

fn parse_rule(
    RoutingRuleDocument { condition, redirect }: RoutingRuleDocument,
) -> Result<RoutingRule> {
    let status = |code: Option<String>| {
        let code = code.map(|code| code.trim().parse::<u16>()).transpose();
        code.map_err(|_| invalid("a routing rule has an invalid HTTP status"))
    };
    let condition = condition.unwrap_or_default();
    Ok(RoutingRule {
        prefix: condition.key_prefix_equals,
        on_error: status(condition.http_error_code_returned_equals)?,
        host: redirect.host_name,
        scheme: scheme_of(redirect.protocol)?,
        key: redirect.replace_key_with,
        key_prefix: redirect.replace_key_prefix_with,
        status: status(redirect.http_redirect_code)?,
    })
}

fn format_rule(rule: RoutingRule) -> RoutingRuleDocument {
    let condition = RedirectCondition {
        key_prefix_equals: rule.prefix,
        http_error_code_returned_equals: rule.on_error.map(|code| code.to_string()),
    };
    RoutingRuleDocument {
        condition: (condition != RedirectCondition::default()).then_some(condition),
        redirect: RedirectTarget {
            host_name: rule.host,
            protocol: protocol_of(rule.scheme),
            replace_key_with: rule.key,
            replace_key_prefix_with: rule.key_prefix,
            http_redirect_code: rule.status.map(|code| code.to_string()),
        },
    }
}
