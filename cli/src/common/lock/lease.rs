//! The requests that acquire, renew and release one lock. [`super`] decides when to repeat them.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: a lease is timed from when its request was sent"
)]

use std::time::Duration;

use cli_base::platform;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis, random_hex};
use protocol_api::{Lock as LockView, LockAnswer, LockOp, LockRequest, LockState};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use tokio::time::Instant;

/// Bounds on the timeout for a renewal or release, which needs a durable Raft commit.
const TIMEOUT_MAX: Duration = Duration::from_secs(10);
const TIMEOUT_MIN: Duration = Duration::from_millis(500);
/// Added to the requested wait to give the timeout of an acquisition.
const WAIT_SLACK: Duration = Duration::from_secs(10);
/// A renewal times out after `1 / TIMEOUT_DIVISOR` of the lease, so that a hung peer leaves time
/// to try others.
const TIMEOUT_DIVISOR: u32 = 6;

/// A lock, and this process's identity as its owner.
#[derive(Debug)]
pub(crate) struct Lease<'a> {
    endpoints: &'a Endpoints,
    pub(crate) name: &'a str,
    owner: String,
    /// The lease time to request.
    pub(crate) ttl: Duration,
}

/// A lock that is held.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grant {
    pub(crate) fence: u64,
    /// The earliest time at which the lease can expire.
    pub(crate) until: Instant,
    /// The lease time: the requested one, or less if the cluster shortened it.
    pub(crate) duration: Duration,
}

impl<'a> Lease<'a> {
    /// Creates a unique owner name. It includes the host name and process id for diagnosis.
    pub(crate) fn new(endpoints: &'a Endpoints, name: &'a str, ttl: Duration) -> Self {
        let host = platform::host_name();
        let owner = format!("{host}/{}/{}", std::process::id(), random_hex());
        Self { endpoints, name, owner, ttl }
    }

    /// Acquires the lock or joins its queue, and waits up to `wait` for the grant.
    pub(crate) async fn acquire(&self, wait: Duration) -> Result<LockAnswer, Fault> {
        let body = LockRequest {
            ttl_ms: Some(millis(self.ttl)),
            wait_ms: Some(millis(wait)),
            ..self.body(LockOp::Acquire, None)
        };
        self.request(&body, "acquire").timeout(wait + WAIT_SLACK).send(self.endpoints).await
    }

    /// Renews the lease.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the lease was lost, or the most specific error from the endpoints.
    pub(crate) async fn renew(&self, fence: u64) -> Result<Grant, Fault> {
        let sent_at = Instant::now();
        let body =
            LockRequest { ttl_ms: Some(millis(self.ttl)), ..self.body(LockOp::Renew, Some(fence)) };
        let timeout = (self.ttl / TIMEOUT_DIVISOR).clamp(TIMEOUT_MIN, TIMEOUT_MAX);
        let request = self.request(&body, "renew").timeout(timeout);
        let response: LockAnswer = request.send(self.endpoints).await?;
        if response.state != LockState::Granted || response.fence.is_some_and(|held| held != fence)
        {
            let detail = format!("lock {} is no longer held with fencing token {fence}", self.name);
            return Err(Fault::new(Kind::Conflict, detail));
        }
        Ok(self.grant(fence, sent_at, &response))
    }

    /// Returns the grant if the response came quickly enough that most of the lease must remain.
    pub(crate) fn fresh_grant(
        &self,
        fence: u64,
        sent_at: Instant,
        response: &LockAnswer,
    ) -> Option<Grant> {
        let grant = self.grant(fence, sent_at, response);
        (sent_at.elapsed() < grant.duration / TIMEOUT_DIVISOR).then_some(grant)
    }

    fn grant(&self, fence: u64, sent_at: Instant, response: &LockAnswer) -> Grant {
        // Never rely on a longer lease than was requested.
        let duration = response.expires_in_ms.map_or(self.ttl, Duration::from_millis).min(self.ttl);
        Grant { fence, until: sent_at + duration, duration }
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the lease was lost, or the most specific error from the endpoints.
    pub(crate) async fn release(&self, fence: u64) -> Result<(), Fault> {
        let body = self.body(LockOp::Release, Some(fence));
        self.request(&body, "release").timeout(TIMEOUT_MAX).execute(self.endpoints).await
    }

    /// Leaves the queue, or releases the lock if it was granted meanwhile. On failure, the lease
    /// expires.
    pub(crate) async fn withdraw(&self) {
        let body = self.body(LockOp::Release, None);
        let result =
            self.request(&body, "release").timeout(TIMEOUT_MAX).execute(self.endpoints).await;
        if result.is_err_and(|fault| matches!(fault.kind, Kind::Unavailable | Kind::Busy)) {
            return;
        }
        // The lock may be ours: it was granted before the withdrawal, or our last acquisition
        // arrived after it. Releasing it needs the fencing token, so read that.
        let request = ApiRequest::get(self.path(), format!("read lock {}", self.name));
        let view = request
            .timeout(TIMEOUT_MAX)
            .no_unavailable_retries()
            .send::<LockView>(self.endpoints)
            .await;
        let held = view.ok().filter(|lock| lock.owner.as_ref() == Some(&self.owner));
        if let Some(fence) = held.and_then(|lock| lock.fence) {
            drop(self.release(fence).await);
        }
    }

    fn body(&self, op: LockOp, fence: Option<u64>) -> LockRequest {
        LockRequest { op, owner: self.owner.clone(), ttl_ms: None, wait_ms: None, fence }
    }

    fn request(&self, body: &LockRequest, verb: &str) -> ApiRequest {
        let operation = format!("{verb} lock {}", self.name);
        ApiRequest::write(Method::POST, self.path(), operation).json(body).no_unavailable_retries()
    }

    fn path(&self) -> String {
        format!("locks/{}", segment(self.name))
    }
}
