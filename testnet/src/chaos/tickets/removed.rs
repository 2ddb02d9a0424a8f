//! A running peer loses access to blocks and metadata when it is removed from the cluster.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::join_all;
use protocol_api::Cluster;
use protocol_base::Cid;
use reqwest::Method;

use super::super::context::{Ctx, TestCluster};
use super::super::outcome::send;
use super::super::requests::{look, object_url, put};
use super::super::segments::records;
use super::super::wait::{Stopwatch, TIMEOUT, until};
use super::remove;
use crate::content::Content;

/// Enough single-block objects that every peer lacks some.
const OBJECTS: u32 = 40;

/// Request timeout when confirming that access does not return.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// Request timeout while polling for the loss of access.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// An object that the peer under test must fetch from others.
struct RemoteObject {
    name: String,
    cid: String,
}

pub(super) async fn run(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let url = cluster.url("a0")?;
    let mut all = Vec::new();
    for seed in 0..OBJECTS {
        let name = format!("kept/{seed}");
        let content = Content { seed: 100 + seed, size: 200_000 };
        let stored: protocol_api::Object =
            put(&ctx.http, &url, &name, content, &[]).await?.expect(201)?.document()?;
        all.push((
            RemoteObject { name, cid: stored.cid.context("the object has no root CID")? },
            content,
        ));
    }
    settled(ctx, cluster).await?;
    let awake = foreign_to(cluster, "a4", &all)?;
    let asleep = foreign_to(cluster, "a3", &all)?;
    for (name, foreign) in [("a4", &awake), ("a3", &asleep)] {
        // Read only half, so that the other half cannot be cached.
        for one in &foreign[foreign.len() / 2..] {
            let at = cluster.url(name)?;
            let content = all.iter().find(|(known, _)| known.cid == one.cid).context("known")?.1;
            ctx.http.check(&at, &one.cid, content).await.context("before it was removed")?;
            look(&ctx.http, &at, &one.name).await.context("before it was removed")?;
        }
    }

    // `a4` learns of its removal. `a3` is paused meanwhile and still believes that it is a member.
    cluster.net().pause("a3")?;
    for name in ["a4", "a3"] {
        let watch = Stopwatch::start();
        remove(ctx, &url, name).await?;
        if name == "a3" {
            cluster.net().resume("a3")?;
        }
        let foreign = if name == "a4" { &awake } else { &asleep };
        let unread = &foreign[..foreign.len() / 2];
        let at = cluster.url(name)?;
        let took = until(TIMEOUT, async || {
            let read = readable(ctx, &at, unread, POLL_TIMEOUT).await;
            ensure!(read.is_empty(), "{name} still reads {}", read.join(", "));
            Ok(())
        })
        .await?;
        let since = watch.elapsed();
        // Reads also fail with a longer timeout.
        let read = readable(ctx, &at, unread, CONFIRM_TIMEOUT).await;
        ensure!(read.is_empty(), "{name} reads {} again", read.join(", "));
        ctx.note(format!(
            "{name} lost access {} ms after its removal was confirmed ({} ms after the request)",
            took.as_millis(),
            since.as_millis()
        ));
    }
    // The remaining peers can still read everything.
    for name in ["a0", "a1", "a2"] {
        for (one, content) in &all {
            ctx.http.check(&cluster.url(name)?, &one.cid, *content).await.context(name)?;
        }
    }
    Ok(())
}

/// Waits until the cluster has exactly five members, all voters, so that it can lose two.
async fn settled(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let url = format!("{}/api/v1/cluster", cluster.url("a0")?);
    let took = until(TIMEOUT, async || {
        let view: Cluster = serde_json::from_str(&ctx.http.get(&url).await?)?;
        let voters = view.peers.iter().filter(|peer| peer.raft == "voter").count();
        ensure!((voters, view.peers.len()) == (5, 5), "{voters} voters among {:?}", view.peers);
        Ok(())
    })
    .await?;
    ctx.note(format!("all five peers were voters after {} ms", took.as_millis()));
    Ok(())
}

/// Returns the objects that a peer does not store.
fn foreign_to(
    cluster: &TestCluster,
    name: &str,
    all: &[(RemoteObject, Content)],
) -> anyhow::Result<Vec<RemoteObject>> {
    let held = records(&cluster.node(name)?.data_dir)?;
    let mut foreign = Vec::new();
    for (RemoteObject { name, cid }, _) in all {
        if !held.contains_key(&cid.parse::<Cid>()?) {
            foreign.push(RemoteObject { name: name.clone(), cid: cid.clone() });
        }
    }
    ensure!(foreign.len() >= 4, "{name} lacks {} objects only", foreign.len());
    Ok(foreign)
}

/// Returns the content and metadata URLs of these objects that the peer can still serve.
async fn readable(ctx: &Ctx, url: &str, wanted: &[RemoteObject], timeout: Duration) -> Vec<String> {
    let asked = wanted.iter().flat_map(|one| {
        [
            format!("{url}/api/v1/content/{}", one.cid),
            object_url(url, &format!("{}?meta", one.name)),
        ]
    });
    let reads = asked.map(|asked| async move {
        let request = ctx.http.request(Method::GET, &asked).timeout(timeout);
        // Only a complete, successful response counts as access.
        let read = send(request).await.is_ok_and(|response| response.status == 200);
        read.then_some(asked)
    });
    join_all(reads).await.into_iter().flatten().collect()
}
