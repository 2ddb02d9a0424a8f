//! The initial job distributions and load-balancing strategies that the model compares.

use protocol_blocks::work::{Policy, StealAmount};

/// Where the jobs are submitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distribution {
    /// On one peer.
    One,
    /// 90% on a tenth of the peers, which are evenly spaced in ID order.
    Skewed,
    /// 90% on a random tenth of the peers.
    Scattered,
}

impl Distribution {
    pub const ALL: [Self; 3] = [Self::One, Self::Skewed, Self::Scattered];

    pub const fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Skewed => "90/10",
            Self::Scattered => "random",
        }
    }
}

/// A load-balancing strategy. The daemon uses `Daemon`; the others are for comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    Daemon,
    NoStealing,
    StealOne,
    RandomVictim,
    NoWaiting,
    NoComparing,
    Push,
}

impl Strategy {
    pub const ALL: [Self; 7] = [
        Self::Daemon,
        Self::NoComparing,
        Self::NoWaiting,
        Self::RandomVictim,
        Self::StealOne,
        Self::Push,
        Self::NoStealing,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Daemon => "chosen",
            Self::NoStealing => "no stealing",
            Self::StealOne => "steal one",
            Self::RandomVictim => "random victim",
            Self::NoWaiting => "no waiting",
            Self::NoComparing => "no comparing",
            Self::Push => "push",
        }
    }

    pub(super) fn policy(self) -> Policy {
        let daemon = Policy::default();
        let plain = Policy { comparisons: 0, ..daemon.clone() };
        match self {
            Self::Daemon => daemon,
            Self::NoStealing | Self::Push => Policy { asked: 0, wait_after: 0, ..plain },
            Self::NoComparing => plain,
            Self::StealOne => Policy { share: StealAmount::One, ..plain },
            Self::RandomVictim => Policy { asked: 1, wait_after: 0, ..plain },
            Self::NoWaiting => Policy { wait_after: 0, ..plain },
        }
    }
}
