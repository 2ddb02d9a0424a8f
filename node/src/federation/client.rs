//! Asking peers of other clusters, who owe nothing.
//!
//! Never: believes what it is told; whoever asked checks it.

use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, Stream, StreamExt as _};
use protocol::PeerId;
use protocol::catalog::{Answer, CatalogError, Question};

use super::FederationContext;
use crate::env::{Env, GuestProtocol, Net};

/// How long somebody may take to say that he is there, before others are seen to: longer than one that is busy has others wait.
const THERE_PATIENCE: Duration = Duration::from_secs(6);

/// Why there is no answer.
pub(super) enum Unanswered {
    /// Nobody gave one.
    Silent,
    /// Somebody gave bytes that are none.
    Unreadable(CatalogError),
}

/// Asks the peers at these addresses in turn. Returns who answered, and what; `None` when nobody did, or not what can be read.
pub(crate) async fn ask<E: Env>(
    env: &E,
    addresses: Vec<String>,
    question: &Question,
) -> Option<(PeerId, Answer)> {
    let (peer, answer) = asked(env, addresses, question.encode().ok()?).await?;
    Some((peer, Answer::decode(&answer).ok()?))
}

/// Returns those of these addresses at which a peer answers at all, as they do. All are asked at the same time, for no more than the head
/// of their own cluster: whoever is silent would otherwise be waited for one after the other.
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

/// Returns the first of these addresses at which a peer answers.
pub(super) async fn first_there<E: Env>(env: &E, addresses: Vec<String>) -> Option<String> {
    let mut there = who_answers(env, addresses);
    env.within(THERE_PATIENCE, there.next()).await.flatten()
}

/// Asks the peer at one address for what a pull takes, whose bytes are counted.
///
/// # Errors
/// Why there is no answer: whoever gives bytes that are none may lie.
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
