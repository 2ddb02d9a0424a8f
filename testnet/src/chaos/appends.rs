//! Concurrent writers edit one object while peers are killed. Every change must apply exactly once.
//!
//! Half of the changes append a line, and half overwrite the writer's slot at the start of the
//! object. Each change has one request ID. Some are sent to two peers at once, and a writer that
//! gets no response retries on the next peer.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use futures::future::{try_join, try_join_all};
use protocol_api::Object;
use protocol_base::Prng;
use reqwest::Method;

use super::context::{Ctx, TestCluster};
use super::outcome::{Outcome, Response, call, send};
use super::requests::{get, object_url, put};
use super::wait::{Stopwatch, TIMEOUT, eventually, pause};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::http::Http;

const NAME: &str = "edits/shared";

const WRITERS: usize = 10;

/// Changes per writer.
const CHANGES: usize = 24;

/// Size of each writer's slot at the start of the object.
const SLOT_BYTES: usize = 16;

/// Iterations of the checks that run without faults.
const ROUNDS: usize = 20;

/// How long a killed peer stays down.
const DOWNTIME: std::time::Duration = std::time::Duration::from_millis(700);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let urls = cluster.urls();
    let head = vec![b'.'; WRITERS * SLOT_BYTES];
    let first = ctx.http.request(Method::PUT, &object_url(&urls[0], NAME)).body(head);
    send(first).await?.expect(201)?;
    let watch = Stopwatch::start();
    let writers = (0..WRITERS).map(|writer| write(&ctx.http, &urls, writer));
    let (sent, ()) = try_join(try_join_all(writers), kill_some(&mut cluster)).await?;
    let took = watch.elapsed();
    for url in &urls {
        eventually(async || verify(&ctx.http, url).await).await.context(url.clone())?;
    }
    retried(&ctx.http, &urls).await.context("a retried change")?;
    concurrent_duplicates(&ctx.http, &urls).await.context("two changes under one request id")?;
    few_versions(&ctx.http, &urls).await.context("a bucket that keeps one version")?;
    ctx.note(format!(
        "{} changes in {:.1} s from {} requests; each applied once",
        WRITERS * CHANGES,
        took.as_secs_f64(),
        sent.iter().sum::<usize>(),
    ));
    Ok(())
}

/// Kills and restarts three peers, one at a time.
async fn kill_some(cluster: &mut TestCluster) -> anyhow::Result<()> {
    for name in ["a0", "a3", "a1"] {
        pause(DOWNTIME).await;
        cluster.net().kill(name)?;
        pause(DOWNTIME).await;
        cluster.net().restart(name).await?;
    }
    Ok(())
}

struct Change {
    offset: Option<usize>,
    bytes: Vec<u8>,
    request: String,
}

impl Change {
    fn of(writer: usize, number: usize) -> Self {
        let request = format!("{:016x}{number:016x}", writer + 1);
        match number % 2 {
            0 => Self { offset: None, bytes: line(writer, number), request },
            _ => Self { offset: Some(writer * SLOT_BYTES), bytes: slot(writer, number), request },
        }
    }

    async fn call(&self, http: &Http, url: &str) -> Outcome {
        let at = self.offset.map_or_else(|| "append".to_owned(), |at| format!("offset={at}"));
        let url = format!("{}?{at}", object_url(url, NAME));
        let request = http.request(Method::PATCH, &url).header("x-shoal-request", &self.request);
        call(request.body(self.bytes.clone())).await
    }
}

/// Returns a unique line. Lengths vary, and one line per writer exceeds a chunk.
fn line(writer: usize, number: usize) -> Vec<u8> {
    let len = if number == 12 { (1 << 20) + writer } else { 20 + 37 * number };
    let mut line = format!("{writer:02} {number:04} ").into_bytes();
    line.resize(len, b'a' + u8::try_from(writer).unwrap_or(0));
    line.push(b'\n');
    line
}

fn slot(writer: usize, number: usize) -> Vec<u8> {
    let mut slot = format!("{writer:02} {number:04}").into_bytes();
    slot.resize(SLOT_BYTES, b'+');
    slot
}

/// Applies all changes of one writer, and returns the number of requests sent.
async fn write(http: &Http, urls: &[String], writer: usize) -> anyhow::Result<usize> {
    let mut prng = Prng::new(writer as u64);
    let mut sent = 0;
    for number in 0..CHANGES {
        let change = Change::of(writer, number);
        let mut at = prng.index(urls.len()).unwrap_or(0);
        let label = || format!("change {number} of writer {writer}");
        let watch = Stopwatch::start();
        let versions = loop {
            let twice = prng.chance(1, 3);
            let next = (at + 1) % urls.len();
            sent += 1 + usize::from(twice);
            let replies = match twice {
                true => {
                    let (one, other) = futures::future::join(
                        change.call(http, &urls[at]),
                        change.call(http, &urls[next]),
                    )
                    .await;
                    vec![one, other]
                }
                false => vec![change.call(http, &urls[at]).await],
            };
            let versions: Vec<_> = replies
                .into_iter()
                .filter_map(|reply| match reply {
                    Outcome::Answered(response) => Some(version_of(response)),
                    Outcome::NotSent | Outcome::Unknown(_) => None,
                })
                .collect::<Result<_, _>>()
                .with_context(label)?;
            if !versions.is_empty() {
                break versions;
            }
            ensure!(watch.elapsed() < TIMEOUT, "{} got no response", label());
            at = next;
        };
        let is_one = versions.iter().all(|version| *version == versions[0]);
        ensure!(is_one, "{} made versions {versions:?}", label());
    }
    Ok(sent)
}

fn version_of(response: Response) -> anyhow::Result<String> {
    response.expect(200)?.document::<Object>()?.version.context("the object has no version")
}

/// Checks that each writer's lines appear once and in order, and that its slot has its last write.
async fn verify(http: &Http, url: &str) -> anyhow::Result<()> {
    let body = get(http, url, NAME).await?.expect(200)?.body;
    let (head, lines) = body.split_at(WRITERS * SLOT_BYTES);
    for (writer, at) in head.chunks(SLOT_BYTES).enumerate() {
        let last = (0..CHANGES).rev().find(|number| number % 2 == 1).unwrap_or(0);
        ensure!(at == slot(writer, last), "writer {writer} left {:?}", String::from_utf8_lossy(at));
    }
    let mut next: BTreeMap<usize, usize> = BTreeMap::new();
    for found in lines.split_inclusive(|byte| *byte == b'\n') {
        let start = String::from_utf8_lossy(&found[..found.len().min(7)]).into_owned();
        let (writer, number) = start.split_once(' ').context("a line without a number")?;
        let (writer, number) = (writer.parse::<usize>()?, number.parse::<usize>()?);
        let expected = next.entry(writer).or_default();
        ensure!(number == *expected, "line {number} of writer {writer} instead of {expected}");
        ensure!(found == line(writer, number), "line {number} of writer {writer} has wrong bytes");
        *expected += 2;
    }
    let is_whole = next.len() == WRITERS && next.values().all(|next| *next >= CHANGES);
    ensure!(is_whole, "lines are missing: {next:?}");
    Ok(())
}

/// A retried append returns the same version. Reusing its request ID with other bytes is rejected
/// and changes nothing.
async fn retried(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    let same = Change::of(0, 0);
    let other = Change { bytes: b"something else\n".to_vec(), ..Change::of(0, 0) };
    let longer = Change { bytes: [line(0, 0), b"and more".to_vec()].concat(), ..Change::of(0, 0) };
    let shorter = Change { bytes: line(0, 0)[..10].to_vec(), ..Change::of(0, 0) };
    for url in urls {
        let Outcome::Answered(response) = same.call(http, url).await else {
            anyhow::bail!("no response through {url}");
        };
        version_of(response)?;
        for other in [&other, &longer, &shorter] {
            let Outcome::Answered(response) = other.call(http, url).await else {
                anyhow::bail!("no response through {url}");
            };
            response.expect_problem(409, "conflict")?;
        }
        verify(http, url).await?;
    }
    Ok(())
}

/// Of two concurrent changes with the same request ID and different bytes, exactly one applies.
async fn concurrent_duplicates(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    for number in 0..ROUNDS {
        let offset = (number % 2 == 1).then_some(0);
        let name = format!("edits/at-once-{number}");
        put(http, &urls[0], &name, Content { seed: 1, size: 3 }, &[]).await?.expect(201)?;
        let request = format!("{number:032x}");
        let change = async |url: &str, bytes: &'static str| {
            let at = offset.map_or_else(|| "append".to_owned(), |at: u64| format!("offset={at}"));
            let url = format!("{}?{at}", object_url(url, &name));
            let patch = http.request(Method::PATCH, &url).header("x-shoal-request", &request);
            anyhow::Ok(send(patch.body(bytes)).await?)
        };
        let (one, other) = try_join(change(&urls[0], "AAAA"), change(&urls[1], "BB")).await?;
        let statuses = [one.status, other.status];
        ensure!(statuses == [200, 409] || statuses == [409, 200], "round {number}: {statuses:?}");
        let made = if one.status == 200 { "AAAA" } else { "BB" };
        let body = get(http, &urls[2], &name).await?.expect(200)?.body;
        let there = match offset {
            Some(_) => body.starts_with(made.as_bytes()),
            None => body.ends_with(made.as_bytes()) && body.len() == 3 + made.len(),
        };
        ensure!(there, "round {number}: created {made}, but found {body:?}");
    }
    Ok(())
}

/// A write and its retry report success even if the next writer has already evicted the version.
async fn few_versions(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    let bucket = format!("{}/api/v1/buckets/brief", urls[0]);
    let settings = serde_json::json!({ "keep_versions": 1 });
    send(http.request(Method::PUT, &bucket).json(&settings)).await?.expect(201)?;
    let name = "brief/one";
    put(http, &urls[0], name, Content { seed: 1, size: 0 }, &[]).await?.expect(201)?;
    let writers = (0..WRITERS).zip(urls.iter().cycle()).map(|(writer, url)| async move {
        let url = object_url(url, name);
        for number in 0..ROUNDS {
            let request = match (writer + number) % 2 {
                0 => {
                    let url = format!("{url}?append");
                    // `If-Match: *` matches any version, so concurrent writes must not make it
                    // fail.
                    http.request(Method::PATCH, &url).header("if-match", "*").body("x")
                }
                _ => {
                    let tags =
                        serde_json::json!({ "op": "set", "tags": { "n": number.to_string() } });
                    http.request(Method::POST, &url).json(&tags)
                }
            };
            let label = || format!("change {number} of writer {writer}");
            let object: Object =
                send(request).await?.expect(200).with_context(label)?.document()?;
            ensure!(object.version.is_some() && object.cid.is_some(), "{object:?}");
        }
        anyhow::Ok(())
    });
    try_join_all(writers).await?;
    let appended = WRITERS * ROUNDS / 2;
    let body = get(http, &urls[1], name).await?.expect(200)?.body;
    ensure!(body.len() == appended, "{} appends of {appended} were applied", body.len());

    let append = async |url: &str, id: &str, bytes: &'static str| {
        let url = format!("{}?append", object_url(url, name));
        let patch = http.request(Method::PATCH, &url).header("x-shoal-request", id.repeat(16));
        send(patch.body(bytes)).await?.expect(200)?.document::<Object>()
    };
    let first = append(&urls[0], "01", "first").await?;
    append(&urls[1], "02", "second").await?;
    let again = append(&urls[2], "01", "first").await?;
    ensure!(first.version == again.version, "{:?}, then {:?}", first.version, again.version);
    let body = get(http, &urls[1], name).await?.expect(200)?.body;
    ensure!(body.ends_with(b"xfirstsecond"), "{body:?}");
    Ok(())
}
