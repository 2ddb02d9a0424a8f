//! The cost of permission checks: small reads by a restricted user and by an unrestricted one.
//!
//! The restricted user reads through a grant, which is the longest check. The users take short
//! turns, so that other load on the machine affects both alike.

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol_api::Secret;
use reqwest::Method;
use serde::Serialize;
use serde_json::{Value, json};

use super::report::{Table, median};
use super::scratch::Scratch;
use crate::chaos::wait::Stopwatch;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

const OBJECTS: u32 = 100;
const OBJECT_BYTES: usize = 4096;
const CLIENTS: u32 = 16;
const READS_PER_CLIENT: u32 = 50;
const ROUNDS: usize = 100;

/// Medians over all rounds.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Permissions {
    unrestricted_per_s: f64,
    restricted_per_s: f64,
    /// Restricted throughput divided by unrestricted throughput in the same round.
    ratio: f64,
    ratio_quartiles: [f64; 2],
}

/// Measures on a single peer, where no round trip to a leader hides the cost.
pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<Permissions> {
    let options = UpOptions { nodes: vec![1], replicas: 1, ..UpOptions::default() };
    let net = Testnet::up(&scratch.path().join("net"), &options).await?;
    let measured = async {
        let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
        measure(&format!("{}/api/v1", nodes.first().context("no peer")?.http)).await
    }
    .await;
    net.down()?;
    measured
}

async fn measure(api: &str) -> anyhow::Result<Permissions> {
    let http = Http::new()?;
    let send = async |method, path: &str, body: Value| {
        let request = http.request(method, &format!("{api}/{path}")).json(&body);
        request.send().await?.error_for_status()
    };
    for number in 0..OBJECTS {
        let request = http.request(Method::PUT, &format!("{api}/objects/shared/{number}"));
        request.body(body(number)).send().await?.error_for_status()?;
    }
    let mut tokens = Vec::new();
    for (name, restricted) in [("unrestricted", false), ("restricted", true)] {
        send(Method::POST, "users", json!({ "name": name, "restricted": restricted })).await?;
        let created = send(Method::POST, "tokens", json!({ "user": name })).await?;
        tokens.push(created.json::<Secret>().await?.token);
    }
    send(Method::PUT, "grants/shared/restricted", json!({ "access": "read" })).await?;

    // Warm the connections and the block cache.
    reads_per_s(&http, api, &tokens[0]).await?;
    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        let mut rates = [0.0; 2];
        for user in [round % 2, 1 - round % 2] {
            rates[user] = reads_per_s(&http, api, &tokens[user]).await?;
        }
        rounds.push(rates);
    }
    let mut ratios: Vec<f64> = rounds.iter().map(|rates| rates[1] / rates[0]).collect();
    ratios.sort_by(f64::total_cmp);
    Ok(Permissions {
        unrestricted_per_s: median(rounds.iter().map(|rates| rates[0])),
        restricted_per_s: median(rounds.iter().map(|rates| rates[1])),
        ratio_quartiles: [ratios[ROUNDS / 4], ratios[3 * ROUNDS / 4]],
        ratio: median(ratios),
    })
}

fn body(number: u32) -> Vec<u8> {
    number.to_le_bytes().repeat(OBJECT_BYTES / 4)
}

async fn reads_per_s(http: &Http, api: &str, token: &str) -> anyhow::Result<f64> {
    let client = async |client: u32| {
        for read in 0..READS_PER_CLIENT {
            let number = (client * READS_PER_CLIENT + read) % OBJECTS;
            let url = format!("{api}/objects/shared/{number}");
            let response = http.request_with(Method::GET, &url, Some(token)).send().await?;
            let bytes = response.error_for_status()?.bytes().await?;
            ensure!(bytes == body(number), "{url} returned wrong bytes");
        }
        Ok(())
    };
    let watch = Stopwatch::start();
    try_join_all((0..CLIENTS).map(client)).await?;
    Ok(f64::from(CLIENTS * READS_PER_CLIENT) / watch.elapsed().as_secs_f64())
}

impl Permissions {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "permissions: {OBJECT_BYTES}-byte reads, {CLIENTS} clients, medians of {ROUNDS} rounds"
        );
        let mut table = Table::new(title, &["user", "reads/s"]);
        table.row(["unrestricted".into(), format!("{:.0}", self.unrestricted_per_s)]);
        table.row(["restricted, with a grant".into(), format!("{:.0}", self.restricted_per_s)]);
        let (ratio, [low, high]) = (self.ratio, self.ratio_quartiles);
        table
            .remark(format!("ratio within a round: {ratio:.3} (quartiles {low:.3} and {high:.3})"));
        vec![table]
    }
}
