//! WebDAV's throughput compared with S3's, on the same three peers and in the same bucket.
//!
//! The two take short turns, so that other load on the machine affects both alike. Each reads back
//! what it has just written.

use anyhow::Context;
use serde::Serialize;

use super::report::{Table, median};
use super::s3::{self, Credentials, Object, Payloads, Request, Target};
use super::scratch::Scratch;
use crate::harness::{Testnet, UpOptions};

/// Object size in bytes, objects per turn, and clients.
const LOADS: [(usize, usize, u16); 2] = [(4096, 1000, 16), (8 << 20, 8, 4)];
const ROUNDS: usize = 12;

/// Target for WebDAV's speed, relative to S3's.
const RATIO_MIN: f64 = 0.9;

/// Builds the PUT and the GET of one protocol.
type Methods = [fn(Object) -> Request; 2];

/// Medians of one operation over all rounds.
#[derive(Clone, Debug, Serialize)]
struct Operation {
    method: &'static str,
    object_bytes: usize,
    clients: u16,
    s3_per_s: f64,
    webdav_per_s: f64,
    /// WebDAV's rate divided by S3's in the same round.
    ratio: f64,
    ratio_quartiles: [f64; 2],
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct WebDav {
    operations: Vec<Operation>,
}

pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<WebDav> {
    let options = UpOptions::peers(3).replicas(3);
    scratch.with_network(&options, async |net| measure(net).await).await
}

async fn measure(net: &mut Testnet) -> anyhow::Result<WebDav> {
    let (credentials, endpoints) = s3::enable(net).await?;
    let s3 = Target { credentials, endpoints, payloads: Payloads::new() };
    s3.create_bucket().await?;
    let cluster = net.state().clusters.first().context("no cluster")?;
    let secret_key = cluster.admin_token.clone().context("the cluster has no token")?;
    let addresses = cluster.nodes.iter().map(|node| node.http.trim_start_matches("http://"));
    let webdav = Target {
        credentials: Credentials { access_key: "admin".to_owned(), secret_key },
        endpoints: addresses.map(str::to_owned).collect(),
        ..s3.clone()
    };

    let mut operations = Vec::new();
    for (size, count, clients) in LOADS {
        // By method, the rates of S3 and WebDAV in each round.
        let mut rounds = [Vec::new(), Vec::new()];
        // Round 0 only opens the upload sessions.
        for round in 0..=ROUNDS {
            let mut rates = [[0.0; 2]; 2];
            for side in [round % 2, 1 - round % 2] {
                let (target, methods): (_, Methods) = match side {
                    0 => (&s3, [Request::Put, Request::Get]),
                    _ => (&webdav, [Request::DavPut, Request::DavGet]),
                };
                let first = (2 * round + side) * count;
                for (request, rates) in methods.into_iter().zip(&mut rates) {
                    let requests =
                        (first..first + count).map(|id| request(Object { size, id })).collect();
                    let batch = target.run_all(clients, requests).await?.checked()?;
                    rates[side] = count as f64 / batch.elapsed.as_secs_f64();
                }
            }
            for (rounds, rates) in rounds.iter_mut().zip(rates) {
                rounds.extend((round > 0).then_some(rates));
            }
        }
        for (method, rounds) in ["PUT", "GET"].into_iter().zip(rounds) {
            operations.push(summary(method, size, clients, &rounds));
        }
    }
    Ok(WebDav { operations })
}

fn summary(
    method: &'static str,
    object_bytes: usize,
    clients: u16,
    rounds: &[[f64; 2]],
) -> Operation {
    let mut ratios: Vec<f64> = rounds.iter().map(|rates| rates[1] / rates[0]).collect();
    ratios.sort_by(f64::total_cmp);
    Operation {
        method,
        object_bytes,
        clients,
        s3_per_s: median(rounds.iter().map(|rates| rates[0])),
        webdav_per_s: median(rounds.iter().map(|rates| rates[1])),
        ratio_quartiles: [ratios[ROUNDS / 4], ratios[3 * ROUNDS / 4]],
        ratio: median(ratios),
    }
}

impl WebDav {
    pub(super) fn table(&self) -> Table {
        let title = format!("webdav: three peers, requests per second, medians of {ROUNDS} rounds");
        let headings = ["operation", "clients", "S3", "WebDAV", "ratio", "quartiles"];
        let mut table = Table::new(title, &headings);
        for it in &self.operations {
            let [low, high] = it.ratio_quartiles;
            table.row([
                format!("{} of {} KiB", it.method, it.object_bytes >> 10),
                it.clients.to_string(),
                format!("{:.1}", it.s3_per_s),
                format!("{:.1}", it.webdav_per_s),
                format!("{:.2}", it.ratio),
                format!("{low:.2} to {high:.2}"),
            ]);
        }
        let is_met = self.operations.iter().all(|it| it.ratio >= RATIO_MIN);
        let verdict = if is_met { "met" } else { "MISSED" };
        table.remark(format!("every ratio at least {RATIO_MIN}: {verdict}"));
        table
    }
}
