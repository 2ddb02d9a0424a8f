//! Runs the simulation behind `testnet sim --scenario steal` and plots its results as bars.
//!
//! Only the shorter message delay is shown, because the targets apply to it.

use anyhow::Context;

use super::figure::{Colour, Figure, Panel, Point, Series, Shape, XAxis};
use crate::sim::steal::{self, DELAYS, Distribution, JOBS_PER_PEER, PEERS, Row, SEEDS, Strategy};

/// Larger clusters run only `DAEMON_ONLY`. With 1,000 peers, the worst strategies take minutes.
const ALL_STRATEGIES_PEERS_MAX: usize = 100;
const DAEMON_ONLY: [Strategy; 1] = [Strategy::Daemon];
/// Upper limit of the y axis. Longer makespans are clipped and labelled.
const MAKESPAN_SHOWN: f64 = 3.0;

#[expect(clippy::disallowed_methods, reason = "a simulation keeps a processor busy for seconds")]
pub(super) async fn measure() -> anyhow::Result<Figure> {
    let runs = Distribution::ALL.map(|start| {
        tokio::task::spawn_blocking(move || {
            let rows = |peers| {
                let has_all = peers <= ALL_STRATEGIES_PEERS_MAX;
                let strategies = if has_all { Strategy::ALL.as_slice() } else { &DAEMON_ONLY };
                steal::rows(start, DELAYS[0], peers, strategies)
            };
            PEERS.into_iter().flat_map(rows).collect::<Vec<Row>>()
        })
    });
    let mut rows = Vec::new();
    for run in runs {
        rows.extend(run.await.context("the simulation panicked")?);
    }
    Ok(figure(&rows))
}

fn figure(rows: &[Row]) -> Figure {
    let mut peers: Vec<usize> = rows.iter().map(|row| row.peers).collect();
    peers.sort_unstable();
    peers.dedup();
    let panels = Distribution::ALL.map(|start| {
        let place = |row: &Row| peers.iter().zip(0u32..).find(|(one, _)| **one == row.peers);
        let points = |strategy: Strategy, y: fn(&Row) -> f64| {
            let own = rows.iter().filter(|row| row.start == start && row.strategy == strategy);
            own.filter_map(|row| Some(Point::new(place(row)?.1.into(), y(row)))).collect()
        };
        let bars = Strategy::ALL.map(|strategy| Series {
            name: strategy.name().to_owned(),
            colour: colour(strategy),
            shape: Shape::Bars,
            points: points(strategy, |row| row.makespan),
        });
        let target = Series {
            name: "target for the chosen strategy".to_owned(),
            colour: Colour::Ink,
            shape: Shape::Level,
            points: points(Strategy::Daemon, |row| row.makespan_max),
        };
        let names = peers.iter().map(ToString::to_string).collect();
        Panel {
            title: match start {
                Distribution::One => "All jobs start on one peer",
                Distribution::Skewed => "90% of jobs start on 10% of the peers, evenly spaced",
                Distribution::Scattered => "90% of jobs start on 10% of the peers, randomly placed",
            }
            .to_owned(),
            x: XAxis::names("peers", names),
            y_label: "makespan / ideal".to_owned(),
            y_cut: Some(MAKESPAN_SHOWN),
            series: bars.into_iter().chain([target]).collect(),
            ..Panel::default()
        }
    });
    let caption = format!(
        "Simulation of the job queues in virtual time, with {JOBS_PER_PEER} jobs per peer. Job sizes are \
        exponential, capped at four times the mean. Message latency is {} times the mean job duration. \
        Makespan is the time until the last job finishes; the ideal is total work divided by peers (1 is \
        best). Values are means of {SEEDS} seeds. Above {ALL_STRATEGIES_PEERS_MAX} peers, only the chosen strategy \
        runs. Broken bars are labelled with their full value.",
        DELAYS[0],
    );
    Figure {
        name: "stealing",
        title: "Load balance by work-stealing strategy".to_owned(),
        columns: 1,
        panels: panels.into(),
        caption,
    }
}

const fn colour(strategy: Strategy) -> Colour {
    match strategy {
        Strategy::Daemon => Colour::Blue,
        Strategy::NoComparing => Colour::Sky,
        Strategy::NoWaiting => Colour::Orange,
        Strategy::RandomVictim => Colour::Vermillion,
        Strategy::StealOne => Colour::Purple,
        Strategy::Push => Colour::Green,
        Strategy::NoStealing => Colour::Yellow,
    }
}
