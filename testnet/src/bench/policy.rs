//! The cost of a bucket policy: small S3 reads with a ten-statement policy and without one.
//!
//! Without the policy, a restricted user reads through a grant. With it, another reads through its
//! last statement, so every statement is tested. The two take short turns, so that other load on the
//! machine affects both alike.

use anyhow::Context;
use reqwest::Method;
use serde::Serialize;
use serde_json::{Value, json};

use super::report::{Table, median};
use super::s3::{self, Credentials, Object, Payloads, Request, Target};
use super::scratch::Scratch;
use crate::harness::UpOptions;
use crate::http::Http;

const OBJECTS: usize = 100;
const OBJECT_BYTES: usize = 4096;
const CLIENTS: u16 = 16;
const READS_PER_TURN: usize = 500;
const ROUNDS: usize = 400;

/// Target for the speed with a policy, relative to none.
const RATIO_MIN: f64 = 0.95;

/// Medians over all rounds.
#[derive(Clone, Debug, Serialize)]
pub(super) struct PolicyCost {
    without_per_s: f64,
    with_per_s: f64,
    /// Throughput with the policy divided by that without it in the same round.
    ratio: f64,
    ratio_quartiles: [f64; 2],
}

/// Measures on a single peer, where no round trip to a leader hides the cost.
pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<PolicyCost> {
    let options = UpOptions::peers(1).replicas(1);
    scratch
        .with_network(&options, async |net| {
            let (credentials, endpoints) = s3::enable(net).await?;
            let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
            let api = format!("{}/api/v1", nodes.first().context("no peer")?.http);
            measure(&api, Target { credentials, endpoints, payloads: Payloads::new() }).await
        })
        .await
}

/// Returns a policy in which only the last statement applies to the reader's requests.
fn policy() -> Value {
    let statement = |effect: &str, user: &str, action: &str, keys: &str, condition: Value| {
        let resource = format!("arn:aws:s3:::bench{keys}");
        json!({ "Effect": effect, "Principal": { "AWS": user }, "Action": action, "Resource": resource, "Condition": condition })
    };
    let tag =
        |name: &str| json!({ "StringEquals": { format!("s3:ExistingObjectTag/{name}"): "yes" } });
    let networks = json!({ "NotIpAddress": { "aws:SourceIp": ["10.0.0.0/8", "127.0.0.0/8"] } });
    let home = json!({ "StringLike": { "s3:prefix": "home/${aws:username}/*" } });
    let statements = [
        statement("Deny", "*", "s3:*", "/*", networks),
        statement("Deny", "*", "s3:GetObject", "/*", tag("quarantined")),
        statement("Deny", "*", "s3:GetObject", "/*.key", json!({})),
        statement("Deny", "*", "s3:DeleteObjectVersion", "/*", json!({})),
        statement("Allow", "*", "s3:GetObject", "/public/*", json!({})),
        statement("Allow", "*", "s3:GetObject", "/*", tag("shared")),
        statement("Allow", "*", "s3:*", "/home/${aws:username}/*", json!({})),
        statement("Allow", "*", "s3:ListBucket", "", home),
        statement("Allow", "granted", "s3:*", "/*", json!({})),
        statement("Allow", "allowed", "s3:GetObject", "/*", json!({})),
    ];
    json!({ "Version": "2012-10-17", "Statement": statements })
}

async fn measure(api: &str, admin: Target) -> anyhow::Result<PolicyCost> {
    let http = Http::new()?;
    let send = async |method, path: &str, body: Option<Value>| {
        let request = http.request(method, &format!("{api}/{path}"));
        let request = if let Some(body) = body { request.json(&body) } else { request };
        request.send().await?.error_for_status()
    };
    let object = |number: usize| Object { size: OBJECT_BYTES, id: number % OBJECTS };
    admin.create_bucket().await?;
    admin
        .run_all(CLIENTS, (0..OBJECTS).map(object).map(Request::Put).collect())
        .await?
        .checked()?;
    let mut readers = Vec::new();
    for name in ["granted", "allowed"] {
        send(Method::POST, "users", Some(json!({ "name": name, "restricted": true }))).await?;
        let key: Value =
            send(Method::POST, "s3-keys", Some(json!({ "user": name }))).await?.json().await?;
        let field =
            |name: &str| key[name].as_str().map(str::to_owned).context("the key is incomplete");
        let credentials =
            Credentials { access_key: field("access_key")?, secret_key: field("secret_key")? };
        readers.push(Target { credentials, ..admin.clone() });
    }
    send(Method::PUT, "grants/bench/granted", Some(json!({ "access": "read" }))).await?;

    let mut rounds = Vec::new();
    // Round 0 only warms the block cache.
    for round in 0..=ROUNDS {
        let mut rates = [0.0; 2];
        for side in [round % 2, 1 - round % 2] {
            let (method, body) =
                if side == 0 { (Method::DELETE, None) } else { (Method::PUT, Some(policy())) };
            send(method, "buckets/bench/policy", body).await?;
            let reads = (0..READS_PER_TURN).map(object).map(Request::Get).collect();
            let batch = readers[side].run_all(CLIENTS, reads).await?.checked()?;
            rates[side] = READS_PER_TURN as f64 / batch.elapsed.as_secs_f64();
        }
        rounds.extend((round > 0).then_some(rates));
    }
    let mut ratios: Vec<f64> = rounds.iter().map(|rates| rates[1] / rates[0]).collect();
    ratios.sort_by(f64::total_cmp);
    Ok(PolicyCost {
        without_per_s: median(rounds.iter().map(|rates| rates[0])),
        with_per_s: median(rounds.iter().map(|rates| rates[1])),
        ratio_quartiles: [ratios[ROUNDS / 4], ratios[3 * ROUNDS / 4]],
        ratio: median(ratios),
    })
}

impl PolicyCost {
    pub(super) fn table(&self) -> Table {
        let title = format!(
            "policy: {OBJECT_BYTES}-byte S3 reads, {CLIENTS} clients, medians of {ROUNDS} rounds"
        );
        let mut table = Table::new(title, &["access through", "reads/s"]);
        table.row(["a grant, without a policy".into(), format!("{:.0}", self.without_per_s)]);
        table.row(["a policy of ten statements".into(), format!("{:.0}", self.with_per_s)]);
        let (ratio, [low, high]) = (self.ratio, self.ratio_quartiles);
        let verdict = if ratio >= RATIO_MIN { "met" } else { "MISSED" };
        table.remark(format!(
            "ratio within a round: {ratio:.3} (quartiles {low:.3} and {high:.3}); at least {RATIO_MIN}: {verdict}"
        ));
        table
    }
}
