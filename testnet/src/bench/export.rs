//! Time and memory of `shoald export` from a blocks directory, compared with `cp -r` of the same files.

use std::fs::{self, File};
use std::path::Path;

use serde::Serialize;
use tokio::process::Command;

use super::client;
use super::report::Table;
use super::scratch::{Scratch, compare};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions, program};

pub(super) const SIZE_DEFAULT: u64 = 2 << 30;

const RATE_RATIO_MIN: f64 = 0.5;
const PEAK_BYTES_MAX: u64 = 256 << 20;

/// The size of each kind of file, and its percentage of the bytes.
const MIX: [(u64, u64); 3] = [(20_000, 5), (3 << 20, 55), (100 << 20, 40)];

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Export {
    files: usize,
    size_bytes: u64,
    copy_seconds: f64,
    export_seconds: f64,
    export_peak_bytes: u64,
}

impl Export {
    pub(super) fn holds(&self) -> bool {
        self.copy_seconds / self.export_seconds >= RATE_RATIO_MIN
            && self.export_peak_bytes <= PEAK_BYTES_MAX
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("export: {} files, {} MiB", self.files, self.size_bytes >> 20);
        let mut table = Table::new(title, &["command", "seconds", "MB/s"]);
        for (name, seconds) in
            [("cp -r", self.copy_seconds), ("shoald export", self.export_seconds)]
        {
            let rate = self.size_bytes as f64 / seconds / 1e6;
            table.row([name.to_owned(), format!("{seconds:.1}"), format!("{rate:.0}")]);
        }
        let verdict = if self.holds() { "met" } else { "MISSED" };
        table.remark(format!(
            "peak memory {} MiB; target of half the rate within {} MiB: {verdict}",
            self.export_peak_bytes >> 20,
            PEAK_BYTES_MAX >> 20
        ));
        vec![table]
    }
}

/// Both commands start with their input outside the page cache, and end with their output synced.
pub(super) async fn run(parent: &Scratch, size: u64) -> anyhow::Result<Export> {
    let scratch = Scratch::make(Some(parent.path()))?;
    let dir = std::path::absolute(scratch.path())?;
    let [tree, disk] = ["tree", "disk"].map(|name| dir.join(name).display().to_string());
    fs::create_dir(&tree)?;
    fs::create_dir(&disk)?;
    let sizes =
        MIX.iter().flat_map(|(bytes, percent)| (0..size / 100 * percent / bytes).map(|_| *bytes));
    let contents: Vec<Content> =
        sizes.zip(1..).map(|(size, seed)| Content { seed, size }).collect();
    for content in &contents {
        scratch.write(&format!("tree/{}", content.seed), *content)?;
    }

    let flags = vec!["--blocks-dir".to_owned(), disk.clone()];
    let options = UpOptions { flags, ..UpOptions::peers(1).replicas(1) };
    let net = Testnet::up(&dir.join("net"), &options).await?;
    let url = net.state().node("a0")?.http.clone();
    let sync = ["sync", &tree, "shoal://files", "--preserve"];
    let synced = client::run_with_cache(&url, &sync, Some(&dir.join("cache"))).await;
    let stopped = net.stop("a0");
    net.down()?;
    synced.and(stopped)?;

    rustix::fs::syncfs(File::open(&dir)?)?;
    evict(&dir)?;
    let script = "cp -r --reflink=never tree copy && sync -f copy";
    let copy =
        client::measure(Command::new("sh").args(["-c", script]).current_dir(&dir), "cp").await?;
    let mut command = Command::new(program("shoald")?);
    command.args(["export", &disk, "--to"]).arg(dir.join("out"));
    let export = client::measure(&mut command, "shoald export").await?;
    for content in &contents {
        compare(&dir.join(format!("out/files/{}", content.seed)), *content)?;
    }
    Ok(Export {
        files: contents.len(),
        size_bytes: contents.iter().map(|content| content.size).sum(),
        copy_seconds: copy.elapsed_s,
        export_seconds: export.elapsed_s,
        export_peak_bytes: export.peak_bytes,
    })
}

/// Drops the files below `path` from the page cache.
fn evict(path: &Path) -> anyhow::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| evict(&entry?.path()));
    }
    Ok(rustix::fs::fadvise(File::open(path)?, 0, None, rustix::fs::Advice::DontNeed)?)
}
