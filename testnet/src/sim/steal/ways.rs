//! The initial job distributions and load-balancing strategies that the model compares.

use protocol::work::{Policy, Share};

/// Where the jobs are submitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// On one peer.
    One,
    /// 90% on a tenth of the peers, which are evenly spaced in ID order.
    Skewed,
    /// 90% on a random tenth of the peers.
    Scattered,
}

impl Start {
    pub(crate) const ALL: [Self; 3] = [Self::One, Self::Skewed, Self::Scattered];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Skewed => "90/10",
            Self::Scattered => "random",
        }
    }
}

/// A load-balancing strategy. `Chosen` is the daemon's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    Chosen,
    Nothing,
    StealOne,
    RandomVictim,
    NoWaiting,
    NoComparing,
    Push,
}

impl Way {
    pub(crate) const ALL: [Self; 7] = [
        Self::Chosen,
        Self::NoComparing,
        Self::NoWaiting,
        Self::RandomVictim,
        Self::StealOne,
        Self::Push,
        Self::Nothing,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Chosen => "chosen",
            Self::Nothing => "no stealing",
            Self::StealOne => "steal one",
            Self::RandomVictim => "random victim",
            Self::NoWaiting => "no waiting",
            Self::NoComparing => "no comparing",
            Self::Push => "push",
        }
    }

    pub(super) fn policy(self) -> Policy {
        let chosen = Policy::default();
        let plain = Policy { comparisons: 0, ..chosen.clone() };
        match self {
            Self::Chosen => chosen,
            Self::Nothing | Self::Push => Policy { asked: 0, wait_after: 0, ..plain },
            Self::NoComparing => plain,
            Self::StealOne => Policy { share: Share::One, ..plain },
            Self::RandomVictim => Policy { asked: 1, wait_after: 0, ..plain },
            Self::NoWaiting => Policy { wait_after: 0, ..plain },
        }
    }
}
