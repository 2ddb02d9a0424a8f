//! HTTP request metrics.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

const BUCKETS_SECONDS: [f64; 15] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 120.0];

/// Routes left out of the status rates, so that watching an idle peer shows it as idle.
const MONITORING_ROUTES: [&str; 7] = [
    "/healthz",
    "/readyz",
    "/metrics",
    "/api/v1/status",
    "/api/v1/events",
    "/api/v1/endpoints",
    "/api/v1/changes/{bucket}",
];

/// Returns whether a status reports a failure of the server. S3 clients probe for features, so
/// `501 Not Implemented` does not.
pub(crate) const fn is_failure(code: u16) -> bool {
    code >= 500 && code != 501
}

/// A method and a route template. Neither may contain text chosen by the client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RouteLabels {
    pub(crate) method: &'static str,
    pub(crate) route: String,
}

impl RouteLabels {
    pub(crate) fn is_monitoring(&self) -> bool {
        MONITORING_ROUTES.contains(&self.route.as_str())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResponseLabels {
    method: &'static str,
    route: String,
    code: u16,
}

/// Counters of the HTTP server. Clones share them.
#[derive(Clone)]
pub(crate) struct RequestMetrics {
    responses: Family<ResponseLabels, Counter>,
    durations: Family<RouteLabels, Histogram, fn() -> Histogram>,
    pub(super) client_requests: Counter,
    pub(super) errors: Counter,
    pub(crate) in_flight: Gauge,
    pub(crate) received_bytes: Counter,
    pub(crate) sent_bytes: Counter,
}

impl RequestMetrics {
    pub(super) fn new() -> Self {
        Self {
            responses: Family::default(),
            durations: Family::new_with_constructor(|| Histogram::new(BUCKETS_SECONDS)),
            client_requests: Counter::default(),
            errors: Counter::default(),
            in_flight: Gauge::default(),
            received_bytes: Counter::default(),
            sent_bytes: Counter::default(),
        }
    }

    /// Counts one response.
    pub(crate) fn record(&self, labels: RouteLabels, code: u16, elapsed: Duration) {
        if !labels.is_monitoring() {
            self.client_requests.inc();
            self.errors.inc_by(u64::from(is_failure(code)));
        }
        self.durations.get_or_create(&labels).observe(elapsed.as_secs_f64());
        let RouteLabels { method, route } = labels;
        self.responses.get_or_create(&ResponseLabels { method, route, code }).inc();
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let http = registry.sub_registry_with_prefix("http");
        http.register("requests", "HTTP requests served", self.responses.clone());
        let help = "Time from the request headers to the response headers";
        http.register("request_duration_seconds", help, self.durations.clone());
        let help = "HTTP requests waiting for their response headers";
        http.register("requests_in_flight", help, self.in_flight.clone());
        for (name, help, counter) in [
            ("errors", "HTTP 5xx responses, excluding 501 and monitoring routes", &self.errors),
            ("received_bytes", "Bytes received in request bodies", &self.received_bytes),
            ("sent_bytes", "Bytes sent in response bodies", &self.sent_bytes),
        ] {
            http.register(name, help, counter.clone());
        }
    }
}
