//! Prometheus metrics of the network. They are labelled by traffic class, never by peer.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use protocol_base::wire::Class;

use super::block_times::BlockTimes;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ClassLabel {
    class: &'static str,
}

/// The network's metrics. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct NetMetrics {
    connections: Gauge,
    pub(super) block_sockets: Gauge,
    peers: Gauge,
    frames_sent: Family<ClassLabel, Counter>,
    frames_received: Family<ClassLabel, Counter>,
    bytes_sent: Family<ClassLabel, Counter>,
    bytes_received: Family<ClassLabel, Counter>,
    malformed_frames: Counter,
    dial_failures: Counter,
    handshake_failures: Counter,
    commands_refused: Counter,
    guests_refused: Counter,
    pub(super) block_times: BlockTimes,
}

impl NetMetrics {
    /// Adds every metric to `registry`, with the prefix `net_`.
    pub fn register(&self, registry: &mut Registry) {
        let net = registry.sub_registry_with_prefix("net");
        net.register("connections", "Open peer connections", self.connections.clone());
        net.register(
            "block_sockets",
            "Further connections that carry only blocks",
            self.block_sockets.clone(),
        );
        net.register("peers", "Connected cluster members", self.peers.clone());
        net.register("frames_sent", "Frames written to streams", self.frames_sent.clone());
        net.register("frames_received", "Frames read from streams", self.frames_received.clone());
        net.register("bytes_sent", "Frame bytes written to streams", self.bytes_sent.clone());
        net.register(
            "bytes_received",
            "Frame bytes read from streams",
            self.bytes_received.clone(),
        );
        net.register(
            "malformed_frames",
            "Malformed frames that caused a connection to close",
            self.malformed_frames.clone(),
        );
        net.register(
            "dial_failures",
            "Failed outgoing connection attempts",
            self.dial_failures.clone(),
        );
        net.register(
            "handshake_failures",
            "Incoming connections that failed before the peer was identified",
            self.handshake_failures.clone(),
        );
        net.register(
            "commands_refused",
            "Dials dropped because the dial queue was full",
            self.commands_refused.clone(),
        );
        net.register(
            "guests_refused",
            "Requests from non-member peers rejected by a limit or for lack of a handler",
            self.guests_refused.clone(),
        );
    }

    /// Returns the number of open connections.
    #[must_use]
    pub fn connections(&self) -> i64 {
        self.connections.get()
    }

    /// Returns the number of malformed frames received.
    #[must_use]
    pub fn malformed_frames(&self) -> u64 {
        self.malformed_frames.get()
    }

    /// Returns the number of incoming connections that failed before the peer was identified.
    #[must_use]
    pub fn handshake_failures(&self) -> u64 {
        self.handshake_failures.get()
    }

    /// Returns how many frames of a class were written.
    #[must_use]
    pub fn frames_sent(&self, class: Class) -> u64 {
        self.frames_sent.get_or_create(&label(class)).get()
    }

    /// Returns how many frames of a class were read.
    #[must_use]
    pub fn frames_received(&self, class: Class) -> u64 {
        self.frames_received.get_or_create(&label(class)).get()
    }

    /// Returns the bytes of all frames read and written.
    pub fn bytes_received_and_sent(&self) -> (u64, u64) {
        let received = Class::ALL.map(|class| self.received(class).bytes.get());
        let sent = Class::ALL.map(|class| self.sent(class).bytes.get());
        (received.iter().sum(), sent.iter().sum())
    }

    pub(super) fn sent(&self, class: Class) -> FrameCounters {
        counters(&self.frames_sent, &self.bytes_sent, class)
    }

    pub(super) fn received(&self, class: Class) -> FrameCounters {
        counters(&self.frames_received, &self.bytes_received, class)
    }

    pub(super) fn set_connections(&self, count: u32) {
        self.connections.set(count.into());
    }

    pub(super) fn set_peers(&self, count: usize) {
        self.peers.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub(super) fn malformed_frame(&self) {
        self.malformed_frames.inc();
    }

    pub(super) fn dial_failed(&self) {
        self.dial_failures.inc();
    }

    pub(super) fn handshake_failed(&self) {
        self.handshake_failures.inc();
    }

    pub(super) fn guest_refused(&self) {
        self.guests_refused.inc();
    }

    pub(super) fn command_refused(&self) {
        self.commands_refused.inc();
    }
}

/// The frame and byte counters of one stream, cached to avoid a label lookup per frame.
#[derive(Clone, Debug)]
pub(super) struct FrameCounters {
    frames: Counter,
    bytes: Counter,
}

impl FrameCounters {
    pub(super) fn count(&self, bytes: usize) {
        self.frames.inc();
        self.bytes.inc_by(bytes as u64);
    }
}

fn counters(
    frames: &Family<ClassLabel, Counter>,
    bytes: &Family<ClassLabel, Counter>,
    class: Class,
) -> FrameCounters {
    FrameCounters {
        frames: frames.get_or_create_owned(&label(class)),
        bytes: bytes.get_or_create_owned(&label(class)),
    }
}

fn label(class: Class) -> ClassLabel {
    ClassLabel { class: class.name() }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;
    use protocol_base::wire::Class;

    use super::NetMetrics;

    #[test]
    fn counts_appear_under_their_class() {
        let metrics = NetMetrics::default();
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        metrics.sent(Class::Bulk).count(10);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        assert!(text.contains("net_bytes_sent_total{class=\"bulk\"} 10"), "{text}");
        assert!(text.contains("net_frames_sent_total{class=\"bulk\"} 1"), "{text}");
    }
}
