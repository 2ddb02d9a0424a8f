//! `shoal bucket`: creates, describes, changes and removes buckets.

mod class;
mod settings;
mod summary;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use protocol_api::{Bucket, BucketUpdate, Indexing, LifecycleRuleInfo};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde::Serialize;
use serde_json::json;

use crate::args::{BucketCommand, BucketSettings};
use crate::common::{buckets, contents, given, suggest};

pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &BucketCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        BucketCommand::Create { name, settings } => {
            apply(endpoints, request(Method::PUT, name, "create"), settings, json).await
        }
        BucketCommand::Set { name, settings } => {
            if body_of(settings) == BucketUpdate::default() {
                let detail = format!(
                    "nothing to change in bucket {name}; pass --class, --owner, --keep-versions, --keep-deleted, --thin-history, --quota, --quota-objects, --index-contents, --private or --home"
                );
                return Err(Fault::new(Kind::Invalid, detail).into());
            }
            let given = match settings.owner {
                Some(_) => given::given_by_owner(endpoints, name).await?,
                None => Vec::new(),
            };
            apply(endpoints, request(Method::PATCH, name, "change"), settings, json).await?;
            if settings.private == Some(true) {
                let command = suggest::command(&["ls", name, "--public"]);
                output::warning(&format!(
                    "its grants, shares, links and published files stay; to see what is public, run `{command}`"
                ));
            }
            if settings.home {
                output::warning("if its owner had another home, that stays as an ordinary bucket");
            }
            Ok(given::report_stopped(endpoints, &given).await?)
        }
        BucketCommand::Classes { class } => class::list(endpoints, *class, json).await,
        BucketCommand::Wait { name, timeout } => class::wait(endpoints, name, *timeout, json).await,
        BucketCommand::Ls => buckets::buckets(endpoints, None, None, json).await,
        BucketCommand::Show { name } => Box::pin(show_details(endpoints, name, json)).await,
        BucketCommand::Setting(command) => Box::pin(settings::run(endpoints, command, json)).await,
        BucketCommand::Rm { name } => {
            request(Method::DELETE, name, "remove").execute(endpoints).await?;
            if json {
                return output::json(&json!({ "name": name }));
            }
            output::line(&output::plain(&format!("removed bucket {name}")))
        }
    }
}

fn request(method: Method, name: &str, verb: &str) -> ApiRequest {
    let path = format!("buckets/{}", segment(name));
    ApiRequest::write(method, path, format!("{verb} bucket {name}"))
}

/// Sends the settings. With a class, it also says what the class costs and tolerates.
async fn apply(
    endpoints: &Endpoints,
    request: ApiRequest,
    settings: &BucketSettings,
    json: bool,
) -> Result<(), Failure> {
    let preview = match settings.class {
        Some(class) => Some(class::preview(endpoints, class).await?),
        None => None,
    };
    let bucket = request.json(&body_of(settings)).send::<Bucket>(endpoints).await?;
    show(&bucket, settings, json)?;
    let Some(preview) = preview else { return Ok(()) };
    if json {
        output::warning(&preview.summary);
        return Ok(());
    }
    output::line(&output::plain(&preview.summary))?;
    let Some(conversion) = &bucket.conversion else { return Ok(()) };
    output::line(&output::plain(&format!(
        "Converting in the background: {}. Follow it with `shoal bucket wait {}`.",
        class::describe(conversion),
        bucket.name
    )))
}

fn body_of(settings: &BucketSettings) -> BucketUpdate {
    BucketUpdate {
        class: settings.class.map(|class| class.to_string()),
        owner: settings.owner.clone(),
        keep_versions: settings.keep_versions,
        keep_deleted_ms: settings.keep_deleted,
        quota_bytes: settings.quota,
        quota_objects: settings.quota_objects,
        index_contents: settings.index_contents,
        thin_history: settings.thin_history,
        private: settings.private,
        home: settings.home,
    }
}

fn show(bucket: &Bucket, changed: &BucketSettings, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(bucket);
    }
    let mut fields = vec![
        ("bucket", bucket.name.clone()),
        ("owner", bucket.owner.clone()),
        ("keep-versions", versions_kept(bucket)),
        ("quota", or_none(bucket.quota_bytes.map(output::bytes_text))),
        ("quota-objects", or_none(bucket.quota_objects.map(|count| count.to_string()))),
    ];
    fields.extend(bucket.keep_deleted_ms.map(|millis| ("keep-deleted", period(millis))));
    if changed.thin_history.is_some() {
        fields.push(("thin-history", bucket.thin_history.to_string()));
    }
    if changed.index_contents.is_some() {
        fields.push(("index-contents", bucket.index_contents.to_string()));
    }
    if changed.home {
        fields.push(("home", bucket.home.to_string()));
    }
    if changed.private.is_some() {
        fields.push(("private", bucket.private.to_string()));
    }
    if output::is_terminal() {
        return output::fields(&fields);
    }
    let pairs: Vec<_> = fields.iter().map(|(label, value)| format!("{label} {value}")).collect();
    output::line(&output::plain(&pairs.join("  ")))
}

async fn show_details(endpoints: &Endpoints, name: &str, json: bool) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct Details {
        #[serde(flatten)]
        bucket: Bucket,
        #[serde(skip_serializing_if = "Option::is_none")]
        indexing: Option<Indexing>,
    }

    let bucket = read_bucket(endpoints, name).await?;
    let indexing = match bucket.index_contents {
        true => contents::indexing(endpoints, Some(name)).await,
        false => None,
    };
    if json {
        return output::json(&Details { bucket, indexing });
    }
    let state = if bucket.index_contents { "indexed" } else { "not indexed" };
    let indexing = indexing.map_or_else(|| state.to_owned(), contents::describe_indexing);
    let settings = summary::summary(endpoints, &name.to_owned()).await?;
    describe(&bucket, settings, indexing)
}

fn describe(
    bucket: &Bucket,
    settings: Vec<(&'static str, String)>,
    indexing: String,
) -> Result<(), Failure> {
    let mode = match bucket.versioning.as_str() {
        "native" => "native: a write keeps older versions; a delete moves all of them to the trash",
        "unversioned" => "unversioned: a write or a delete cannot be undone",
        "enabled" => "enabled: a write keeps older versions, and so does a delete",
        "suspended" => {
            "suspended: a write or a delete replaces the version written since the suspension, and keeps older ones"
        }
        "" => "unknown: a policy hides the mode",
        other => other,
    };
    let yes_no = |applies: bool, detail: &str| {
        if applies { format!("yes: {detail}") } else { "no".to_owned() }
    };
    let lock = match &bucket.default_retention {
        Some(period) => format!("default retention {}, days {}", period.mode, period.days),
        None => "no default retention".to_owned(),
    };
    let mut fields = vec![
        ("name", bucket.name.clone()),
        ("owner", bucket.owner.clone()),
        ("created", output::time_text(&bucket.created)),
        ("objects", bucket.objects.to_string()),
        ("versions", bucket.versions.to_string()),
        ("size", output::bytes_text(bucket.bytes)),
        ("quota", or_none(bucket.quota_bytes.map(output::bytes_text))),
        ("object quota", or_none(bucket.quota_objects.map(|count| count.to_string()))),
        ("versioning", mode.to_owned()),
        ("versions kept", versions_kept(bucket)),
        ("published", yes_no(bucket.public, "the cluster's audience can download every object")),
        ("public-read", yes_no(bucket.public_read, "anyone can list the bucket over S3")),
        (
            "public access",
            yes_no(
                bucket.public_access,
                "its policy or ACL gives access to everyone or to all users",
            ),
        ),
        ("object lock", yes_no(bucket.object_lock, &lock)),
    ];
    fields.extend(bucket.trash_period_ms.map(|millis| {
        let source = if bucket.keep_deleted_ms.is_some() { "" } else { " (the grace period)" };
        ("deleted kept", format!("{}{source}", period(millis)))
    }));
    let privacy = match bucket.private {
        true => "yes: other users need a grant or a share",
        false => "no: every unrestricted user can read it",
    };
    fields.push(("private", privacy.to_owned()));
    if bucket.thin_history {
        fields.push(("thin history", "yes: only current files count against quotas".to_owned()));
    }
    fields.extend(bucket.counted_bytes.map(|bytes| ("quota used", output::bytes_text(bytes))));
    fields.extend(bucket.public_folders.iter().map(|folder| ("public folder", folder.clone())));
    fields.extend(settings);
    fields.push(("class", bucket.class.clone()));
    fields.extend(bucket.conversion.as_ref().map(|it| ("conversion", class::describe(it))));
    fields.extend(bucket.lifecycle.iter().map(|rule| ("lifecycle rule", rule_text(rule))));
    fields.push(("contents", indexing));
    output::fields(&fields)
}

fn rule_text(LifecycleRuleInfo { id, enabled, scope, actions }: &LifecycleRuleInfo) -> String {
    let state = if *enabled { "" } else { " (disabled)" };
    format!("{id}{state}: for {scope}, {}", actions.join("; "))
}

fn versions_kept(bucket: &Bucket) -> String {
    match (bucket.versioning.as_str(), bucket.keep_versions) {
        ("unversioned", _) => "1".to_owned(),
        ("suspended", _) => "suspended".to_owned(),
        (_, Some(count)) => count.to_string(),
        ("native", None) if bucket.thin_history => "thinned".to_owned(),
        (_, None) => "all".to_owned(),
    }
}

fn period(millis: u64) -> String {
    protocol_base::duration::format(std::time::Duration::from_millis(millis))
}

fn or_none(limit: Option<String>) -> String {
    limit.unwrap_or_else(|| "none".to_owned())
}
