//! Counts the calls that would wake a sleeping disk, and simulates the wait for its spin-up.

use std::time::Duration;

use super::device::Device;
use crate::clock::Clock;

/// The power state of the blocks disks. The databases are on the data disk, which never sleeps.
#[derive(Debug, Default)]
pub(super) struct Spindle {
    accesses: u64,
    /// While the device sleeps, the time that it needs to spin up.
    spin_up: Option<Duration>,
    ready_at_nanos: u64,
}

impl Device {
    /// Returns the number of reads and writes of files so far.
    #[must_use]
    pub fn accesses(&self) -> u64 {
        self.state.lock().spindle.accesses
    }

    /// Puts the device to sleep. The next access, and any that follow meanwhile, wait until `spin_up` has passed.
    pub fn spin_down(&self, spin_up: Duration) {
        self.state.lock().spindle.spin_up = Some(spin_up);
    }

    pub(super) async fn access(&self, clock: Clock) {
        let ready_at_nanos = {
            let spindle = &mut self.state.lock().spindle;
            spindle.accesses += 1;
            if let Some(spin_up) = spindle.spin_up.take() {
                spindle.ready_at_nanos =
                    clock.nanos() + u64::try_from(spin_up.as_nanos()).unwrap_or(0);
            }
            spindle.ready_at_nanos
        };
        if clock.nanos() < ready_at_nanos {
            clock.sleep_until_nanos(ready_at_nanos).await;
        }
    }
}
