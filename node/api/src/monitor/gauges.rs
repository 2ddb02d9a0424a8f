//! Metrics that are measured when Prometheus scrapes them.

use std::collections::BTreeSet;

use node_runtime::env::Env;
use node_services::store::DiskReport;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use protocol_api::{DiskState, DiskStatus, Peer, RepairStatus};

use super::process::ProcessUsage;
use super::{LOCAL_TIMEOUT, Monitor, certificates, classes, cluster, webhooks};

impl Monitor {
    /// Returns the process, HTTP, cluster, disk and repair metrics. Waits for no other peer.
    pub(crate) async fn scrape(&self) -> Registry {
        let node = &self.node;
        let env = self.node.env();
        let (process, cluster, disks, repair) = tokio::join!(
            env.within(LOCAL_TIMEOUT, env.compute(ProcessUsage::read)),
            env.in_time(LOCAL_TIMEOUT, cluster(node)),
            node.objects().store.disk_report(),
            env.in_time(LOCAL_TIMEOUT, node.repair_status()),
        );
        let mut registry = Registry::default();
        register_process(&mut registry, &process.unwrap_or_default(), self.start_time_s);
        let shoal = registry.sub_registry_with_prefix("shoal");
        self.requests.register(shoal);
        let version = Info::new(vec![("version", env!("CARGO_PKG_VERSION"))]);
        shoal.register("build", "Daemon version", version);
        let has_quorum = node.meta().check_quorum_contact().is_ok().into();
        gauge(shoal, "cluster_has_quorum", "1 if this peer can reach a quorum, else 0", has_quorum);
        let help = "Objects and pins that this peer knows to have lost blocks";
        gauge(shoal, "lost_objects", help, node.lost_objects());
        if let Ok(cluster) = cluster {
            register_members(shoal, &cluster.peers);
            let storage = cluster.peers.iter().filter(|peer| peer.capacity > 0);
            let zones: BTreeSet<&str> = storage.map(|peer| peer.zone.as_str()).collect();
            gauge(shoal, "cluster_zones", "Zones that have a storage peer", zones.len() as u64);
            classes::register(shoal, node, &cluster.peers, repair.as_ref().ok()).await;
            webhooks::register(shoal, node).await;
        }
        certificates::register(shoal, &node.peers().stats().details());
        register_disks(shoal, &disks);
        if let Ok(repair) = repair {
            register_repair(shoal, &repair);
        }
        registry
    }
}

fn register_process(registry: &mut Registry, usage: &ProcessUsage, start_time_s: u64) {
    let process = registry.sub_registry_with_prefix("process");
    if let Some(seconds) = usage.cpu_seconds {
        process.register("cpu_seconds", "User and system CPU time", ConstCounter::new(seconds));
    }
    for (name, help, value) in [
        ("resident_memory_bytes", "Resident memory", usage.resident_bytes),
        ("virtual_memory_bytes", "Virtual memory", usage.virtual_bytes),
        ("threads", "Operating system threads", usage.threads),
        ("open_fds", "Open file descriptors", usage.open_files),
        ("max_fds", "Soft limit on file descriptors", usage.max_open_files),
        ("start_time_seconds", "Unix time at which the daemon started", Some(start_time_s)),
    ] {
        if let Some(value) = value {
            gauge(process, name, help, value);
        }
    }
}

fn register_disks(registry: &mut Registry, report: &DiskReport) {
    if let Some(space) = report.space {
        gauge(registry, "disk_free_bytes", "Free space on the blocks' disks", space.free_bytes);
        gauge(registry, "disk_total_bytes", "Size of the blocks' disks", space.total_bytes);
    }
    if let Some((free, total)) = report.data_dir.free_bytes.zip(report.data_dir.total_bytes) {
        gauge(
            registry,
            "data_dir_free_bytes",
            "Free space on the data directory's file system",
            free,
        );
        gauge(registry, "data_dir_total_bytes", "Size of the data directory's file system", total);
    }
    for (name, help, bytes) in [
        ("store_logical_bytes", "Length of all blocks before compression", report.logical_bytes),
        ("store_stored_bytes", "Length of all blocks after compression", report.stored_bytes),
        ("store_missing_bytes", "Bytes on absent disks not refilled yet", report.missing_bytes),
    ] {
        gauge(registry, name, help, bytes);
    }
    let mut by_path = |name: &str, help: &str, value: fn(&DiskStatus) -> Option<u64>| {
        let family = Family::<[(&str, String); 1], Gauge>::default();
        for disk in &report.disks {
            // These characters would need escaping in a label.
            let path = disk.path.replace(['"', '\\', '\n'], "_");
            if let Some(value) = value(disk) {
                family
                    .get_or_create(&[("path", path)])
                    .set(i64::try_from(value).unwrap_or(i64::MAX));
            }
        }
        registry.register(name, help, family);
    };
    by_path("blocks_dir_up", "0 if the disk is failed, missing or read-only, else 1", |disk| {
        Some((!disk.state.is_absent() && disk.state != DiskState::ReadOnly).into())
    });
    by_path("blocks_dir_used_bytes", "Size of the disk's segment files", |disk| {
        Some(disk.used_bytes)
    });
    by_path("blocks_dir_free_bytes", "Free space on the disk", |disk| disk.free_bytes);
    by_path("blocks_dir_total_bytes", "Size of the disk", |disk| disk.total_bytes);
}

fn register_members(registry: &mut Registry, peers: &[Peer]) {
    let by_state = Family::<[(&str, &str); 1], Gauge>::default();
    for state in ["alive", "suspect", "dead", "draining"] {
        let count = peers.iter().map(|peer| i64::from(peer.state == state)).sum();
        by_state.get_or_create(&[("state", state)]).set(count);
    }
    registry.register("cluster_peers", "Members by state, as this peer sees them", by_state);
    let voters = peers.iter().filter(|peer| peer.is_voter());
    gauge(registry, "cluster_voters", "Raft voters", voters.clone().count() as u64);
    let online = voters.filter(|peer| peer.is_online()).count() as u64;
    gauge(registry, "cluster_voters_online", "Raft voters that this peer can reach", online);
}

fn register_repair(registry: &mut Registry, repair: &RepairStatus) {
    let help = "Under-replicated blocks in the partitions that this peer coordinates";
    gauge(registry, "repair_under_replicated_blocks", help, repair.blocks_missing_copies);
    let help = "Bytes left to copy in the partitions that this peer coordinates";
    gauge(registry, "repair_under_replicated_bytes", help, repair.bytes_missing);
    let help = "Block copies that failed permanently";
    gauge(registry, "repair_failed_copies", help, repair.copies_given_up);
    let progress = ConstGauge::new(f64::from(repair.scrub.done_millionths) / 1e6);
    registry.register("scrub_progress_ratio", "Completed part of the current scrub pass", progress);
}

pub(super) fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)));
}
