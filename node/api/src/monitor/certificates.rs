//! Metrics for the expiry of this peer's TLS certificates.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use protocol_api::{CertificateStatus, PeerDetails};

use super::gauges::gauge;

pub(super) fn register(registry: &mut Registry, details: &PeerDetails) {
    let mut timestamp = |name: &str, help: &str, millis: fn(&CertificateStatus) -> u64| {
        let family = Family::<[(&str, String); 2], Gauge>::default();
        for status in &details.certificates {
            let labels = [("kind", status.kind.clone()), ("domain", status.domain.clone())];
            family
                .get_or_create(&labels)
                .set(i64::try_from(millis(status) / 1000).unwrap_or(i64::MAX));
        }
        registry.register(name, help, family);
    };
    timestamp("tls_expiry_time_seconds", "Unix time at which a certificate expires", |it| {
        it.expires_ms
    });
    let help = "Unix time by which a certificate should have been renewed";
    timestamp("tls_overdue_time_seconds", help, |it| it.overdue_ms);
    let help = "Configured names for which this peer cannot get a certificate";
    gauge(registry, "tls_problems", help, details.tls_problems.len() as u64);
}
