//! Plots requests per peer while the Raft leader is killed and restarted.
//!
//! The leader's loss is the most disruptive one. The caption reports any failed requests.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::figure::{Colour, Figure, Mark, Panel, Series, Shape, XAxis};
use super::load::{Load, Retries, Workload};
use super::series::{Sample, Sampler, Samples};
use crate::bench::dataset::{self, REPLICAS};
use crate::bench::scratch::Scratch;
use crate::chaos::wait::{TIMEOUT, eventually, pause, until};
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

const PEERS: usize = 5;
/// Number and size of the objects that clients read.
const OBJECTS: (u32, u64) = (200, 64 << 10);
const WORKLOAD: Workload = Workload {
    clients: 40,
    is_sticky: true,
    think: Duration::from_millis(100),
    write_each: 10,
    write_bytes: 64 << 10,
};
/// Sampling interval.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Durations before the kill, while the peer is down, and after it returns.
const BEFORE: Duration = Duration::from_secs(8);
const WITHOUT: Duration = Duration::from_secs(8);
const AFTER: Duration = Duration::from_secs(8);

struct Failure {
    names: Vec<String>,
    killed: String,
    samples: Samples,
    ended: Retries,
    marks: Vec<Mark>,
}

pub(super) async fn measure(scratch: &Scratch) -> anyhow::Result<Figure> {
    let options = UpOptions::peers(PEERS).replicas(REPLICAS);
    let measured = scratch.with_network(&options, async |net| run(net).await).await;
    Ok(measured.context("failure")?.figure())
}

async fn run(net: &mut Testnet) -> anyhow::Result<Failure> {
    let http = Http::new()?;
    let urls = dataset::urls(net);
    let kept = dataset::fill(&http, &urls, (1_000_000, OBJECTS.0), OBJECTS.1).await?;
    let wanted = u64::from(REPLICAS) * u64::from(OBJECTS.0);
    eventually(async || dataset::ensure_replicated(&http, &urls, wanted).await).await?;
    let leads = dataset::each(&http, &urls, "shoal_meta_is_leader").await?;
    let peers: Vec<_> = net.nodes().map(|node| (node.name.clone(), node.http.clone())).collect();
    let leader = peers.iter().zip(leads).find(|(_, leads)| *leads == 1);
    let ((killed, url), _) = leader.context("the cluster has no leader")?;

    let load = Load::start(&http, peers.iter().cloned(), kept, WORKLOAD);
    let endpoints = Arc::new(load.endpoints());
    let sampler = Sampler::start(SAMPLE_INTERVAL, move || {
        let endpoints = Arc::clone(&endpoints);
        async move {
            let counters =
                endpoints.iter().map(|endpoint| (endpoint.name.clone(), endpoint.answered()));
            Some(Sample { counters: counters.collect(), ..Sample::default() })
        }
    });
    let mut marks = Vec::new();
    let mut mark = |what: String| {
        let x = sampler.now_s();
        marks.push(Mark { x, label: format!("{what} ({x:.1} s)") });
    };
    pause(BEFORE).await;
    mark(format!("{killed} killed"));
    net.kill(killed)?;
    pause(WITHOUT).await;
    mark(format!("{killed} restarted"));
    let ready = async {
        let ready =
            until(TIMEOUT, async || Ok(http.get(&format!("{url}/readyz")).await.map(drop)?));
        ready.await.map(|_| mark(format!("{killed} ready")))
    };
    tokio::try_join!(net.restart(killed), ready)?;
    pause(AFTER).await;
    let samples = sampler.end().await?;
    let ended = load.end().await?;
    ensure!(marks.len() == 3, "the peer has not rejoined");
    let names = peers.iter().map(|(name, _)| name.clone()).collect();
    Ok(Failure { names, killed: killed.clone(), samples, ended, marks })
}

impl Failure {
    fn figure(self) -> Figure {
        let colours = [Colour::Blue, Colour::Orange, Colour::Green, Colour::Purple, Colour::Sky];
        // Draw the killed peer last, on top of the others.
        let survivors = self.names.iter().filter(|name| **name != self.killed);
        let mut series: Vec<Series> = survivors
            .zip(colours)
            .map(|(name, colour)| self.series(name, name.clone(), colour, Shape::Line))
            .collect();
        let label = format!("{} (killed)", self.killed);
        series.push(self.series(&self.killed, label, Colour::Vermillion, Shape::ThickLine));
        let panel = Panel {
            x: XAxis::numbers("time (s)"),
            y_label: "completed requests per second".to_owned(),
            series,
            marks: self.marks,
            ..Panel::default()
        };
        let Retries { failovers, failed } = self.ended;
        let caption = format!(
            "{PEERS} peers, {REPLICAS} replicas. {} clients are spread evenly over the peers, have no timeout, \
            and fail over when their peer is unreachable. Mean think time is {} ms. 90% of requests read and \
            verify one of {} objects of {} KiB; 10% write a new {} KiB object. The killed peer (SIGKILL) was the \
            Raft leader. Requests wait for the election because token and key lookups need consensus. Clients \
            count completed responses every {} ms, without smoothing. Failovers: {failovers}. Failed requests: \
            {failed}.",
            WORKLOAD.clients,
            WORKLOAD.think.as_millis(),
            OBJECTS.0,
            OBJECTS.1 >> 10,
            WORKLOAD.write_bytes >> 10,
            SAMPLE_INTERVAL.as_millis(),
        );
        Figure {
            name: "failure",
            title: "Requests per peer while the leader is killed and restarted".to_owned(),
            columns: 1,
            panels: vec![panel],
            caption,
        }
    }

    fn series(&self, name: &str, label: String, colour: Colour, shape: Shape) -> Series {
        let points = self.samples.rates(|counter| counter == name);
        Series { name: label, colour, shape, points }
    }
}
