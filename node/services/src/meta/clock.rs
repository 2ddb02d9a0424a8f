//! A scaled clock for openraft, which lets Raft timeouts change at runtime.
//!
//! openraft's timeouts are fixed when it starts. To apply another [`TimeoutPreset`] without a
//! restart, this clock runs slower by the preset's factor, which stretches heartbeats, elections
//! and the leader lease together. Safety does not depend on the rate, because every read is
//! confirmed by a quorum and never by a lease.

use protocol_base::Instant;
use protocol_base::timeouts::TimeoutPreset;

/// Converts between the machine's monotonic time and Raft time. Raft time never jumps.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RaftClock {
    preset: TimeoutPreset,
    /// When the preset was set, on each of the two clocks.
    machine_origin: Instant,
    raft_origin: Instant,
}

impl RaftClock {
    pub(super) fn set_preset(&mut self, now: Instant, preset: TimeoutPreset) {
        *self = Self { preset, machine_origin: now, raft_origin: self.raft_time(now) };
    }

    pub(super) fn raft_time(&self, machine: Instant) -> Instant {
        self.raft_origin.after(machine.since(self.machine_origin) / self.preset.factor())
    }

    pub(super) fn machine_time(&self, raft: Instant) -> Instant {
        self.machine_origin.after(self.preset.scale(raft.since(self.raft_origin)))
    }
}

#[cfg(test)]
mod tests {
    use super::{Instant, RaftClock, TimeoutPreset};

    #[test]
    fn a_preset_changes_the_rate_without_a_jump() {
        let at = Instant::from_millis;
        let mut clock = RaftClock::default();
        clock.set_preset(at(1_000), TimeoutPreset::Wan);
        assert_eq!(clock.raft_time(at(1_000)), at(1_000));
        assert_eq!(clock.raft_time(at(4_000)), at(2_000));
        assert_eq!(clock.machine_time(at(2_000)), at(4_000));
        clock.set_preset(at(4_000), TimeoutPreset::Lan);
        assert_eq!(clock.raft_time(at(4_500)), at(2_500));
        assert_eq!(clock.machine_time(at(2_500)), at(4_500));
    }
}
