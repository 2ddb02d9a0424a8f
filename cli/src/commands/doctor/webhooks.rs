//! The `webhooks` check: whether events are delivered, and whether any were dropped.

use cli_base::output::duration_text;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{WebhookInfo, WebhookList};
use protocol_base::Kind;

use super::Severity::{Failure, Unknown, Warning};
use super::{Check, Finding};

/// A backlog that is older than this is more than a burst of writes.
const LAG_MS_MAX: u64 = 300_000;

pub(super) async fn check(endpoints: &Endpoints) -> Vec<Finding> {
    let request = ApiRequest::get("webhooks", "list webhooks").no_unavailable_retries();
    match request.send::<WebhookList>(endpoints).await {
        Ok(list) => assess(&list.webhooks),
        // Older peers lack the route.
        Err(fault) if fault.kind == Kind::NotFound => Vec::new(),
        Err(fault) => {
            let mut check = Check::new("webhooks");
            check.report(Unknown, fault.detail, "Run `shoal webhook ls` once the peers respond.");
            check.findings
        }
    }
}

/// Has no findings for a user who is not an administrator, because they get no status.
fn assess(webhooks: &[WebhookInfo]) -> Vec<Finding> {
    let mut check = Check::new("webhooks");
    let mut waiting = None;
    for (name, status) in webhooks.iter().filter_map(|it| Some((&it.name, it.status.as_ref()?))) {
        waiting = Some(waiting.unwrap_or(0) + status.backlog);
        if status.dropped > 0 {
            let message = format!(
                "webhook {name} lost events because its backlog was full: {} dropped",
                status.dropped
            );
            let remedy = format!(
                "Have the receiver list its buckets again, then run `shoal webhook set {name} --reset-dropped`."
            );
            check.report(Failure, message, &remedy);
        }
        let backlog = format!(
            "its backlog is {} of {} events, and the oldest has waited {}",
            status.backlog,
            status.max_backlog,
            duration_text(status.oldest_ms / 1000 * 1000)
        );
        if let Some(error) = &status.error {
            let remedy = "Start the receiver, or correct its URL with `shoal webhook set`. Any peer that can become the leader must reach it.";
            check.report(
                Warning,
                format!("webhook {name} is failing ({error}); {backlog}"),
                remedy,
            );
        } else if status.oldest_ms > LAG_MS_MAX || status.backlog > status.max_backlog / 2 {
            let remedy = "Make the receiver faster, or raise --batch-size or --max-backlog with `shoal webhook set`.";
            check.report(Warning, format!("webhook {name} is behind; {backlog}"), remedy);
        }
    }
    match waiting {
        Some(waiting) => check.or_pass(format!("delivering; events that wait: {waiting}")),
        None => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use protocol_api::{WebhookInfo, WebhookStatus};

    use super::super::Severity::{self, Failure, Warning};
    use super::assess;

    fn severities(change: fn(&mut WebhookStatus)) -> Vec<Severity> {
        let mut status = WebhookStatus { max_backlog: 100, backlog: 3, ..WebhookStatus::default() };
        change(&mut status);
        let webhook = WebhookInfo { status: Some(status), ..WebhookInfo::default() };
        assess(&[webhook]).iter().map(|finding| finding.severity).collect()
    }

    #[test]
    fn failures_lag_and_dropped_events_are_reported() {
        assert!(assess(&[WebhookInfo::default()]).is_empty());
        assert_eq!(severities(|_| {}), [Severity::Ok]);
        assert_eq!(severities(|it| it.error = Some("status 500".into())), [Warning]);
        assert_eq!(severities(|it| it.oldest_ms = 600_000), [Warning]);
        assert_eq!(severities(|it| it.backlog = 51), [Warning]);
        assert_eq!(severities(|it| it.dropped = 1), [Failure]);
    }
}
