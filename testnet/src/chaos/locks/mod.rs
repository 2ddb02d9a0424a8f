//! Many clients contend for locks, and some die while holding or waiting for one.
//!
//! Each client records its requests and responses, and [`check`] checks them afterwards.

mod checker;
#[cfg(test)]
mod checker_test;

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol_api::{LockAnswer, LockOp, LockRequest, LockState};
use reqwest::Method;

use self::checker::{Attempt, End, Grant, check};
use super::context::Ctx;
use super::outcome::{Response, send};
use super::scale::scaled;
use super::wait::Stopwatch;
use crate::harness::UpOptions;

const CLIENTS: usize = 50;

/// Attempts in a quick run and in a full run, which has over 10,000 by clients that survive.
const ATTEMPTS: [usize; 2] = [3_000, 10_100];

/// Clients die while waiting for the last lock, and while holding any of the others.
const LOCKS: usize = 8;

/// The client dies in one of this many attempts.
const DEATHS: usize = 100;

/// Long enough that no live client's lease expires.
const TTL: Duration = Duration::from_secs(180);

/// The shortest allowed lease, used by a client that is about to die.
const LAST_TTL: Duration = Duration::from_millis(500);

/// How long one request blocks for a grant.
const WAIT: Duration = Duration::from_secs(50);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let urls = cluster.urls();
    let test = LockTest {
        ctx,
        urls: &urls,
        watch: Stopwatch::start(),
        next: Cell::new(0),
        attempts: scaled(ATTEMPTS[0], ATTEMPTS[1]),
    };
    test.release_without_token().await.context("a release without a fencing token")?;
    let clients = (0..CLIENTS).map(|client| test.run_client(client));
    let attempts: Vec<Attempt> = try_join_all(clients).await?.into_iter().flatten().collect();
    let took = test.watch.elapsed();
    let stats = check(&attempts)?;
    ensure!(
        stats.takeovers * 2 > stats.dead_holders,
        "of {} holders that died only {} had a waiter",
        stats.dead_holders,
        stats.takeovers
    );
    ctx.note(format!(
        "{} grants to {CLIENTS} clients in {:.1} s; {} holders and {} waiters died; {} pairs in order of \
         arrival; the next waiter was served {} ms after a dead holder's lease expired, at worst",
        stats.grants,
        took.as_secs_f64(),
        stats.dead_holders,
        stats.dead_waiters,
        stats.ordered,
        stats.worst_takeover.as_millis(),
    ));
    Ok(())
}

/// State shared by all clients.
struct LockTest<'a> {
    ctx: &'a Ctx,
    urls: &'a [String],
    watch: Stopwatch,
    /// Attempts started so far.
    next: Cell<usize>,
    attempts: usize,
}

impl LockTest<'_> {
    /// A release without a fencing token is rejected, and the holder keeps the lock.
    async fn release_without_token(&self) -> anyhow::Result<()> {
        let claim = Claim { lock: LOCKS, owner: "blind".to_owned() };
        let url = &self.urls[0];
        let granted = self.call(url, &claim, LockOp::Acquire, TTL, None).await?;
        ensure!(granted.status == 200, "{}", granted.problem());
        let fence = granted.document::<LockAnswer>()?.fence;
        let refused = self.call(url, &claim, LockOp::Release, TTL, None).await?;
        refused.expect_problem(400, "invalid")?;
        let release = LockRequest { fence, ..claim.request(LockOp::Release) };
        self.send(url, claim.lock, &release).await?.expect(200).map(drop)
    }

    /// Runs attempts until none remain.
    async fn run_client(&self, client: usize) -> anyhow::Result<Vec<Attempt>> {
        let mut attempts = Vec::new();
        while self.next.get() < self.attempts {
            let number = self.next.replace(self.next.get() + 1);
            let attempt = self.take(client, number).await;
            attempts.push(attempt.with_context(|| format!("turn {number}, client {client}"))?);
        }
        Ok(attempts)
    }

    async fn take(&self, client: usize, number: usize) -> anyhow::Result<Attempt> {
        let dies = number % DEATHS == DEATHS - 1;
        // Every client uses every lock and every peer.
        let lock = (client + number / 3) % LOCKS;
        let claim = Claim { lock, owner: format!("c{client}-{number}") };
        let url = |step: usize| &self.urls[(client + number + step) % self.urls.len()];
        let dies_waiting = dies && lock == LOCKS - 1;
        let ttl = if dies_waiting { LAST_TTL } else { TTL };
        let asked = self.watch.elapsed();
        let mut response = self.call(url(0), &claim, LockOp::Acquire, ttl, None).await?;
        let queued = self.watch.elapsed();
        let mut attempt = Attempt { lock, asked, queued, is_dead: dies, grant: None };
        if dies_waiting {
            // The client may have been granted the lock, but never finds out.
            return Ok(attempt);
        }
        while response.status == 202 {
            let reply: LockAnswer = response.document()?;
            ensure!(
                reply.state == LockState::Queued && reply.position > Some(0),
                "unexpected lock response: {reply:?}"
            );
            // Use a different peer, because the queue position is cluster-wide.
            response = self.call(url(1), &claim, LockOp::Acquire, ttl, Some(WAIT)).await?;
        }
        let (at, fence) = (self.watch.elapsed(), granted(response)?);
        let end = if dies {
            let renewed_from = self.watch.elapsed();
            let renewed = LockRequest { fence: Some(fence), ..claim.request(LockOp::Renew) };
            let renewed = LockRequest { ttl_ms: millis(LAST_TTL), ..renewed };
            ensure!(granted(self.send(url(2), lock, &renewed).await?)? == fence);
            End::Died { renewed_from, renewed: self.watch.elapsed(), ttl: LAST_TTL }
        } else {
            let released = self.watch.elapsed();
            let release = LockRequest { fence: Some(fence), ..claim.request(LockOp::Release) };
            self.send(url(2), lock, &release).await?.expect(200).context("a release")?;
            End::Released { released }
        };
        attempt.grant = Some(Grant { at, fence, end });
        Ok(attempt)
    }

    async fn call(
        &self,
        url: &str,
        claim: &Claim,
        op: LockOp,
        ttl: Duration,
        wait: Option<Duration>,
    ) -> anyhow::Result<Response> {
        let request = LockRequest {
            ttl_ms: millis(ttl),
            wait_ms: wait.and_then(millis),
            ..claim.request(op)
        };
        self.send(url, claim.lock, &request).await
    }

    async fn send(
        &self,
        url: &str,
        lock: usize,
        request: &LockRequest,
    ) -> anyhow::Result<Response> {
        let url = format!("{url}/api/v1/locks/hall/{lock}");
        Ok(send(self.ctx.http.request(Method::POST, &url).json(request)).await?)
    }
}

/// The lock and owner of one attempt.
struct Claim {
    lock: usize,
    /// Unique per attempt, so that a dead owner never returns.
    owner: String,
}

impl Claim {
    fn request(&self, op: LockOp) -> LockRequest {
        LockRequest { op, owner: self.owner.clone(), ttl_ms: None, wait_ms: None, fence: None }
    }
}

fn millis(duration: Duration) -> Option<u64> {
    u64::try_from(duration.as_millis()).ok()
}

/// Returns the fencing token of a grant.
fn granted(response: Response) -> anyhow::Result<u64> {
    let reply: LockAnswer = response.expect(200)?.document()?;
    ensure!(reply.state == LockState::Granted, "unexpected lock response: {reply:?}");
    reply.fence.context("a grant without a fencing token")
}
