//! Many clients contend for locks, and some die while holding or waiting for one.
//!
//! Each client records its requests and responses, and [`judge`] checks them afterwards.

mod judge;
#[cfg(test)]
mod judge_test;

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol::api::{LockAnswer, LockOp, LockRequest, LockState};
use reqwest::Method;

use self::judge::{End, Grant, Turn, judge};
use super::ask::{Answer, send};
use super::scale::scaled;
use super::stage::Ctx;
use super::wait::Watch;
use crate::harness::UpOptions;

const CLIENTS: usize = 50;

/// Attempts in a quick run and in a full run, which has over 10,000 by clients that survive.
const TURNS: [usize; 2] = [3_000, 10_100];

/// Clients die while waiting for the last lock, and while holding any of the others.
const LOCKS: usize = 8;

/// The client dies in one of this many attempts.
const DEATHS: usize = 100;

/// Long enough that no live client's lease expires.
const TTL: Duration = Duration::from_secs(60);

/// The shortest allowed lease, used by a client that is about to die.
const LAST_TTL: Duration = Duration::from_millis(500);

/// How long one request blocks for a grant.
const WAIT: Duration = Duration::from_secs(20);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let stage = ctx.stage(&UpOptions::default()).await?;
    let urls = stage.urls();
    let hall = Hall {
        ctx,
        urls: &urls,
        watch: Watch::start(),
        next: Cell::new(0),
        turns: scaled(TURNS[0], TURNS[1]),
    };
    hall.release_blindly().await.context("a release that does not name its grant")?;
    let clients = (0..CLIENTS).map(|client| hall.stay(client));
    let turns: Vec<Turn> = try_join_all(clients).await?.into_iter().flatten().collect();
    let took = hall.watch.elapsed();
    let figures = judge(&turns)?;
    ensure!(
        figures.takeovers * 2 > figures.dead_holders,
        "of {} holders that died only {} had a waiter",
        figures.dead_holders,
        figures.takeovers
    );
    ctx.note(format!(
        "{} grants to {CLIENTS} clients in {:.1} s; {} holders and {} waiters died; {} pairs in order of \
         arrival; the next waiter was served {} ms after a dead holder's lease expired, at worst",
        figures.grants,
        took.as_secs_f64(),
        figures.dead_holders,
        figures.dead_waiters,
        figures.ordered,
        figures.worst_takeover.as_millis(),
    ));
    Ok(())
}

/// State shared by all clients.
struct Hall<'a> {
    ctx: &'a Ctx,
    urls: &'a [String],
    watch: Watch,
    /// Attempts started so far.
    next: Cell<usize>,
    turns: usize,
}

impl Hall<'_> {
    /// A release without a fencing token is rejected, and the holder keeps the lock.
    async fn release_blindly(&self) -> anyhow::Result<()> {
        let asks = Asks { lock: LOCKS, owner: "blind".to_owned() };
        let url = &self.urls[0];
        let granted = self.ask(url, &asks, LockOp::Acquire, TTL, None).await?;
        ensure!(granted.status == 200, "{}", granted.problem());
        let fence = granted.document::<LockAnswer>()?.fence;
        let refused = self.ask(url, &asks, LockOp::Release, TTL, None).await?;
        refused.expect_problem(400, "invalid")?;
        let release = LockRequest { fence, ..asks.request(LockOp::Release) };
        self.send(url, asks.lock, &release).await?.expect(200).map(drop)
    }

    /// Runs attempts until none remain.
    async fn stay(&self, client: usize) -> anyhow::Result<Vec<Turn>> {
        let mut turns = Vec::new();
        while self.next.get() < self.turns {
            let number = self.next.replace(self.next.get() + 1);
            let turn = self.take(client, number).await;
            turns.push(turn.with_context(|| format!("turn {number}, client {client}"))?);
        }
        Ok(turns)
    }

    async fn take(&self, client: usize, number: usize) -> anyhow::Result<Turn> {
        let dies = number % DEATHS == DEATHS - 1;
        // Every client uses every lock and every peer.
        let lock = (client + number / 3) % LOCKS;
        let asks = Asks { lock, owner: format!("c{client}-{number}") };
        let url = |step: usize| &self.urls[(client + number + step) % self.urls.len()];
        let dies_waiting = dies && lock == LOCKS - 1;
        let ttl = if dies_waiting { LAST_TTL } else { TTL };
        let asked = self.watch.elapsed();
        let mut answer = self.ask(url(0), &asks, LockOp::Acquire, ttl, None).await?;
        let queued = self.watch.elapsed();
        let mut turn = Turn { lock, asked, queued, is_dead: dies, grant: None };
        if dies_waiting {
            // The client may have been granted the lock, but never finds out.
            return Ok(turn);
        }
        while answer.status == 202 {
            let told: LockAnswer = answer.document()?;
            ensure!(told.state == LockState::Queued && told.position > Some(0), "told {told:?}");
            // Use a different peer, because the queue position is cluster-wide.
            answer = self.ask(url(1), &asks, LockOp::Acquire, ttl, Some(WAIT)).await?;
        }
        let (at, fence) = (self.watch.elapsed(), granted(answer)?);
        let end = if dies {
            let renewed_from = self.watch.elapsed();
            let renewed = LockRequest { fence: Some(fence), ..asks.request(LockOp::Renew) };
            let renewed = LockRequest { ttl_ms: millis(LAST_TTL), ..renewed };
            ensure!(granted(self.send(url(2), lock, &renewed).await?)? == fence);
            End::Died { renewed_from, renewed: self.watch.elapsed(), ttl: LAST_TTL }
        } else {
            let released = self.watch.elapsed();
            let release = LockRequest { fence: Some(fence), ..asks.request(LockOp::Release) };
            self.send(url(2), lock, &release).await?.expect(200).context("a release")?;
            End::Released { released }
        };
        turn.grant = Some(Grant { at, fence, end });
        Ok(turn)
    }

    async fn ask(
        &self,
        url: &str,
        asks: &Asks,
        op: LockOp,
        ttl: Duration,
        wait: Option<Duration>,
    ) -> anyhow::Result<Answer> {
        let request =
            LockRequest { ttl_ms: millis(ttl), wait_ms: wait.and_then(millis), ..asks.request(op) };
        self.send(url, asks.lock, &request).await
    }

    async fn send(&self, url: &str, lock: usize, request: &LockRequest) -> anyhow::Result<Answer> {
        let url = format!("{url}/api/v1/locks/hall/{lock}");
        Ok(send(self.ctx.http.request(Method::POST, &url).json(request)).await?)
    }
}

/// The lock and owner of one attempt.
struct Asks {
    lock: usize,
    /// Unique per attempt, so that a dead owner never returns.
    owner: String,
}

impl Asks {
    fn request(&self, op: LockOp) -> LockRequest {
        LockRequest { op, owner: self.owner.clone(), ttl_ms: None, wait_ms: None, fence: None }
    }
}

fn millis(duration: Duration) -> Option<u64> {
    u64::try_from(duration.as_millis()).ok()
}

/// Returns the fencing token of a grant.
fn granted(answer: Answer) -> anyhow::Result<u64> {
    let told: LockAnswer = answer.expect(200)?.document()?;
    ensure!(told.state == LockState::Granted, "told {told:?}");
    told.fence.context("a grant without a fencing token")
}
