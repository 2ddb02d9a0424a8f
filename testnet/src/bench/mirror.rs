//! Traffic, time and client memory of a sync between two clusters, before and after an append.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Context, ensure};
use node_fakes::proxy::Proxy;
use serde::Serialize;
use serde_json::Value;
use tokio::process::Command;

use super::client;
use super::report::Table;
use super::scratch::Scratch;
use crate::content::Content;
use crate::harness::{UpOptions, program};

pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

const APPENDED_BYTES: u64 = 1 << 20;

/// The target for the traffic with either cluster after the append.
const APPEND_TRAFFIC_BYTES_MAX: u64 = 5 << 20;

/// The cost of one `shoal sync`. Traffic counts both directions, including HTTP headers.
#[derive(Clone, Copy, Debug, Serialize)]
struct Cost {
    seconds: f64,
    peak_bytes: u64,
    source_bytes: u64,
    destination_bytes: u64,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Mirror {
    size_bytes: u64,
    first: Cost,
    append: Cost,
}

impl Mirror {
    pub(super) fn holds(&self) -> bool {
        self.append.source_bytes.max(self.append.destination_bytes) < APPEND_TRAFFIC_BYTES_MAX
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title =
            format!("mirror: {} MiB, one peer each, restricted users", self.size_bytes >> 20);
        let columns = ["sync", "seconds", "source MiB", "destination MiB", "peak MiB"];
        let mut table = Table::new(title, &columns);
        let mebibytes = |bytes: u64| format!("{:.2}", bytes as f64 / f64::from(1 << 20));
        for (name, cost) in [("first", self.first), ("after appending 1 MiB", self.append)] {
            table.row([
                name.to_owned(),
                format!("{:.1}", cost.seconds),
                mebibytes(cost.source_bytes),
                mebibytes(cost.destination_bytes),
                (cost.peak_bytes >> 20).to_string(),
            ]);
        }
        let verdict = if self.holds() { "met" } else { "MISSED" };
        table.remark(format!("target of {} MiB: {verdict}", APPEND_TRAFFIC_BYTES_MAX >> 20));
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Mirror> {
    let options = UpOptions { clusters: 2, nodes: vec![1, 1], replicas: 1, ..UpOptions::default() };
    scratch
        .with_network(&options, async |net| {
            let (source, destination) = (net.state().node("a0")?, net.state().node("b0")?);
            measure(scratch, size, &source.http, &destination.http).await
        })
        .await
}

async fn measure(
    scratch: &Scratch,
    size: u64,
    source: &str,
    destination: &str,
) -> anyhow::Result<Mirror> {
    let home = scratch.path().join("mirror-client");
    fs::create_dir_all(home.join("shoal"))?;
    let path = home.join("shoal/profiles.toml");
    let mut profiles = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let relays = [Proxy::start(source, None).await?, Proxy::start(destination, None).await?];
    for (name, url, relay) in [("from", source, &relays[0]), ("to", destination, &relays[1])] {
        client::run(url, &["user", "create", "copier", "--restricted"]).await?;
        client::run(url, &["bucket", "create", "data", "--owner", "copier"]).await?;
        let token = field(url, &["key", "create", "--user", "copier", "--json"], "token").await?;
        writeln!(
            profiles,
            "[{name}]\nendpoints = [\"http://{}\"]\ntoken = \"{token}\"",
            relay.address
        )?;
    }

    let file = scratch.write("mirror-source", Content { seed: 43, size })?;
    let arguments = ["upload", client::text(&file)?, "--to", "shoal://data/object"];
    client::run_with_cache(source, &arguments, Some(home.as_path())).await?;
    let first = sync(&home, &relays).await?;
    let file = scratch.write("mirror-source", Content { seed: 44, size: APPENDED_BYTES })?;
    client::run(source, &["append", "data/object", client::text(&file)?]).await?;
    let append = sync(&home, &relays).await?;

    let stat = ["stat", "data/object", "--json"];
    let cids = [field(source, &stat, "cid").await?, field(destination, &stat, "cid").await?];
    ensure!(cids[0] == cids[1], "the clusters have different CIDs: {cids:?}");
    Ok(Mirror { size_bytes: size, first, append })
}

/// Runs a command as the administrator, and returns a string field of its JSON output.
async fn field(url: &str, arguments: &[&str], name: &str) -> anyhow::Result<String> {
    let output: Value = serde_json::from_slice(&client::run(url, arguments).await?.stdout)?;
    Ok(output[name].as_str().with_context(|| format!("shoal printed no {name}"))?.to_owned())
}

async fn sync(home: &Path, relays: &[Proxy; 2]) -> anyhow::Result<Cost> {
    let home = std::path::absolute(home)?;
    let mut command = Command::new(program("shoal")?);
    command.args([
        "sync",
        "shoal://data",
        "shoal://data",
        "--from-profile=from",
        "--to-profile=to",
    ]);
    command.env("XDG_CONFIG_HOME", &home).env("XDG_CACHE_HOME", &home);
    let run = client::measure(&mut command, "shoal sync").await?;
    let [source_bytes, destination_bytes] = relays.each_ref().map(Proxy::take_traffic);
    Ok(Cost { seconds: run.elapsed_s, peak_bytes: run.peak_bytes, source_bytes, destination_bytes })
}
