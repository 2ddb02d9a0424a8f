//! Idempotent metadata proposals on behalf of clients.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::{Freshness, Meta};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::{
    Actor, Command, Draft, Op, Outcome, Refusal, RequestId, RequestParams, Source, StampedCommand,
    apply_stamped,
};

use super::idempotency::request_of;

/// Commit timeout. It covers a leader election with some margin.
pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);

/// The first log index of a dry run, which must exceed that of every applied command.
const DRY_RUN_INDEX: u64 = 1 << 62;

/// Applies changes in order to a discarded copy of the latest state. A request that takes several
/// commands can then be rejected before any of them is proposed.
///
/// # Errors
/// The first rejection that [`propose`] would return now.
pub async fn dry_run<E: Env>(
    meta: &Meta<E>,
    request: RequestId,
    ops: &[Op],
    actor: &Actor,
) -> Result<(), Fault> {
    let mut commands = Vec::new();
    for op in ops {
        meta.require_level(op.required_level()).await?;
        let request = request_of(request, actor, &RequestParams::Change(op))?;
        let at = meta.env().wall();
        let command = Command { request, at, actor: actor.clone(), op: op.clone() };
        commands.push(StampedCommand {
            command,
            reading: None,
            client: meta.client().map(|it| (**it).clone()),
        });
    }
    let run = move |state: &dyn Source| {
        let mut draft = Draft::new(state);
        for (index, command) in (DRY_RUN_INDEX..).zip(&commands) {
            if let Err(refusal) = apply_stamped(&mut draft, index, command)? {
                return Ok(Err(refusal));
            }
        }
        Ok(Ok(()))
    };
    Ok(meta.read(Freshness::Latest, run).await??)
}

/// Proposes a change under the client's request ID. A retry returns the same result.
///
/// # Errors
/// The cluster's rejection, or [`Kind::Unavailable`] on timeout. The outcome may then be unknown,
/// and retrying with the same ID is safe.
pub async fn propose<E: Env>(
    meta: &Meta<E>,
    request: RequestId,
    op: Op,
    actor: Actor,
) -> Result<Outcome, Fault> {
    let request = request_of(request, &actor, &RequestParams::Change(&op))?;
    submit(meta, request, op, actor).await
}

/// Proposes a change under a cluster-wide request ID.
pub(super) async fn submit<E: Env>(
    meta: &Meta<E>,
    request: RequestId,
    op: Op,
    actor: Actor,
) -> Result<Outcome, Fault> {
    Ok(decide(meta, request, op, actor).await??)
}

/// Like [`submit`], but returns the state machine's rejection as a value.
pub(super) async fn decide<E: Env>(
    meta: &Meta<E>,
    request: RequestId,
    op: Op,
    actor: Actor,
) -> Result<Result<Outcome, Refusal>, Fault> {
    // The leader sets the timestamp.
    let mut command = Command { request, at: WallTime::default(), actor, op };
    if !matches!(command.op, Op::RemoveBucket { .. }) {
        return meta.decide(command, COMMIT_TIMEOUT).await;
    }
    // Removing a bucket can take several steps. Each ID derives from the previous one, so a retry
    // gets the stored results and cannot remove a newer bucket of the same name.
    loop {
        let result = meta.decide(command.clone(), COMMIT_TIMEOUT).await?;
        if !matches!(result, Ok(Outcome::Purged { more: true, .. })) {
            return Ok(result);
        }
        command.request =
            request_of(command.request, &command.actor, &RequestParams::Change(&command.op))?;
    }
}

/// Returns whether a failed change was definitely rejected. After any other failure it may still be
/// applied.
pub(super) const fn was_refused(fault: &Fault) -> bool {
    !matches!(fault.kind, Kind::Unavailable | Kind::Internal | Kind::Busy)
}

/// Returns a random request ID.
pub fn new_request<E: Env>(env: &E) -> RequestId {
    let mut bytes = [0; 16];
    env.fill_secret(&mut bytes);
    RequestId(bytes)
}
