//! Metrics of the webhooks' backlogs, measured from local state when Prometheus scrapes them.
//!
//! They have no label for the webhook, because `/metrics` may be readable without a token.

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use prometheus_client::registry::Registry;
use protocol_metadata::metadata::notification::query;

use super::LOCAL_TIMEOUT;
use super::gauges::gauge;

/// Registers nothing if the local metadata cannot be read in time.
pub(super) async fn register(registry: &mut Registry, node: &Node<RealEnv>) {
    let read = node.meta().read(Freshness::Local, query::statuses);
    let Ok(all) = node.env().in_time(LOCAL_TIMEOUT, read).await else { return };
    let backlog = all.iter().map(|it| it.outbox.backlog()).sum();
    gauge(registry, "webhook_backlog_events", "Events that wait for delivery", backlog);
    let oldest = all.iter().filter_map(|it| it.oldest).min();
    let age = oldest.map_or(0, |at| node.env().wall().since(at).as_secs());
    gauge(registry, "webhook_backlog_age_seconds", "Age of the oldest such event, or 0", age);
    let dropped = all.iter().map(|it| it.outbox.dropped).sum();
    let help = "Events that did not fit a backlog, since an administrator reset the count";
    gauge(registry, "webhook_dropped_events", help, dropped);
}
