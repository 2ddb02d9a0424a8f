//! Adds to the store's report what only the daemon knows: each disk's file system, and corrupt metadata.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use node_drivers::disk::weakness;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::store::DiskReport;
use protocol_api::{DiskState, DiskStatus};

use super::LOCAL_TIMEOUT;

/// Tests set this variable to a directory below which a tmpfs stands in for a disk.
const DURABLE_DIR_VARIABLE: &str = "SHOALD_TEST_DURABLE_DIR";

/// Measures the disks, and remembers their file systems from one report to the next.
#[derive(Default)]
pub(super) struct DiskReporter {
    previous: Vec<DiskStatus>,
}

impl DiskReporter {
    pub(super) async fn report(&mut self, node: &Node<RealEnv>) -> DiskReport {
        let mut report = node.objects().store.disk_report().await;
        report.data_dir.path = node.env().disk().data_dir().display().to_string();
        if let Some(detail) = node.meta().corruption() {
            // The driver ends its errors with a remedy that assumes other members. The finding has its own.
            let reason = detail.split_once("; ").map_or(detail, |(reason, _)| reason);
            report.data_dir.state = DiskState::Failed;
            report.data_dir.error = Some(reason.to_owned());
        }
        let mut rows = Vec::new();
        for disk in report.disks.iter_mut().chain([&mut report.data_dir]) {
            self.identify(node.env(), disk).await;
            rows.push(disk.clone());
        }
        self.previous = rows;
        report
    }

    /// Fills in a disk's file system. That can change only while the disk is out of use, which counts as an error.
    async fn identify(&self, env: &RealEnv, disk: &mut DiskStatus) {
        let is_same = |it: &&DiskStatus| it.path == disk.path && it.errors == disk.errors;
        if let Some(known) = self.previous.iter().find(is_same).filter(|it| it.device.is_some()) {
            (disk.device, disk.weakness) = (known.device, known.weakness);
        } else if disk.free_bytes.is_some() {
            // The kernel has just used this directory, so it answers without waking the disk.
            let path = PathBuf::from(&disk.path);
            let inspect = move || {
                let is_durable = |dir: OsString| path.starts_with(dir);
                let is_stand_in = std::env::var_os(DURABLE_DIR_VARIABLE).is_some_and(is_durable);
                (path.metadata().ok().map(|it| it.dev()), weakness(&path).filter(|_| !is_stand_in))
            };
            let found = env.within(LOCAL_TIMEOUT, env.compute(inspect)).await;
            (disk.device, disk.weakness) = found.unwrap_or_default();
        }
    }
}
