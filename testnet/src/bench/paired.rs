//! Measures the effect of a daemon setting on speed and space.
//!
//! Two clusters run side by side, one of them with the setting. Each round writes and reads the same
//! new objects on both, and the cluster that goes first alternates.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::Instant;

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_base::Prng;
use reqwest::Method;
use serde::Serialize;

use super::report::{Table, median};
use super::scratch::Scratch;
use crate::chaos::wait::eventually;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use protocol_samples::words;

pub(super) const SIZE_DEFAULT: u64 = 256 << 20;

const LARGE_BYTES: u64 = 16 << 20;
const SMALL_BYTES: u64 = 4 << 10;

/// A round of small objects has this fraction of the bytes of a round of large ones.
const SMALL_SIZE_DIVISOR: u64 = 16;

/// The objects of a round.
#[derive(Clone, Copy, Debug)]
pub(super) enum Data {
    Random,
    Text,
    /// Random objects that are stored in the index.
    Small,
}

/// Medians over the rounds. Each ratio is the figure with the setting over that without.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Effect {
    plain_put_mb_per_s: f64,
    pub(super) put_ratio: f64,
    plain_get_mb_per_s: f64,
    pub(super) get_ratio: f64,
    space_ratio: f64,
}

/// One round on one cluster.
#[derive(Clone, Copy, Debug, Default)]
struct Sample {
    put_mb_per_s: f64,
    get_mb_per_s: f64,
    used_bytes: f64,
}

/// Returns the effect of a flag and its value on each kind of data.
pub(super) async fn run<const N: usize>(
    scratch: &Scratch,
    [flag, value]: [&str; 2],
    data: [Data; N],
    size: u64,
    rounds: u32,
) -> anyhow::Result<[Effect; N]> {
    let up = async |side: &str, flags: Vec<String>| {
        let options = UpOptions { flags, ..UpOptions::peers(3).replicas(3) };
        let name = format!("{side}-{}", flag.trim_start_matches('-'));
        Testnet::up(&scratch.path().join(name), &options).await
    };
    let plain = up("without", Vec::new()).await?;
    let measured = async {
        let changed = up("with", vec![flag.to_owned(), value.to_owned()]).await?;
        let measured = measure([&plain, &changed], data, size, rounds).await;
        changed.down().and(measured)
    };
    let measured = measured.await;
    plain.down().and(measured)
}

async fn measure<const N: usize>(
    nets: [&Testnet; 2],
    data: [Data; N],
    size: u64,
    rounds: u32,
) -> anyhow::Result<[Effect; N]> {
    let http = Http::new()?;
    let vocabulary: Vec<String> = (0..words::WORDS).map(words::word).collect();
    let mut samples = data.map(|_| Vec::<[Sample; 2]>::new());
    // Distinct seeds keep deduplication from helping.
    let mut next_seed = 0_u32;
    // Round 0 only warms the daemons up.
    for round in 0..=rounds {
        for (data, samples) in data.iter().zip(&mut samples) {
            let (total_bytes, object_bytes, concurrency) = match data {
                Data::Random | Data::Text => (size, size.min(LARGE_BYTES), 4),
                Data::Small => (size.div_ceil(SMALL_SIZE_DIVISOR), SMALL_BYTES, 16),
            };
            let generate = |seed| match data {
                Data::Random | Data::Small => {
                    Content { seed, size: object_bytes }.slice(0, object_bytes)
                }
                Data::Text => text(&vocabulary, seed, object_bytes),
            };
            let seeds = next_seed..next_seed + u32::try_from(total_bytes.div_ceil(object_bytes))?;
            next_seed = seeds.end;
            let objects: Vec<Bytes> = seeds.map(generate).collect();
            let (prefix, mut pair) = (format!("{data:?}-{round}"), [Sample::default(); 2]);
            for side in if round.is_multiple_of(2) { [0, 1] } else { [1, 0] } {
                pair[side] = sample(&http, nets[side], &prefix, &objects, concurrency).await?;
            }
            samples.extend((round > 0).then_some(pair));
        }
    }
    Ok(samples.map(|pairs| {
        let plain = |of: fn(&Sample) -> f64| median(pairs.iter().map(|pair| of(&pair[0])));
        let ratio = |of: fn(&Sample) -> f64| median(pairs.iter().map(|it| of(&it[1]) / of(&it[0])));
        Effect {
            plain_put_mb_per_s: plain(|it| it.put_mb_per_s),
            put_ratio: ratio(|it| it.put_mb_per_s),
            plain_get_mb_per_s: plain(|it| it.get_mb_per_s),
            get_ratio: ratio(|it| it.get_mb_per_s),
            space_ratio: ratio(|it| it.used_bytes),
        }
    }))
}

/// Returns lines of words whose frequencies are skewed like those of a language.
fn text(vocabulary: &[String], seed: u32, size: u64) -> Bytes {
    let (mut prng, size) = (Prng::new(seed.into()), usize::try_from(size).unwrap_or(0));
    let mut text = String::with_capacity(size + 16);
    while text.len() < size {
        text += &vocabulary[usize::try_from(words::rank(&mut prng)).unwrap_or(0)];
        text.push(if prng.chance(1, 12) { '\n' } else { ' ' });
    }
    Bytes::from(text).slice(..size)
}

/// Writes the objects through the first peer, then reads each of them once.
async fn sample(
    http: &Http,
    net: &Testnet,
    prefix: &str,
    objects: &[Bytes],
    concurrency: usize,
) -> anyhow::Result<Sample> {
    let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
    let url = |number: usize| format!("{}/api/v1/objects/bench/{prefix}/{number}", nodes[0].http);
    let megabytes = objects.iter().map(Bytes::len).sum::<usize>() as f64 / 1e6;
    let used = async || http.metric(&nodes[0].http, "shoal_store_used_bytes").await;
    let (used_before, begin) = (used().await?, Instant::now());
    let puts = objects.iter().enumerate().map(async |(number, object)| {
        let request = http.request(Method::PUT, &url(number)).body(object.clone());
        anyhow::Ok(request.send().await?.error_for_status().map(drop)?)
    });
    stream::iter(puts).buffer_unordered(concurrency).try_collect::<()>().await?;
    let put_mb_per_s = megabytes / begin.elapsed().as_secs_f64();
    // Late replicas would slow the reads down.
    let is_replicated = async || {
        let mut blocks = Vec::new();
        for node in nodes {
            blocks.push(http.metric(&node.http, "shoal_store_blocks").await?);
        }
        ensure!(blocks.iter().all(|count| *count == blocks[0]), "the peers hold {blocks:?} blocks");
        Ok(())
    };
    eventually(is_replicated).await?;
    let begin = Instant::now();
    let gets = objects.iter().enumerate().map(async |(number, object)| {
        let mut response =
            http.request(Method::GET, &url(number)).send().await?.error_for_status()?;
        let mut rest = &object[..];
        while let Some(piece) = response.chunk().await? {
            rest = rest.strip_prefix(&piece[..]).context("an object has the wrong bytes")?;
        }
        ensure!(rest.is_empty(), "an object is too short");
        Ok(())
    });
    stream::iter(gets).buffer_unordered(concurrency).try_collect::<()>().await?;
    let get_mb_per_s = megabytes / begin.elapsed().as_secs_f64();
    Ok(Sample { put_mb_per_s, get_mb_per_s, used_bytes: (used().await? - used_before) as f64 })
}

/// Returns a table with one row for each labelled effect.
pub(super) fn table(title: String, effects: &[(&str, Effect)]) -> Table {
    let headings = ["", "plain PUT MB/s", "PUT", "plain GET MB/s", "first GET", "space"];
    let mut table = Table::new(title, &headings);
    for (what, effect) in effects {
        table.row([
            (*what).to_owned(),
            format!("{:.0}", effect.plain_put_mb_per_s),
            format!("{:.3}", effect.put_ratio),
            format!("{:.0}", effect.plain_get_mb_per_s),
            format!("{:.3}", effect.get_ratio),
            format!("{:.3}", effect.space_ratio),
        ]);
    }
    table
}
