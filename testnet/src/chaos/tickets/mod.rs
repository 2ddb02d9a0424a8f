//! Cluster admission: invalid join tickets are rejected, and non-members and removed peers get no
//! access.

mod non_member;
mod removed;

use std::path::Path;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol_api::{CreateInvite, Invited};
use protocol_base::invite::Ticket;
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process};

use super::client::{CommandOutput, end, shoald, start};
use super::context::{Ctx, TestCluster};
use super::outcome::send;
use super::wait::{TIMEOUT, until};
use crate::harness::{UpOptions, free_ports};

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { nodes: vec![3, 1], clusters: 2, ..UpOptions::default() };
    let mut cluster = ctx.start_cluster(&options).await?;
    tickets(ctx, &mut cluster).await?;
    non_member::run(ctx, &cluster).await.context("a non-member peer")?;
    drop(cluster);
    // Use a new cluster. Members removed above may briefly remain voters, which would break the
    // quorum below.
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    removed::run(ctx, &mut cluster).await.context("removed peers")
}

/// Gets a join ticket from the peer at `url`.
async fn invite(ctx: &Ctx, url: &str, valid_ms: Option<u64>) -> anyhow::Result<String> {
    let request = ctx.http.request(Method::POST, &format!("{url}/api/v1/cluster/invites"));
    let create = CreateInvite { valid_ms, ..CreateInvite::default() };
    let invited: Invited = send(request.json(&create)).await?.expect(201)?.document()?;
    Ok(invited.ticket)
}

/// An invalid ticket, the data directory to use it with, and the expected exit status and message.
struct Bad {
    directory: &'static str,
    ticket: String,
    status: i32,
    message: &'static str,
}

/// Each invalid ticket is rejected with its reason, and does not prevent a later join.
async fn tickets(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let folder = cluster.files()?;
    let (home, away) = (cluster.url("a0")?, cluster.url("b0")?);
    let used = invite(ctx, &home, None).await?;
    let member = join(ctx, &folder, "used-first", &used).await.context("a good ticket")?;

    let other = invite(ctx, &away, None).await?;
    let mut led_here = Ticket::from_text(&other)?;
    led_here.addresses = Ticket::from_text(&invite(ctx, &home, None).await?)?.addresses;
    let mut forged = Ticket::from_text(&invite(ctx, &home, None).await?)?;
    forged.secret[0] ^= 1;
    cluster.net().stop("b0")?;
    let bad = |directory, ticket: &str, status, message| Bad {
        directory,
        ticket: ticket.to_owned(),
        status,
        message,
    };
    let all = [
        bad("used", &used, 1, "the ticket was used by another peer"),
        bad("expired", &invite(ctx, &home, Some(1)).await?, 1, "the ticket expired"),
        bad("mistyped", &mistyped(&invite(ctx, &home, None).await?), 2, "the ticket is damaged"),
        bad("forged", &forged.to_text(), 1, "the ticket is unknown"),
        bad("led-here", &led_here.to_text(), 1, "but this peer belongs to cluster"),
        bad("gone", &other, 1, "cannot reach any peer in the ticket"),
    ];
    let refusals = all.iter().map(|bad| async {
        refused(&folder, bad).await.with_context(|| bad.directory)?;
        anyhow::Ok(())
    });
    try_join_all(refusals).await?;
    let elsewhere = Bad { directory: "used-first", ..bad("", &other, 1, "belongs to cluster") };
    refused(&folder, &elsewhere).await.context("a member of another cluster")?;

    // The failed attempts leave no state behind, so each directory can still join with a valid
    // ticket.
    for bad in &all {
        let ticket = invite(ctx, &home, None).await?;
        let joined = join(ctx, &folder, bad.directory, &ticket).await;
        remove(ctx, &home, &joined.with_context(|| format!("{}, later", bad.directory))?).await?;
    }
    remove(ctx, &home, &member).await?;
    ctx.note(format!("{} kinds of invalid ticket rejected", all.len() + 1));
    Ok(())
}

/// Changes one character of a ticket.
fn mistyped(ticket: &str) -> String {
    let (before, after) = ticket.split_at(ticket.len() / 2);
    let other = if after.starts_with('x') { 'y' } else { 'x' };
    format!("{before}{other}{}", &after[1..])
}

/// Checks that a daemon with this ticket exits and explains why in one line.
async fn refused(folder: &Path, bad: &Bad) -> anyhow::Result<()> {
    let http = format!("127.0.0.1:{}", free_ports(1)?[0]);
    let ended = shoald(folder, &arguments(bad.directory, &bad.ticket, &http)).await?;
    let CommandOutput { err, .. } = ended.expect(bad.status)?;
    let mut errors = err.lines().filter(|line| line.starts_with("shoald: "));
    let (line, more) = (errors.next().unwrap_or_default(), errors.next());
    ensure!(
        line.contains(bad.message) && more.is_none(),
        "the error does not contain {:?}: {err}",
        bad.message
    );
    Ok(())
}

fn arguments<'a>(directory: &'a str, ticket: &'a str, http: &'a str) -> [&'a str; 12] {
    let (listen, mdns) = ("/ip4/127.0.0.1/tcp/0", "false");
    let (what, name) = ("--data-dir", "--name");
    [
        what, directory, "--join", ticket, "--http", http, "--listen", listen, "--mdns", mdns,
        name, directory,
    ]
}

/// Joins with a ticket, stops the peer once it is ready, and returns its name.
async fn join(ctx: &Ctx, folder: &Path, directory: &str, ticket: &str) -> anyhow::Result<String> {
    let http = format!("127.0.0.1:{}", free_ports(1)?[0]);
    let mut daemon = start("shoald", folder, &arguments(directory, ticket, &http))?;
    let ready = until(TIMEOUT, async || {
        ensure!(daemon.try_wait()?.is_none(), "the daemon ended");
        Ok(ctx.http.get(&format!("http://{http}/readyz")).await.map(drop)?)
    });
    let ready = ready.await;
    let pid = daemon.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
    if let Some(pid) = pid {
        kill_process(pid, Signal::TERM)?;
    }
    let ended = end(daemon).await?;
    ready.with_context(|| ended.err.clone())?;
    ended.expect(0)?;
    Ok(directory.to_owned())
}

async fn remove(ctx: &Ctx, url: &str, name: &str) -> anyhow::Result<()> {
    let cluster: protocol_api::Cluster = ctx.http.resource(url, "cluster").await?;
    let found = cluster.peers.iter().find(|peer| peer.name == name);
    let peer = &found.with_context(|| format!("{name} is not a member"))?.peer_id;
    let request =
        ctx.http.request(Method::DELETE, &format!("{url}/api/v1/cluster/peers/{peer}?force=true"));
    send(request).await?.expect(204)?;
    Ok(())
}
