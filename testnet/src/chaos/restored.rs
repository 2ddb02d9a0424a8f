//! A peer whose data directory is rolled back in place refuses to run, and can be replaced.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use anyhow::{Context, ensure};
use reqwest::Method;

use super::client::shoald;
use super::context::Ctx;
use super::outcome::call;
use super::requests::put;
use super::wait::{Stopwatch, TIMEOUT, within};
use crate::content::Content;
use crate::harness::UpOptions;

/// Objects written after the directory is copied.
const OBJECTS: u32 = 20;

/// The peer that is rolled back, and one that keeps running.
const RESTORED: &str = "a1";
const OTHER: &str = "a0";

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    cluster.wait_for_voters(3).await?;
    let node = cluster.node(RESTORED)?.clone();
    let files = cluster.files()?;
    let copy = files.join("copy");
    cluster.net().stop(RESTORED)?;
    mirror(&node.data_dir, &copy).context("copying the directory")?;
    cluster.net().restart(RESTORED).await?;
    let content = |seed| Content { seed, size: 100_000 };
    for seed in 0..OBJECTS {
        put(&ctx.http, &node.http, &format!("kept/{seed}"), content(seed), &[])
            .await?
            .expect(201)?;
    }

    cluster.net().stop(RESTORED)?;
    mirror(&copy, &node.data_dir).context("restoring the copy")?;
    let flags: Vec<&str> = node.flags.iter().map(String::as_str).collect();
    for start in 1..=2 {
        let watch = Stopwatch::start();
        let ended = within(TIMEOUT, "shutdown of the rolled-back peer", shoald(&files, &flags));
        let ended = ended.await??.expect(1)?;
        let errors = ended.err.lines().filter(|line| line.starts_with("shoald: "));
        let errors: Vec<&str> = errors.collect();
        let mentions =
            |words: &str| errors.len() == 1 && errors.iter().all(|line| line.contains(words));
        ensure!(
            mentions("is an older copy of this peer's state") && mentions("shoal cluster remove"),
            "start {start}: the peer did not log why it exited: {}",
            ended.err
        );
        ctx.note(format!(
            "a peer with a rolled-back data directory exited after {} ms",
            watch.elapsed().as_millis()
        ));
    }

    let url = cluster.url(OTHER)?;
    put(&ctx.http, &url, "kept/meanwhile", content(OBJECTS), &[]).await?.expect(201)?;
    let path = format!("{url}/api/v1/cluster/peers/{}?force=true", node.peer_id);
    call(ctx.http.request(Method::DELETE, &path)).await.done().context("removing it")?;
    cluster.net().wipe(RESTORED)?;
    cluster.net().restart(RESTORED).await.context("an empty directory in its place")?;
    for name in cluster.names() {
        let at = cluster.url(&name)?;
        for seed in 0..OBJECTS {
            let read = super::requests::get(&ctx.http, &at, &format!("kept/{seed}")).await;
            let read = read?.expect(200).with_context(|| format!("kept/{seed} at {name}"))?;
            ensure!(read.body == content(seed).slice(0, 100_000), "kept/{seed} at {name}");
        }
    }
    cluster.wait_for_voters(3).await?;
    Ok(())
}

/// Mirrors `from` into `to`. Existing files keep their inodes, as with `rsync --inplace` or `cp`.
fn mirror(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    let names = |of: &Path| -> io::Result<Vec<OsString>> {
        fs::read_dir(of)?.map(|entry| Ok(entry?.file_name())).collect()
    };
    for name in names(to)? {
        if !from.join(&name).exists() {
            let gone = to.join(&name);
            if gone.is_dir() { fs::remove_dir_all(gone)? } else { fs::remove_file(gone)? }
        }
    }
    for name in names(from)? {
        let (from, to) = (from.join(&name), to.join(&name));
        if from.is_dir() {
            mirror(&from, &to)?;
        } else {
            io::copy(&mut File::open(from)?, &mut File::create(to)?)?;
        }
    }
    Ok(())
}
