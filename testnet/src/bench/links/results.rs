//! The results of `testnet bench links`, as progress lines, Markdown and JSON.

use std::fmt;

use serde::Serialize;

use super::plan::{ClientKind, Layout, Setup};
use super::tcp::TcpRates;

/// An upload or a download. Traffic is counted until the cluster has settled, per byte of the files.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Direction {
    pub(super) mb_per_s: f64,
    pub(super) share_of_tcp: f64,
    /// One value per peer, starting with the gateway.
    pub(super) sent_per_byte: Vec<f64>,
    /// The sum of both directions.
    pub(super) slow_link_per_byte: Option<f64>,
    /// Time from the client's last response until the cluster had settled.
    pub(super) settle_s: f64,
    /// The cores that the servers kept busy, which shows whether the CPU was the limit.
    pub(super) server_cores: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct TransferRow {
    #[serde(flatten)]
    pub(super) setup: Setup,
    pub(super) client: ClientKind,
    pub(super) file_mib: u16,
    pub(super) files: usize,
    pub(super) upload: Direction,
    pub(super) download: Option<Direction>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct LatencyRow {
    #[serde(flatten)]
    pub(super) setup: Setup,
    pub(super) size_bytes: usize,
    pub(super) median_ms: f64,
    pub(super) max_ms: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(in crate::bench) struct Links {
    pub(super) link_mbit_per_s: u64,
    pub(super) slow_link_rtt_ms: u64,
    pub(super) wait_for_zones: bool,
    pub(super) gateway_cpu_percent: u32,
    /// Each transfer is the slowest of this many runs.
    pub(super) runs: u8,
    pub(super) tcp_mb_per_s: TcpRates,
    pub(super) transfers: Vec<TransferRow>,
    pub(super) latencies: Vec<LatencyRow>,
    pub(super) notes: Vec<String>,
    pub(super) failures: Vec<String>,
}

impl TransferRow {
    /// Keeps the slower upload and the slower download of two runs.
    pub(super) fn slower(self, other: Self) -> Self {
        let upload = self.upload.slower(other.upload);
        let download = self.download.into_iter().chain(other.download).reduce(Direction::slower);
        Self { upload, download, ..self }
    }
}

impl Direction {
    fn slower(self, other: Self) -> Self {
        if other.mb_per_s < self.mb_per_s { other } else { self }
    }

    fn sent(&self) -> String {
        self.sent_per_byte.iter().map(|sent| format!("{sent:.2}")).collect::<Vec<_>>().join(" ")
    }

    /// Formats the traffic that matters in the row's layout.
    fn traffic(&self) -> String {
        self.slow_link_per_byte.map_or_else(|| self.sent(), |crossed| format!("{crossed:.2}"))
    }
}

impl fmt::Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2} of TCP, sent per byte {}", self.share_of_tcp, self.sent())?;
        if let Some(crossed) = self.slow_link_per_byte {
            write!(f, ", slow link {crossed:.2}")?;
        }
        write!(f, ", {:.2} cores, settled in {:.1} s", self.server_cores, self.settle_s)
    }
}

impl fmt::Display for TransferRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setup, client, file_mib, files, upload, download } = self;
        write!(f, "{setup}, {}, {files} x {file_mib} MiB: upload {upload}", client.name())?;
        download.iter().try_for_each(|download| write!(f, "; download {download}"))
    }
}

impl fmt::Display for LatencyRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setup, size_bytes, median_ms, max_ms } = self;
        let kib = size_bytes >> 10;
        write!(f, "{setup}, lone {kib} KiB write: median {median_ms:.1} ms, max {max_ms:.1} ms")
    }
}

impl Links {
    /// Returns whether every request succeeded and every download was correct.
    pub(in crate::bench) fn holds(&self) -> bool {
        self.failures.is_empty()
    }

    /// Describes the links and what plain TCP carried over them.
    pub(super) fn baseline(&self) -> String {
        let TcpRates { upload, download, slow_link } = self.tcp_mb_per_s;
        let slow_link = slow_link.map(|rate| {
            format!(
                " It carries {rate:.2} MB/s over the slow link, whose round trip is {} ms. Shoal runs with `--wait-for-zones {}`.",
                self.slow_link_rtt_ms, self.wait_for_zones
            )
        });
        format!(
            "On links of {} Mbit/s, plain TCP carries {upload:.1} MB/s up and {download:.1} MB/s down.{}",
            self.link_mbit_per_s,
            slow_link.unwrap_or_default()
        )
    }

    /// Writes a table with one line per cluster and client. Its cells have one value per file size.
    fn write_transfers(&self, f: &mut fmt::Formatter<'_>, layout: Layout) -> fmt::Result {
        let rows: Vec<&TransferRow> =
            self.transfers.iter().filter(|row| row.setup.layout == layout).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let traffic = match layout {
            Layout::Equal => "Sent per byte, gateway first",
            Layout::Sites => "Slow link's bytes per byte",
        };
        writeln!(
            f,
            "\n| Cluster | Client | File MiB | Upload over TCP | {traffic} | Settled, s | Download over TCP | {traffic} |"
        )?;
        writeln!(f, "|---|---|---|---|---|---|---|---|")?;
        let columns: [fn(&TransferRow) -> Option<String>; 6] = [
            |row| Some(row.file_mib.to_string()),
            |row| Some(format!("{:.2}", row.upload.share_of_tcp)),
            |row| Some(row.upload.traffic()),
            |row| Some(format!("{:.0}", row.upload.settle_s)),
            |row| row.download.as_ref().map(|download| format!("{:.2}", download.share_of_tcp)),
            |row| row.download.as_ref().map(Direction::traffic),
        ];
        for line in rows.chunk_by(|a, b| a.setup == b.setup && a.client == b.client) {
            write!(f, "| {} | {} |", line[0].setup, line[0].client.name())?;
            for column in columns {
                let values: Vec<String> = line.iter().copied().filter_map(column).collect();
                write!(f, " {} |", values.join(" / "))?;
            }
            writeln!(f)?;
        }
        Ok(())
    }

    fn write_latencies(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.latencies.is_empty() {
            writeln!(f, "\n| Cluster | Lone write, KiB | Median, ms |\n|---|---|---|")?;
        }
        for line in self.latencies.chunk_by(|a, b| a.setup == b.setup) {
            let sizes: Vec<_> = line.iter().map(|row| (row.size_bytes >> 10).to_string()).collect();
            let medians: Vec<_> = line.iter().map(|row| format!("{:.1}", row.median_ms)).collect();
            writeln!(f, "| {} | {} | {} |", line[0].setup, sizes.join(" / "), medians.join(" / "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.baseline())?;
        if self.gateway_cpu_percent < 100 {
            writeln!(f, "The gateway runs for {}% of the time.", self.gateway_cpu_percent)?;
        }
        if self.runs > 1 {
            writeln!(f, "Each transfer is the slowest of {} runs.", self.runs)?;
        }
        self.write_transfers(f, Layout::Equal)?;
        self.write_transfers(f, Layout::Sites)?;
        self.write_latencies(f)?;
        self.notes.iter().try_for_each(|note| writeln!(f, "\n{note}"))?;
        self.failures.iter().try_for_each(|failure| writeln!(f, "\nFAILED: {failure}"))
    }
}
