//! An openraft async runtime backed by the peer's [`Env`], so that Raft runs in the simulator.
//!
//! openraft's runtime is a type with no instance, so the clock, RNG and task spawner come from a
//! task-local host. Every call into openraft must run inside [`MetaHost::scope`]. Any other call
//! panics, which exposes code that would escape the simulator. Raft's tasks stop with the peer.

use std::fmt;
use std::future::Future;
use std::io;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use node_runtime::env::Env;
use openraft::OptionalSend;
use openraft::async_runtime::AsyncRuntime;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::{Instant, Prng};
use rand_core::TryRng;
use tokio::sync::oneshot;

use super::clock::RaftClock;
use super::pace::Pace;
use super::watch::FairWatch;

type Tokio = openraft_rt_tokio::TokioRuntime;

type Boxed = Pin<Box<dyn Future<Output = ()> + Send>>;

tokio::task_local! {
    static HOST: MetaHost;
}

/// The environment of Raft's tasks. Clones share it.
#[derive(Clone)]
pub(super) struct MetaHost(Arc<dyn Host>);

impl fmt::Debug for MetaHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetaHost").finish_non_exhaustive()
    }
}

/// A type-erased [`Env`].
trait Host: Send + Sync {
    fn now(&self) -> Instant;
    fn sleep_until(&self, at: Instant) -> Boxed;
    fn spawn(&self, task: Boxed);
    fn next_u64(&self) -> u64;
    fn set_preset(&self, preset: TimeoutPreset);
    fn next_check(&self, deadline: Instant) -> Instant;
}

struct EnvHost<E> {
    env: E,
    rng: Mutex<Prng>,
    clock: Mutex<RaftClock>,
    pace: Pace,
}

impl<E> EnvHost<E> {
    fn clock(&self) -> MutexGuard<'_, RaftClock> {
        self.clock.lock()
    }
}

impl<E: Env> Host for EnvHost<E> {
    fn now(&self) -> Instant {
        // Read under the lock, so that a concurrent change of preset cannot turn time back.
        let mut clock = self.clock();
        let now = self.env.now();
        let stretch = self.pace.stretch(clock.preset());
        clock.set_stretch(now, stretch);
        clock.raft_time(now)
    }

    fn sleep_until(&self, at: Instant) -> Boxed {
        let env = self.env.clone();
        let at = self.clock().machine_time(at);
        Box::pin(async move { env.sleep_until(at).await })
    }

    fn spawn(&self, task: Boxed) {
        self.env.spawn("meta.raft", task);
    }

    fn next_u64(&self) -> u64 {
        self.rng.lock().next_u64()
    }

    fn set_preset(&self, preset: TimeoutPreset) {
        let mut clock = self.clock();
        clock.set_preset(self.env.now(), preset);
    }

    fn next_check(&self, deadline: Instant) -> Instant {
        let now = self.now();
        self.clock().next_check(now, deadline)
    }
}

impl MetaHost {
    pub(super) fn new<E: Env>(env: E, pace: Pace) -> Self {
        let rng = Mutex::new(env.prng());
        Self(Arc::new(EnvHost { env, rng, clock: Mutex::default(), pace }))
    }

    /// Returns the time on Raft's clock.
    pub(super) fn now(&self) -> Instant {
        self.0.now()
    }

    /// Sets the rate of Raft's clock. Timers that are already running keep their deadlines.
    pub(super) fn set_preset(&self, preset: TimeoutPreset) {
        self.0.set_preset(preset);
    }

    /// Runs `call` with this host as the task-local host that the Raft runtime uses.
    pub(super) async fn scope<T>(&self, call: impl Future<Output = T>) -> T {
        HOST.scope(self.clone(), call).await
    }

    /// Returns the host of the current task.
    fn current() -> Self {
        HOST.with(Clone::clone)
    }
}

/// The runtime type in openraft's type configuration.
#[derive(Clone, Copy, Debug)]
pub(super) struct MetaRuntime;

/// A point on the [`RaftClock`], with the arithmetic that openraft requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MetaInstant(Instant);

impl Add<Duration> for MetaInstant {
    type Output = Self;

    fn add(self, by: Duration) -> Self {
        Self(self.0.after(by))
    }
}

impl AddAssign<Duration> for MetaInstant {
    fn add_assign(&mut self, by: Duration) {
        *self = *self + by;
    }
}

impl Sub<Duration> for MetaInstant {
    type Output = Self;

    fn sub(self, by: Duration) -> Self {
        openraft::Instant::checked_sub(&self, by).unwrap_or(Self(Instant::from_nanos(0)))
    }
}

impl SubAssign<Duration> for MetaInstant {
    fn sub_assign(&mut self, by: Duration) {
        *self = *self - by;
    }
}

impl Sub for MetaInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.since(earlier.0)
    }
}

impl openraft::Instant for MetaInstant {
    fn now() -> Self {
        Self(MetaHost::current().0.now())
    }

    fn checked_add(&self, by: Duration) -> Option<Self> {
        let nanos = self.0.as_nanos().checked_add(by.as_nanos().try_into().ok()?)?;
        Some(Self(Instant::from_nanos(nanos)))
    }

    fn checked_sub(&self, by: Duration) -> Option<Self> {
        let nanos = self.0.as_nanos().checked_sub(by.as_nanos().try_into().ok()?)?;
        Some(Self(Instant::from_nanos(nanos)))
    }
}

impl MetaInstant {
    /// Returns the point in Raft time.
    pub(super) const fn get(self) -> Instant {
        self.0
    }
}

/// The host's RNG, for openraft.
#[derive(Debug)]
pub(super) struct MetaRng(MetaHost);

impl TryRng for MetaRng {
    type Error = core::convert::Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Self::Error> {
        // Either half would do, because all bits are equally random.
        Ok(u32::try_from(self.0.0.next_u64() >> 32).unwrap_or(u32::MAX))
    }

    fn try_next_u64(&mut self) -> Result<u64, Self::Error> {
        Ok(self.0.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Self::Error> {
        for chunk in bytes.chunks_mut(8) {
            let random = self.0.0.next_u64().to_le_bytes();
            chunk.copy_from_slice(&random[..chunk.len()]);
        }
        Ok(())
    }
}

/// The task ended without a result, because the peer is stopping.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the task was cancelled at shutdown")]
pub(super) struct TaskEnded;

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("timed out")]
pub(super) struct Elapsed;

/// The join handle of a spawned task.
#[derive(Debug)]
pub(super) struct MetaTask<T>(oneshot::Receiver<T>);

impl<T> Future for MetaTask<T> {
    type Output = Result<T, TaskEnded>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map_err(|_| TaskEnded)
    }
}

/// A future with a deadline.
pub(super) struct MetaTimeout<F> {
    future: Pin<Box<F>>,
    end: Boxed,
}

impl<F: Future> Future for MetaTimeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        self.end.as_mut().poll(context).map(|()| Err(Elapsed))
    }
}

impl AsyncRuntime for MetaRuntime {
    type JoinError = TaskEnded;
    type JoinHandle<T: OptionalSend + 'static> = MetaTask<T>;
    type Sleep = Boxed;
    type Instant = MetaInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = MetaTimeout<T>;
    type ThreadLocalRng = MetaRng;
    type Mpsc = <Tokio as AsyncRuntime>::Mpsc;
    type Watch = FairWatch;
    type Oneshot = <Tokio as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> MetaTask<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (done, result) = oneshot::channel();
        let host = MetaHost::current();
        let inner = host.clone();
        host.0.spawn(Box::pin(async move {
            // The join handle may have been dropped.
            done.send(inner.scope(future).await).ok();
        }));
        MetaTask(result)
    }

    fn sleep(duration: Duration) -> Boxed {
        let host = MetaHost::current();
        let at = host.0.now().after(duration);
        host.0.sleep_until(at)
    }

    fn sleep_until(deadline: MetaInstant) -> Boxed {
        MetaHost::current().0.sleep_until(deadline.0)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> MetaTimeout<F> {
        MetaTimeout { future: Box::pin(future), end: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: MetaInstant,
        future: F,
    ) -> MetaTimeout<F> {
        let (MetaHost(host), MetaInstant(deadline)) = (MetaHost::current(), deadline);
        let end = Box::pin(async move {
            while host.now() < deadline {
                host.sleep_until(host.next_check(deadline)).await;
            }
        });
        MetaTimeout { future: Box::pin(future), end }
    }

    fn is_panic(_ended: &TaskEnded) -> bool {
        // `Env::spawn` handles a panic by stopping the peer.
        false
    }

    fn thread_rng() -> MetaRng {
        MetaRng(MetaHost::current())
    }

    fn new(_threads: usize) -> Self {
        Self
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        futures::executor::block_on(future)
    }

    fn spawn_blocking<F, T>(call: F) -> impl Future<Output = Result<T, io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        // Run it inline, because all blocking work goes through the disk driver.
        std::future::ready(Ok(call()))
    }
}
