//! Sends requests to remote clusters. Responses are untrusted, and the caller must verify them.

use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, Stream, StreamExt as _};
use protocol::PeerId;
use protocol::catalog::{Answer, CatalogError, Question};

use super::FederationContext;
use crate::env::{Env, GuestProtocol, Net};

/// Timeout for a liveness probe. It exceeds the time for which a busy peer holds a request.
const THERE_PATIENCE: Duration = Duration::from_secs(6);

/// Why a request produced no usable response.
pub(super) enum Unanswered {
    /// No peer responded.
    Silent,
    /// The response could not be decoded.
    Unreadable(CatalogError),
}

/// Tries each address in turn and returns the responding peer and its response. Returns `None` if
/// there is no valid response.
pub(crate) async fn ask<E: Env>(
    env: &E,
    addresses: Vec<String>,
    question: &Question,
) -> Option<(PeerId, Answer)> {
    let (peer, answer) = asked(env, addresses, question.encode().ok()?).await?;
    Some((peer, Answer::decode(&answer).ok()?))
}

/// Yields the addresses that respond, fastest first. Each probe requests only the peer's own
/// catalog head. Probes run concurrently so that timeouts do not add up.
pub(super) fn who_answers<E: Env>(
    env: &E,
    addresses: Vec<String>,
) -> impl Stream<Item = String> + Send + Unpin + use<E> {
    let answers = |address: String| {
        let env = env.clone();
        async move {
            let question = Question::HeadsOf { clusters: Vec::new() };
            ask(&env, vec![address.clone()], &question).await.map(|_| address)
        }
    };
    let asking: FuturesUnordered<_> = addresses.into_iter().map(answers).collect();
    asking.filter_map(std::future::ready)
}

/// Returns the first address that responds.
pub(super) async fn first_there<E: Env>(env: &E, addresses: Vec<String>) -> Option<String> {
    let mut there = who_answers(env, addresses);
    env.within(THERE_PATIENCE, there.next()).await.flatten()
}

/// Sends one request of a catalog pull and counts its bytes.
///
/// # Errors
/// Distinguishes no response from a malformed one, which counts as misbehaviour.
pub(super) async fn ask_to_pull<E: Env>(
    context: &FederationContext<E>,
    address: String,
    question: &Question,
) -> Result<Answer, Unanswered> {
    let question = question.encode().map_err(|_| Unanswered::Silent)?;
    context.metrics.pull_request_bytes.inc_by(question.len() as u64);
    let told = asked(&context.env, vec![address], question).await;
    let (_, answer) = told.ok_or(Unanswered::Silent)?;
    context.metrics.pulled_bytes.inc_by(answer.len() as u64);
    Answer::decode(&answer).map_err(Unanswered::Unreadable)
}

async fn asked<E: Env>(
    env: &E,
    addresses: Vec<String>,
    question: Bytes,
) -> Option<(PeerId, Bytes)> {
    env.net().ask_guest(GuestProtocol::Overlay, addresses, question).await.ok()
}
