//! The requests that acquire, renew and release one lock. [`super`] decides when to repeat them.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: a lease counts from the real time of its question"
)]

use std::time::Duration;

use protocol::api::{Lock as LockView, LockAnswer, LockOp, LockRequest, LockState};
use protocol::{Fault, Kind};
use reqwest::Method;
use tokio::time::Instant;

use crate::args::target::segment;
use crate::client::endpoint::Endpoints;
use crate::client::request::{Question, millis, random_hex};

/// Bounds on the timeout for a renewal or release, which needs a durable Raft commit.
const ANSWER_MAX: Duration = Duration::from_secs(10);
const ANSWER_MIN: Duration = Duration::from_millis(500);
/// Added to the requested wait to give the timeout of an acquisition.
const WAIT_SLACK: Duration = Duration::from_secs(10);
/// A renewal times out after this fraction of the lease, so that a hung peer leaves time for
/// others.
const ANSWER_PART: u32 = 6;

/// A lock, and this process's identity as its owner.
#[derive(Debug)]
pub(super) struct Lease<'a> {
    endpoints: &'a Endpoints,
    pub(super) name: &'a str,
    owner: String,
    /// The lease time to request.
    pub(super) ttl: Duration,
}

/// A lock that is held.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    pub(super) fence: u64,
    /// The earliest time at which the lease can expire.
    pub(super) until: Instant,
    /// The lease time: the requested one, or less if the cluster shortened it.
    pub(super) lasts: Duration,
}

impl<'a> Lease<'a> {
    /// Creates a unique owner name. It includes the host name and process id for diagnosis.
    pub(super) fn new(endpoints: &'a Endpoints, name: &'a str, ttl: Duration) -> Self {
        let uname = rustix::system::uname();
        let host = uname.nodename().to_string_lossy();
        let owner = format!("{host}/{}/{}", std::process::id(), random_hex());
        Self { endpoints, name, owner, ttl }
    }

    /// Acquires the lock or joins its queue, and waits up to `wait` for the grant.
    ///
    /// # Errors
    /// The most specific error from the endpoints.
    pub(super) async fn acquire(&self, wait: Duration) -> Result<LockAnswer, Fault> {
        let request = LockRequest {
            ttl_ms: Some(millis(self.ttl)),
            wait_ms: Some(millis(wait)),
            ..self.request(LockOp::Acquire, None)
        };
        self.question(&request, "acquire").within(wait + WAIT_SLACK).ask(self.endpoints).await
    }

    /// Renews the lease.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the lease was lost, or the most specific error from the endpoints.
    pub(super) async fn renew(&self, fence: u64) -> Result<Grant, Fault> {
        let asked_at = Instant::now();
        let request = LockRequest {
            ttl_ms: Some(millis(self.ttl)),
            ..self.request(LockOp::Renew, Some(fence))
        };
        let within = (self.ttl / ANSWER_PART).clamp(ANSWER_MIN, ANSWER_MAX);
        let question = self.question(&request, "renew").within(within);
        let answer: LockAnswer = question.ask(self.endpoints).await?;
        if answer.state != LockState::Granted || answer.fence.is_some_and(|held| held != fence) {
            let detail = format!("lock {} is no longer held with fencing token {fence}", self.name);
            return Err(Fault::new(Kind::Conflict, detail));
        }
        Ok(self.grant(fence, asked_at, &answer))
    }

    /// Returns the grant if the response came quickly enough that most of the lease must remain.
    pub(super) fn fresh_grant(
        &self,
        fence: u64,
        asked_at: Instant,
        answer: &LockAnswer,
    ) -> Option<Grant> {
        let grant = self.grant(fence, asked_at, answer);
        (asked_at.elapsed() < grant.lasts / ANSWER_PART).then_some(grant)
    }

    fn grant(&self, fence: u64, asked_at: Instant, answer: &LockAnswer) -> Grant {
        // Never rely on a longer lease than was requested.
        let lasts = answer.expires_in_ms.map_or(self.ttl, Duration::from_millis).min(self.ttl);
        Grant { fence, until: asked_at + lasts, lasts }
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the lease was lost, or the most specific error from the endpoints.
    pub(super) async fn release(&self, fence: u64) -> Result<(), Fault> {
        let request = self.request(LockOp::Release, Some(fence));
        self.question(&request, "release").within(ANSWER_MAX).tell(self.endpoints).await
    }

    /// Leaves the queue, or releases the lock if it was granted meanwhile. On failure, the lease
    /// expires.
    pub(super) async fn withdraw(&self) {
        let request = self.request(LockOp::Release, None);
        let told = self.question(&request, "release").within(ANSWER_MAX).tell(self.endpoints).await;
        if told.is_err_and(|fault| matches!(fault.kind, Kind::Unavailable | Kind::Busy)) {
            return;
        }
        // The lock may be ours: it was granted before the withdrawal, or our last acquisition
        // arrived after it. Releasing it needs the fencing token, so read that.
        let asked = Question::get(self.path(), format!("read lock {}", self.name));
        let seen = asked.within(ANSWER_MAX).impatient().ask::<LockView>(self.endpoints).await;
        let held = seen.ok().filter(|lock| lock.owner.as_ref() == Some(&self.owner));
        if let Some(fence) = held.and_then(|lock| lock.fence) {
            drop(self.release(fence).await);
        }
    }

    fn request(&self, op: LockOp, fence: Option<u64>) -> LockRequest {
        LockRequest { op, owner: self.owner.clone(), ttl_ms: None, wait_ms: None, fence }
    }

    fn question(&self, request: &LockRequest, verb: &str) -> Question {
        let doing = format!("{verb} lock {}", self.name);
        Question::change(Method::POST, self.path(), doing).json(request).impatient()
    }

    fn path(&self) -> String {
        format!("locks/{}", segment(self.name))
    }
}
