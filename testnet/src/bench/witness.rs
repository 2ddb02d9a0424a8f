//! Resident memory of an idle witness beside two storage peers.

use std::time::Duration;

use anyhow::Context;
use serde::Serialize;

use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::pause;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

const FILES: u32 = 1_000;

const IDLE_TIME: Duration = Duration::from_secs(30);

const TARGET_BYTES: u64 = 80 << 20;

/// The result.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Witness {
    resident_bytes: u64,
    /// The resident memory without the program's code and other mapped files.
    anonymous_bytes: u64,
}

impl Witness {
    pub(super) const fn holds(&self) -> bool {
        self.resident_bytes < TARGET_BYTES
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("witness: idle after {FILES} uploads through a storage peer");
        let mut table = Table::new(title, &["resident MiB", "without mapped files"]);
        table.row([self.resident_bytes, self.anonymous_bytes].map(|it| (it >> 20).to_string()));
        let verdict = if self.holds() { "met" } else { "MISSED" };
        table.remark(format!("target of {} MiB: {verdict}", TARGET_BYTES >> 20));
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<Witness> {
    let options = UpOptions::peers(2);
    scratch.with_network(&options, async |net| measure(net).await).await
}

async fn measure(net: &mut Testnet) -> anyhow::Result<Witness> {
    let name = net.add(None, &["--witness".to_owned()]).await?;
    let http = Http::new()?;
    for seed in 0..FILES {
        http.upload(&net.state().node("a0")?.http, Content { seed, size: 4096 }).await?;
    }
    pause(IDLE_TIME).await;
    let pid = net.state().node(&name)?.pid;
    let measured = process::resident_bytes(pid).zip(process::anonymous_bytes(pid));
    let (resident_bytes, anonymous_bytes) = measured.context("the witness has stopped")?;
    Ok(Witness { resident_bytes, anonymous_bytes })
}
