//! Slows the walks of a pass down, except while the peer stops.

use std::cell::RefCell;
use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_runtime::env::Env;
use node_services::meta::Meta;
use node_services::meta::walk_pacer::WalkPacer;
use tokio_util::sync::CancellationToken;

/// The rests of a pass shorten the pause that follows it, so they must be shorter than the longest pause.
const RESTS_MAX: Duration = Duration::from_secs(15 * 60);

pub(super) struct Pacer {
    env: RealEnv,
    walk: RefCell<WalkPacer<RealEnv>>,
    stopping: CancellationToken,
}

impl Pacer {
    pub(super) fn new(meta: &Meta<RealEnv>, stopping: CancellationToken) -> Self {
        // New files are not in the copy until the pass ends, so it does not wait for other walks.
        Self { env: meta.env().clone(), walk: meta.walk_pacer().urgent().into(), stopping }
    }

    /// Ends a step of a walk. This may block its thread.
    pub(super) fn rest(&self) {
        let mut walk = self.walk.borrow_mut();
        if !self.stopping.is_cancelled()
            && walk.rested() < RESTS_MAX
            && let Some(until) = walk.end_step()
        {
            std::thread::sleep(until.since(self.env.now()));
        }
        walk.begin_step();
    }

    pub(super) fn rested(&self) -> Duration {
        self.walk.borrow().rested()
    }
}
