//! Time and client memory to export a file as a CAR and to import it into an empty cluster.

use std::path::Path;

use anyhow::{Context, ensure};
use serde::Serialize;

use super::client::{self, Run};
use super::report::Table;
use super::scratch::{Scratch, compare};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};

pub(super) const SIZE_DEFAULT: u64 = 2 << 30;

const CLIENT_PEAK_BYTES_MAX: u64 = 100 << 20;

#[derive(Clone, Copy, Debug, Serialize)]
struct Cost {
    seconds: f64,
    peak_bytes: u64,
}

impl From<Run> for Cost {
    fn from(run: Run) -> Self {
        Self { seconds: run.elapsed_s, peak_bytes: run.peak_bytes }
    }
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Car {
    size_bytes: u64,
    export: Cost,
    import: Cost,
}

impl Car {
    pub(super) fn holds(&self) -> bool {
        self.export.peak_bytes.max(self.import.peak_bytes) < CLIENT_PEAK_BYTES_MAX
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("car: {} MiB, one peer", self.size_bytes >> 20);
        let mut table = Table::new(title, &["command", "seconds", "MB/s", "peak MiB"]);
        for (name, cost) in [("shoal car export", self.export), ("shoal car import", self.import)] {
            table.row([
                name.to_owned(),
                format!("{:.1}", cost.seconds),
                format!("{:.0}", self.size_bytes as f64 / cost.seconds / 1e6),
                (cost.peak_bytes >> 20).to_string(),
            ]);
        }
        let verdict = if self.holds() { "met" } else { "MISSED" };
        table.remark(format!("target of {} MiB: {verdict}", CLIENT_PEAK_BYTES_MAX >> 20));
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Car> {
    let content = Content { seed: 3, size };
    let (file, archive) = (scratch.write("source", content)?, scratch.path().join("source.car"));
    let car = archive.to_str().context("the scratch directory is not Unicode")?;

    let (net, url) = start(&scratch.path().join("car-source")).await?;
    let exported = async {
        let (cid, _) = client::upload(&url, &file).await?;
        std::fs::remove_file(&file)?;
        let export = client::run(&url, &["car", "export", &cid, "-o", car]).await?;
        anyhow::Ok((cid, export))
    }
    .await;
    net.down()?;
    let (cid, export) = exported?;

    let (net, url) = start(&scratch.path().join("car-target")).await?;
    let imported = async {
        let import = client::run(&url, &["car", "import", car]).await?;
        ensure!(import.stdout.starts_with(cid.as_bytes()), "the import has a different root");
        std::fs::remove_file(&archive)?;
        client::download(&url, &cid, &file).await?;
        compare(&file, content)?;
        std::fs::remove_file(&file)?;
        anyhow::Ok(import)
    }
    .await;
    net.down()?;
    Ok(Car { size_bytes: size, export: export.into(), import: imported?.into() })
}

/// Starts a cluster of one peer and returns it with the peer's URL.
async fn start(directory: &Path) -> anyhow::Result<(Testnet, String)> {
    let options = UpOptions::peers(1).replicas(1);
    let net = Testnet::up(directory, &options).await?;
    let url = net.state().node("a0")?.http.clone();
    Ok((net, url))
}
