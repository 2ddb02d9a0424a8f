//! Disaster recovery drills: a lost majority, lost or corrupt metadata, and a lost admin token.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::Value;

use super::site::Site;
use crate::chaos::client;
use crate::chaos::context::Ctx;
use crate::chaos::wait::{eventually, pause};
use crate::content::Content;

/// Inline, single-block and multi-block objects.
pub(super) const CONTENTS: [Content; 3] = [
    Content { seed: 0, size: 900 },
    Content { seed: 1, size: 200_000 },
    Content { seed: 2, size: 2_500_000 },
];

const LATER: Content = Content { seed: 9, size: 100_000 };

pub(super) async fn filled(
    ctx: &Ctx,
    peers: usize,
    flags: &[&str],
    contents: &[Content],
) -> anyhow::Result<Site> {
    let site = Site::start(ctx, peers, flags).await?;
    for content in contents {
        site.client.upload(&[0], *content).await?;
    }
    Ok(site)
}

async fn version_of(site: &Site, peer: usize, content: Content) -> anyhow::Result<u64> {
    let object = site.client.json(&[peer], &["stat", &format!("drill/{}", content.seed)]).await?;
    Ok(object["version"].as_str().context("no version")?.parse()?)
}

/// Two of three peers are lost, and later return.
pub(in crate::chaos) async fn survivor(ctx: &Ctx) -> anyhow::Result<()> {
    let mut site = filled(ctx, 3, &[], &CONTENTS).await?;
    for peer in [1, 2, 0] {
        site.stop(peer, Signal::KILL).await?;
    }
    site.launch(0, &["--stale-reads", "true"])?;
    site.wait_for(0, "healthz").await?;
    site.client.download(&[0], CONTENTS[2]).await?.expect(0)?.expect_one_line(&["stale read"])?;
    let busy = site.recover(0, &["--yes"]).await?.expect(1)?;
    ensure!(busy.err.contains("another daemon"), "{}", busy.err);
    site.stop(0, Signal::TERM).await?;

    let plan = site.recover(0, &[]).await?.expect(0)?.out;
    ensure!(
        plan.contains("Objects:           3") && plan.contains("Nothing was changed"),
        "{plan}"
    );
    ensure!(site.recover(0, &[]).await?.out == plan, "describing the recovery changed the state");
    let dir = site.data_dir(0).to_string_lossy().into_owned();
    for delay_ms in [5, 20, 40, 60, 90, 140] {
        let arguments = ["recover", "--data-dir", &dir, "--yes"];
        let mut recovery = client::start("shoald", site.files(), &arguments)?;
        pause(Duration::from_millis(delay_ms)).await;
        recovery.kill().await?;
    }
    site.recover(0, &["--yes"]).await?.expect(0)?;
    site.boot(0, &[]).await?;
    site.client.verify(&[0], &CONTENTS).await?;
    site.client.run(&[0], &["gc"]).await?.expect(4)?.expect_one_line(&["--resume"])?;

    // The old majority returns and continues its own history.
    site.launch(1, &[])?;
    site.launch(2, &[])?;
    site.wait_until_ready(1).await?;
    let forked = Content { seed: 8, size: 100 };
    site.client.upload(&[1], forked).await?;
    site.client.upload(&[0], LATER).await?;
    site.client.download(&[0], forked).await?.expect(3)?;
    let (recovered, old) =
        (version_of(&site, 0, LATER).await?, version_of(&site, 1, forked).await?);
    ensure!(recovered > old, "version {recovered} is not above the old history's {old}");
    site.wait_for_voters(0, 1).await?;

    for peer in [1, 2] {
        site.stop(peer, Signal::TERM).await?;
        site.join(peer, 0, "--rejoin").await?;
    }
    site.wait_for_voters(0, 3).await?;
    site.client.run(&[1], &["gc", "--resume"]).await?.expect(0)?;
    site.client.verify(&[1], &[LATER]).await?;
    site.stop(0, Signal::KILL).await?;
    site.client.verify(&[2], &CONTENTS).await
}

/// Three of five peers are lost, and with them all replicas of some blocks.
pub(in crate::chaos) async fn minority(ctx: &Ctx) -> anyhow::Result<()> {
    // A tenth of the blocks are on exactly the three lost peers.
    let contents: Vec<Content> = (0..100).map(|seed| Content { seed, size: 70_000 }).collect();
    let mut site = filled(ctx, 5, &[], &contents).await?;
    for peer in [2, 3, 4, 1, 0] {
        site.stop(peer, Signal::KILL).await?;
    }
    site.recover(0, &["--yes"]).await?.expect(0)?;
    site.boot(0, &[]).await?;
    site.join(1, 0, "--rejoin").await?;
    let mut report = Value::Null;
    let has_checked_both = async || {
        report = serde_json::from_str(&site.client.run(&[0], &["fsck", "--json"]).await?.out)?;
        ensure!(report["unreachable_peers"] == Value::Array(Vec::new()), "{report}");
        Ok(())
    };
    eventually(has_checked_both).await?;
    let problems = report["problems"].as_array().context("no problems")?.iter();
    let lost = problems.filter(|problem| problem["state"] == "lost");
    let named: BTreeSet<String> =
        lost.filter_map(|problem| Some(problem["key"].as_str()?.to_owned())).collect();
    let mut unreadable = BTreeSet::new();
    for content in &contents {
        let ended = site.client.download(&[0], *content).await?;
        if ended.status != Some(0) {
            ended.expect(7).context("lost data must be reported as such")?;
            unreadable.insert(content.seed.to_string());
        }
    }
    ensure!(named == unreadable, "fsck names {named:?}, but {unreadable:?} are unreadable");
    // Without the second survivor's blocks, 40 objects would be lost on average.
    ensure!((1..28).contains(&named.len()), "{} of 100 objects are lost", named.len());
    ctx.note(format!("fsck named exactly the {} unreadable objects of 100", named.len()));
    Ok(())
}

/// Every peer loses its metadata, and the admin token is lost too.
pub(in crate::chaos) async fn restore(ctx: &Ctx) -> anyhow::Result<()> {
    let mut site = filled(ctx, 3, &[], &CONTENTS).await?;
    site.client.run(&[1], &["cluster", "backup", "good"]).await?.expect(0)?;
    site.client.upload(&[0], LATER).await?;
    let lost_version = version_of(&site, 0, LATER).await?;
    site.lose_metadata().await?;

    let good = fs::read(site.files().join("good"))?;
    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 4;
    for (bytes, reason) in [(&good[..good.len() - 1], "truncated"), (&flipped[..], "corrupt")] {
        fs::write(site.files().join("bad"), bytes)?;
        site.recover(1, &["--from", "bad", "--yes"])
            .await?
            .expect(1)?
            .expect_one_line(&[reason])?;
        ensure!(!site.data_dir(1).join("metadata").exists(), "a {reason} backup left metadata");
    }

    site.recover(1, &["--from", "good", "--yes"]).await?.expect(0)?;
    site.boot(1, &["--reset-admin-token"]).await?;
    site.client.run(&[1], &["ls"]).await?.expect(5).context("the old token must be revoked")?;
    site.read_token(1)?;
    site.join_others(1, "--rejoin").await?;
    site.client.verify(&[2], &CONTENTS).await?;
    site.client.download(&[0], LATER).await?.expect(3)?;
    site.client.upload(&[0], LATER).await?;
    ensure!(version_of(&site, 0, LATER).await? > lost_version, "a version number was reused");
    Ok(())
}

/// One peer's metadata is corrupt while the cluster keeps running.
pub(in crate::chaos) async fn rejoin(ctx: &Ctx) -> anyhow::Result<()> {
    // With one replica, the objects are readable only if the peer keeps its blocks.
    let contents: Vec<Content> = (0..8).map(|seed| Content { seed, size: 1_500_000 }).collect();
    let mut site = filled(ctx, 3, &["--replicas", "1"], &contents).await?;

    // A rejected ticket must leave the metadata in place.
    let invited = site.client.json(&[0], &["cluster", "invite"]).await?;
    let text = |field: &str| invited[field].as_str().context("an incomplete ticket");
    site.client.run(&[0], &["cluster", "uninvite", text("id")?]).await?.expect(0)?;
    site.stop(2, Signal::TERM).await?;
    site.launch(2, &["--rejoin", text("ticket")?])?;
    ensure!(
        site.exit_status(2).await? == Some(1) && site.log(2).contains("revoked"),
        "{}",
        site.log(2)
    );
    site.boot(2, &[]).await?;

    // That restart moved the rows from the log into table files.
    site.stop(2, Signal::TERM).await?;
    for entry in fs::read_dir(site.data_dir(2).join("metadata"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "sst") {
            let mut bytes = fs::read(&path)?;
            bytes[20] ^= 0xFF;
            fs::write(&path, bytes)?;
        }
    }
    site.launch(2, &[])?;
    let names_the_remedy = async || {
        ensure!(site.log(2).contains("--rejoin"), "{}", site.log(2));
        Ok(())
    };
    eventually(names_the_remedy).await?;
    ensure!(ctx.http.get(&format!("{}/readyz", site.url(2))).await.is_err(), "the peer is ready");
    site.stop(2, Signal::KILL).await?;
    site.join(2, 0, "--rejoin").await?;
    site.wait_for_voters(0, 3).await?;
    site.client.verify(&[0], &contents).await
}
