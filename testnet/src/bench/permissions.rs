//! The cost of permission checks: small reads by a restricted user and by an unrestricted one, and
//! reads and listings by the recipient of many shares and by their owner.
//!
//! The two users of a comparison take short turns, so that other load on the machine affects both alike.

use anyhow::ensure;
use futures::future::try_join_all;
use protocol_api::{Listing, Secret, SharedList};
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
/// Shared folders. They are in one bucket, so every check has all of them to consider.
const SHARES: u32 = 200;
const FILES_PER_SHARE: u32 = 10;

/// Medians over all rounds.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Permissions {
    #[serde(flatten)]
    grant_reads: Comparison,
    share_reads: Comparison,
    share_listings: Comparison,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct Comparison {
    /// For shares, the unrestricted user is their owner.
    unrestricted_per_s: f64,
    restricted_per_s: f64,
    /// Restricted throughput divided by unrestricted throughput in the same round.
    ratio: f64,
    ratio_quartiles: [f64; 2],
}

/// A request, and the response that every user must get.
struct Probe {
    url: String,
    expected: Expected,
}

enum Expected {
    Content(Vec<u8>),
    /// A listing with all files of a shared folder.
    Files,
}

/// Measures on a single peer, where no round trip to a leader hides the cost.
pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<Permissions> {
    let options = UpOptions::peers(1).replicas(1);
    let work = async |net: &mut Testnet| {
        measure(&format!("{}/api/v1", net.state().node("a0")?.http)).await
    };
    scratch.with_network(&options, work).await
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
    let read = |number: u32| Probe {
        url: format!("{api}/objects/shared/{number}"),
        expected: Expected::Content(body(number)),
    };
    let grant_reads = compare(&http, &tokens, (0..OBJECTS).map(read).collect()).await?;

    share_folders(&http, api, &tokens[0]).await?;
    let request = http.request_with(Method::GET, &format!("{api}/shared"), Some(&tokens[1]));
    let received: SharedList = request.send().await?.error_for_status()?.json().await?;
    ensure!(received.shared.len() == SHARES as usize, "the recipient lacks some shares");
    let read = |folder: u32| Probe {
        url: format!("{api}/objects/albums/{folder}/0"),
        expected: Expected::Content(body(folder * FILES_PER_SHARE)),
    };
    let list = |folder: u32| Probe {
        url: format!("{api}/objects/albums?prefix={folder}/&delimiter=/"),
        expected: Expected::Files,
    };
    Ok(Permissions {
        grant_reads,
        share_reads: compare(&http, &tokens, (0..SHARES).map(read).collect()).await?,
        share_listings: compare(&http, &tokens, (0..SHARES).map(list).collect()).await?,
    })
}

/// Fills a bucket as its owner, and shares each folder with the restricted user.
async fn share_folders(http: &Http, api: &str, owner_token: &str) -> anyhow::Result<()> {
    let request =
        |method, path: &str| http.request_with(method, &format!("{api}/{path}"), Some(owner_token));
    request(Method::PUT, "buckets/albums").send().await?.error_for_status()?;
    for folder in 0..SHARES {
        let put = async |file: u32| {
            let request = request(Method::PUT, &format!("objects/albums/{folder}/{file}"));
            request.body(body(folder * FILES_PER_SHARE + file)).send().await?.error_for_status()
        };
        try_join_all((0..FILES_PER_SHARE).map(put)).await?;
        let key = format!("{folder}/");
        let share =
            json!({ "bucket": "albums", "key": key, "user": "restricted", "access": "read" });
        request(Method::POST, "file-grants").json(&share).send().await?.error_for_status()?;
    }
    Ok(())
}

/// `tokens` holds the token of the unrestricted user, and then that of the restricted one.
async fn compare(http: &Http, tokens: &[String], probes: Vec<Probe>) -> anyhow::Result<Comparison> {
    // Warm the connections and the block cache.
    requests_per_s(http, &probes, &tokens[0]).await?;
    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        let mut rates = [0.0; 2];
        for user in [round % 2, 1 - round % 2] {
            rates[user] = requests_per_s(http, &probes, &tokens[user]).await?;
        }
        rounds.push(rates);
    }
    let mut ratios: Vec<f64> = rounds.iter().map(|rates| rates[1] / rates[0]).collect();
    ratios.sort_by(f64::total_cmp);
    Ok(Comparison {
        unrestricted_per_s: median(rounds.iter().map(|rates| rates[0])),
        restricted_per_s: median(rounds.iter().map(|rates| rates[1])),
        ratio_quartiles: [ratios[ROUNDS / 4], ratios[3 * ROUNDS / 4]],
        ratio: median(ratios),
    })
}

fn body(number: u32) -> Vec<u8> {
    number.to_le_bytes().repeat(OBJECT_BYTES / 4)
}

async fn requests_per_s(http: &Http, probes: &[Probe], token: &str) -> anyhow::Result<f64> {
    let client = async |client: u32| {
        for read in 0..READS_PER_CLIENT {
            let number = (client * READS_PER_CLIENT + read) as usize;
            let Probe { url, expected } = &probes[number % probes.len()];
            let response = http.request_with(Method::GET, url, Some(token)).send().await?;
            let bytes = response.error_for_status()?.bytes().await?;
            let is_right = match expected {
                Expected::Content(content) => bytes == *content,
                Expected::Files => {
                    let page: Listing = serde_json::from_slice(&bytes)?;
                    page.objects.iter().filter(|it| it.size > 0).count() == FILES_PER_SHARE as usize
                }
            };
            ensure!(is_right, "{url} returned a wrong response");
        }
        anyhow::Ok(())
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
        let headings = ["requests", "unrestricted/s", "restricted/s", "ratio", "quartiles"];
        let mut table = Table::new(title, &headings);
        for (label, comparison) in [
            ("reads through a grant".to_owned(), self.grant_reads),
            (format!("reads through {SHARES} shares"), self.share_reads),
            (format!("listings through {SHARES} shares"), self.share_listings),
        ] {
            let [low, high] = comparison.ratio_quartiles;
            table.row([
                label,
                format!("{:.0}", comparison.unrestricted_per_s),
                format!("{:.0}", comparison.restricted_per_s),
                format!("{:.3}", comparison.ratio),
                format!("{low:.3} and {high:.3}"),
            ]);
        }
        table.remark(format!(
            "the unrestricted user owns the shared folders, of {FILES_PER_SHARE} files each; their target is a ratio of 0.9"
        ));
        vec![table]
    }
}
