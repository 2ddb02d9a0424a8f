//! Fetches the summaries of catalogs that are too large to store.
//!
//! Summaries are held in memory and refetched after a restart.

use std::time::Duration;

use bytes::BytesMut;
use protocol::catalog::{Answer, Pull, Pulled, Question, Standing};
use protocol::format::FormatError;
use protocol::limits::SUMMARY_BYTES_MAX;
use protocol::search::Summary;
use protocol::{ClusterId, Instant};
use tracing::{debug, info, warn};

use super::client::ask;
use super::pull::End;
use super::{Catalogs, FederationContext};
use crate::env::Env;

/// Retries per summary. The download restarts if the remote peer rebuilds the summary.
const TRIES: u32 = 8;

/// Base timeout and the extension per KiB received. A slow cluster would otherwise hold a pull slot
/// indefinitely.
const TIME_MIN: Duration = Duration::from_secs(60);
/// See [`TIME_MIN`].
const TIME_OF_KIB: Duration = Duration::from_millis(10);

/// Retry delay while the remote peer builds its summary.
const PAUSE: Duration = Duration::from_secs(1);

/// Fetches and caches a catalog's summary.
pub(super) async fn sum<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    pull: Pull,
) -> End {
    let cluster = pull.cluster;
    let (begun, mut pulled) = (context.env.now(), Pulled::Unreached);
    for contact in &pull.contacts {
        if let Some(ended) = fetch(&context, &catalogs, cluster, contact, begun).await {
            pulled = ended;
            break;
        }
    }
    catalogs.summaries().settle(cluster);
    End { cluster, pulled, followed: None, held: None, taken: 0, head: None }
}

/// Fetches from one contact. Returns `None` if the next contact should be tried.
async fn fetch<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    cluster: ClusterId,
    contact: &str,
    begun: Instant,
) -> Option<Pulled> {
    let (mut all, mut of): (BytesMut, Option<(Standing, u64)>) = (BytesMut::new(), None);
    let mut tries = 0;
    loop {
        let time = TIME_MIN + TIME_OF_KIB * u32::try_from(all.len() >> 10).unwrap_or(u32::MAX);
        if context.env.now() > begun.after(time) {
            return None;
        }
        let question = Question::Summary { cluster, from: all.len() as u64 };
        let told = ask(&context.env, vec![contact.to_owned()], &question).await;
        let Some((_, Answer::Summary { standing, length, part })) = told else {
            tries += 1;
            if tries > TRIES || !matches!(told, Some((_, Answer::Busy { .. }))) {
                return None;
            }
            context.env.sleep_until(context.env.now().after(PAUSE)).await;
            continue;
        };
        let bytes = usize::try_from(length).unwrap_or(usize::MAX);
        if bytes > SUMMARY_BYTES_MAX || part.len() > bytes.saturating_sub(all.len()) {
            warn!(%cluster, bytes, "the summary of a catalog is longer than it may be");
            return Some(Pulled::Lied);
        }
        if of.is_some_and(|of| of != (standing, length)) || part.is_empty() {
            tries += 1;
            if tries > TRIES {
                return None;
            }
            all.clear();
            of = None;
            continue;
        }
        of = Some((standing, length));
        if !catalogs.summaries().expect(cluster, bytes, context.env.now()) {
            info!(%cluster, bytes, "there is no room for the summary of a catalog");
            return Some(Pulled::Crowded);
        }
        all.extend_from_slice(&part);
        if all.len() == bytes {
            let all = all.freeze();
            return match context.env.compute(move || Summary::decode(all)).await {
                Ok(summary) => {
                    debug!(%cluster, bytes, names = summary.names(), "a summary was fetched");
                    let is_kept = catalogs.summaries().keep(cluster, summary, context.env.now());
                    let summed = Pulled::Summed { standing, bytes: length };
                    Some(if is_kept { summed } else { Pulled::Crowded })
                }
                // A newer format is not misbehaviour.
                Err(FormatError::Version { .. }) => Some(Pulled::Crowded),
                Err(err) => {
                    warn!(%cluster, %err, "the summary of a catalog cannot be read");
                    Some(Pulled::Lied)
                }
            };
        }
    }
}
