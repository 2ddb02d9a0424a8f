//! Measures this peer: samples its counters for rates, and serves statistics requests.

use std::collections::VecDeque;

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use protocol_api::{DiskStatus, Moved, PeerDetails, PeerReport, PeerStats};
use protocol_base::{Cid, Codec, Instant};
use protocol_metadata::metadata::FeatureLevel;

use super::disks::DiskReporter;
use super::process::ProcessUsage;
use super::{INTERVAL, LOCAL_TIMEOUT, RequestMetrics, members};

/// Samples kept, one per interval. Rates are measured from the oldest.
const SAMPLES_MAX: usize = 5;

/// Unreachable peers listed, which keeps a snapshot linear in the size of the cluster.
const UNREACHABLE_MAX: usize = 64;

/// The most links that a peer lists, which keeps a snapshot linear in the size of the cluster.
const LINKS_MAX: usize = 32;

/// Counter values at one instant.
#[derive(Clone, Copy)]
struct CounterSample {
    at: Instant,
    requests: u64,
    errors: u64,
    peer_requests: u64,
    bytes_in: u64,
    bytes_out: u64,
}

impl CounterSample {
    fn take(node: &Node<RealEnv>, http: &RequestMetrics) -> Self {
        let rpc = node.objects().rpc.metrics();
        let (received, sent) = node.env().net().metrics().bytes_received_and_sent();
        Self {
            at: node.env().now(),
            requests: http.client_requests.get(),
            errors: http.errors.get(),
            peer_requests: rpc.reads_served.requests.get() + rpc.writes_served.requests.get(),
            bytes_in: http.received_bytes.get() + received,
            bytes_out: http.sent_bytes.get() + sent,
        }
    }
}

pub(super) async fn run(node: Node<RealEnv>, http: RequestMetrics, is_stopping: impl Fn() -> bool) {
    let Some(mut requests) = node.peers().stats().take_requests() else { return };
    let env = node.env();
    let machine = machine_id(&node);
    node.peers().stats().update_details(|details| details.machine = Some(machine));
    let mut samples = VecDeque::from([CounterSample::take(&node, &http); SAMPLES_MAX]);
    let mut disks = DiskReporter::default();
    while !is_stopping() {
        tokio::select! {
            biased; // requests must not starve sampling
            () = env.sleep_until(samples[SAMPLES_MAX - 1].at.after(INTERVAL)) => {
                samples.pop_front();
                samples.push_back(CounterSample::take(&node, &http));
            }
            Some(request) = requests.recv() => {
                // A requester that has timed out needs no measurement.
                if !request.is_closed() {
                    let new = CounterSample::take(&node, &http);
                    request.send(measure(&node, &mut disks, samples[0], new).await).ok();
                }
            }
        }
    }
}

/// Identifies the running kernel, or else the host. Unlike `/etc/machine-id`, the boot id differs
/// between clones of one disk image, and is the same in all Docker containers of a machine.
fn machine_id(node: &Node<RealEnv>) -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .unwrap_or_else(|_| rustix::system::uname().nodename().to_string_lossy().into_owned());
    Cid::of(Codec::Raw, format!("{} {id}", node.cluster()).as_bytes()).to_string()
}

fn details(node: &Node<RealEnv>, data_dir: DiskStatus) -> PeerDetails {
    let mut details = node.peers().stats().details();
    details.verified_stamp = node.verified_stamp();
    details.voters = Some(members::own_voters(node));
    details.data_dir_errors = data_dir.errors;
    details.data_dir = Some(data_dir);
    details.copy_report = Some(node.copy_report());
    details.supported_level = Some(FeatureLevel::LATEST.0);
    if let Some(extractor) = node.env().extractor() {
        details.thumbnail_problems = extractor.thumbnail_problems();
        details.broken_programs = extractor.broken_programs();
    }
    details
}

async fn measure(
    node: &Node<RealEnv>,
    disks: &mut DiskReporter,
    old: CounterSample,
    new: CounterSample,
) -> PeerReport {
    let env = node.env();
    let (process, report, queue) = tokio::join!(
        env.within(LOCAL_TIMEOUT, env.compute(ProcessUsage::read)),
        disks.report(node),
        env.in_time(LOCAL_TIMEOUT, node.queue()),
    );
    let process = process.unwrap_or_default();
    let queue = queue.unwrap_or_default();
    let usage = node.usage();
    let window = new.at.since(old.at).max(INTERVAL);
    let rate = |count: u64| count as f64 / window.as_secs_f64();
    let byte_rate = |bytes: u64| {
        u64::try_from(u128::from(bytes) * 1000 / window.as_millis()).unwrap_or(u64::MAX)
    };
    let jobs = |moved: &[Moved]| moved.iter().map(|moved| moved.jobs).sum();
    let cache = node.objects().cache.metrics();
    let hits = cache.hits.get();
    let misses = cache.misses.get();
    let view = node.peers().view();
    let unreachable = view.peers().keys().filter(|peer| !view.is_online(**peer));
    let stats = PeerStats {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        time_ms: env.wall().as_unix_millis(),
        uptime_s: new.at.as_nanos() / 1_000_000_000,
        requests_per_s: rate(new.requests - old.requests),
        errors_per_s: rate(new.errors - old.errors),
        peer_requests_per_s: rate(new.peer_requests - old.peer_requests),
        bytes_in_per_s: byte_rate(new.bytes_in - old.bytes_in),
        bytes_out_per_s: byte_rate(new.bytes_out - old.bytes_out),
        queue_depth: queue.ready + queue.pausing + queue.running + queue.granted,
        jobs_failed: queue.dead,
        lost_objects: node.lost_objects(),
        jobs_stolen: jobs(&queue.got),
        jobs_given: jobs(&queue.given),
        cache_hit_rate: (hits + misses > 0).then(|| hits as f64 / (hits + misses) as f64),
        disk_free_bytes: report.space.map(|space| space.free_bytes),
        disk_total_bytes: report.space.map(|space| space.total_bytes),
        store_free_bytes: report.free_bytes,
        store_used_bytes: Some(usage.used_bytes),
        logical_bytes: Some(report.logical_bytes),
        stored_bytes: Some(report.stored_bytes),
        compresses: node.objects().store.compresses(),
        missing_bytes: report.missing_bytes,
        disks: report.disks,
        open_files: process.open_files,
        max_open_files: process.max_open_files,
        memory_bytes: process.resident_bytes,
        links: env.net().member_links().into_iter().take(LINKS_MAX).collect(),
        unreachable_peers: unreachable.take(UNREACHABLE_MAX).map(ToString::to_string).collect(),
    };
    PeerReport { stats, details: details(node, report.data_dir) }
}
