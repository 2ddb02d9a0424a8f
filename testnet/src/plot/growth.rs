//! Plots load and stored data per peer as the cluster grows under a constant workload.
//!
//! Each cluster size is measured only after rebalancing has finished.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::Context;

use super::figure::{Colour, Figure, Panel, Point, Series, Shape, XAxis};
use super::load::{Load, Workload};
use crate::bench::dataset::{self, REPLICAS};
use crate::bench::scratch::Scratch;
use crate::chaos::wait::pause;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

/// Initial and final cluster size.
const PEERS: (usize, usize) = (3, 7);
/// Number and size of the single-block objects.
const OBJECTS: (u32, u64) = (600, 64 << 10);
const WORKLOAD: Workload = Workload {
    clients: 40,
    is_sticky: false,
    think: Duration::from_millis(100),
    write_each: 0,
    write_bytes: 0,
};
/// Duration of the measurement at each cluster size.
const MEASURED: Duration = Duration::from_secs(4);
/// A short delay before repair and surplus deletion, and equal capacities so that shares are equal.
const FLAGS: [&str; 4] = ["--away", "2s", "--capacity", "200GB"];
/// Time limit for rebalancing.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The results for one cluster size. Each vector has one value per peer.
struct Step {
    peers: usize,
    requests_per_s: Vec<f64>,
    /// Cores in use.
    processors: Vec<f64>,
    blocks: Vec<f64>,
    /// Blocks copied by the latest join.
    moved: Option<f64>,
}

pub(super) async fn measure(scratch: &Scratch) -> anyhow::Result<Figure> {
    let flags = FLAGS.map(str::to_owned).to_vec();
    let options = UpOptions { flags, ..UpOptions::peers(PEERS.0).replicas(REPLICAS) };
    let measured = scratch.with_network(&options, async |net| run(net, &options.flags).await).await;
    Ok(figure(&measured.context("growth")?))
}

async fn run(net: &mut Testnet, flags: &[String]) -> anyhow::Result<Vec<Step>> {
    let http = Http::new()?;
    let kept = dataset::fill(&http, &dataset::urls(net), (1, OBJECTS.0), OBJECTS.1).await?;
    let peers: Vec<_> = net.nodes().map(|node| (node.name.clone(), node.http.clone())).collect();
    let load = Load::start(&http, peers, kept, WORKLOAD);
    let objects = u64::from(OBJECTS.0);
    let mut steps = Vec::new();
    for peers in PEERS.0..=PEERS.1 {
        let mut moved = None;
        if peers > PEERS.0 {
            let before = made(&http, net).await?;
            let name = net.add(None, flags).await?;
            load.include(name.clone(), net.state().node(&name)?.http.clone());
            let joined = dataset::joined(&http, &dataset::urls(net), objects, TIMEOUT).await;
            joined.with_context(|| format!("{peers} peers"))?;
            moved = Some((made(&http, net).await? - before) as f64 / OBJECTS.1 as f64);
        } else {
            let settled = dataset::settled(&http, &dataset::urls(net), objects, TIMEOUT).await;
            settled.context("stored")?;
        }
        steps.push(stage(&http, net, &load, moved).await?);
    }
    load.end().await?;
    Ok(steps)
}

/// Returns the block bytes that the peers have ever stored.
async fn made(http: &Http, net: &Testnet) -> anyhow::Result<u64> {
    dataset::sum(http, &dataset::urls(net), "shoal_store_block_bytes_total").await
}

/// Measures the load on each current peer.
async fn stage(
    http: &Http,
    net: &Testnet,
    load: &Load,
    moved: Option<f64>,
) -> anyhow::Result<Step> {
    let answered = || load.endpoints().iter().map(|peer| peer.answered() as f64).collect();
    let pids = net.state().clusters.iter().flat_map(|cluster| &cluster.nodes).map(|node| node.pid);
    let pids: Vec<u32> = pids.collect();
    let cpu = || pids.iter().map(|pid| process::cpu_s(*pid).unwrap_or(0.0)).collect();
    let begun = Instant::now();
    let before: [Vec<f64>; 2] = [answered(), cpu()];
    pause(MEASURED).await;
    let (elapsed_s, after) = (begun.elapsed().as_secs_f64(), [answered(), cpu()]);
    let [requests_per_s, processors] = [0, 1].map(|what| {
        let pairs =
            after.get(what).into_iter().flatten().zip(before.get(what).into_iter().flatten());
        pairs.map(|(after, before)| (after - before) / elapsed_s).collect()
    });
    let held = dataset::each(http, &dataset::urls(net), "shoal_store_blocks").await?;
    let blocks = held.into_iter().map(|blocks| blocks as f64).collect();
    Ok(Step { peers: pids.len(), requests_per_s, processors, blocks, moved })
}

fn figure(steps: &[Step]) -> Figure {
    let each = |title: &str, y_label: &str, of: fn(&Step) -> &[f64]| {
        let points = steps.iter().zip(0u32..);
        let points = points.filter_map(|(stage, at)| Point::mean_of(at.into(), of(stage)));
        let name = "mean per peer; whiskers: minimum and maximum".to_owned();
        let points = points.collect();
        panel(
            steps,
            title,
            y_label,
            vec![Series { name, colour: Colour::Blue, shape: Shape::Whiskers, points }],
        )
    };
    let of_joins = |name: &str, colour, shape, of: &dyn Fn(&Step) -> Option<f64>| {
        let points = steps.iter().zip(0u32..);
        let points = points.filter_map(|(stage, at)| Some(Point::new(at.into(), of(stage)?)));
        Series { name: name.to_owned(), colour, shape, points: points.collect() }
    };
    let copies = f64::from(REPLICAS) * f64::from(OBJECTS.0);
    let moved =
        of_joins("copied when the last peer joined", Colour::Orange, Shape::Bars, &|stage| {
            stage.moved
        });
    let least = of_joins("equal share of all replicas", Colour::Ink, Shape::Level, &|stage| {
        stage.moved.map(|_| copies / stage.peers as f64)
    });
    let panels = vec![
        each("Requests", "requests/s per peer", |stage| &stage.requests_per_s),
        each("CPU usage", "cores per peer", |stage| &stage.processors),
        each("Stored", "blocks per peer", |stage| &stage.blocks),
        panel(steps, "Data moved by a join", "blocks", vec![moved, least]),
    ];
    let caption = format!(
        "{} blocks of {} KiB, {REPLICAS} replicas. {} clients read and verify blocks from the peers in \
        round-robin order, with a mean think time of {} ms. Each cluster size is measured for {} s after \
        rebalancing finishes; clients keep running during joins. Request counts come from the clients, CPU \
        time from the operating system, and block counts from the peers.",
        OBJECTS.0,
        OBJECTS.1 >> 10,
        WORKLOAD.clients,
        WORKLOAD.think.as_millis(),
        MEASURED.as_secs(),
    );
    Figure {
        name: "growth",
        title: "Load per peer as the cluster grows under a constant workload".to_owned(),
        columns: 2,
        panels,
        caption,
    }
}

fn panel(steps: &[Step], title: &str, y_label: &str, series: Vec<Series>) -> Panel {
    let names = steps.iter().map(|stage| stage.peers.to_string()).collect();
    let x = XAxis::names("peers", names);
    Panel { title: title.to_owned(), x, y_label: y_label.to_owned(), series, ..Panel::default() }
}
