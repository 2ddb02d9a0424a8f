//! `testnet bench`: parses the options, runs the selected benchmarks and prints tables or JSON.

mod names;

use std::fmt::Display;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};

use self::names::Bench;
use super::compare::CompareArgs;
use super::contents::ContentsArgs;
use super::deferred::{self, DeferredArgs};
use super::erasure::ErasurePart;
use super::growth::GrowthArgs;
use super::idle::IdleArgs;
use super::links::LinksArgs;
use super::meta::baseline;
use super::relevance::{self, RelevanceArgs};
use super::scratch::Scratch;
use super::{
    backup, cache, car, catalogs, compare, compress, contents, disk_sleep, encrypt, erasure,
    export, folders, growth, idle, links, meta, mirror, moves, multipart, paired, parsers,
    permissions, policy, raft_commands, repair, repair_rate, search, seeks, slow, spread,
    stuck_disk, survival, sync_watch, throughput, wan, webdav, witness, zip,
};
use crate::harness::{cables, use_daemon};

/// Measure real daemons and the real client.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example: testnet bench --only throughput --size 268435456 --repeat 1")]
pub struct BenchArgs {
    /// Run only this benchmark.
    #[arg(value_name = "NAME", value_enum, conflicts_with = "only")]
    name: Option<Bench>,
    /// Same as the NAME argument.
    #[arg(long, value_name = "NAME", value_enum)]
    only: Option<Bench>,
    /// Objects in the bucket of the metadata and backup benchmarks.
    #[arg(long, value_name = "N", default_value_t = meta::OBJECTS_DEFAULT, value_parser = clap::value_parser!(u64).range(30_000..))]
    objects: u64,
    /// Blocks of 4 KiB in the repair-rate benchmark.
    #[arg(long, value_name = "N", default_value_t = repair_rate::SMALL_BLOCKS_DEFAULT, value_parser = clap::value_parser!(u32).range(100..=10_000_000))]
    small_blocks: u32,
    /// Files in the folders and watch benchmarks.
    #[arg(long, value_name = "N", default_value_t = folders::FILES_DEFAULT, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    files: u32,
    /// Total object names (default: 1,000,000 for search, 100,000 for catalogs).
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1_000..))]
    names: Option<u64>,
    /// Total data size (default: 1 GiB for throughput, spread, erasure, mirror, moves and seeks; 2 GiB for car, export, survival, repair and repair-rate; 256 MiB for slow, compress and encrypt; 192 MiB per row of links; 320 MiB for wan; 5 GiB for multipart and zip).
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    size: Option<u64>,
    /// Number of runs for throughput, meta, erasure, compress, encrypt and compare; the report shows medians.
    #[arg(long, visible_alias = "rounds", value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    repeat: u32,
    /// Parts of the erasure benchmark to run.
    #[arg(
        long,
        value_name = "LIST",
        value_enum,
        value_delimiter = ',',
        default_value = "writes,reads,background"
    )]
    erasure_parts: Vec<ErasurePart>,
    /// Make meta measure only the commit rate, in alternating rounds with this other `shoald`.
    #[arg(long, value_name = "FILE")]
    meta_baseline: Option<PathBuf>,
    #[command(flatten)]
    idle: IdleArgs,
    #[command(flatten)]
    deferred: DeferredArgs,
    /// Parent directory for temporary files and daemon data (default: `$TMPDIR`).
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// The daemon to measure (default: the `shoald` next to this program).
    #[arg(long, value_name = "FILE")]
    shoald: Option<PathBuf>,
    /// Print one JSON document instead of tables.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    growth: GrowthArgs,
    #[command(flatten)]
    contents: ContentsArgs,
    #[command(flatten)]
    relevance: RelevanceArgs,
    #[command(flatten)]
    links: LinksArgs,
    #[command(flatten)]
    compare: CompareArgs,
}

impl BenchArgs {
    fn wants(&self, bench: Bench) -> bool {
        self.name.or(self.only).is_none_or(|only| only == bench)
    }
}

/// Returns whether a selected benchmark needs virtual links or mounts, and so private namespaces.
#[must_use]
pub fn needs_cables(args: &BenchArgs) -> bool {
    let with_links = [Bench::Links, Bench::Slow, Bench::Wan, Bench::Catalogs];
    let with_mounts = [Bench::Seeks, Bench::StuckDisk, Bench::Deferred];
    with_links.into_iter().chain(with_mounts).any(|bench| args.wants(bench))
        || args.compare.sync_ms.is_some()
}

/// Prints each benchmark's tables, or collects its results for `--json`.
struct Output<'a, W> {
    out: &'a mut W,
    json: Option<Value>,
}

impl<W: Write> Output<'_, W> {
    fn add(
        &mut self,
        name: &str,
        results: &impl Serialize,
        tables: &[impl Display],
    ) -> anyhow::Result<()> {
        match &mut self.json {
            Some(json) => json[name] = serde_json::to_value(results)?,
            None => tables.iter().try_for_each(|table| write!(self.out, "\n{table}"))?,
        }
        Ok(())
    }
}

/// Runs the selected benchmarks and returns whether all their checks passed.
///
/// # Errors
/// A daemon or the client fails, or a download is wrong. The networks are still shut down.
pub async fn main(args: &BenchArgs, out: &mut (impl Write + Send)) -> anyhow::Result<bool> {
    let wants = |bench| args.wants(bench);
    if args.name.or(args.only) == Some(Bench::Compare) && args.size.is_some() {
        anyhow::bail!("compare does not use --size; select object sizes with --sizes");
    }
    if args.name.or(args.only) == Some(Bench::Growth) && args.size.is_some() {
        anyhow::bail!("growth does not use --size; select object counts with --growth-sizes");
    }
    if args.name.or(args.only) == Some(Bench::Contents) && args.size.is_some() {
        anyhow::bail!("contents does not use --size; use --contents-documents");
    }
    if args.name != Some(Bench::Relevance) && args.relevance.collection.is_some() {
        anyhow::bail!("only relevance takes a directory");
    }
    if let Some(path) = &args.shoald {
        use_daemon(path)?;
    }
    let scratch = Scratch::make(args.dir.as_deref())?;
    let cores = std::thread::available_parallelism()?.get();
    if !args.json {
        writeln!(out, "{cores} cores; files and daemons in {}", scratch.path().display())?;
    }
    let mut output = Output { out, json: args.json.then(|| json!({ "cores": cores })) };
    let mut holds = true;
    if wants(Bench::Throughput) {
        let size = args.size.unwrap_or(throughput::SIZE_DEFAULT);
        let measured = throughput::run(&scratch, size, args.repeat).await?;
        output.add("throughput", &measured, &measured.tables())?;
    }
    if wants(Bench::Survival) {
        let size = args.size.unwrap_or(survival::SIZE_DEFAULT);
        let measured = survival::run(&scratch, size).await?;
        holds &= measured.holds();
        output.add("survival", &measured, &measured.tables())?;
    }
    if wants(Bench::Spread) {
        let measured = spread::run(&scratch, args.size.unwrap_or(spread::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("spread", &measured, &measured.tables())?;
    }
    let wants_links = args.name.or(args.only) == Some(Bench::Links);
    if wants_links && !args.links.links_between.is_empty() {
        let (rows, table) = Box::pin(links::between::run(scratch.path(), &args.links)).await?;
        output.add("links_between", &rows, &[table])?;
    } else if wants_links {
        let size = args.size.unwrap_or(links::SIZE_DEFAULT);
        let measured =
            Box::pin(links::run(&scratch, &args.links, size, &args.compare.flags)).await?;
        holds &= measured.holds();
        output.add("links", &measured, &[&measured])?;
    }
    if wants(Bench::Repair) {
        let measured = repair::run(&scratch, args.size.unwrap_or(repair::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("repair", &measured, &measured.tables())?;
    }
    if wants(Bench::RepairRate) {
        let size = args.size.unwrap_or(repair::SIZE_DEFAULT);
        let measured = repair_rate::run(&scratch, args.small_blocks, size).await?;
        output.add("repair_rate", &measured, &measured.tables())?;
    }
    if args.name.or(args.only) == Some(Bench::Seeks) {
        let measured = seeks::run(&scratch, args.size.unwrap_or(seeks::SIZE_DEFAULT)).await?;
        let tables: Vec<_> = measured.iter().map(seeks::Seeks::table).collect();
        output.add("seeks", &measured, &tables)?;
        let sleep = disk_sleep::run(&scratch, args.idle.periods()).await?;
        output.add("disk_sleep", &sleep, &[sleep.table()])?;
    }
    if wants(Bench::Erasure) {
        let size = args.size.unwrap_or(erasure::SIZE_DEFAULT);
        let measured =
            Box::pin(erasure::run(&scratch, &args.erasure_parts, size, args.repeat)).await?;
        output.add("erasure", &measured, &measured.tables())?;
    }
    if wants(Bench::Moves) {
        let measured = moves::run(&scratch, args.size.unwrap_or(moves::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("moves", &measured, &measured.tables())?;
    }
    // Without virtual links, skip the benchmarks that need them, unless one was requested by name.
    let is_left_out = args.name.or(args.only).is_none() && !cables::has_entered();
    if wants(Bench::Slow) && !is_left_out {
        let measured = slow::run(&scratch, args.size.unwrap_or(slow::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("slow", &measured, &measured.tables())?;
    }
    if args.name.or(args.only) == Some(Bench::StuckDisk) {
        let measured = Box::pin(stuck_disk::run(&scratch)).await?;
        holds &= measured.holds();
        output.add("stuck_disk", &measured, &[measured.table()])?;
    }
    if wants(Bench::Wan) && !is_left_out {
        let measured = wan::run(&scratch, args.size.unwrap_or(wan::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("wan", &measured, &measured.tables())?;
    }
    if wants(Bench::Meta)
        && let Some(daemon) = &args.meta_baseline
    {
        let measured = Box::pin(baseline::run(&scratch, daemon, args.repeat)).await?;
        output.add("commit_rates", &measured, &[measured.table()])?;
    } else if wants(Bench::Meta) {
        let measured = meta::run(&scratch, args.objects, args.repeat).await?;
        output.add("metadata", &measured, &measured.tables())?;
    }
    if wants(Bench::Commands) {
        let measured = raft_commands::run()?;
        output.add("commands", &measured, &[measured.table()])?;
    }
    if args.name.or(args.only) == Some(Bench::Idle) {
        let measured = idle::run(&scratch, args.idle).await?;
        output.add("idle", &measured, &measured.tables())?;
    }
    if args.name.or(args.only) == Some(Bench::Deferred) {
        let measured = Box::pin(deferred::run(&scratch, args.deferred)).await?;
        output.add("deferred", &measured, &[measured.table()])?;
    }
    if wants(Bench::Backup) {
        let measured = backup::run(&scratch, args.objects).await?;
        output.add("backup", &measured, &measured.tables())?;
    }
    if wants(Bench::Zip) {
        let measured = zip::run(&scratch, args.size.unwrap_or(zip::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("zip", &measured, &measured.tables())?;
    }
    if wants(Bench::Parsers) {
        let measured = Box::pin(parsers::run(&scratch)).await?;
        output.add("parsers", &measured, &[measured.table()])?;
    }
    if wants(Bench::Mirror) {
        let size = args.size.unwrap_or(mirror::SIZE_DEFAULT);
        let measured = Box::pin(mirror::run(&scratch, size)).await?;
        holds &= measured.holds();
        output.add("mirror", &measured, &measured.tables())?;
    }
    if wants(Bench::Car) {
        let measured = car::run(&scratch, args.size.unwrap_or(car::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("car", &measured, &measured.tables())?;
    }
    if wants(Bench::Export) {
        let measured = export::run(&scratch, args.size.unwrap_or(export::SIZE_DEFAULT)).await?;
        holds &= measured.holds();
        output.add("export", &measured, &measured.tables())?;
    }
    if wants(Bench::Permissions) {
        let measured = permissions::run(&scratch).await?;
        output.add("permissions", &measured, &measured.tables())?;
    }
    if wants(Bench::Policy) {
        let measured = Box::pin(policy::run(&scratch)).await?;
        output.add("policy", &measured, &[measured.table()])?;
    }
    if wants(Bench::Webdav) {
        let measured = Box::pin(webdav::run(&scratch)).await?;
        output.add("webdav", &measured, &[measured.table()])?;
    }
    if wants(Bench::Witness) {
        let measured = Box::pin(witness::run(&scratch)).await?;
        holds &= measured.holds();
        output.add("witness", &measured, &measured.tables())?;
    }
    if wants(Bench::Folders) {
        let measured = Box::pin(folders::run(&scratch, args.files)).await?;
        output.add("folders", &measured, &measured.tables())?;
    }
    if wants(Bench::Watch) {
        let measured = Box::pin(sync_watch::run(&scratch, args.files)).await?;
        holds &= measured.holds();
        output.add("watch", &measured, &[measured.table()])?;
    }
    if wants(Bench::Multipart) {
        let size = args.size.unwrap_or(multipart::SIZE_DEFAULT);
        let measured = Box::pin(multipart::run(&scratch, size, &args.compare.flags)).await?;
        output.add("multipart", &measured, &measured.tables())?;
    }
    if wants(Bench::Compress) {
        let size = args.size.unwrap_or(paired::SIZE_DEFAULT);
        let measured = Box::pin(compress::run(&scratch, size, args.repeat)).await?;
        output.add("compress", &measured, &[measured.table()])?;
    }
    if wants(Bench::Encrypt) {
        let size = args.size.unwrap_or(paired::SIZE_DEFAULT);
        let measured = Box::pin(encrypt::run(&scratch, size, args.repeat)).await?;
        output.add("encrypt", &measured, &[measured.table()])?;
    }
    if args.name.or(args.only) == Some(Bench::Growth) {
        let measured = Box::pin(growth::run(&scratch, &args.growth, &args.compare.flags)).await?;
        holds &= measured.holds();
        output.add("growth", &measured, &[measured.table()])?;
    }
    if args.name.or(args.only) == Some(Bench::Contents) {
        let measured =
            Box::pin(contents::run(&scratch, &args.contents, &args.compare.flags)).await?;
        output.add("contents", &measured, &[measured.table()])?;
    }
    if args.name.or(args.only) == Some(Bench::Relevance) {
        let measured =
            Box::pin(relevance::run(&scratch, &args.relevance, &args.compare.flags)).await?;
        output.add("relevance", &measured, &[measured.table()])?;
    }
    if wants(Bench::Cache) {
        let measured = cache::run();
        holds &= measured.holds();
        output.add("cache", &measured, &measured.tables())?;
    }
    if wants(Bench::Search) {
        let measured = search::run(&scratch, args.names.unwrap_or(search::OBJECTS_DEFAULT))?;
        output.add("search", &measured, &measured.tables())?;
    }
    if wants(Bench::Catalogs) && !is_left_out {
        let names = args.names.unwrap_or(catalogs::NAMES_DEFAULT);
        let measured = catalogs::run(&scratch, names).await?;
        output.add("catalogs", &measured, &measured.tables())?;
    }
    // Last, because it takes over SIGINT and SIGTERM for the rest of the process.
    if wants(Bench::Compare) {
        let measured = Box::pin(compare::run(&scratch, &args.compare, args.repeat)).await?;
        holds &= measured.holds();
        output.add("compare", &measured, &[&measured])?;
    }
    if let Some(json) = output.json {
        writeln!(out, "{json:#}")?;
    }
    Ok(holds)
}
