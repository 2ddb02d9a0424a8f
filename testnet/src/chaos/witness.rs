//! Two storage peers and a witness, with degraded writes. Each is killed in turn under load.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::{COPIES_HEADER, HealthState, Status};
use reqwest::Method;
use serde_json::json;

use super::client::{shoal, shoald};
use super::context::{Ctx, TestCluster};
use super::outcome::send;
use super::requests::{look, object};
use super::wait::{eventually, pause};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::process;

const WITNESS: &str = "a2";

/// Uploads that must succeed before each kill, and again after it.
const UPLOADS: usize = 6;

/// Two blocks and a root.
const OBJECT_BYTES: u64 = (1 << 20) + 4096;

const THINK_TIME: Duration = Duration::from_millis(20);

/// An acknowledged upload.
struct StoredFile {
    content: Content,
    has_one_copy: bool,
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions::peers(2);
    let mut cluster = ctx.start_cluster(&options).await?;
    cluster.net().add(None, &["--witness".to_owned()]).await?;
    cluster.wait_for_voters(3).await?;
    let url = cluster.url(WITNESS)?;
    let request = ctx.http.request(Method::PATCH, &format!("{url}/api/v1/cluster/options"));
    send(request.json(&json!({ "degraded_writes": true }))).await?.expect(200)?;
    eventually(async || {
        let safety = status(ctx, &url).await?.safety.context("the status has no safety")?;
        // The peers share this machine, so only the margin in peers can be checked.
        let spare_peers = safety.counted.as_ref().map(|counted| counted.margin.peers);
        ensure!(safety.settled && spare_peers == Some(1), "{safety:?}");
        Ok(())
    })
    .await?;
    let resident =
        process::resident_bytes(cluster.node(WITNESS)?.pid).context("the witness has stopped")?;
    ctx.note(format!("the idle witness has {} MiB resident", resident >> 20));
    Box::pin(check_refusals(ctx, &cluster)).await?;

    let files = RefCell::new(Vec::new());
    for (victim, gateway) in [("a0", WITNESS), ("a1", "a0"), (WITNESS, "a1")] {
        let url = cluster.url(gateway)?;
        let outage = Box::pin(kill_under_load(ctx, &mut cluster, victim, &url, &files));
        outage.await.with_context(|| format!("while {victim} is down"))?;
        if victim == "a1" {
            Box::pin(swap_storage_peers(ctx, &mut cluster)).await?;
        } else {
            cluster.net().restart(victim).await?;
        }
        eventually(async || {
            let safety = status(ctx, &url).await?.safety.context("the status has no safety")?;
            ensure!(!safety.single_copies, "{safety:?}");
            Ok(())
        })
        .await?;
    }
    // The second outage showed that a0 had received what it missed. This shows the same for a1.
    cluster.net().stop("a0")?;
    read_all(ctx, &cluster.url("a1")?, &files).await
}

async fn status(ctx: &Ctx, url: &str) -> anyhow::Result<Status> {
    ctx.http.resource(url, "status").await
}

/// A witness has no index, takes no capacity and founds no cluster.
async fn check_refusals(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let witness = cluster.node(WITNESS)?;
    let url = cluster.url("a0")?;
    let details = status(ctx, &url).await?.peer_details;
    ensure!(details.get(&witness.peer_id).is_some_and(|it| it.witness), "{details:?}");
    ensure!(!witness.data_dir.join("names").exists(), "the witness has a search index");
    let dir = cluster.files()?;
    let search = ctx.http.request(Method::GET, &format!("{}/api/v1/search?q=photo", witness.http));
    send(search).await?.expect(503)?;
    let member = format!("{url}/api/v1/cluster/peers/{}", witness.peer_id);
    let request = ctx.http.request(Method::PATCH, &member);
    send(request.json(&json!({ "capacity": 1_000_000_000 }))).await?.expect(409)?;
    let flags = "--data-dir founder --http 127.0.0.1:0 --listen /ip4/127.0.0.1/tcp/0 --mdns false --witness";
    let founder = shoald(&dir, &Vec::from_iter(flags.split(' '))).await?;
    ensure!(founder.err.contains("cannot create a cluster"), "{founder:?}");
    Ok(())
}

fn name_of(content: Content) -> String {
    format!("files/{}", content.seed)
}

async fn upload(ctx: &Ctx, url: &str, content: Content) -> anyhow::Result<StoredFile> {
    let request = object(&ctx.http, Method::PUT, url, &name_of(content));
    let response = request.body(reqwest::Body::wrap_stream(content.stream())).send().await?;
    let has_one_copy = response.headers().get(COPIES_HEADER).is_some_and(|value| value == "1");
    let status = response.status();
    let body = response.text().await?;
    ensure!(status.is_success(), "an upload failed with {status}: {body}");
    Ok(StoredFile { content, has_one_copy })
}

/// Kills `victim` while a client uploads through `url` without retries.
async fn kill_under_load(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    victim: &str,
    url: &str,
    files: &RefCell<Vec<StoredFile>>,
) -> anyhow::Result<()> {
    let count = || files.borrow().len();
    let first = count();
    let end = Cell::new(usize::MAX);
    let load = async {
        while count() < end.get() {
            let content = Content { seed: u32::try_from(count())?, size: OBJECT_BYTES };
            let file = upload(ctx, url, content).await?;
            files.borrow_mut().push(file);
        }
        anyhow::Ok(())
    };
    let kill = async {
        while count() < first + UPLOADS {
            pause(THINK_TIME).await;
        }
        end.set(count() + UPLOADS);
        cluster.net().kill(victim)
    };
    futures::try_join!(load, kill)?;
    let is_degraded = victim != WITNESS;
    ensure!(!files.borrow()[first].has_one_copy, "one copy was reported before the kill");
    ensure!(files.borrow()[count() - 1].has_one_copy == is_degraded, "wrong {COPIES_HEADER}");
    eventually(async || {
        let health = status(ctx, url).await?.health;
        ensure!(health.state == HealthState::Degraded, "{health:?}");
        ensure!(health.summary.contains("have one copy") == is_degraded, "{health:?}");
        Ok(())
    })
    .await?;
    // The CLI uploads block by block.
    let dir = cluster.files()?;
    std::fs::write(dir.join(victim), victim.repeat(1 << 20))?;
    shoal(&dir, &[url], &["upload", victim, "--to", &format!("shoal://files/{victim}")])
        .await?
        .expect(0)?;
    read_all(ctx, url, files).await
}

/// Brings a1 back only after a0, which has the single copies, has gone down. Then starts a0 again.
async fn swap_storage_peers(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    cluster.net().kill("a0")?;
    cluster.net().restart("a1").await?;
    let url = cluster.url(WITNESS)?;
    eventually(async || {
        let status = status(ctx, &url).await?;
        let safety = status.safety.context("the status has no safety")?;
        ensure!(status.health.quorum, "there is no quorum");
        ensure!(safety.state == "unavailable" && safety.single_copies, "{safety:?}");
        Ok(())
    })
    .await?;
    let member = format!("{url}/api/v1/cluster/peers/{}", cluster.node("a0")?.peer_id);
    let refusal = send(ctx.http.request(Method::DELETE, &member)).await?.expect(409)?.problem();
    ensure!(refusal.contains("only copy"), "{refusal}");
    cluster.net().restart("a0").await
}

async fn read_all(ctx: &Ctx, url: &str, files: &RefCell<Vec<StoredFile>>) -> anyhow::Result<()> {
    let contents: Vec<Content> = files.borrow().iter().map(|file| file.content).collect();
    for content in contents {
        let cid = look(&ctx.http, url, &name_of(content)).await?.cid.context("no content")?;
        ctx.http.check(url, &cid, content).await.with_context(|| name_of(content))?;
    }
    Ok(())
}
