//! Keeps the simulator's released public paths working. New code must use the current names.

use bytes::Bytes;
use protocol_base::{Cid, PeerId};

use super::history::Request;
use super::properties::Property;
use super::{
    CrashKind, Device, DiskProfile, LinkProfile, Machine, MetadataBackup, Network, Oracle, World,
};

/// Earlier names in [`crate::sim`].
pub(super) mod root {
    pub use crate::BugName as Defect;
    pub use crate::CrashKind as Loss;
    pub use crate::DiskProfile as DiskHabits;
    pub use crate::LinkProfile as LinkHabits;
    pub use crate::MetadataBackup as AgreementCopy;

    pub mod agreement {
        pub use crate::consensus::{InjectedBug as Plant, Options, Outcome, run};
    }
}

/// Earlier names in [`crate::history`].
pub(super) mod history {
    pub use crate::history::ObservedVersion as Seen;
    pub use crate::history::Operation as What;
    pub use crate::history::Response as Told;
}

/// Earlier names in [`crate::scenario`].
pub(super) mod scenario {
    pub use crate::scenario::InjectedBug as Plant;
}

/// Earlier names in [`crate::properties`].
pub(super) mod properties {
    pub mod agreed {
        pub use crate::properties::log_consistency::Log;
    }

    pub mod genuine {
        pub use crate::properties::integrity::{
            check_end as end, check_piece as piece, check_size as size,
        };
    }

    pub mod heals {
        pub use crate::properties::liveness::{RECOVERY_TIMEOUT as HEAL_WITHIN, check as judge};
    }

    pub mod kept {
        pub use crate::properties::gc_safety::check as judge;
    }

    pub mod named {
        pub use crate::properties::linearizability::{
            check as judge, check_versions as judge_versions,
        };
    }

    pub mod readable {
        pub use crate::properties::durability::{ReadResult as Finding, check as judge};
    }

    pub mod redundant {
        pub use crate::properties::replication::{
            REPLICATION_TIMEOUT as REDUNDANT_WITHIN, check as judge,
        };
    }

    pub mod synced {
        pub use crate::properties::sync_before_ack::check as judge;
    }
}

/// Defines methods that forward to their renamed versions.
macro_rules! method_aliases {
    ($type:ty { $($old:ident => $new:ident($($arg:ident: $arg_type:ty),*) $(-> $output:ty)?;)* }) => {
        impl $type {
            $(
                pub fn $old(&self, $($arg: $arg_type),*) $(-> $output)? {
                    self.$new($($arg),*)
                }
            )*
        }
    };
}

method_aliases!(Device {
    set_habits => set_profile(profile: DiskProfile);
    forget_agreement => erase_raft_state();
    copy_agreement => backup_metadata() -> MetadataBackup;
    restore_agreement => restore_metadata(backup: &MetadataBackup);
    rot => corrupt_file() -> Option<String>;
    rot_small => corrupt_small_block() -> bool;
});

method_aliases!(Machine {
    end => crash(kind: CrashKind);
});

method_aliases!(MetadataBackup {
    promises => vote_and_log() -> Vec<(Bytes, Bytes)>;
});

method_aliases!(Network {
    set_habits => set_profile(from: PeerId, to: PeerId, profile: LinkProfile);
    habits => profile(from: PeerId, to: PeerId) -> LinkProfile;
    mend => restore(world: &World, from: PeerId, to: PeerId);
    calm => clear_faults(world: &World);
});

method_aliases!(Oracle {
    judge_name => check_key(key: &str, listed: Option<&[u64]>);
    learn => record_content(bytes: &Bytes) -> Cid;
    violated => record_violation(property: Property, detail: String);
});

method_aliases!(Request {
    is_in_doubt => is_indeterminate() -> bool;
});

impl super::consensus::InjectedBug {
    #[must_use]
    pub const fn breaks(self) -> &'static [Property] {
        self.violated_properties()
    }
}

impl super::scenario::InjectedBug {
    #[must_use]
    pub const fn breaks(self) -> &'static [Property] {
        self.violated_properties()
    }
}
