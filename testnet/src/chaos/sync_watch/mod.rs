//! Keeps two clusters and two directories in step with `sync --watch`, through crashes, overflows
//! and an unmounted source.

pub(super) mod chain;
pub(crate) mod client;

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::Signal;

use self::chain::{
    Chain, MIRROR, PULL, PUSH, Tree, ensure_equal, ensure_stored, read_tree, three_peers,
};
use self::client::Client;
use super::context::Ctx;
use super::scale::scaled;
use super::views::leader;
use super::wait::{TIMEOUT, eventually, pause};
use crate::content::Content;

const FOLDERS: u32 = 5;
const NAMES: u32 = 60;

/// Fills a directory. Each folder has a file that is never deleted, because a watch that was killed
/// before it recorded a new folder rightly keeps that folder's objects when it finds it empty.
fn seed(client: &Client, directory: &str) -> anyhow::Result<()> {
    for folder in 0..FOLDERS {
        client.write(&format!("{directory}/d{folder}/kept"), format!("kept {folder}"))?;
    }
    let size = 3 << 20;
    client.write(&format!("{directory}/large"), Content { seed: 1, size }.slice(0, size))
}

/// Makes the change with this number: a creation, edit, rename or deletion.
fn edit(client: &Client, step: u32) -> anyhow::Result<()> {
    let draw = |salt: u32| (step * 3 + salt).wrapping_mul(0x9E37_79B9).rotate_left(13) >> 4;
    let name = |salt: u32| format!("in/d{}/f{}", draw(salt) % NAMES % FOLDERS, draw(salt) % NAMES);
    let path = client.path(&name(0));
    if step % 50 == 25 {
        let (here, there) = (client.path("in/moving"), client.path("in/d0/moved"));
        let (from, to) = if there.exists() { (there, here) } else { (here, there) };
        fs::create_dir_all(from.join("deep"))?;
        fs::write(from.join(format!("deep/{step}")), "moves with its folder")?;
        return Ok(fs::rename(from, to)?);
    }
    match draw(1) % 5 {
        0 if path.exists() => fs::remove_file(path)?,
        1 if path.exists() => fs::rename(path, client.path(&name(2)))?,
        2 if path.exists() => File::options().append(true).open(path)?.write_all(b" and more")?,
        _ => fs::write(path, format!("step {step:08}"))?,
    }
    Ok(())
}

/// Makes changes at a pace that keeps the watches busy.
async fn churn(client: &Client, next_step: &mut u32) -> anyhow::Result<()> {
    for _ in 0..scaled(40, 400) {
        edit(client, *next_step)?;
        *next_step += 1;
        pause(Duration::from_millis(15)).await;
    }
    Ok(())
}

pub(super) async fn crashes(ctx: &Ctx) -> anyhow::Result<()> {
    let home = ctx.folder()?;
    seed(&Client::new(home.path())?, "in")?;
    let mut chain = Box::pin(Chain::start(ctx, &home, &[])).await?;
    let step = &mut 0;
    churn(&chain.client, step).await?;

    let leaders = [leader(chain.first.net()).await?, leader(chain.second.net()).await?];
    chain.first.net().kill(&leaders[0])?;
    churn(&chain.client, step).await?;
    chain.second.net().kill(&leaders[1])?;
    churn(&chain.client, step).await?;
    chain.first.net().restart(&leaders[0]).await?;
    chain.second.net().restart(&leaders[1]).await?;
    chain.converge(ctx).await.context("after the leaders were killed")?;

    for _ in 0..2 {
        churn(&chain.client, step).await?;
        chain.push.kill().await?;
        chain.mirror.kill().await?;
        chain.pull.kill().await?;
        churn(&chain.client, step).await?;
        chain.push = chain.client.watch("push", PUSH)?;
        chain.mirror = chain.client.watch("mirror", MIRROR)?;
        chain.pull = chain.client.watch("pull", PULL)?;
    }
    churn(&chain.client, step).await?;
    chain.converge(ctx).await.context("after the watches were killed")?;

    let peers = ["a0", "a1", "a2"];
    chain.first.net().kill_all(&peers)?;
    churn(&chain.client, step).await?;
    chain.first.net().restart_all(&peers).await?;
    let tree = chain.converge(ctx).await.context("after an outage of the first cluster")?;
    ctx.note(format!("{step} changes left {} files", tree.len()));
    Box::pin(restore(ctx, chain, &tree)).await.context("restore")
}

/// Destroys the first cluster and restores a new one from the second.
async fn restore(ctx: &Ctx, chain: Chain, tree: &Tree) -> anyhow::Result<()> {
    let Chain { push, mirror, pull, first, second, mut client } = chain;
    for watch in [push, mirror, pull] {
        watch.terminate().await?;
    }
    drop(first);
    let rebuilt = three_peers(ctx, &[]).await?;
    client.login("first", &rebuilt.urls())?;

    // A watch that someone forgot to stop must not empty the copy, before or during the restore.
    let mirror = client.watch("mirror", MIRROR)?;
    mirror.wait_for("the watch keeps trying", TIMEOUT).await?;
    client.run("upload in/d0/kept --to shoal://files/d0/kept --profile first").await?;
    mirror.wait_for("nothing was deleted", TIMEOUT).await?;
    client.run("sync shoal://files shoal://files --from-profile second --to-profile first").await?;
    mirror.terminate().await?;
    ensure_stored(ctx, &second, tree).await.context("the second cluster")?;
    ensure_stored(ctx, &rebuilt, tree).await.context("the restored cluster")?;
    client.run("sync shoal://files restored --from-profile first").await?;
    ensure_equal(&read_tree(&client.path("restored"))?, tree)
}

pub(super) async fn overflows(ctx: &Ctx) -> anyhow::Result<()> {
    let home = ctx.folder()?;
    let files = Client::new(home.path())?;
    seed(&files, "disk")?;
    fs::create_dir(files.path("in"))?;
    let mount = BindMount::mount(&files.path("disk"), &files.path("in"));
    if mount.is_none() {
        ctx.skip("mounting is not permitted, so the source is replaced instead of unmounted");
        fs::rename(files.path("disk"), files.path("in"))?;
    }
    let mut chain = Box::pin(Chain::start(ctx, &home, &["--change-feed-size", "4KiB"])).await?;
    chain.converge(ctx).await?;
    overflow_kernel_queue(ctx, &chain).await.context("kernel queue")?;
    overflow_feed(ctx, &mut chain).await.context("change feed")?;

    let mut tree = chain.converge(ctx).await?;
    chain.push.skip_log();
    let was_mounted = mount.is_some();
    drop(mount);
    if !was_mounted {
        fs::rename(files.path("in"), files.path("disk"))?;
        fs::create_dir(files.path("in"))?;
    }
    chain.push.wait_for("objects kept", TIMEOUT).await?;
    // A program writes to the bare mount point, so that it no longer looks empty.
    files.write("in/stray", "stray")?;
    tree.insert("stray".to_owned(), b"stray".to_vec());
    chain.push.wait_for("was unmounted or replaced; files kept", TIMEOUT).await?;
    chain.push.kill().await?;
    chain.push = chain.client.watch("push", PUSH)?;
    chain.push.wait_for("was unmounted or replaced; files kept", TIMEOUT).await?;
    chain.reach(ctx, &tree).await.context("while the source is missing")?;

    fs::remove_file(files.path("disk/large"))?;
    let _mount = if was_mounted {
        Some(BindMount::mount(&files.path("disk"), &files.path("in")).context("cannot remount")?)
    } else {
        fs::rename(files.path("in"), files.path("bare"))?;
        fs::rename(files.path("disk"), files.path("in"))?;
        None
    };
    let tree = chain.converge(ctx).await.context("after the source returned")?;
    ensure!(
        !tree.contains_key("stray") && !tree.contains_key("large"),
        "the wrong source returned"
    );
    Ok(())
}

/// Makes changes whose events the kernel drops, because its queue is full.
async fn overflow_kernel_queue(ctx: &Ctx, chain: &Chain) -> anyhow::Result<()> {
    let client = &chain.client;
    let limit = fs::read_to_string("/proc/sys/fs/inotify/max_queued_events")?;
    chain.push.signal(Signal::STOP)?;
    // The kernel merges equal consecutive events, so two files take turns.
    let mut files = [File::create(client.path("in/ping"))?, File::create(client.path("in/pong"))?];
    for _ in 0..limit.trim().parse::<u32>()? {
        files.iter_mut().try_for_each(|file| file.write_all(b"."))?;
    }
    drop(files);
    client.write("in/unseen/deep/first", "created after the overflow")?;
    fs::remove_dir_all(client.path("in/d4"))?;
    chain.push.signal(Signal::CONT)?;
    chain.push.wait_for("queue of file events overflowed", TIMEOUT).await?;
    chain.converge(ctx).await?;
    client.write("in/unseen/deep/second", "needs a watch on the new directory")?;
    chain.converge(ctx).await.map(drop)
}

/// Makes more changes than the first cluster's feed holds while its follower is paused.
async fn overflow_feed(ctx: &Ctx, chain: &mut Chain) -> anyhow::Result<()> {
    chain.mirror.signal(Signal::STOP)?;
    chain.mirror.skip_log();
    fs::remove_dir_all(chain.client.path("in/d3"))?;
    for number in 0..200 {
        chain.client.write(&format!("in/burst/{number}"), format!("burst {number}"))?;
    }
    let tree = read_tree(&chain.client.path("in"))?;
    eventually(async || ensure_stored(ctx, &chain.first, &tree).await).await?;
    chain.mirror.signal(Signal::CONT)?;
    chain.mirror.wait_for("rescanning files/:", TIMEOUT).await?;
    chain.reach(ctx, &tree).await
}

/// A directory mounted on another. Dropping it unmounts it.
struct BindMount(PathBuf);

impl BindMount {
    /// Returns `None` if mounting is not permitted.
    fn mount(directory: &Path, point: &Path) -> Option<Self> {
        let mut mount = Command::new("mount");
        mount.arg("--bind").args([directory, point]).stderr(Stdio::null());
        mount.status().is_ok_and(|status| status.success()).then(|| Self(point.to_owned()))
    }
}

impl Drop for BindMount {
    fn drop(&mut self) {
        // Unmount lazily, because a pass may have a file open.
        drop(Command::new("umount").arg("--lazy").arg(&self.0).status());
    }
}
