//! Keeps the error counts of the disks across restarts, in a file of the data directory.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use node_drivers::disk::take_rebuild_reason;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::store::{ErrorLedger, ReadFailure};
use tracing::{debug, warn};

const FILE_NAME: &str = "disk-errors.json";

/// The most bytes that are parsed. The ledger of 33 failing disks takes a tenth of this.
const FILE_BYTES_MAX: u64 = 1 << 20;

pub(super) struct ErrorFile {
    node: Node<RealEnv>,
    path: PathBuf,
    saved: ErrorLedger,
}

impl ErrorFile {
    /// Hands the saved counts to the store, and counts a rebuild of the index against the data directory.
    pub(super) fn load(node: Node<RealEnv>) -> Self {
        let data_dir = node.env().disk().data_dir();
        let path = data_dir.join(FILE_NAME);
        let saved = read(&path).unwrap_or_else(|err| {
            if err.kind() != io::ErrorKind::NotFound {
                warn!(path = %path.display(), %err, "cannot read the disks' error counts; they start at zero");
            }
            ErrorLedger::default()
        });
        let store = &node.objects().store;
        store.restore_disk_errors(saved.clone());
        if let Some(reason) = take_rebuild_reason(&data_dir) {
            store.count_disk_error(None, &reason, ReadFailure::Corrupt);
        }
        Self { node, path, saved }
    }

    /// Writes the counts if they have changed. After an error, the next call tries again.
    pub(super) async fn save(&mut self) {
        let ledger = self.node.objects().store.disk_errors();
        if ledger == self.saved {
            return;
        }
        let path = self.path.clone();
        match self.node.env().compute(move || write(&path, &ledger).map(|()| ledger)).await {
            Ok(ledger) => self.saved = ledger,
            Err(err) => debug!(%err, "cannot save the disks' error counts"),
        }
    }
}

fn read(path: &Path) -> io::Result<ErrorLedger> {
    Ok(serde_json::from_reader(io::BufReader::new(File::open(path)?.take(FILE_BYTES_MAX)))?)
}

fn write(path: &Path, ledger: &ErrorLedger) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(&serde_json::to_vec(ledger)?)?;
    file.sync_all()?;
    fs::rename(temporary, path)
}
