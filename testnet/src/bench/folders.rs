//! Times `shoal sync` of many small files, first new and then unchanged, and the console's folder pages among them.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use protocol_api::Listing;
use serde::Serialize;
use serde_json::Value;

use super::report::{Table, median, progress};
use super::scratch::Scratch;
use super::{client, dataset};
use crate::chaos::wait::Stopwatch;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions, program};
use crate::http::Http;

pub(super) const FILES_DEFAULT: u32 = 100_000;

const PEERS: usize = 3;
const BUCKET: &str = "files";
const FILE_BYTES: u64 = 1 << 10;
const FILES_PER_SUBFOLDER: u32 = 100;

/// `LISTING_ROWS_MAX` in the console.
const PAGE_ROWS: u32 = 1000;
/// Syncs of the unchanged files by each client. The median one is reported.
const UNCHANGED_RUNS: usize = 5;
const PAGE_LOADS: usize = 51;

#[derive(Clone, Copy, Debug, Serialize)]
struct SyncCost {
    seconds: f64,
    client_cpu_s: f64,
    client_peak_bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
struct Page {
    folder: String,
    median_ms: f64,
    slowest_ms: f64,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Folders {
    files: u32,
    first_sync: SyncCost,
    second_sync: SyncCost,
    /// The same with the client that `SHOAL_RELEASED_CLIENT` names.
    #[serde(skip_serializing_if = "Option::is_none")]
    released_second_sync: Option<SyncCost>,
    pages: Vec<Page>,
}

impl Folders {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("sync: {} files of {FILE_BYTES} bytes, {PEERS} peers", self.files);
        let mut syncs =
            Table::new(title, &["run", "seconds", "files/s", "client CPU s", "client peak MiB"]);
        let runs = [("new, 64 jobs", self.first_sync), ("unchanged", self.second_sync)];
        let released = self.released_second_sync.map(|cost| ("unchanged, released client", cost));
        for (name, cost) in runs.into_iter().chain(released) {
            syncs.row([
                name.to_owned(),
                format!("{:.1}", cost.seconds),
                format!("{:.0}", f64::from(self.files) / cost.seconds),
                format!("{:.1}", cost.client_cpu_s),
                (cost.client_peak_bytes >> 20).to_string(),
            ]);
        }
        syncs.remark("the files are in the page cache");
        let title = format!("folder page: the console's requests, {PAGE_LOADS} loads");
        let mut pages = Table::new(title, &["folder", "median ms", "slowest ms"]);
        for Page { folder, median_ms, slowest_ms } in &self.pages {
            pages.row([folder.clone(), format!("{median_ms:.1}"), format!("{slowest_ms:.1}")]);
        }
        vec![syncs, pages]
    }
}

pub(super) async fn run(scratch: &Scratch, files: u32) -> anyhow::Result<Folders> {
    let dir = tempfile::tempdir_in(scratch.path())?;
    for number in 0..files {
        let path = dir.path().join("source").join(name(number));
        fs::create_dir_all(path.parent().context("the file has no directory")?)?;
        fs::write(path, Content { seed: number, size: FILE_BYTES }.slice(0, FILE_BYTES))?;
    }
    let options = UpOptions::peers(PEERS);
    let net = Testnet::up(&dir.path().join("net"), &options).await?;
    let measured = Box::pin(measure(&dataset::urls(&net), dir.path(), files)).await;
    net.down()?;
    measured
}

/// Even files go in one flat folder, and odd ones in subfolders of another.
fn name(number: u32) -> String {
    if number.is_multiple_of(2) {
        format!("flat/file-{number}")
    } else {
        format!("tree/folder-{}/file-{number}", number / 2 / FILES_PER_SUBFOLDER)
    }
}

const fn subfolders(files: u32) -> u32 {
    (files / 2).div_ceil(FILES_PER_SUBFOLDER)
}

async fn measure(urls: &[String], dir: &Path, files: u32) -> anyhow::Result<Folders> {
    let url = urls.first().context("no peer is running")?;
    let source = dir.join("source");
    let source = source.to_str().context("the scratch directory is not Unicode")?;
    let destination = format!("shoal://{BUCKET}");
    let sync = async |shoal: &Path, options: &[&str], outcome: &str| {
        let arguments = [&["sync", source, destination.as_str(), "--json"][..], options].concat();
        let run = client::run_program(shoal, url, &arguments, Some(&dir.join("cache"))).await?;
        let summary: Value = serde_json::from_slice(&run.stdout)?;
        ensure!(summary[outcome] == files, "expected {files} files to be {outcome}: {summary}");
        progress(&format!("{files} files {outcome} in {:.1} s", run.elapsed_s));
        anyhow::Ok(SyncCost {
            seconds: run.elapsed_s,
            client_cpu_s: run.cpu_s,
            client_peak_bytes: run.peak_bytes,
        })
    };
    let current = program("shoal")?;
    let released = std::env::var_os("SHOAL_RELEASED_CLIENT");
    let first_sync = sync(&current, &["--jobs", "64"], "transferred").await?;
    let mut current_runs = Vec::new();
    let mut released_runs = Vec::new();
    for _ in 0..UNCHANGED_RUNS {
        current_runs.push(sync(&current, &[], "unchanged").await?);
        if let Some(released) = &released {
            released_runs.push(sync(Path::new(released), &[], "unchanged").await?);
        }
    }
    let middle = |mut runs: Vec<SyncCost>| {
        runs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
        runs.get(UNCHANGED_RUNS / 2).copied()
    };
    let second_sync = middle(current_runs).context("no sync was run")?;
    let released_second_sync = middle(released_runs);

    let (http, mut pages) = (Http::new()?, Vec::new());
    for (prefix, entries, kind) in [
        ("flat/", files.div_ceil(2), "files"),
        ("tree/", subfolders(files), "subfolders"),
        ("", 2, "subfolders that hold everything"),
    ] {
        let mut times_ms = Vec::new();
        for url in urls.iter().cycle().take(PAGE_LOADS) {
            times_ms.push(load_page_ms(&http, url, prefix, entries.min(PAGE_ROWS)).await?);
        }
        pages.push(Page {
            folder: format!("{entries} {kind}"),
            slowest_ms: times_ms.iter().copied().fold(0.0, f64::max),
            median_ms: median(times_ms),
        });
    }
    Ok(Folders { files, first_sync, second_sync, released_second_sync, pages })
}

/// Makes the requests of `node/console/pages/files/listing.js`.
async fn load_page_ms(http: &Http, url: &str, prefix: &str, rows: u32) -> anyhow::Result<f64> {
    let listing =
        format!("{url}/api/v1/objects/{BUCKET}?limit={PAGE_ROWS}&prefix={prefix}&delimiter=/");
    let bucket = format!("{url}/api/v1/buckets/{BUCKET}");
    let watch = Stopwatch::start();
    let (body, _) = tokio::try_join!(http.get(&listing), http.get(&bucket))?;
    let elapsed = watch.elapsed();
    let page: Listing = serde_json::from_str(&body)?;
    let found = page.objects.len() + page.prefixes.len();
    ensure!(found == usize::try_from(rows)?, "{listing} returned {found} rows instead of {rows}");
    Ok(elapsed.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{name, subfolders};

    #[test]
    fn the_expected_subfolders_match_the_names() {
        for files in [1_000, 1_001, 1_002] {
            let parent = |number| name(number).rsplit_once('/').unwrap().0.to_owned();
            let parents: BTreeSet<String> = (0..files).map(parent).collect();
            assert_eq!(u32::try_from(parents.len()).unwrap(), subfolders(files) + 1, "{files}");
        }
    }
}
