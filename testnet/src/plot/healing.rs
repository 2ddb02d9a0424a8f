//! Plots missing replicas and the copy rate during a join and after a permanent peer loss.
//!
//! The chart shows both the counted replicas and the peers' own reports. No clients run, so all
//! copying is due to repair and rebalancing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context;
use node_fakes::lock::lock;
use protocol_api::RepairStatus;

use super::figure::{Colour, Figure, Mark, Panel, Point, Series, Shape, XAxis};
use super::series::{Sample, Sampler, Samples};
use crate::bench::dataset::{self, REPLICAS};
use crate::bench::scratch::Scratch;
use crate::chaos::wait::{eventually_within, pause};
use crate::harness::{Testnet, UpOptions};
use crate::http::{Http, metric_in};

const PEERS: usize = 5;
/// Number and size of the single-block objects.
const OBJECTS: (u32, u64) = (2_400, 256 << 10);
/// The offline timeout, which is also the delay before repair and surplus deletion.
const AWAY_S: u64 = 2;
/// The same for every peer, so that all get equal shares.
const CAPACITY: &str = "200GB";
const LOST: &str = "a4";
/// Sampling interval.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Idle time before, between and after the events.
const REST: Duration = Duration::from_secs(3);
/// Time limit for rebalancing and for repair.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Counts the block bytes that a peer has made durable.
const MADE: &str = "shoal_store_block_bytes_total";
/// Gauge names: blocks reported as under-replicated, and the total number of replicas.
const REPORTED: &str = "said";
const HELD: &str = "held";

/// The peers to sample, and those among them that have responded at least once.
#[derive(Debug)]
struct Targets {
    http: Http,
    urls: Mutex<(Vec<String>, BTreeSet<String>)>,
}

pub(super) async fn measure(scratch: &Scratch) -> anyhow::Result<Figure> {
    let away = format!("{AWAY_S}s");
    let options = UpOptions::peers(PEERS).replicas(REPLICAS).flags(&[
        "--away",
        &away,
        "--capacity",
        CAPACITY,
    ]);
    let measured = scratch.with_network(&options, async |net| run(net, &options.flags).await).await;
    let (samples, marks) = measured.context("healing")?;
    Ok(figure(&samples, &marks))
}

async fn run(net: &mut Testnet, flags: &[String]) -> anyhow::Result<(Samples, Vec<Mark>)> {
    let http = Http::new()?;
    let urls = dataset::urls(net);
    dataset::fill(&http, &urls, (1, OBJECTS.0), OBJECTS.1).await?;
    let objects = u64::from(OBJECTS.0);
    dataset::settled(&http, &urls, objects, TIMEOUT).await.context("stored")?;

    let targets =
        Arc::new(Targets { http: http.clone(), urls: Mutex::new((urls, BTreeSet::new())) });
    let own = Arc::clone(&targets);
    let sampler = Sampler::start(SAMPLE_INTERVAL, move || {
        let targets = Arc::clone(&own);
        async move { targets.sample().await }
    });
    let mut marks = Vec::new();
    let mut mark = |label: String| marks.push(Mark { x: sampler.now_s(), label });
    pause(REST).await;

    mark("sixth peer starts".to_owned());
    let name = net.begin_add(None, flags).await?;
    targets.change(|urls| urls.push(net_url(net, &name)));
    net.finish_add(&name).await?;
    mark("peer joined".to_owned());
    dataset::joined(&http, &dataset::urls(net), objects, TIMEOUT).await.context("peer join")?;
    mark("rebalanced".to_owned());
    pause(REST).await;

    let lost = net_url(net, LOST);
    targets.change(|urls| urls.retain(|url| *url != lost));
    mark("one peer lost".to_owned());
    net.wipe(LOST)?;
    let wanted = u64::from(REPLICAS) * objects;
    eventually_within(TIMEOUT, async || {
        dataset::ensure_replicated(&http, &dataset::urls(net), wanted).await
    })
    .await
    .context("peer loss")?;
    mark("fully replicated".to_owned());
    pause(REST).await;
    Ok((sampler.end().await?, marks))
}

/// Returns a node's URL, or an empty string if it does not exist.
fn net_url(net: &Testnet, name: &str) -> String {
    net.state().node(name).map_or(String::new(), |node| node.http.clone())
}

impl Targets {
    fn change(&self, change: impl FnOnce(&mut Vec<String>)) {
        // The data stays valid even if another thread panicked.
        change(&mut lock(&self.urls).0);
    }

    /// Samples every peer. Returns `None` if one that responded before does not, because the sums
    /// would be wrong.
    async fn sample(&self) -> Option<Sample> {
        let (urls, known) = lock(&self.urls).clone();
        let (mut counters, mut held, mut reported) = (BTreeMap::new(), 0, RepairStatus::default());
        for url in urls {
            let Ok((made, blocks, status)) = self.ask(&url).await else {
                if known.contains(&url) {
                    return None;
                }
                continue;
            };
            lock(&self.urls).1.insert(url.clone());
            counters.insert(url, made);
            held += blocks;
            reported = reported.and(&status);
        }
        let gauges = [(HELD, held as f64), (REPORTED, reported.blocks_missing_copies as f64)];
        Some(Sample { counters, gauges: gauges.into() })
    }

    async fn ask(&self, url: &str) -> anyhow::Result<(u64, u64, RepairStatus)> {
        let text = self.http.get(&format!("{url}/metrics")).await?;
        let (made, blocks) = (metric_in(&text, MADE)?, metric_in(&text, "shoal_store_blocks")?);
        Ok((made, blocks, self.http.resource(url, "repair?own=true").await?))
    }
}

fn figure(samples: &Samples, marks: &[Mark]) -> Figure {
    let wanted = f64::from(REPLICAS) * f64::from(OBJECTS.0);
    let held = samples.gauge(HELD);
    let counted = |of: fn(f64) -> f64| {
        held.iter().map(|point| Point::new(point.x, of(wanted - point.y).max(0.0))).collect()
    };
    let line = |name: &str, colour, points| Series {
        name: name.to_owned(),
        colour,
        shape: Shape::Line,
        points,
    };
    let rates = samples.rates(|_| true);
    let rates = rates.into_iter().map(|point| Point { y: point.y / 1e6, ..point }).collect();
    // Set the end explicitly, because the rates stop midway between the last two samples.
    let x = XAxis { end: samples.end_s(), ..XAxis::numbers("time (s)") };
    let panels = vec![
        Panel {
            x: x.clone(),
            y_label: "blocks".to_owned(),
            series: vec![
                line("missing replicas (counted)", Colour::Vermillion, counted(|lack| lack)),
                line("surplus replicas (counted)", Colour::Sky, counted(|lack| -lack)),
                line("under-replicated blocks (reported)", Colour::Ink, samples.gauge(REPORTED)),
            ],
            marks: marks.to_vec(),
            ..Panel::default()
        },
        Panel {
            x,
            y_label: "MB per second".to_owned(),
            series: vec![line("copied by all peers", Colour::Blue, rates)],
            marks: marks.iter().map(|mark| Mark { label: String::new(), ..*mark }).collect(),
            ..Panel::default()
        },
    ];
    let caption = format!(
        "{PEERS} peers hold {} blocks of {} KiB with {REPLICAS} replicas. A sixth peer joins; then one peer \
        is killed (SIGKILL) and its data is deleted. With --away {AWAY_S}s, an offline peer is replaced \
        after {AWAY_S} s (default: 10 minutes), and differences between replicas are repaired after the same \
        delay. No client load. Peers are sampled every {} ms, without smoothing. Counted series compare the \
        replicas on running peers with the target number.",
        OBJECTS.0,
        OBJECTS.1 >> 10,
        SAMPLE_INTERVAL.as_millis(),
    );
    Figure {
        name: "healing",
        title: "Rebalancing after a join and repair after a permanent peer loss".to_owned(),
        columns: 1,
        panels,
        caption,
    }
}
