//! Runs a read on the local metadata while its read index is being requested.
//!
//! The result is linearizable if the peer had already applied everything up to the read index when
//! the read began. That is so if catching up applies nothing. Otherwise the result is discarded.

use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{Either, OptionFuture, select};
use protocol::Instant;

/// How recently the local state must have been current. On older state, a revoked key could cause
/// disk reads, and the blocks of a purged object would look lost.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(1);

/// The number of entries that this peer had applied at some time.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) applied: u64,
    pub(super) at: Instant,
}

/// Remembers when the local state was last known to be current.
#[derive(Default)]
pub(super) struct Speculation {
    confirmed: Mutex<Option<Position>>,
}

impl Speculation {
    /// Awaits `catch_up`, which returns the applied entries, and may run `attempt` meanwhile. Returns
    /// the attempt's result if it is linearizable. `start` must precede all the metadata reads that
    /// this result depends on.
    pub(super) async fn run<T, E>(
        &self,
        start: Position,
        catch_up: impl Future<Output = Result<u64, E>>,
        attempt: Option<impl Future<Output = T>>,
    ) -> Result<Option<T>, E> {
        // While writes keep arriving, an attempt would only be wasted.
        let is_quiet = self.confirmed().is_some_and(|last| {
            last.applied == start.applied && start.at <= last.at.after(CONFIRMED_WITHIN)
        });
        let attempt = pin!(OptionFuture::from(attempt.filter(|_| is_quiet)));
        let was_current = pin!(async {
            let applied = catch_up.await?;
            *self.confirmed() = Some(Position { applied, at: start.at });
            Ok::<_, E>(applied == start.applied)
        });
        let (was_current, attempt) = match select(was_current, attempt).await {
            Either::Left((was_current, running)) => (was_current?, Either::Left(running)),
            Either::Right((result, waiting)) => {
                (waiting.await?, Either::Right(std::future::ready(result)))
            }
        };
        Ok(if was_current { attempt.await } else { None })
    }

    fn confirmed(&self) -> MutexGuard<'_, Option<Position>> {
        // The position stays valid even if the lock is poisoned.
        self.confirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use protocol::Instant;
    use tokio::task::yield_now;

    use super::{Position, Speculation};

    /// Returns whether the attempt started, and whether its result was accepted. `yields` says how
    /// long the attempt takes; catching up takes 2.
    async fn read(
        speculation: &Speculation,
        (second, applied): (u64, u64),
        caught_up: Result<u64, ()>,
        yields: u32,
    ) -> (bool, Result<bool, ()>) {
        let has_started = Cell::new(false);
        let start = Position { applied, at: Instant::ZERO.after(Duration::from_secs(second)) };
        let catch_up = async {
            yield_now().await;
            yield_now().await;
            caught_up
        };
        let attempt = async {
            has_started.set(true);
            for _ in 0..yields {
                yield_now().await;
            }
        };
        let result = speculation.run(start, catch_up, Some(attempt)).await;
        (has_started.get(), result.map(|result| result.is_some()))
    }

    #[tokio::test]
    async fn accepts_an_attempt_only_if_catching_up_applies_nothing() {
        for yields in [0, 5] {
            let speculation = Speculation::default();
            assert_eq!(read(&speculation, (0, 7), Ok(7), yields).await, (false, Ok(false)));
            assert_eq!(read(&speculation, (0, 7), Ok(7), yields).await, (true, Ok(true)));
            assert_eq!(read(&speculation, (0, 7), Ok(8), yields).await, (true, Ok(false)));
            assert_eq!(read(&speculation, (0, 8), Err(()), yields).await, (true, Err(())));
        }
    }

    #[tokio::test]
    async fn starts_no_attempt_after_a_write_or_on_old_state() {
        let speculation = Speculation::default();
        assert_eq!(read(&speculation, (0, 7), Ok(7), 0).await, (false, Ok(false)));
        assert_eq!(read(&speculation, (0, 8), Ok(8), 0).await, (false, Ok(false)));
        assert_eq!(read(&speculation, (2, 8), Ok(8), 0).await, (false, Ok(false)));
    }
}
