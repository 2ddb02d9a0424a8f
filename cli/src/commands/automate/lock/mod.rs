//! `shoal lock`: runs a command while holding a cluster lock, and stops it before the lease can
//! expire.
//!
//! [`lease`] sends the requests, [`child`] controls the child process and [`Signals`] receives
//! signals. A lease is timed from when its request was sent, so it always ends here before it ends
//! in the cluster.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: leases, waits and signals use real time"
)]

mod child;

use std::process::ExitStatus;
use std::time::Duration;

use child::ChildProcess;
use cli_base::failure::Failure;
use cli_base::output;
use cli_base::platform::{self, Signals};
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use futures::stream::{FuturesUnordered, StreamExt};
use protocol_api::{Lock as LockView, LockState};
use protocol_base::{Fault, Kind};
use tokio::time::{Instant, sleep, sleep_until};

use crate::args::Lock;
use crate::common::lock::lease::{Grant, Lease};

/// The longest wait in one request. It is well below the time after which a peer counts as failed.
const POLL_MAX: Duration = Duration::from_secs(20);
/// The delay before retrying a failed acquisition or renewal.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// If renewals fail, the command gets SIGTERM this long before the lease ends, so that it has time
/// to exit. A short lease gets a shorter margin (see [`LEASE_DIVISOR`]).
const TERMINATION_MARGIN: Duration = child::GRACE;
/// A lease is renewed after `1 / LEASE_DIVISOR` of its time. The same fraction caps
/// [`TERMINATION_MARGIN`].
const LEASE_DIVISOR: u32 = 3;
/// Added to a signal's number to form the exit status, as in shells.
const SIGNAL_STATUS: i32 = 128;

/// Runs a command while holding a lock, or shows the lock if there is no command.
///
/// # Errors
/// [`Failure::Status`] with the command's exit status unless it is 0; [`Kind::Conflict`] if the lock was
/// lost; [`Kind::Unavailable`] if it was not granted in time.
pub(crate) async fn run(endpoints: &Endpoints, args: &Lock, json: bool) -> Result<(), Failure> {
    if args.command.is_empty() {
        if args.wait.is_some() {
            output::warning("--wait has no effect without a command; showing the lock");
        }
        return show(endpoints, &args.name, json).await;
    }
    if json {
        let detail = format!(
            "--json cannot be combined with a command; `shoal lock {} --json` shows the lock",
            protocol_api::doctor::text::shell_word(&args.name)
        );
        return Err(Fault::new(Kind::Invalid, detail).into());
    }
    let mut signals = Signals::listen()?;
    let lease = Lease::new(endpoints, &args.name, args.ttl);
    let grant = acquire(&lease, args.wait, &mut signals).await?;
    let result = match ChildProcess::start(&args.command, grant.fence) {
        Ok(command) => hold(&lease, grant, command, &mut signals).await,
        Err(fault) => Err(fault),
    };
    let released = lease.release(grant.fence).await;
    let status = result?;
    match released {
        // The lease was lost before the command finished.
        Err(fault) if fault.kind == Kind::Conflict => return Err(fault.into()),
        Err(fault) => output::warning(&format!(
            "{}; the lock is released when its {} s lease expires",
            fault.detail,
            args.ttl.as_secs_f32()
        )),
        Ok(()) => {}
    }
    match exit_status(status) {
        0 => Ok(()),
        status => Err(Failure::Status(status)),
    }
}

async fn show(endpoints: &Endpoints, name: &str, json: bool) -> Result<(), Failure> {
    let path = format!("locks/{}", segment(name));
    let lock: LockView = ApiRequest::get(path, format!("read lock {name}")).send(endpoints).await?;
    if json {
        return output::json(&lock);
    }
    let held = match (&lock.owner, lock.fence) {
        (Some(owner), Some(fence)) => format!("held by {owner}, fence {fence}"),
        (Some(owner), None) => format!("held by {owner}"),
        (None, _) => "free".to_owned(),
    };
    output::line(&output::plain(&format!("lock {}  {held}  waiting {}", lock.name, lock.waiting)))
}

/// Waits for the lock, renewing the queue entry meanwhile.
async fn acquire(
    lease: &Lease<'_>,
    wait: Option<Duration>,
    signals: &mut Signals,
) -> Result<Grant, Failure> {
    let until = wait.map(|wait| Instant::now() + wait);
    // When the queue entry was last confirmed. It lasts for one lease time from then.
    let mut queued_at: Option<Instant> = None;
    loop {
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        let poll = POLL_MAX.min(lease.ttl / LEASE_DIVISOR).min(left.unwrap_or(Duration::MAX));
        let sent_at = Instant::now();
        let response = tokio::select! {
            biased; // a signal comes before a grant
            signal = signals.next() => {
                lease.withdraw().await;
                return Err(Failure::Status(signal_status(signal.number())));
            }
            response = lease.acquire(poll) => response,
        };
        match response {
            Ok(response) => match (response.state, response.fence) {
                (LockState::Granted, Some(fence)) => {
                    if let Some(grant) = lease.fresh_grant(fence, sent_at, &response) {
                        return Ok(grant);
                    }
                    // The grant came at an unknown point of the wait, so renew it to know when it
                    // ends.
                    match lease.renew(fence).await {
                        Ok(grant) => return Ok(grant),
                        Err(fault) if fault.kind == Kind::Conflict => {}
                        Err(fault) => {
                            // If this also fails, the lease expires.
                            drop(lease.release(fence).await);
                            return Err(fault.into());
                        }
                    }
                }
                (LockState::Queued, _) => {
                    queued_at = Some(sent_at);
                    // Avoid a busy loop if the peer responds early.
                    if sent_at.elapsed() < poll / 2 {
                        sleep(RETRY_DELAY).await;
                    }
                    if left.is_some_and(|left| left.is_zero()) {
                        lease.withdraw().await;
                        let ahead = response.position.map_or(String::new(), |position| {
                            format!(", {} ahead in the queue", position.saturating_sub(1))
                        });
                        let detail = format!(
                            "lock {} was not granted in {} s{ahead}; wait longer with --wait",
                            lease.name,
                            wait.unwrap_or_default().as_secs_f32()
                        );
                        return Err(Fault::new(Kind::Unavailable, detail).into());
                    }
                }
                (LockState::Granted | LockState::Released, _) => {
                    let detail = format!(
                        "cannot acquire lock {}: the response neither grants the lock nor queues the request",
                        lease.name
                    );
                    return Err(Fault::new(Kind::Internal, detail).into());
                }
            },
            Err(fault) => {
                let is_still_queued = queued_at.is_some_and(|at| at.elapsed() < lease.ttl);
                let is_transient = matches!(fault.kind, Kind::Unavailable | Kind::Busy);
                if !(is_still_queued && is_transient) {
                    if queued_at.is_some() {
                        lease.withdraw().await;
                    }
                    return Err(fault.into());
                }
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Runs the command to its end, renewing the lease.
///
/// # Errors
/// [`Kind::Conflict`] if the lease was lost. The command has then been terminated.
async fn hold(
    lease: &Lease<'_>,
    grant: Grant,
    mut command: ChildProcess,
    signals: &mut Signals,
) -> Result<ExitStatus, Fault> {
    let mut grant = grant;
    let mut renew_at = Instant::now() + grant.duration / LEASE_DIVISOR;
    // At most one renewal is in flight.
    let mut renewals = FuturesUnordered::new();
    let reason = loop {
        tokio::select! {
            biased; // exit, signals, renewal results, expiry, then the next renewal
            status = command.wait() => return status,
            signal = signals.next() => command.forward(signal),
            Some(renewed) = renewals.next() => match renewed {
                Ok(renewed) => {
                    grant = renewed;
                    renew_at = Instant::now() + grant.duration / LEASE_DIVISOR;
                }
                Err(fault) => {
                    let fault: Fault = fault;
                    if matches!(fault.kind, Kind::Conflict | Kind::NotFound) {
                        break fault.detail;
                    }
                    renew_at = Instant::now() + RETRY_DELAY;
                }
            },
            () = sleep_until(grant.until - TERMINATION_MARGIN.min(grant.duration / LEASE_DIVISOR)) => {
                break "no peer could renew it in time".to_owned();
            }
            () = sleep_until(renew_at), if renewals.is_empty() => {
                renewals.push(lease.renew(grant.fence));
            }
        }
    };
    command.terminate().await?;
    let detail = format!("lost lock {}: {reason}; the command was terminated", lease.name);
    Err(Fault::new(Kind::Conflict, detail))
}

/// Returns a command's exit status as a shell would report it.
fn exit_status(status: ExitStatus) -> u8 {
    match (status.code(), platform::exit_signal(status)) {
        (Some(code), _) => u8::try_from(code).unwrap_or(1),
        (None, Some(signal)) => signal_status(signal),
        (None, None) => 1,
    }
}

fn signal_status(signal: i32) -> u8 {
    u8::try_from(SIGNAL_STATUS + signal).unwrap_or(1)
}
