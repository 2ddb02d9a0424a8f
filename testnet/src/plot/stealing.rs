//! Runs the simulation behind `testnet sim --scenario steal` and plots its results as bars.
//!
//! Only the shorter message delay is shown, because the targets apply to it.

use anyhow::Context;

use super::figure::{Colour, Figure, Panel, Point, Series, Shape, XAxis};
use crate::sim::steal::{self, DELAYS, JOBS_PER_PEER, PEERS, Row, SEEDS, Start, Way};

/// Larger clusters run only `WAYS_OF_MORE`. With 1,000 peers, the worst strategies take minutes.
const ALL_WAYS_PEERS_MAX: usize = 100;
const WAYS_OF_MORE: [Way; 1] = [Way::Chosen];
/// Upper limit of the y axis. Longer makespans are clipped and labelled.
const MAKESPAN_SHOWN: f64 = 3.0;

#[expect(clippy::disallowed_methods, reason = "a simulation keeps a processor busy for seconds")]
pub(super) async fn measure() -> anyhow::Result<Figure> {
    let runs = Start::ALL.map(|start| {
        tokio::task::spawn_blocking(move || {
            let rows = |peers| {
                let has_all = peers <= ALL_WAYS_PEERS_MAX;
                let ways = if has_all { Way::ALL.as_slice() } else { &WAYS_OF_MORE };
                steal::rows(start, DELAYS[0], peers, ways)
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
    let panels = Start::ALL.map(|start| {
        let place = |row: &Row| peers.iter().zip(0u32..).find(|(one, _)| **one == row.peers);
        let points = |way: Way, y: fn(&Row) -> f64| {
            let own = rows.iter().filter(|row| row.start == start && row.way == way);
            own.filter_map(|row| Some(Point::new(place(row)?.1.into(), y(row)))).collect()
        };
        let bars = Way::ALL.map(|way| Series {
            name: way.name().to_owned(),
            colour: colour(way),
            shape: Shape::Bars,
            points: points(way, |row| row.makespan),
        });
        let target = Series {
            name: "target for the chosen strategy".to_owned(),
            colour: Colour::Ink,
            shape: Shape::Level,
            points: points(Way::Chosen, |row| row.makespan_max),
        };
        let names = peers.iter().map(ToString::to_string).collect();
        Panel {
            title: match start {
                Start::One => "All jobs start on one peer",
                Start::Skewed => "90% of jobs start on 10% of the peers, evenly spaced",
                Start::Scattered => "90% of jobs start on 10% of the peers, randomly placed",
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
        best). Values are means of {SEEDS} seeds. Above {ALL_WAYS_PEERS_MAX} peers, only the chosen strategy \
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

const fn colour(way: Way) -> Colour {
    match way {
        Way::Chosen => Colour::Blue,
        Way::NoComparing => Colour::Sky,
        Way::NoWaiting => Colour::Orange,
        Way::RandomVictim => Colour::Vermillion,
        Way::StealOne => Colour::Purple,
        Way::Push => Colour::Green,
        Way::Nothing => Colour::Yellow,
    }
}
