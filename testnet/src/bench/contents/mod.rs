//! `testnet bench contents`: the speed and cost of search inside documents, on real daemons.

mod backfill;
mod extraction;
mod figures;
mod foreground;
mod freshness;
mod fts5;
mod queries;
mod workload;

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};

use super::interrupt::Interrupts;
use super::report::progress;
use super::sampler::with_peak;
use super::scratch::Scratch;
use super::{dataset, encrypt};
use crate::harness::{NodeState, State, Testnet, UpOptions};
use crate::http::Http;
pub(super) use backfill::{STALL_TIMEOUT, UPLOAD_CONCURRENCY, wait_until_indexed};
pub(super) use figures::ContentFigures;
use figures::mib;
use queries::QuerySample;
use workload::Mode;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Latency of the ranked list, compared with FTS5 matching any word.
    Best,
    /// CPU time for the PDFs in --contents-pdfs, compared with pdftotext.
    Extraction,
    /// Latency of reads and writes with and without a backfill.
    Foreground,
    /// Time until a new document is searchable on every peer.
    Freshness,
    /// Latency of content queries, and of name queries before and after indexing.
    Queries,
    /// The queries part, and the same content queries in SQLite FTS5.
    Sqlite,
}

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options for contents")]
pub(super) struct ContentsArgs {
    /// Parts to run (default: all; extraction only with --contents-pdfs).
    #[arg(long = "contents-parts", value_name = "LIST", value_enum, value_delimiter = ',')]
    parts: Vec<Part>,
    /// Number of 20 kB documents.
    #[arg(long = "contents-documents", value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..=10_000_000))]
    documents: u32,
    /// Repeat the texts after this many documents. Each distinct text starts a parser process, so fewer load faster.
    #[arg(long = "contents-texts", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    texts: Option<u32>,
    /// Number of peers. Each one indexes every document.
    #[arg(long = "contents-peers", value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    peers: u8,
    /// Timed queries of each kind.
    #[arg(long = "contents-queries", value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    queries: u32,
    /// How long to time reads and writes, both without and during the backfill.
    #[arg(long = "contents-seconds", value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=600))]
    foreground_seconds: u64,
    /// The daemons' memory setting.
    #[arg(long = "contents-memory", value_name = "MIB", default_value_t = 256, value_parser = clap::value_parser!(u32).range(128..))]
    memory_mib: u32,
    /// Encrypt the peers' data at rest.
    #[arg(long = "contents-encrypt")]
    encrypts: bool,
    /// A directory tree with PDFs for the extraction part.
    #[arg(long = "contents-pdfs", value_name = "DIR")]
    pdfs: Option<PathBuf>,
    /// Keep the indexed documents in this directory. A later run of the same size reuses them, with any --shoald, and only times queries.
    #[arg(long = "contents-keep", value_name = "DIR", conflicts_with_all = ["encrypts", "pdfs"])]
    kept: Option<PathBuf>,
}

impl ContentsArgs {
    fn distinct_texts(&self) -> u32 {
        self.texts.unwrap_or(u32::MAX).min(self.documents)
    }

    fn wants(&self, part: Part) -> bool {
        self.parts.is_empty() || self.parts.contains(&part)
    }

    fn wants_queries(&self) -> bool {
        self.wants(Part::Queries) || self.wants(Part::Sqlite)
    }

    fn needs_documents(&self) -> bool {
        self.wants_queries() || self.wants(Part::Best) || self.wants(Part::Foreground)
    }
}

/// The cluster under test.
struct Testbed<'a> {
    args: &'a ContentsArgs,
    net: &'a Testnet,
    /// The network's directory.
    dir: &'a Path,
    /// Whether an earlier run has loaded the documents.
    is_reused: bool,
    http: Http,
    urls: Vec<String>,
}

impl Testbed<'_> {
    /// Spreads numbered requests over the peers.
    fn url(&self, number: u32) -> &str {
        &self.urls[number as usize % self.urls.len()]
    }

    fn nodes(&self) -> std::slice::Iter<'_, NodeState> {
        self.net.state().clusters[0].nodes.iter()
    }

    /// Adds up a CPU time that `read` returns for each daemon's process id.
    fn sum_cpu_s(&self, read: fn(u32) -> Option<f64>) -> anyhow::Result<f64> {
        self.nodes().map(|node| read(node.pid).context("a daemon has exited")).sum()
    }

    fn record_peak(&self, figures: &mut ContentFigures, phase: &str, bytes: u64) {
        let name = format!("{phase}: peak memory without mapped files, MiB");
        figures.check(&name, mib(bytes), self.args.memory_mib.into());
    }
}

/// `flags` go to every daemon.
pub(super) async fn run(
    scratch: &Scratch,
    args: &ContentsArgs,
    flags: &[String],
) -> anyhow::Result<ContentFigures> {
    ensure!(
        args.pdfs.is_some() || !args.parts.contains(&Part::Extraction),
        "the extraction part needs --contents-pdfs"
    );
    if cfg!(debug_assertions) {
        progress("this is a test build; measure with the binaries of ./testnet/build");
    }
    let mut flags = flags.to_vec();
    let memory = format!("{}MiB", args.memory_mib);
    flags.extend(["--memory".to_owned(), memory.clone()]);
    if args.encrypts {
        flags.extend(["--encryption-key-file".to_owned(), encrypt::write_key(scratch)?]);
    }
    let replicas = args.peers.min(dataset::REPLICAS);
    let options = UpOptions { flags, ..UpOptions::peers(args.peers.into()).replicas(replicas) };
    let http = Http::new()?;
    let parent = args.kept.as_deref().unwrap_or(scratch.path());
    let corpus = format!("contents-{}-{}", args.documents, args.distinct_texts());
    let dir = parent.join(format!("{corpus}-{}", args.peers));
    let mut interrupts = Interrupts::new()?;
    let mut figures = ContentFigures::new(args);

    let is_reused = State::load(&dir).is_ok();
    let mut net =
        if is_reused { Testnet::load(&dir)? } else { Testnet::up(&dir, &options).await? };
    let names: Vec<String> = net.nodes().map(|node| node.name.clone()).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let work = async {
        if is_reused {
            names.iter().try_for_each(|name| net.set_flag(name, "--memory", &memory))?;
            net.restart_all(&names).await?;
        }
        let urls = dataset::urls(&net);
        measure(&Testbed { args, net: &net, dir: &dir, is_reused, http, urls }, &mut figures).await
    };
    let measured = interrupts.guard(Box::pin(work)).await;
    if args.kept.is_some() {
        names.iter().try_for_each(|name| net.stop(name))?;
    } else {
        net.down()?;
    }
    // With the daemons gone, SQLite has the machine to itself.
    let path = parent.join(format!("{corpus}.sqlite"));
    for (mode, samples) in measured?? {
        if mode == Mode::Best || args.wants(Part::Sqlite) {
            interrupts.guard(fts5::compare(&path, args, mode, &samples, &mut figures)).await??;
        }
    }
    Ok(figures)
}

/// Runs the parts that need daemons. Returns the timed content queries.
async fn measure(
    testbed: &Testbed<'_>,
    figures: &mut ContentFigures,
) -> anyhow::Result<Vec<(Mode, Vec<QuerySample>)>> {
    let args = testbed.args;
    if args.wants(Part::Extraction) {
        match &args.pdfs {
            Some(dir) => extraction::measure(testbed, dir, figures).await?,
            None => progress("extraction is not measured without --contents-pdfs"),
        }
    }
    let mut samples = Vec::new();
    if testbed.is_reused {
        progress("reusing the documents, so only queries are timed");
        let ((), peak) = with_peak(testbed.dir, backfill::resume(testbed, figures)).await?;
        testbed.record_peak(figures, "restart", peak);
    } else if args.needs_documents() {
        let ((), peak) = with_peak(testbed.dir, Box::pin(backfill::upload(testbed))).await?;
        testbed.record_peak(figures, "upload without indexing", peak);
        if args.wants_queries() {
            queries::names(testbed, "names before indexing", &[], figures).await?;
        }
        let work = Box::pin(backfill::measure(testbed, figures));
        let ((), peak) = with_peak(testbed.dir, work).await?;
        testbed.record_peak(figures, "backfill", peak);
    }
    if args.wants_queries() {
        let names_only = [("contents", "false")];
        queries::names(testbed, "names after indexing, names only", &names_only, figures).await?;
        queries::names(testbed, "names after indexing", &[], figures).await?;
    }
    for (mode, is_wanted) in
        [(Mode::Plain, args.wants_queries()), (Mode::Best, args.wants(Part::Best))]
    {
        if is_wanted {
            let work = queries::contents(testbed, mode, figures);
            let (timed, peak) = with_peak(testbed.dir, work).await?;
            testbed.record_peak(figures, &format!("{}queries", mode.label()), peak);
            samples.push((mode, timed));
        }
    }
    if args.wants(Part::Freshness) && !testbed.is_reused {
        freshness::measure(testbed, "idle", figures).await?;
    }
    Ok(samples)
}
