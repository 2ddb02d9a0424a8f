//! Checks how `shoald` handles invalid settings, a locked data directory, signals and port 0.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

use super::client::{end, shoald, start};
use super::context::Ctx;
use super::wait::{TIMEOUT, eventually, within};
use crate::harness::free_ports;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let folder = ctx.folder()?;
    every_fault_at_once(folder.path()).await.context("wrong settings")?;
    printed_settings_are_taken(folder.path()).await.context("printed settings")?;
    one_daemon_a_directory(ctx, folder.path()).await.context("one data directory")?;
    any_port(ctx, folder.path()).await.context("any port")
}

/// The exit status for a usage error, the same as the client's.
const USAGE: i32 = 2;

async fn every_fault_at_once(folder: &Path) -> anyhow::Result<()> {
    let faults =
        "capacitty = 5\nreplicas = \"many\"\nhttp = 80\nlisten = [\"nowhere\"]\nmdns = 3\n";
    std::fs::write(folder.join("wrong.toml"), faults)?;
    let arguments = ["--config", "wrong.toml", "--zone", "two words", "--data-dir", "untouched"];
    let ended = shoald(folder, &arguments).await?.expect(USAGE)?;
    for name in ["capacitty", "replicas", "http", "listen", "mdns", "--zone"] {
        let mentions = ended.err.lines().filter(|line| line.contains(name));
        ensure!(mentions.count() >= 1, "the error does not mention {name}: {}", ended.err);
    }
    ensure!(ended.err.lines().count() == 6, "expected one line per error: {}", ended.err);
    ensure!(
        !folder.join("untouched").exists(),
        "a data directory was created despite invalid settings"
    );

    std::fs::write(folder.join("broken.toml"), "replicas = = 3\n")?;
    // Always pass `--data-dir`, so that a daemon that wrongly starts cannot use the user's.
    for config in ["broken.toml", "absent.toml"] {
        let arguments = ["--config", config, "--data-dir", "untouched"];
        shoald(folder, &arguments).await?.expect(USAGE)?.expect_one_line(&[config])?;
    }
    shoald(folder, &["--no-such-flag", "--data-dir", "untouched"]).await?.expect(USAGE)?;
    ensure!(
        !folder.join("untouched").exists(),
        "a data directory was created despite invalid settings"
    );
    Ok(())
}

async fn printed_settings_are_taken(folder: &Path) -> anyhow::Result<()> {
    let arguments = ["config", "--data-dir", "d", "--zone", "attic", "--capacity", "5GB"];
    let printed = shoald(folder, &arguments).await?.expect(0)?.out;
    for line in ["data-dir = \"d\"", "zone = \"attic\"", "capacity = 5000000000"] {
        ensure!(printed.lines().any(|printed| printed == line), "{line} is not in\n{printed}");
    }
    let lines: Vec<&str> = printed.lines().collect();
    for (line, before) in lines.iter().skip(1).zip(&lines) {
        let is_value = line.contains(" =") && !line.starts_with("# ");
        ensure!(!is_value || before.starts_with("# "), "{line} has no comment:\n{printed}");
    }
    std::fs::write(folder.join("printed.toml"), &printed)?;
    let again = shoald(folder, &["config", "--config", "printed.toml"]).await?.expect(0)?.out;
    ensure!(again == printed, "what was printed reads back as\n{again}");
    Ok(())
}

fn signal(child: &Child, signal: Signal) -> anyhow::Result<()> {
    let id = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
    Ok(kill_process(id.context("the daemon has ended")?, signal)?)
}

async fn one_daemon_a_directory(ctx: &Ctx, folder: &Path) -> anyhow::Result<()> {
    // Both daemons can be given the same port, because only one gets past the directory lock.
    let http = free_ports(1)?[0];
    let (address, url) = (format!("127.0.0.1:{http}"), format!("http://127.0.0.1:{http}/readyz"));
    let arguments = ["--data-dir", "data", "--http", &address, "--listen", "/ip4/127.0.0.1/tcp/0"];
    for stop in [Signal::TERM, Signal::INT] {
        let mut first = start("shoald", folder, &arguments)?;
        eventually(async || {
            ensure!(first.try_wait()?.is_none(), "the daemon ended");
            Ok(ctx.http.get(&url).await.map(|_| ())?)
        })
        .await?;

        let second = shoald(folder, &arguments).await?.expect(1)?;
        let is_explained = second.err.lines().any(|line| {
            line.contains("another daemon uses the data directory") && line.contains("data")
        });
        ensure!(is_explained, "the second daemon said {}", second.err);
        ctx.http.get(&url).await.context("the first daemon after the second one's try")?;

        signal(&first, stop)?;
        let ended = end(first).await?;
        ensure!(
            ended.status == Some(0),
            "{stop:?} ended it with {:?}: {}",
            ended.status,
            ended.err
        );
    }
    Ok(())
}

/// With port 0, the log shows which port was bound.
async fn any_port(ctx: &Ctx, folder: &Path) -> anyhow::Result<()> {
    let listen = "/ip4/127.0.0.1/tcp/0";
    let arguments = ["--data-dir", "any", "--http", "127.0.0.1:0", "--listen", listen];
    let mut daemon = start("shoald", folder, &arguments)?;
    let log = daemon.stderr.take().context("standard error is not captured")?;
    let mut lines = BufReader::new(log).lines();
    let address = within(TIMEOUT, "the daemon", async {
        while let Some(line) = lines.next_line().await? {
            let logged = line.split_once("http=").map(|(_, rest)| rest.split_whitespace().next());
            if let Some(Some(address)) = logged {
                return anyhow::Ok(address.to_owned());
            }
        }
        bail!("the log does not contain the HTTP address")
    })
    .await??;
    let answered = ctx.http.get(&format!("http://{address}/healthz")).await;
    daemon.kill().await.context("the daemon did not exit")?;
    answered.with_context(|| format!("at {address}, as the log says")).map(drop)
}
