//! Conditional writers race for one key through different peers. Exactly one wins, and all peers
//! return its content.

use anyhow::{Context, ensure};
use futures::future::{try_join, try_join_all};
use protocol_api::{Deleted, Object};

use reqwest::Method;

use super::context::{Ctx, TestCluster};
use super::outcome::{Response, send};
use super::requests::{get, look, object_url, put};
use crate::content::Content;
use crate::harness::UpOptions;

/// Each round races to create a key and then to replace its first version.
const ROUNDS: u32 = 50;

const WRITERS: u32 = 10;

/// A single block, and an object whose upload takes longer than a commit.
const SIZES: [u64; 2] = [700, (3 << 20) + 1];

struct Winner {
    object: Object,
    content: Content,
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let urls = cluster.urls();
    for round in 0..ROUNDS {
        play(ctx, &cluster, &urls, round).await.with_context(|| format!("round {round}"))?;
    }
    repeated(ctx, &urls).await.context("requests whose responses were lost")?;
    versions(ctx, &urls).await.context("conditional deletes")?;
    ctx.note(format!("{} races of {WRITERS} writers, one winner each", 2 * ROUNDS));
    Ok(())
}

/// A retry after a lost response gets the original result, even though the first attempt
/// invalidated its precondition.
async fn repeated(ctx: &Ctx, urls: &[String]) -> anyhow::Result<()> {
    let [first, second, third] = [0x11, 0x22, 0x33].map(|byte| format!("{byte:02x}").repeat(16));
    let content = Content { seed: 9_001, size: 700 };
    let create: [(&str, &str); 2] = [("if-none-match", "*"), ("x-shoal-request", &first)];
    let mut reported = Vec::new();
    for url in &urls[..3] {
        let response =
            put(&ctx.http, url, "races/repeated", content, &create).await?.expect(201)?;
        reported.push(response.document::<Object>()?.version);
    }
    ensure!(
        reported.iter().all(|version| *version == reported[0]),
        "versions {reported:?} of one request"
    );
    // Different bytes are not a retry, and the same ID on another object is a separate request.
    let changed = Content { seed: 9_002, size: 900 };
    put(&ctx.http, &urls[1], "races/repeated", changed, &create).await?.expect(409)?;
    let reused: [(&str, &str); 1] = [("x-shoal-request", &first)];
    put(&ctx.http, &urls[1], "races/repeated-too", content, &reused).await?.expect(201)?;
    put(&ctx.http, &urls[2], "races/repeated-too", changed, &reused).await?.expect(409)?;
    for url in &urls[..2] {
        let url = object_url(url, "races/repeated-too");
        let delete = ctx.http.request(Method::DELETE, &url).header("x-shoal-request", &first);
        let deleted: Deleted = send(delete).await?.expect(200)?.document()?;
        ensure!(deleted.existed, "the first response");
    }

    let tag = format!("\"{}\"", reported[0].clone().context("the object has no version")?);
    let replace: [(&str, &str); 2] = [("if-match", &tag), ("x-shoal-request", &second)];
    let append: [(&str, &str); 2] = [("if-match", &tag), ("x-shoal-request", &third)];
    let appended = async |url: &str| {
        let url = format!("{}?append", object_url(url, "races/repeated"));
        let request = ctx.http.request(Method::PATCH, &url).body("more");
        let request =
            append.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        anyhow::Ok(send(request).await?)
    };
    let mut reported = Vec::new();
    for url in &urls[..2] {
        reported.push(appended(url).await?.expect(200)?.document::<Object>()?.version);
    }
    ensure!(reported[0] == reported[1], "versions {reported:?} of one append");
    for url in &urls[..2] {
        put(&ctx.http, url, "races/repeated", changed, &replace).await?.expect(412)?;
    }
    let weak = format!("W/\"{}\"", reported[0].clone().context("the object has no version")?);
    let weak: [(&str, &str); 1] = [("if-match", &weak)];
    let refused = put(&ctx.http, &urls[0], "races/repeated", changed, &weak).await?;
    refused.expect(412).context("a weak tag").map(drop)
}

/// A conditional delete of a version applies only if its precondition holds, and only one of
/// several succeeds.
async fn versions(ctx: &Ctx, urls: &[String]) -> anyhow::Result<()> {
    let name = "races/versions";
    let mut stored: Vec<Object> = Vec::new();
    for seed in [9_003, 9_004] {
        let response = put(&ctx.http, &urls[0], name, Content { seed, size: 700 }, &[]).await?;
        stored.push(response.document()?);
    }
    let [old, new] = &stored[..] else { return Ok(()) };
    let version = old.version.as_ref().context("the object has no version")?;
    let tags = [old, new].map(|object| object.cid.clone().unwrap_or_default());
    let remove = async |url: &str, condition: (&str, &str)| {
        let url = format!("{}?version={version}", object_url(url, name));
        send(ctx.http.request(Method::DELETE, &url).header(condition.0, condition.1)).await
    };
    let [own, others] = tags.map(|cid| format!("\"{cid}\""));
    for condition in
        [("if-match", others.as_str()), ("if-none-match", "*"), ("if-none-match", &own)]
    {
        remove(&urls[1], condition).await?.expect_problem(412, "precondition_failed")?;
        let there = format!("{}?version={version}", object_url(&urls[2], name));
        send(ctx.http.request(Method::GET, &there)).await?.expect(200).context("it is gone")?;
    }
    let asked = urls.iter().map(|url| remove(url, ("if-match", &own)));
    let answers = try_join_all(asked).await?;
    let removed = answers.iter().filter(|response| response.status == 200).count();
    let refused = answers.iter().filter(|response| response.status == 412).count();
    ensure!(
        removed == 1 && refused == answers.len() - 1,
        "{removed} removed it, {refused} did not"
    );
    remove(&urls[0], ("if-match", "*")).await?.expect_problem(412, "precondition_failed").map(drop)
}

async fn play(ctx: &Ctx, cluster: &TestCluster, urls: &[String], round: u32) -> anyhow::Result<()> {
    let name = format!("races/round-{round}");
    let created = race(ctx, urls, &name, 2 * round, ("if-none-match", "*")).await?;
    let created = created.won_with(201).context("to create")?;
    verify_on_all_peers(ctx, urls, &name, &created).await.context("after the creation")?;

    // A precondition can name a version by number or by CID.
    let seen = match round % 2 {
        0 => created.object.version.clone(),
        _ => created.object.cid.clone(),
    };
    let tag = format!("\"{}\"", seen.context("the object has no version or root CID")?);
    let replaced = race(ctx, urls, &name, 2 * round + 1, ("if-match", &tag)).await?;
    let replaced = replaced.won_with(200).context("to replace")?;
    verify_on_all_peers(ctx, urls, &name, &replaced).await.context("after the replacement")?;
    cluster.names().iter().try_for_each(|name| cluster.ensure_running(name))
}

/// The response and content of each writer in a race.
struct Race(Vec<(Content, Response)>);

/// Has all writers put different content concurrently, with the same precondition.
async fn race(
    ctx: &Ctx,
    urls: &[String],
    name: &str,
    number: u32,
    condition: (&str, &str),
) -> anyhow::Result<Race> {
    let writers = (0..WRITERS).zip(urls.iter().cycle()).map(|(writer, url)| async move {
        let size = SIZES[number as usize / 2 % SIZES.len()];
        let content = Content { seed: 1 + number * WRITERS + writer, size };
        let response = put(&ctx.http, url, name, content, &[condition]).await?;
        anyhow::Ok((content, response))
    });
    Ok(Race(try_join_all(writers).await?))
}

impl Race {
    /// Returns the only writer that got `status`, and checks that all others were rejected.
    fn won_with(self, status: u16) -> anyhow::Result<Winner> {
        let (mut won, lost): (Vec<_>, Vec<_>) =
            self.0.into_iter().partition(|(_, response)| (200..300).contains(&response.status));
        for (_, response) in &lost {
            response.expect_problem(412, "precondition_failed")?;
        }
        ensure!(won.len() == 1, "{} of {WRITERS} writers won", won.len());
        let (content, response) = won.remove(0);
        Ok(Winner { object: response.expect(status)?.document()?, content })
    }
}

/// Checks that every peer returns the winner's metadata and content.
async fn verify_on_all_peers(
    ctx: &Ctx,
    urls: &[String],
    name: &str,
    winner: &Winner,
) -> anyhow::Result<()> {
    let looks = urls.iter().map(|url| async move {
        let (object, response) =
            try_join(look(&ctx.http, url, name), get(&ctx.http, url, name)).await?;
        ensure!(object == winner.object, "{url} shows {object:?}, {:?} won", winner.object);
        let bytes = response.expect(200)?.body;
        let expected = winner.content.slice(0, winner.content.size);
        ensure!(bytes == expected, "{url} does not return the winner's content");
        Ok(())
    });
    try_join_all(looks).await.map(drop)
}
