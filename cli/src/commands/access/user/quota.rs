//! `shoal user quota`: shows or changes what a user may store.

use std::cmp::Reverse;

use cli_base::failure::Failure;
use cli_base::output::{self, bytes_text};
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::doctor::text::shell_word;
use protocol_api::{Bucket, Buckets, QuotaReport, SetQuota, User};
use reqwest::Method;

const REMEDIES_MAX: usize = 3;

/// Applies `change`, if it has any field, and prints the quota of `user` or of the caller.
pub(crate) async fn run(
    endpoints: &Endpoints,
    user: Option<&str>,
    change: SetQuota,
    json: bool,
) -> Result<(), Failure> {
    let name = match user {
        Some(name) => name.to_owned(),
        None => {
            let request = ApiRequest::get("whoami", "identify the current user");
            let caller: User = request.send(endpoints).await?;
            caller.name
        }
    };
    let path = format!("users/{}/quota", segment(&name));
    let request = if change == SetQuota::default() {
        ApiRequest::get(path, format!("get the quota of {name}"))
    } else {
        ApiRequest::write(Method::PATCH, path, format!("change the quota of {name}")).json(&change)
    };
    let report: QuotaReport = request.send(endpoints).await?;
    if json {
        return output::json(&report);
    }
    let limit =
        |limit: Option<String>| limit.map_or(", no limit".to_owned(), |n| format!(" of {n}"));
    let mut lines = vec![
        format!("user     {}", report.user),
        format!(
            "buckets  {}{}",
            report.buckets,
            limit(report.quota_buckets.map(|n| n.to_string()))
        ),
        format!(
            "stored   {}{}",
            bytes_text(report.bytes),
            limit(report.quota_bytes.map(bytes_text))
        ),
        format!("  objects and their versions    {}", bytes_text(report.object_bytes)),
        format!("  unfinished multipart uploads  {}", bytes_text(report.part_bytes)),
        format!("  pins                          {}", bytes_text(report.pin_bytes)),
        format!("  other uploaded blocks         {}", bytes_text(report.upload_bytes)),
    ];
    lines.extend(report.history_bytes.map(|bytes| {
        format!("history  {} of old versions and trash, outside the quota", bytes_text(bytes))
    }));
    if report.counting {
        lines.push("existing data is still being counted, so these sizes are too low".to_owned());
    }
    lines.iter().try_for_each(|line| output::line(&output::plain(line)))?;
    if output::is_terminal() { suggest_room(endpoints, &report).await } else { Ok(()) }
}

/// Prints the commands that make room in the user's largest buckets. A refused write refers to
/// this, because the refusal does not know which buckets hold the history.
async fn suggest_room(endpoints: &Endpoints, report: &QuotaReport) -> Result<(), Failure> {
    let mut owned = Vec::new();
    let mut pages = Pages::new(endpoints, ApiRequest::get("buckets", "list buckets"), None, None);
    while let Some(page) = pages.next::<Buckets>().await? {
        owned.extend(page.buckets.into_iter().filter(|bucket| bucket.owner == report.user));
    }
    owned.sort_by_key(|bucket| Reverse(bucket.bytes));
    let remedies = owned.iter().filter_map(|bucket| remedy(bucket, report));
    remedies.take(REMEDIES_MAX).try_for_each(|(what, command)| output::suggestion(&what, &command))
}

/// Returns a sentence and a command, if the history of `bucket` uses up a quota.
fn remedy(bucket: &Bucket, report: &QuotaReport) -> Option<(String, String)> {
    let name = shell_word(&bucket.name);
    if !bucket.thin_history {
        let has_quota = bucket.quota_bytes.or(report.quota_bytes).is_some();
        let has_history = bucket.versioning == "native" && bucket.versions > bucket.objects;
        let what = format!("To stop counting the old versions and trash of {name}:");
        let command = format!("shoal bucket set {name} --thin-history true");
        return (has_quota && has_history).then_some((what, command));
    }
    let history = bucket.bytes.saturating_sub(bucket.counted_bytes?);
    let is_large = bucket.quota_bytes.is_some_and(|quota| history > quota)
        || report.quota_bytes.is_some_and(|quota| report.history_bytes > Some(quota));
    let what = format!("To empty the trash of {name} permanently:");
    is_large.then(|| (what, format!("shoal trash empty {name}")))
}
