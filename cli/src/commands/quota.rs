//! `shoal user quota`: shows or changes what a user may store.

use cli_base::failure::Failure;
use cli_base::output::{self, bytes_text};
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{QuotaReport, SetQuota, User};
use reqwest::Method;

/// Applies `change`, if it has any field, and prints the quota of `user` or of the caller.
pub(super) async fn run(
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
    lines.iter().try_for_each(|line| output::line(&output::plain(line)))
}
