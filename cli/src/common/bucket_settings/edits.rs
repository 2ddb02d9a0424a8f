//! Turns the short flags into changes of a document. A change keeps everything that it does not name.

use cli_base::target::BucketPrefix;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::notification::WebhookName;
use serde_json::{Value, json};

use crate::args::bucket_settings::{
    Allowance, NewCorsRule, NewLifecycleRule, NewLock, Pages, RetentionMode,
};
use crate::args::webhook::NewNotificationRule;

/// The fields that hold a document's entries, and the name of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct List {
    field: &'static str,
    id: &'static str,
}

pub(crate) const LIFECYCLE_RULES: List = List { field: "Rules", id: "ID" };
pub(crate) const CORS_RULES: List = List { field: "CORSRules", id: "ID" };
pub(crate) const NOTIFICATION_RULES: List = List { field: "QueueConfigurations", id: "Id" };
pub(crate) const STATEMENTS: List = List { field: "Statement", id: "Sid" };

impl List {
    /// A policy may give a single statement without a list.
    pub(crate) fn entries(self, document: &Value) -> Vec<Value> {
        let found = document.get(self.field);
        found.map_or_else(Vec::new, |it| it.as_array().cloned().unwrap_or_else(|| vec![it.clone()]))
    }

    /// Removes the entries with these names. Returns null if none is left.
    pub(crate) fn without(self, mut document: Value, ids: &[String]) -> Result<Value, Fault> {
        let mut entries = self.entries(&document);
        if let Some(id) = ids.iter().find(|id| !entries.iter().any(|it| it[self.id] == **id)) {
            return Err(Fault::new(Kind::NotFound, format!("nothing has the {} {id:?}", self.id)));
        }
        entries.retain(|entry| !ids.iter().any(|id| entry[self.id] == *id));
        if entries.is_empty() {
            return Ok(Value::Null);
        }
        document[self.field] = entries.into();
        Ok(document)
    }
}

/// New entries that share one name.
#[derive(Debug)]
pub(crate) struct Addition {
    list: List,
    pub(crate) id: String,
    entries: Vec<Value>,
}

impl Addition {
    pub(crate) fn new(list: List, id: String, mut entries: Vec<Value>) -> Self {
        entries.iter_mut().for_each(|entry| entry[list.id] = id.as_str().into());
        Self { list, id, entries }
    }

    /// Appends the entries, unless the document has them already.
    pub(crate) fn add_to(self, mut document: Value) -> Result<Value, Fault> {
        let Self { list, id, entries: new } = self;
        let mut entries = list.entries(&document);
        let namesakes: Vec<_> = entries.iter().filter(|it| it[list.id] == id).cloned().collect();
        if namesakes.is_empty() {
            entries.extend(new);
        } else if namesakes != new {
            let remedy = match list == NOTIFICATION_RULES {
                true => "give the new rule another --id, or remove the old one with `rm --id`",
                false => "remove it first with `rm --id`",
            };
            let detail = format!("{id:?} exists with other values; {remedy}");
            return Err(Fault::new(Kind::Conflict, detail));
        }
        // The version of an existing policy stays, because it decides what `${` means.
        if document.is_null() && list == STATEMENTS {
            document["Version"] = "2012-10-17".into();
        }
        document[list.field] = entries.into();
        Ok(document)
    }
}

pub(crate) fn lifecycle_rule(new: &NewLifecycleRule) -> Addition {
    let prefix = new.prefix.as_deref().unwrap_or_default();
    let mut rule = json!({ "Status": "Enabled", "Filter": { "Prefix": prefix } });
    let mut names = Vec::new();
    for (days, name, action, field) in [
        (new.expire_days, "expire", "Expiration", "Days"),
        (new.noncurrent_days, "noncurrent", "NoncurrentVersionExpiration", "NoncurrentDays"),
        (new.abort_days, "abort", "AbortIncompleteMultipartUpload", "DaysAfterInitiation"),
    ] {
        if let Some(days) = days {
            rule[action][field] = days.into();
            names.push(name);
        }
    }
    let id = new.id.clone().unwrap_or_else(|| id_of(&names.join("+"), prefix));
    Addition::new(LIFECYCLE_RULES, id, vec![rule])
}

fn id_of(name: &str, prefix: &str) -> String {
    if prefix.is_empty() { name.to_owned() } else { format!("{name}:{prefix}") }
}

pub(crate) fn cors_rule(new: &NewCorsRule) -> Result<Addition, Fault> {
    // Browsers send an origin without the slash.
    let origin = new.origin.strip_suffix('/').unwrap_or(&new.origin);
    if !origin.contains("://") && !origin.starts_with('*') && origin != "null" {
        let detail = format!("the origin {origin:?} needs a scheme, such as https://");
        return Err(Fault::new(Kind::Invalid, detail));
    }
    let methods: Vec<_> = new.methods.iter().map(|method| method.to_ascii_uppercase()).collect();
    let rule = json!({
        "AllowedOrigins": [origin],
        "AllowedMethods": methods,
        "AllowedHeaders": ["*"],
        "ExposeHeaders": ["ETag"],
    });
    Ok(Addition::new(CORS_RULES, origin.to_owned(), vec![rule]))
}

pub(crate) fn notification_rule(new: &NewNotificationRule) -> Result<Addition, Fault> {
    let webhook = new.webhook.parse::<WebhookName>();
    let webhook = webhook.map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    if [&new.prefix, &new.suffix].into_iter().flatten().any(|text| text.contains('*')) {
        let detail = "--prefix and --suffix take no wildcards; write --suffix .jpg, not '*.jpg'";
        return Err(Fault::new(Kind::Invalid, detail));
    }
    let events: Vec<_> = new.events.iter().map(|family| family.s3_name()).collect();
    let mut rule = json!({ "QueueArn": webhook.arn(), "Events": events });
    let parts: Vec<Value> = [("prefix", &new.prefix), ("suffix", &new.suffix)]
        .into_iter()
        .filter_map(|(name, value)| value.as_ref().map(|it| json!({ "Name": name, "Value": it })))
        .collect();
    if !parts.is_empty() {
        rule["Filter"]["Key"]["FilterRules"] = parts.into();
    }
    let suffix = new.suffix.as_ref().map(|suffix| format!("*{suffix}")).unwrap_or_default();
    let keys = format!("{}{suffix}", new.prefix.as_deref().unwrap_or_default());
    let id = new.id.clone().unwrap_or_else(|| id_of(webhook.as_str(), &keys));
    Ok(Addition::new(NOTIFICATION_RULES, id, vec![rule]))
}

pub(crate) fn statements(allowance: &Allowance) -> Result<Addition, Fault> {
    let invalid = |reason: &str| {
        Fault::new(Kind::Invalid, format!("cannot allow {}: {reason}", allowance.folder))
    };
    let (_, BucketPrefix { bucket, prefix }) =
        allowance.folder.exact_and_folder().map_err(|reason| invalid(&reason))?;
    if prefix.contains(['*', '?', '$']) {
        return Err(invalid(
            "*, ? and $ have a meaning in a policy; name the folder without them, or use `policy set`",
        ));
    }
    let objects = format!("arn:aws:s3:::{bucket}/{prefix}*");
    let Some(user) = &allowance.user else {
        let statement = json!({ "Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject"], "Resource": objects });
        return Ok(Addition::new(STATEMENTS, id_of("public-read", &prefix), vec![statement]));
    };
    // Like a grant, this covers versions. The trash and renaming an edited file need them.
    let mut actions = vec!["s3:GetObject", "s3:GetObjectVersion"];
    if allowance.write {
        actions.extend([
            "s3:PutObject",
            "s3:DeleteObject",
            "s3:DeleteObjectVersion",
            "s3:AbortMultipartUpload",
            "s3:ListMultipartUploadParts",
        ]);
    }
    let principal = json!({ "AWS": format!("arn:aws:iam:::user/{user}") });
    let access = json!({ "Effect": "Allow", "Principal": principal, "Action": actions, "Resource": objects });
    let listing = json!({
        "Effect": "Allow",
        "Principal": principal,
        "Action": ["s3:ListBucket", "s3:ListBucketVersions"],
        "Resource": format!("arn:aws:s3:::{bucket}"),
        "Condition": { "StringLike": { "s3:prefix": format!("{prefix}*") } },
    });
    Ok(Addition::new(STATEMENTS, id_of(&format!("user:{user}"), &prefix), vec![access, listing]))
}

pub(crate) fn object_lock(mut document: Value, lock: &NewLock) -> Value {
    document["ObjectLockEnabled"] = "Enabled".into();
    let mode = match lock.mode {
        Some(RetentionMode::Governance) => "GOVERNANCE",
        Some(RetentionMode::Compliance) => "COMPLIANCE",
        None => return document,
    };
    document["Rule"]["DefaultRetention"] = match lock.days {
        Some(days) => json!({ "Mode": mode, "Days": days }),
        None => json!({ "Mode": mode, "Years": lock.years }),
    };
    document
}

pub(crate) fn website(mut document: Value, pages: &Pages) -> Result<Value, Fault> {
    if document.get("RedirectAllRequestsTo").is_some() {
        let detail = "it redirects every request; remove that first with `shoal bucket website rm`";
        return Err(Fault::new(Kind::Conflict, detail));
    }
    if pages.index.is_some() || document.is_null() {
        document["IndexDocument"]["Suffix"] = pages.index.as_deref().unwrap_or("index.html").into();
    }
    if let Some(key) = &pages.error {
        document["ErrorDocument"]["Key"] = key.as_str().into();
    }
    Ok(document)
}
