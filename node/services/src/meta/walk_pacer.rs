//! Paces a peer's walks over all objects or blocks, so that they leave most of a core and of the disk to clients.
//!
//! A [`ScanPacer`] gives each walk its rests. After a restart many walks run at once, so their rests are taken one after
//! another instead of side by side. Together they then work at most a third of the time.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use parking_lot::Mutex;
use protocol_base::Instant;
use protocol_base::pacing::ScanPacer;

/// How far ahead the rests may queue. Urgent walks add rests without waiting for earlier ones, so several of them would
/// otherwise delay the other walks long after they have ended.
const BACKLOG_MAX: Duration = Duration::from_secs(5);

/// When the rests of one peer's walks end. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestQueue(Arc<Mutex<Instant>>);

impl RestQueue {
    /// Appends a rest, and returns when it ends.
    fn push(&self, now: Instant, rest: Duration) -> Instant {
        let mut end = self.0.lock();
        *end = now.max(*end).after(rest).min(now.after(BACKLOG_MAX));
        *end
    }
}

/// Paces one walk, which consists of steps. `Meta::walk_pacer` creates it, and begins the first step.
#[derive(Debug)]
pub struct WalkPacer<E: Env> {
    env: E,
    scan: ScanPacer,
    queue: RestQueue,
    is_urgent: bool,
    step_began: Instant,
    rested: Duration,
}

impl<E: Env> WalkPacer<E> {
    pub(crate) fn new(env: E, queue: RestQueue) -> Self {
        let step_began = env.now();
        let scan = ScanPacer::default();
        Self { env, scan, queue, is_urgent: false, step_began, rested: Duration::ZERO }
    }

    /// Makes this walk take only its own rests, because repair or a client waits for it. Other walks still wait for
    /// those.
    #[must_use]
    pub fn urgent(self) -> Self {
        Self { is_urgent: true, ..self }
    }

    /// Begins a step. The time since the last one does not count as work.
    pub fn begin_step(&mut self) {
        self.step_began = self.env.now();
    }

    /// Ends a step. Returns when the next one may begin, unless that is now.
    pub fn end_step(&mut self) -> Option<Instant> {
        let now = self.env.now();
        let rest = self.scan.rest_after(now.since(self.step_began))?;
        let queue_end = self.queue.push(now, rest);
        let until = if self.is_urgent { now.after(rest) } else { queue_end };
        self.rested += until.since(now);
        Some(until)
    }

    /// Ends a step, rests if that is due, and begins the next step.
    pub async fn rest(&mut self) {
        if let Some(until) = self.end_step() {
            self.env.sleep_until(until).await;
        }
        self.begin_step();
    }

    /// Returns the total of all rests so far.
    pub const fn rested(&self) -> Duration {
        self.rested
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use node_runtime::env::Env;
    use protocol_base::Instant;

    use super::{BACKLOG_MAX, RestQueue, WalkPacer};
    use crate::store::testing::{MemoryDisk, TestEnv};

    const STEP: Duration = Duration::from_millis(10);

    /// Runs walks on one core, the first of them urgent if so asked. Returns the steps of each in 1,200 step times.
    fn steps(walks: usize, has_urgent: bool) -> Vec<u32> {
        let env = TestEnv::new(MemoryDisk::new(0));
        let queue = RestQueue::default();
        let mut pacers = Vec::new();
        for walk in 0..walks {
            let pacer = WalkPacer::new(env.clone(), queue.clone());
            let mut pacer = if has_urgent && walk == 0 { pacer.urgent() } else { pacer };
            env.advance(Duration::from_secs(1));
            assert_eq!(pacer.end_step(), None, "the first second is not paced");
            pacers.push((Instant::ZERO, pacer, 0));
        }
        for _ in 0..1_200 {
            let Some((due, pacer, steps)) = pacers.iter_mut().find(|it| it.0 <= env.now()) else {
                env.advance(STEP);
                continue;
            };
            pacer.begin_step();
            env.advance(STEP);
            *due = pacer.end_step().unwrap();
            *steps += 1;
        }
        pacers.into_iter().map(|(.., steps)| steps).collect()
    }

    #[test]
    fn urgent_walks_leave_no_long_wait_behind() {
        let (env, queue) = (TestEnv::new(MemoryDisk::new(0)), RestQueue::default());
        let pacer = || WalkPacer::new(env.clone(), queue.clone());
        let (mut urgent, mut other) = ([(); 5].map(|()| pacer().urgent()), pacer());
        for _ in 0..600 {
            urgent.iter_mut().for_each(WalkPacer::begin_step);
            env.advance(Duration::from_secs(1));
            urgent.iter_mut().for_each(|pacer| _ = pacer.end_step());
        }
        assert!(other.end_step().unwrap() <= env.now().after(BACKLOG_MAX));
    }

    #[test]
    fn concurrent_walks_share_a_third_of_the_time() {
        assert_eq!(steps(1, false), [300]);
        let shared = steps(5, false);
        assert!(shared.iter().all(|steps| (79..=81).contains(steps)), "{shared:?}");
        let with_urgent = steps(5, true);
        assert_eq!(with_urgent[0], 300);
        assert!((380..=420).contains(&with_urgent.iter().sum::<u32>()), "{with_urgent:?}");
    }
}
