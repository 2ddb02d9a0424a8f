//! The procedures of the encryption guide: converting a cluster, and restoring an encrypted backup.

use std::fs;

use anyhow::{Context, ensure};
use protocol_metadata::backup::BackupDecoder;
use rustix::process::Signal;

use super::disaster::{CONTENTS, filled};
use super::site::Site;
use crate::chaos::context::Ctx;
use crate::chaos::wait::eventually;

pub(in crate::chaos) async fn convert_and_restore(ctx: &Ctx) -> anyhow::Result<()> {
    let mut site = filled(ctx, 3, &[], &CONTENTS).await?;
    for (name, digit) in [("peer.key", "1"), ("backup.key", "2")] {
        fs::write(site.files().join(name), digit.repeat(64))?;
    }
    let key = site.files().join("peer.key").to_string_lossy().into_owned();
    site.common_flags = vec!["--encryption-key-file".to_owned(), key];
    // The founder's token ends with its machine.
    let lasting = site.client.run(&[0], &["key", "create"]).await?.expect(0)?.out;
    site.use_token(lasting.trim());
    for peer in 0..3 {
        replace(ctx, &mut site, peer).await.with_context(|| format!("cannot replace p{peer}"))?;
    }
    site.client.verify(&[0], &CONTENTS).await?;
    // A peer reports that it encrypts shortly after it starts.
    let require = ["cluster", "config", "--require-encryption", "true"];
    eventually(async || site.client.run(&[0], &require).await?.expect(0)).await?;
    restore(&mut site).await
}

/// Replaces a peer with an encrypting one.
async fn replace(ctx: &Ctx, site: &mut Site, peer: usize) -> anyhow::Result<()> {
    let (name, other) = (format!("p{peer}"), (peer + 1) % 3);
    site.client.run(&[other], &["cluster", "drain", &name]).await?.expect(0)?;
    site.client.run(&[other], &["cluster", "remove", &name]).await?.expect(0)?;
    site.stop(peer, Signal::KILL).await?;
    fs::remove_dir_all(site.data_dir(peer))?;
    site.join(peer, other, "--join").await?;
    site.wait_for_voters(other, 3).await?;
    let is_refilled = async || {
        let blocks = async |peer| ctx.http.metric(site.url(peer), "shoal_store_blocks").await;
        ensure!(blocks(peer).await? == blocks(other).await?, "the new peer lacks blocks");
        Ok(())
    };
    eventually(is_refilled).await
}

async fn restore(site: &mut Site) -> anyhow::Result<()> {
    let backup = ["cluster", "backup", "good", "--encryption-key-file"];
    site.client.run(&[1], &[&backup[..], &["missing.key"]].concat()).await?.expect(3)?;
    site.client.run(&[1], &[&backup[..], &["backup.key"]].concat()).await?.expect(0)?;
    site.client.run(&[1], &["cluster", "backup", "plain"]).await?.expect(0)?;
    let (good, plain) =
        (fs::read(site.files().join("good"))?, fs::read(site.files().join("plain"))?);
    let names_the_bucket = |file: &[u8]| file.windows(5).any(|bytes| bytes == b"drill");
    let rows = BackupDecoder::default().push(&plain)?;
    ensure!(rows.iter().any(|(key, _)| names_the_bucket(key)), "the backup lacks the bucket");
    // Compression can hide the bucket's name, but not the start of the header.
    let shows_header = good.windows(8).any(|bytes| bytes == &plain[..8]);
    ensure!(!shows_header && !names_the_bucket(&good), "the backup is readable");
    site.lose_metadata().await?;

    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 4;
    fs::write(site.files().join("flipped"), flipped)?;
    fs::write(site.files().join("cut"), &good[..good.len() - 1])?;
    let recover = async |file: &str, key: &str| {
        let keys = ["--encryption-key-file", "peer.key", "--backup-key-file", key];
        site.recover(1, &[&keys[..], &["--from", file, "--yes"]].concat()).await
    };
    for (file, key, reason) in [
        ("good", "peer.key", "another key"),
        ("flipped", "backup.key", "truncated or corrupt"),
        ("cut", "backup.key", "truncated or corrupt"),
        ("plain", "backup.key", "not an encrypted backup"),
    ] {
        let error = recover(file, key).await?.expect(1)?.err;
        ensure!(error.contains(reason), "{file}: {error}");
        ensure!(!site.data_dir(1).join("metadata").exists(), "{file} left metadata");
    }
    // The fourth peer's directory does not exist, and would not be encrypted.
    let unencrypted = ["--from", "good", "--backup-key-file", "backup.key", "--yes"];
    let error = site.recover(3, &unencrypted).await?.expect(1)?.err;
    ensure!(error.contains("requires encryption") && !site.data_dir(3).exists(), "{error}");

    recover("good", "backup.key").await?.expect(0)?;
    site.boot(1, &[]).await?;
    site.join_others(1, "--rejoin").await?;
    site.client.verify(&[2], &CONTENTS).await
}
