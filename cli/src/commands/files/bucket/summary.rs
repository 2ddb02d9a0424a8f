//! The lines of `shoal bucket show` that need a setting's document.

use std::collections::BTreeSet;

use cli_client::endpoint::Endpoints;
use protocol_base::{Fault, Kind};
use serde_json::Value;

use crate::common::bucket_settings::edits::{CORS_RULES, NOTIFICATION_RULES, STATEMENTS};
use crate::common::bucket_settings::setting::{
    BLOCK, CORS, NOTIFICATION, POLICY, Setting, SettingName, WEBSITE,
};

type Describe = fn(&Value) -> String;

/// Returns a label and a line for each setting.
pub(crate) async fn summary(
    endpoints: &Endpoints,
    bucket: &String,
) -> Result<Vec<(&'static str, String)>, Fault> {
    let settings: [(SettingName, &str, Describe); 5] = [
        (POLICY, "policy", policy),
        (BLOCK, "public block", block),
        (CORS, "CORS", cors),
        (WEBSITE, "website", website),
        (NOTIFICATION, "webhooks", webhooks),
    ];
    let mut fields = Vec::new();
    for (name, label, describe) in settings {
        let text = match (Setting { endpoints, name, bucket, json: false }).read().await {
            Ok(Value::Null) => "none".to_owned(),
            Ok(document) => describe(&document),
            Err(fault) if fault.kind == Kind::Denied => "not shown: permission denied".to_owned(),
            Err(fault) => return Err(fault),
        };
        fields.push((label, text));
    }
    Ok(fields)
}

fn policy(document: &Value) -> String {
    let statements = STATEMENTS.entries(document);
    let denying = statements.iter().filter(|it| it["Effect"] == "Deny").count();
    format!("statements: {} Allow, {denying} Deny", statements.len() - denying)
}

fn block(document: &Value) -> String {
    let fields = document.as_object().into_iter().flatten();
    let names: Vec<_> =
        fields.filter(|(_, is_on)| **is_on == true).map(|(name, _)| &**name).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn cors(document: &Value) -> String {
    let joined = |list: &Value| {
        let items = list.as_array().into_iter().flatten();
        items.filter_map(Value::as_str).collect::<Vec<_>>().join(", ")
    };
    let describe = |rule: &Value| {
        format!("{} from {}", joined(&rule["AllowedMethods"]), joined(&rule["AllowedOrigins"]))
    };
    CORS_RULES.entries(document).iter().map(describe).collect::<Vec<_>>().join("; ")
}

fn webhooks(document: &Value) -> String {
    let rules = NOTIFICATION_RULES.entries(document);
    let names = rules.iter().filter_map(|rule| rule["QueueArn"].as_str()?.split(':').nth(4));
    names.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
}

fn website(document: &Value) -> String {
    let text = |label: &str, value: &Value| value.as_str().map(|text| format!("{label} {text}"));
    let parts = [
        text("redirects to", &document["RedirectAllRequestsTo"]["HostName"]),
        text("index", &document["IndexDocument"]["Suffix"]),
        text("error page", &document["ErrorDocument"]["Key"]),
        document["RoutingRules"].as_array().map(|rules| format!("routing rules {}", rules.len())),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
