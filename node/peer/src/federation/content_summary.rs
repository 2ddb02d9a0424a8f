//! The summary of this cluster's published text, built on demand from the content index.
//!
//! Only a summary of the current index is served, so it neither hides a new document nor keeps the
//! words of a withdrawn one. While there is none, remote clusters send their queries without it.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{ContentIndex, guarded};
use protocol_base::{Fault, Instant};
use protocol_federation::search::{ContentSummary, ContentSummaryBuilder};
use tokio::sync::{Mutex as AsyncMutex, oneshot};
use tracing::warn;

/// How long a request waits for a build. A longer build continues in the background.
const BUILD_WAIT: Duration = Duration::from_millis(100);

/// The pause after a build, as a multiple of its duration. Builds take at most 5% of a core.
const PAUSE_FACTOR: u32 = 19;
/// The pause after a failed build.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct LastBuild {
    summary: Option<ContentSummary>,
    /// The index's published generation when the build started.
    generation: u64,
    /// The earliest time for another build.
    next_at: Instant,
}

/// A shared handle to the cached summary. A build holds the lock.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalContentSummary(Arc<AsyncMutex<LastBuild>>);

impl LocalContentSummary {
    /// Returns the summary of the index as it is now, or `None` if that is not available yet.
    pub(super) async fn current<E: Env>(
        &self,
        env: &E,
        index: ContentIndex,
    ) -> Option<ContentSummary> {
        env.within(BUILD_WAIT, self.refreshed(env, index)).await.flatten()
    }

    async fn refreshed<E: Env>(&self, env: &E, index: ContentIndex) -> Option<ContentSummary> {
        let mut last = Arc::clone(&self.0).lock_owned().await;
        let generation = index.published_generation();
        if last.summary.is_some() && last.generation == generation {
            return last.summary.clone();
        }
        let began = env.now();
        if began < last.next_at {
            return None;
        }
        let (reply, built) = oneshot::channel();
        let task_env = env.clone();
        env.spawn("contents.summarize", async move {
            let summary = task_env.compute(move || guarded(|| build(&index))).await;
            let now = task_env.now();
            let mut pause = now.since(began) * PAUSE_FACTOR;
            if let Err(err) = &summary {
                warn!(%err, "cannot summarise the published text; remote clusters search it without a summary");
                pause += RETRY_PAUSE;
            }
            *last = LastBuild { summary: summary.ok(), generation, next_at: now.after(pause) };
            // The request may have stopped waiting.
            drop(reply.send(last.summary.clone()));
        });
        built.await.ok().flatten()
    }
}

fn build(index: &ContentIndex) -> Result<ContentSummary, Fault> {
    let mut builder = ContentSummaryBuilder::default();
    index.published_terms(&mut |term, _| builder.add(term))?;
    Ok(builder.finish())
}
