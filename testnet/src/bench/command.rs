//! `testnet bench`: parses the options, runs the selected benchmarks and prints tables or JSON.

mod names;

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use self::names::Bench;
use super::backup::{self, Backup};
use super::cache::{self, Rates};
use super::car::{self, Car};
use super::catalogs::{self, Catalogs};
use super::compare::{self, CompareArgs, Comparison};
use super::compress::{self, Compress};
use super::contents::{self, ContentFigures, ContentsArgs};
use super::encrypt::{self, Encrypt};
use super::erasure::{self, Erasure, ErasurePart};
use super::export::{self, Export};
use super::folders::{self, Folders};
use super::growth::{self, Growth, GrowthArgs};
use super::idle::{self, Idle, IdleArgs};
use super::links::{self, Links, LinksArgs};
use super::meta::baseline::{self, CommitRates};
use super::meta::{self, Metadata};
use super::mirror::{self, Mirror};
use super::moves::{self, Moves};
use super::multipart::{self, Multipart};
use super::paired;
use super::parsers::{self, Parsers};
use super::permissions::{self, Permissions};
use super::policy::{self, PolicyCost};
use super::raft_commands::{self, RaftCommands};
use super::repair::{self, Repair};
use super::repair_rate::{self, RepairRate};
use super::report::Table;
use super::scratch::Scratch;
use super::search::{self, Searches};
use super::slow::{self, Slow};
use super::spread::{self, Spread};
use super::stuck_disk::{self, StuckDisk};
use super::survival::{self, Survival};
use super::sync_watch::{self, SyncWatch};
use super::throughput::{self, Throughput};
use super::wan::{self, Wan};
use super::webdav::{self, WebDav};
use super::witness::{self, Witness};
use super::zip::{self, Zip};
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
    /// Total data size (default: 1 GiB for throughput, spread, erasure, mirror and moves; 2 GiB for car, export, survival, repair and repair-rate; 256 MiB for slow, compress and encrypt; 192 MiB per row of links; 320 MiB for wan; 5 GiB for multipart and zip).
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
    [Bench::Links, Bench::Slow, Bench::StuckDisk, Bench::Wan, Bench::Catalogs]
        .into_iter()
        .any(|bench| args.wants(bench))
}

/// The `--json` output.
#[derive(Debug, Default, Serialize)]
struct Results {
    cores: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    throughput: Option<Throughput>,
    #[serde(skip_serializing_if = "Option::is_none")]
    survival: Option<Survival>,
    #[serde(skip_serializing_if = "Option::is_none")]
    spread: Option<Spread>,
    #[serde(skip_serializing_if = "Option::is_none")]
    links: Option<Links>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repair: Option<Repair>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repair_rate: Option<RepairRate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    erasure: Option<Erasure>,
    #[serde(skip_serializing_if = "Option::is_none")]
    moves: Option<Moves>,
    #[serde(skip_serializing_if = "Option::is_none")]
    slow: Option<Slow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stuck_disk: Option<StuckDisk>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wan: Option<Wan>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    commit_rates: Option<CommitRates>,
    #[serde(skip_serializing_if = "Option::is_none")]
    commands: Option<RaftCommands>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<Backup>,
    #[serde(skip_serializing_if = "Option::is_none")]
    idle: Option<Idle>,
    #[serde(skip_serializing_if = "Option::is_none")]
    car: Option<Car>,
    #[serde(skip_serializing_if = "Option::is_none")]
    export: Option<Export>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<Mirror>,
    #[serde(skip_serializing_if = "Option::is_none")]
    zip: Option<Zip>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parsers: Option<Parsers>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cache: Option<Rates>,
    #[serde(skip_serializing_if = "Option::is_none")]
    search: Option<Searches>,
    #[serde(skip_serializing_if = "Option::is_none")]
    contents: Option<ContentFigures>,
    #[serde(skip_serializing_if = "Option::is_none")]
    catalogs: Option<Catalogs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    permissions: Option<Permissions>,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<PolicyCost>,
    #[serde(skip_serializing_if = "Option::is_none")]
    webdav: Option<WebDav>,
    #[serde(skip_serializing_if = "Option::is_none")]
    folders: Option<Folders>,
    #[serde(skip_serializing_if = "Option::is_none")]
    watch: Option<SyncWatch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    multipart: Option<Multipart>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compress: Option<Compress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encrypt: Option<Encrypt>,
    #[serde(skip_serializing_if = "Option::is_none")]
    growth: Option<Growth>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compare: Option<Comparison>,
    #[serde(skip_serializing_if = "Option::is_none")]
    witness: Option<Witness>,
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
    if let Some(path) = &args.shoald {
        use_daemon(path)?;
    }
    let scratch = Scratch::make(args.dir.as_deref())?;
    let cores = std::thread::available_parallelism()?.get();
    let mut results = Results { cores, ..Results::default() };
    if !args.json {
        writeln!(out, "{cores} cores; files and daemons in {}", scratch.path().display())?;
    }
    if wants(Bench::Throughput) {
        let size = args.size.unwrap_or(throughput::SIZE_DEFAULT);
        let measured = throughput::run(&scratch, size, args.repeat).await?;
        show(args, out, &measured.tables())?;
        results.throughput = Some(measured);
    }
    if wants(Bench::Survival) {
        let size = args.size.unwrap_or(survival::SIZE_DEFAULT);
        let measured = survival::run(&scratch, size).await?;
        show(args, out, &measured.tables())?;
        results.survival = Some(measured);
    }
    if wants(Bench::Spread) {
        let measured = spread::run(&scratch, args.size.unwrap_or(spread::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.spread = Some(measured);
    }
    if args.name.or(args.only) == Some(Bench::Links) {
        let size = args.size.unwrap_or(links::SIZE_DEFAULT);
        let measured =
            Box::pin(links::run(&scratch, &args.links, size, &args.compare.flags)).await?;
        if !args.json {
            write!(out, "\n{measured}")?;
        }
        results.links = Some(measured);
    }
    if wants(Bench::Repair) {
        let measured = repair::run(&scratch, args.size.unwrap_or(repair::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.repair = Some(measured);
    }
    if wants(Bench::RepairRate) {
        let size = args.size.unwrap_or(repair::SIZE_DEFAULT);
        let measured = repair_rate::run(&scratch, args.small_blocks, size).await?;
        show(args, out, &measured.tables())?;
        results.repair_rate = Some(measured);
    }
    if wants(Bench::Erasure) {
        let size = args.size.unwrap_or(erasure::SIZE_DEFAULT);
        let measured =
            Box::pin(erasure::run(&scratch, &args.erasure_parts, size, args.repeat)).await?;
        show(args, out, &measured.tables())?;
        results.erasure = Some(measured);
    }
    if wants(Bench::Moves) {
        let measured = moves::run(&scratch, args.size.unwrap_or(moves::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.moves = Some(measured);
    }
    // Without virtual links, skip the benchmarks that need them, unless one was requested by name.
    let is_left_out = args.name.or(args.only).is_none() && !cables::has_entered();
    if wants(Bench::Slow) && !is_left_out {
        let measured = slow::run(&scratch, args.size.unwrap_or(slow::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.slow = Some(measured);
    }
    if args.name.or(args.only) == Some(Bench::StuckDisk) {
        let measured = Box::pin(stuck_disk::run(&scratch)).await?;
        show(args, out, &[measured.table()])?;
        results.stuck_disk = Some(measured);
    }
    if wants(Bench::Wan) && !is_left_out {
        let measured = wan::run(&scratch, args.size.unwrap_or(wan::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.wan = Some(measured);
    }
    if wants(Bench::Meta)
        && let Some(daemon) = &args.meta_baseline
    {
        let measured = Box::pin(baseline::run(&scratch, daemon, args.repeat)).await?;
        show(args, out, &[measured.table()])?;
        results.commit_rates = Some(measured);
    } else if wants(Bench::Meta) {
        let measured = meta::run(&scratch, args.objects, args.repeat).await?;
        show(args, out, &measured.tables())?;
        results.metadata = Some(measured);
    }
    if wants(Bench::Commands) {
        let measured = raft_commands::run()?;
        show(args, out, &[measured.table()])?;
        results.commands = Some(measured);
    }
    if args.name.or(args.only) == Some(Bench::Idle) {
        let measured = idle::run(&scratch, args.idle).await?;
        show(args, out, &measured.tables())?;
        results.idle = Some(measured);
    }
    if wants(Bench::Backup) {
        let measured = backup::run(&scratch, args.objects).await?;
        show(args, out, &measured.tables())?;
        results.backup = Some(measured);
    }
    if wants(Bench::Zip) {
        let measured = zip::run(&scratch, args.size.unwrap_or(zip::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.zip = Some(measured);
    }
    if wants(Bench::Parsers) {
        let measured = Box::pin(parsers::run(&scratch)).await?;
        show(args, out, &[measured.table()])?;
        results.parsers = Some(measured);
    }
    if wants(Bench::Mirror) {
        let size = args.size.unwrap_or(mirror::SIZE_DEFAULT);
        let measured = Box::pin(mirror::run(&scratch, size)).await?;
        show(args, out, &measured.tables())?;
        results.mirror = Some(measured);
    }
    if wants(Bench::Car) {
        let measured = car::run(&scratch, args.size.unwrap_or(car::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.car = Some(measured);
    }
    if wants(Bench::Export) {
        let measured = export::run(&scratch, args.size.unwrap_or(export::SIZE_DEFAULT)).await?;
        show(args, out, &measured.tables())?;
        results.export = Some(measured);
    }
    if wants(Bench::Permissions) {
        let measured = permissions::run(&scratch).await?;
        show(args, out, &measured.tables())?;
        results.permissions = Some(measured);
    }
    if wants(Bench::Policy) {
        let measured = Box::pin(policy::run(&scratch)).await?;
        show(args, out, &[measured.table()])?;
        results.policy = Some(measured);
    }
    if wants(Bench::Webdav) {
        let measured = Box::pin(webdav::run(&scratch)).await?;
        show(args, out, &[measured.table()])?;
        results.webdav = Some(measured);
    }
    if wants(Bench::Witness) {
        let measured = Box::pin(witness::run(&scratch)).await?;
        show(args, out, &measured.tables())?;
        results.witness = Some(measured);
    }
    if wants(Bench::Folders) {
        let measured = Box::pin(folders::run(&scratch, args.files)).await?;
        show(args, out, &measured.tables())?;
        results.folders = Some(measured);
    }
    if wants(Bench::Watch) {
        let measured = Box::pin(sync_watch::run(&scratch, args.files)).await?;
        show(args, out, &[measured.table()])?;
        results.watch = Some(measured);
    }
    if wants(Bench::Multipart) {
        let size = args.size.unwrap_or(multipart::SIZE_DEFAULT);
        let measured = Box::pin(multipart::run(&scratch, size, &args.compare.flags)).await?;
        show(args, out, &measured.tables())?;
        results.multipart = Some(measured);
    }
    if wants(Bench::Compress) {
        let size = args.size.unwrap_or(paired::SIZE_DEFAULT);
        let measured = Box::pin(compress::run(&scratch, size, args.repeat)).await?;
        show(args, out, &[measured.table()])?;
        results.compress = Some(measured);
    }
    if wants(Bench::Encrypt) {
        let size = args.size.unwrap_or(paired::SIZE_DEFAULT);
        let measured = Box::pin(encrypt::run(&scratch, size, args.repeat)).await?;
        show(args, out, &[measured.table()])?;
        results.encrypt = Some(measured);
    }
    if args.name.or(args.only) == Some(Bench::Growth) {
        let measured = Box::pin(growth::run(&scratch, &args.growth, &args.compare.flags)).await?;
        show(args, out, &[measured.table()])?;
        results.growth = Some(measured);
    }
    if args.name.or(args.only) == Some(Bench::Contents) {
        let measured =
            Box::pin(contents::run(&scratch, &args.contents, &args.compare.flags)).await?;
        show(args, out, &[measured.table()])?;
        results.contents = Some(measured);
    }
    if wants(Bench::Cache) {
        let measured = cache::run();
        show(args, out, &measured.tables())?;
        results.cache = Some(measured);
    }
    if wants(Bench::Search) {
        let measured = search::run(&scratch, args.names.unwrap_or(search::OBJECTS_DEFAULT))?;
        show(args, out, &measured.tables())?;
        results.search = Some(measured);
    }
    if wants(Bench::Catalogs) && !is_left_out {
        let names = args.names.unwrap_or(catalogs::NAMES_DEFAULT);
        let measured = catalogs::run(&scratch, names).await?;
        show(args, out, &measured.tables())?;
        results.catalogs = Some(measured);
    }
    // Last, because it takes over SIGINT and SIGTERM for the rest of the process.
    if wants(Bench::Compare) {
        let measured = Box::pin(compare::run(&scratch, &args.compare, args.repeat)).await?;
        if !args.json {
            write!(out, "\n{measured}")?;
        }
        results.compare = Some(measured);
    }
    if args.json {
        writeln!(out, "{}", serde_json::to_string_pretty(&results)?)?;
    }
    Ok(results.survival.is_none_or(|survival| survival.holds())
        && results.spread.is_none_or(|spread| spread.holds())
        && results.links.is_none_or(|links| links.holds())
        && results.repair.is_none_or(|repair| repair.holds())
        && results.slow.is_none_or(|slow| slow.holds())
        && results.stuck_disk.is_none_or(|stuck_disk| stuck_disk.holds())
        && results.wan.is_none_or(|wan| wan.holds())
        && results.mirror.is_none_or(|mirror| mirror.holds())
        && results.watch.is_none_or(|watch| watch.holds())
        && results.car.is_none_or(|car| car.holds())
        && results.export.is_none_or(|export| export.holds())
        && results.zip.is_none_or(|zip| zip.holds())
        && results.witness.is_none_or(|witness| witness.holds())
        && results.cache.is_none_or(|cache| cache.holds())
        && results.growth.is_none_or(|growth| growth.holds())
        && results.compare.is_none_or(|compare| compare.holds())
        && results.moves.is_none_or(|moves| moves.holds()))
}

fn show(args: &BenchArgs, out: &mut impl Write, tables: &[Table]) -> anyhow::Result<()> {
    if !args.json {
        for table in tables {
            write!(out, "\n{table}")?;
        }
    }
    Ok(())
}
