//! `testnet sim`: runs a scenario over a range of seeds and prints the results.

use std::collections::BTreeMap;
use std::io::{self, Write};

use protocol_base::Kind;
use protocol_base::fault_injection::{Bug, inject};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use super::consensus;
use super::oracle::Stats;
use super::plant::NamedBug;
use super::properties::Violation;
use super::scenario::storage::Workload;
use super::scenario::{Options, Outcome, catalogs, run, storage, texts};

/// What is simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ScenarioName {
    /// Uploads and downloads under network, disk and machine faults. Seeded.
    Faults,
    /// Raft consensus under crashes, partitions and membership changes. Seeded.
    Meta,
    /// Publishing and unpublishing across clusters under crashes and partitions. Seeded.
    Catalogs,
    /// S3, permissions, deadlines and disaster recovery under faults and clock jumps. Seeded.
    Storage,
    /// Balance and stability of block placement on up to 10,000 peers. Takes no seed.
    Placement,
    /// Work-stealing strategies compared on up to 1,000 peers. Takes no seed.
    Steal,
    /// DHT lookup hops on up to 100,000 peers, with 25% stale routing entries. Takes no seed.
    Overlay,
    /// Search recall and catalog gossip among up to 5,000 clusters, with 30% of peers dead. Takes no seed.
    Federation,
    /// Changes of storage class under faults, joins, drains and disaster recovery. Seeded.
    Erasure,
    /// Text extraction jobs and the exchange of texts under faults. Seeded.
    Texts,
}

/// Which seeds to run, and how.
#[derive(Clone, Debug, clap::Args)]
pub struct SimArgs {
    /// Scenario to simulate.
    #[arg(long, value_enum, default_value = "faults")]
    scenario: ScenarioName,
    /// First seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of consecutive seeds to run.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// Number of peers (default: derived from the seed).
    #[arg(long, value_parser = peers)]
    peers: Option<usize>,
    /// Inject this bug, and stop at the first seed that detects it.
    #[arg(long)]
    plant: Option<NamedBug>,
    /// Let the injected bug pass the invariant that guards the data, so that the oracle must detect it.
    #[arg(long, requires = "plant")]
    unguarded: bool,
    /// Print every event of the trace.
    #[arg(long)]
    trace: bool,
    /// Print the logs of the simulated daemons to standard error.
    #[arg(long)]
    log: bool,
}

/// Parses the value of `--peers`.
fn peers(text: &str) -> Result<usize, String> {
    text.parse()
        .ok()
        .filter(|count| (1..=100).contains(count))
        .ok_or("must be between 1 and 100".to_owned())
}

/// Runs the scenario and prints a line for each seed and each violation.
///
/// Returns true if there was no violation or, with an injected bug, if a violation detected it.
pub fn main(args: &SimArgs, out: &mut impl Write) -> io::Result<bool> {
    if args.log {
        show_logs();
    }
    let is_fixed = matches!(
        args.scenario,
        ScenarioName::Placement
            | ScenarioName::Steal
            | ScenarioName::Overlay
            | ScenarioName::Federation
    );
    if is_fixed
        && (args.plant.is_some() || args.peers.is_some() || args.seed != 1 || args.count != 1)
    {
        let detail =
            "this scenario is fixed and does not accept --seed, --count, --peers or --plant";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, detail));
    }
    if let Some(NamedBug { name, .. }) = args.plant.filter(|bug| bug.scenario != args.scenario) {
        let detail = format!("this scenario does not support the injected bug {name}");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, detail));
    }
    let _bugs = inject(
        args.plant
            .map(|named| named.bug)
            .into_iter()
            .chain(args.unguarded.then_some(Bug::Unguarded)),
    );
    match args.scenario {
        ScenarioName::Placement => super::placement::run(out).map_err(io::Error::other),
        ScenarioName::Steal => super::steal::run(out).map_err(io::Error::other),
        ScenarioName::Overlay => super::overlay::run(out).map_err(io::Error::other),
        ScenarioName::Federation => super::federation::run(out).map_err(io::Error::other),
        ScenarioName::Faults => run_faults(args, out),
        ScenarioName::Meta => run_meta(args, out),
        ScenarioName::Catalogs => run_catalogs(args, out),
        ScenarioName::Storage => run_storage(args, Workload::Storage, out),
        ScenarioName::Erasure => run_storage(args, Workload::Erasure, out),
        ScenarioName::Texts => run_storage(args, Workload::default(), out),
    }
}

/// Prints the daemons' logs to standard error. Timestamps are omitted because they would show real
/// time.
fn show_logs() {
    let debug = Targets::new().with_target("node", LevelFilter::DEBUG);
    let lines = tracing_subscriber::fmt::layer().without_time().with_writer(io::stderr);
    tracing_subscriber::registry().with(debug).with(lines).init();
}

/// Prints the runs of a range of seeds, and tracks which of them failed.
struct Report<'a, W> {
    args: &'a SimArgs,
    out: &'a mut W,
    failed: Vec<u64>,
}

impl<W: Write> Report<'_, W> {
    /// Prints a run, and returns whether it detected the injected bug.
    fn add(
        &mut self,
        seed: u64,
        lines: &[String],
        summary: &str,
        violations: &[Violation],
    ) -> io::Result<bool> {
        for line in lines {
            writeln!(self.out, "{line}")?;
        }
        writeln!(self.out, "{summary}")?;
        for violation in violations {
            writeln!(self.out, "  violation {violation}")?;
        }
        if !violations.is_empty() {
            self.failed.push(seed);
        }
        let found = self.args.plant.and_then(|bug| {
            match bug.invariant().filter(|_| !self.args.unguarded) {
                Some(name) => {
                    let is_broken = violations.iter().any(|it| it.detail.contains(name));
                    is_broken.then(|| format!("the invariant that {name}"))
                }
                None => {
                    let found = violations.iter().find(|it| bug.violates.contains(&it.property));
                    found.map(|it| it.property.name().to_owned())
                }
            }
        });
        if let Some(check) = &found {
            let attempt = seed - self.args.seed + 1;
            writeln!(self.out, "found at seed {seed}, attempt {attempt}, by {check}")?;
        }
        Ok(found.is_some())
    }

    /// Prints the last line, and returns whether the command succeeded.
    fn finish(self) -> io::Result<bool> {
        let Self { args, out, failed, .. } = self;
        writeln!(out, "{} seeds, {} with violations {failed:?}", args.count, failed.len())?;
        Ok(failed.is_empty() && args.plant.is_none())
    }
}

fn run_catalogs(args: &SimArgs, out: &mut impl Write) -> io::Result<bool> {
    let options = catalogs::Options { verbose: args.trace };
    let mut report = Report { args, out, failed: Vec::new() };
    for seed in args.seed..args.seed.saturating_add(args.count) {
        let outcome = catalogs::run(seed, &options)?;
        if report.add(seed, &outcome.lines, &outcome.summary(), &outcome.violations)? {
            return Ok(true);
        }
    }
    report.finish()
}

fn run_storage(args: &SimArgs, workload: Workload, out: &mut impl Write) -> io::Result<bool> {
    let (peers, verbose) = (args.peers, args.trace);
    let options = storage::Options { workload, peers, verbose, ..storage::Options::default() };
    let run_seed = if args.scenario == ScenarioName::Texts { texts::run } else { storage::run };
    let mut report = Report { args, out, failed: Vec::new() };
    let mut totals = BTreeMap::<&str, u64>::new();
    for seed in args.seed..args.seed.saturating_add(args.count) {
        let outcome = run_seed(seed, &options)?;
        if report.add(seed, &outcome.lines, &outcome.summary, &outcome.violations)? {
            return Ok(true);
        }
        for (name, count) in outcome.counts {
            *totals.entry(name).or_default() += count;
        }
    }
    writeln!(report.out, "completed: {totals:?}")?;
    report.finish()
}

fn run_meta(args: &SimArgs, out: &mut impl Write) -> io::Result<bool> {
    let options = consensus::Options { peers: args.peers, verbose: args.trace };
    let mut report = Report { args, out, failed: Vec::new() };
    for seed in args.seed..args.seed.saturating_add(args.count) {
        let outcome = consensus::run(seed, &options)?;
        if report.add(seed, &outcome.lines, &outcome.summary(), &outcome.violations)? {
            return Ok(true);
        }
    }
    report.finish()
}

fn run_faults(args: &SimArgs, out: &mut impl Write) -> io::Result<bool> {
    let options = Options { peers: args.peers, verbose: args.trace, ..Options::default() };
    let mut report = Report { args, out, failed: Vec::new() };
    let mut total = Stats::default();
    for seed in args.seed..args.seed.saturating_add(args.count) {
        let outcome = run(seed, &options)?;
        if report.add(seed, &outcome.lines, &summary(&outcome), &outcome.violations)? {
            return Ok(true);
        }
        total.add(&outcome.stats);
    }
    let out = &mut report.out;
    writeln!(
        out,
        "uploads: {} acknowledged, refused {}",
        total.acknowledged,
        format_counts(&total.refused)
    )?;
    writeln!(out, "object requests completed: {}", total.named)?;
    writeln!(out, "unnamed content released: {}", total.deleted)?;
    writeln!(
        out,
        "downloads: {} delivered, failed {}",
        total.delivered,
        format_counts(&total.failed)
    )?;
    writeln!(out, "faults: {:?}", total.faults)?;
    report.finish()
}

/// Formats counts by error kind. Requests that got no response are listed as `gone`.
fn format_counts(kinds: &BTreeMap<Option<Kind>, u64>) -> String {
    let name = |kind: &Option<Kind>| kind.map_or("gone", Kind::name);
    kinds.iter().map(|(kind, count)| format!("{} {count} ", name(kind))).collect()
}

fn summary(outcome: &Outcome) -> String {
    let stats = &outcome.stats;
    let refused: u64 = stats.refused.values().sum();
    let failed: u64 = stats.failed.values().sum();
    let faults: u64 = stats.faults.values().sum();
    format!(
        "seed {} digest {} peers {} uploads {}+{refused} downloads {}+{failed} faults {faults} events {} virtual {} s",
        outcome.seed,
        outcome.digest,
        outcome.peers,
        stats.acknowledged,
        stats.delivered,
        outcome.events,
        outcome.duration.as_secs(),
    )
}
