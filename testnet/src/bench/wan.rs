//! Upload and download rate over a distant link, compared with plain TCP on the same link.
//!
//! The client talks to a local gateway that stores nothing. The only storage peer, which is also
//! the Raft leader, is at the far end, so every block and every metadata request crosses the link.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use serde::Serialize;

use super::client;
use super::report::Table;
use super::scratch::{Scratch, compare};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions, WanLink};

pub(super) const SIZE_DEFAULT: u64 = 320 << 20;

/// Two cores sustain this rate for both daemons, the client and the link emulator.
const LINK: WanLink =
    WanLink { round_trip: Duration::from_millis(100), bits_per_second: 100_000_000 };

/// The share of plain TCP's rate that each transfer should reach.
const TARGET: f64 = 0.8;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Wan {
    size_bytes: u64,
    tcp_mb_per_s: f64,
    upload_mb_per_s: f64,
    download_mb_per_s: f64,
}

/// Sends the same number of bytes over TCP, as an upload and as a download.
pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Wan> {
    let flags = ["--timeouts", "wan"].map(str::to_owned).to_vec();
    let options = UpOptions { cables: true, flags, ..UpOptions::peers(1).replicas(1) };
    scratch.with_network(&options, async |net| measure(net, scratch, size).await).await
}

async fn measure(net: &mut Testnet, scratch: &Scratch, size: u64) -> anyhow::Result<Wan> {
    net.emulate_wan(LINK)?;
    let gateway = net.add(None, &["--capacity", "0"].map(str::to_owned)).await?;
    let url = net.state().node(&gateway)?.http.clone();
    let content = Content { seed: 1, size };
    let (source, target) = (scratch.write("wan", content)?, scratch.path().join("wan.out"));

    let tcp_s = plain_tcp(net, &gateway, "a0", size)?.as_secs_f64();
    let (cid, upload) = client::upload(&url, &source).await?;
    let download = client::download(&url, &cid, &target).await?;
    compare(&target, content)?;
    std::fs::remove_file(source)?;
    std::fs::remove_file(target)?;
    let megabytes = size as f64 / 1e6;
    Ok(Wan {
        size_bytes: size,
        tcp_mb_per_s: megabytes / tcp_s,
        upload_mb_per_s: megabytes / upload.elapsed_s,
        download_mb_per_s: megabytes / download.elapsed_s,
    })
}

/// Returns how long one new connection takes to carry `size` bytes. The link is symmetric.
fn plain_tcp(net: &Testnet, from: &str, to: &str, size: u64) -> anyhow::Result<Duration> {
    let listener = net.in_namespace_of(to, |own| TcpListener::bind((own, 0)))?;
    let (address, started) = (listener.local_addr()?, Instant::now());
    let mut sender = net.in_namespace_of(from, |_| TcpStream::connect(address))?;
    let (mut receiver, _) = listener.accept()?;
    let receiving = std::thread::spawn(move || io::copy(&mut receiver, &mut io::sink()));
    let mut buffered = io::BufWriter::with_capacity(1 << 20, &mut sender);
    io::copy(&mut io::repeat(0).take(size), &mut buffered)?;
    buffered.flush()?;
    drop(buffered);
    sender.shutdown(Shutdown::Write)?;
    let received = receiving.join().map_err(|_| anyhow!("the TCP receiver panicked"))?;
    ensure!(received.context("cannot receive over TCP")? == size, "the TCP transfer ended early");
    Ok(started.elapsed())
}

impl Wan {
    pub(super) fn holds(&self) -> bool {
        self.upload_mb_per_s.min(self.download_mb_per_s) >= TARGET * self.tcp_mb_per_s
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "{} MiB over a {} Mbit/s link with a round trip of {} ms",
            self.size_bytes >> 20,
            LINK.bits_per_second / 1_000_000,
            LINK.round_trip.as_millis()
        );
        let mut table = Table::new(title, &["transfer", "MB/s", "of TCP"]);
        for (name, rate) in [
            ("plain TCP", self.tcp_mb_per_s),
            ("upload", self.upload_mb_per_s),
            ("download", self.download_mb_per_s),
        ] {
            let share = format!("{:.0}%", 100.0 * rate / self.tcp_mb_per_s);
            table.row([name.to_owned(), format!("{rate:.1}"), share]);
        }
        let verdict = if self.holds() { "met" } else { "missed" };
        table.remark(format!("target of {:.0}%: {verdict}", 100.0 * TARGET));
        vec![table]
    }
}
