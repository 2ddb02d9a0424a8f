//! Runs the work-stealing model for each initial distribution, latency, cluster size and strategy,
//! and prints the results.

use std::io::Write;
use std::time::Duration;

use protocol_base::fault_injection::{Bug, inject};
use protocol_base::{Cid, Codec, Instant, PeerId, Prng, WallTime};
use protocol_blocks::work::{Input, JobKind, JobSpec, Priority, Subject};

use super::strategy::{Distribution, Strategy};
use super::world::{Event, JOB_BYTES, JOB_DURATION, World, peer_id};

/// The cluster sizes to measure.
pub const PEERS: [usize; 4] = [4, 16, 100, 1_000];
/// Target ratio of makespan to ideal for each of [`PEERS`], at the shorter latency.
const MAKESPAN_MAX: [f64; 4] = [1.15, 1.15, 1.20, 1.25];
/// Target number of messages per job.
const MESSAGES_MAX: f64 = 1.0;

/// How long the peers are idle before the jobs arrive.
const IDLE: Duration = Duration::from_secs(30);

/// The total number of jobs, divided by the number of peers.
pub const JOBS_PER_PEER: usize = 20;
/// The largest job, as a multiple of the mean. Sizes are capped because block sizes are.
const JOB_MAX: f64 = 4.0;
/// Scales the exponential distribution so that its mean is 1 after capping at [`JOB_MAX`].
const JOB_SCALE: f64 = 1.0203;
/// Message latencies, as multiples of the mean job duration.
pub const DELAYS: [f64; 2] = [0.1, 0.5];
/// Number of seeds to average over.
pub const SEEDS: u64 = 5;

/// The result of one run.
#[derive(Clone, Copy, Debug, Default)]
struct Measurement {
    makespan: f64,
    messages: f64,
}

/// The results of one strategy, averaged over the seeds.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub start: Distribution,
    pub delay: f64,
    pub peers: usize,
    pub strategy: Strategy,
    /// Relative to the ideal, which is the total work divided by the number of peers.
    pub makespan: f64,
    /// The longest makespan of the seeds.
    pub worst: f64,
    /// The makespan target at the shorter latency.
    pub makespan_max: f64,
    /// Messages per job.
    messages: f64,
}

impl Row {
    /// Returns whether the targets are met, or `None` for an alternative strategy. The makespan
    /// target applies only at the shorter latency.
    fn meets_targets(&self) -> Option<bool> {
        let meets_makespan = self.delay > DELAYS[0] || self.makespan <= self.makespan_max;
        (self.strategy == Strategy::Daemon)
            .then_some(meets_makespan && self.messages <= MESSAGES_MAX)
    }
}

/// Lazily measures one row for each strategy in `strategies`.
pub fn rows(
    start: Distribution,
    delay: f64,
    peers: usize,
    strategies: &'static [Strategy],
) -> impl Iterator<Item = Row> {
    let bound = PEERS.iter().zip(MAKESPAN_MAX).find(|(bound, _)| **bound >= peers);
    let makespan_max = bound.map_or(f64::INFINITY, |(_, max)| max);
    strategies.iter().map(move |strategy| {
        let (mean, worst) = measure(peers, start, delay, *strategy);
        let Measurement { makespan, messages } = mean;
        Row { start, delay, peers, strategy: *strategy, makespan, worst, makespan_max, messages }
    })
}

/// Draws a job size, as a multiple of the mean.
fn size(prng: &mut Prng) -> f64 {
    let unit = (prng.below(1 << 53) + 1) as f64 / (1u64 << 53) as f64;
    (-unit.ln() * JOB_SCALE).clamp(0.001, JOB_MAX)
}

/// Runs one seed.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "job sizes are positive and small"
)]
fn simulate(
    seed: u64,
    peers: usize,
    start: Distribution,
    delay: f64,
    strategy: Strategy,
) -> Measurement {
    // Pushing is modelled as grants that the receiver did not request.
    let _bugs = inject((strategy == Strategy::Push).then_some(Bug::DuplicateGrantAccepted));
    let mut world = World::new(seed, peers, delay, &strategy.policy());
    let ids: Vec<PeerId> = (0..peers).map(peer_id).collect();
    for index in 0..peers {
        let others = ids.iter().copied().filter(|id| *id != ids[index]).collect();
        if strategy == Strategy::Push {
            world.schedule(Instant::ZERO, Event::Push { peer: index });
        }
        world.input(index, Input::Peers { peers: others });
    }
    world.jobs = peers * JOBS_PER_PEER;
    world.run_until(Instant::ZERO.after(IDLE));
    world.messages = 0;
    let mut sizes = Prng::new(seed ^ 0x5EED);
    let (mut total, mut longest) = (0.0f64, 0.0f64);
    let busy_peers = peers.div_ceil(10);
    let mut shuffled: Vec<usize> = (0..peers).collect();
    sizes.shuffle(&mut shuffled);
    for number in 0..world.jobs {
        let size = size(&mut sizes);
        total += size;
        longest = longest.max(size);
        let at = match start {
            Distribution::One => 0,
            Distribution::Skewed if number % 10 < 9 => number % busy_peers * peers / busy_peers,
            Distribution::Scattered if number % 10 < 9 => shuffled[number % busy_peers],
            Distribution::Skewed | Distribution::Scattered => number / 10 % peers,
        };
        let spec = JobSpec {
            kind: JobKind::Repair,
            priority: Priority::Normal,
            subject: Subject::Block(Cid::of(Codec::Raw, &(number as u64).to_be_bytes())),
            holder: None,
            bytes: (size * JOB_BYTES) as u64,
            payload: Vec::new(),
        };
        let created = WallTime::from_unix_millis(0);
        world.input(at, Input::Enqueue { tag: 0, spec, created });
    }
    world.run_until(Instant::from_nanos(u64::MAX));
    let ideal = (total / peers as f64).max(longest);
    let makespan = world.finished_at.since(Instant::ZERO.after(IDLE)).as_secs_f64()
        / JOB_DURATION.as_secs_f64();
    let messages = world.messages as f64 / world.jobs as f64;
    Measurement { makespan: makespan / ideal, messages }
}

/// Prints the results. Returns whether all targets are met.
pub fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    writeln!(
        out,
        "steal: {JOBS_PER_PEER} jobs per peer, means of {SEEDS} seeds; all peers start idle"
    )?;
    writeln!(
        out,
        "targets: makespan <= {MAKESPAN_MAX:?} for {PEERS:?} peers at a delay of {}, messages <= {MESSAGES_MAX} at both",
        DELAYS[0]
    )?;
    writeln!(
        out,
        "{:>6} {:>5} {:>5} | {:>14} | {:>8} {:>8} | {:>8} |",
        "start", "delay", "peers", "policy", "makespan", "worst", "messages"
    )?;
    let mut all_met = true;
    for start in Distribution::ALL {
        for delay in DELAYS {
            for row in PEERS.into_iter().flat_map(|peers| rows(start, delay, peers, &Strategy::ALL))
            {
                let is_met = row.meets_targets();
                all_met &= is_met.unwrap_or(true);
                let status = is_met.map_or("", |is_met| if is_met { "ok" } else { "MISSED" });
                writeln!(
                    out,
                    "{:>6} {delay:>5} {:>5} | {:>14} | {:>8.3} {:>8.3} | {:>8.3} | {status}",
                    start.name(),
                    row.peers,
                    row.strategy.name(),
                    row.makespan,
                    row.worst,
                    row.messages
                )?;
                out.flush()?;
            }
        }
    }
    writeln!(
        out,
        "start: all jobs on one peer, or 90% of them on 10% of the peers, evenly spaced (90/10) or randomly placed (random)"
    )?;
    writeln!(
        out,
        "makespan: completion time / ideal (total work / peers); worst: maximum over the seeds"
    )?;
    writeln!(out, "messages: messages of all kinds per job, from submission to completion")?;
    writeln!(out, "{}", if all_met { "all targets met" } else { "a target was missed" })?;
    Ok(all_met)
}

/// Returns the means over all seeds, and the longest makespan.
fn measure(
    peers: usize,
    start: Distribution,
    delay: f64,
    strategy: Strategy,
) -> (Measurement, f64) {
    let (mut mean, mut worst) = (Measurement::default(), 0.0f64);
    for seed in 1..=SEEDS {
        let measurement = simulate(seed, peers, start, delay, strategy);
        mean.makespan += measurement.makespan / SEEDS as f64;
        mean.messages += measurement.messages / SEEDS as f64;
        worst = worst.max(measurement.makespan);
    }
    (mean, worst)
}
