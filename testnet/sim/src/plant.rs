//! The bugs that `testnet sim --plant` injects, to prove that the checks detect them.

use clap::ValueEnum;
use clap::builder::PossibleValue;
use protocol_base::fault_injection::Bug;

use super::command::ScenarioName;
use super::properties::Property;

/// A bug and the scenario that must detect it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamedBug {
    pub(crate) name: &'static str,
    help: &'static str,
    pub(crate) bug: Bug,
    pub(crate) scenario: ScenarioName,
    /// Only a violation of one of these counts as detecting the bug.
    pub(crate) violates: &'static [Property],
}

impl ValueEnum for NamedBug {
    fn value_variants<'a>() -> &'a [Self] {
        NAMED_BUGS
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let scenario = self.scenario.to_possible_value()?;
        Some(PossibleValue::new(self.name).help(format!("{} ({})", self.help, scenario.get_name())))
    }
}

impl NamedBug {
    /// Returns the invariant that must stop the bug before it harms any data.
    pub(crate) const fn invariant(&self) -> Option<&'static str> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "only the oracle detects the others")]
        Some(match self.bug {
            Bug::CountTwice => "an acknowledged block has a write quorum of distinct peers",
            Bug::CollectUploads => "a collected upload has ended",
            Bug::DropEarly => {
                "a surplus replica is dropped only after the assigned peers confirm theirs"
            }
            Bug::ReleaseEarly => {
                "a conversion releases the old form only when the new one is whole"
            }
            Bug::AckBeforeFragments => "an acknowledged leaf has a fragment on every holder",
            _ => return None,
        })
    }
}

const NAMED_BUGS: &[NamedBug] = &[
    NamedBug {
        name: "ack-before-sync",
        help: "Blocks are acknowledged before they are synced",
        bug: Bug::AckBeforeSync,
        scenario: ScenarioName::Faults,
        violates: &[Property::Readable, Property::Synced, Property::Kept],
    },
    NamedBug {
        name: "skip-hash-check",
        help: "Blocks are delivered without being hashed",
        bug: Bug::SkipHashCheck,
        scenario: ScenarioName::Faults,
        violates: &[Property::Genuine],
    },
    NamedBug {
        name: "count-twice",
        help: "One holder counts twice towards the write quorum",
        bug: Bug::CountTwice,
        scenario: ScenarioName::Faults,
        violates: &[Property::Readable, Property::Synced, Property::Kept],
    },
    NamedBug {
        name: "collect-uploads",
        help: "Blocks of active uploads are garbage-collected",
        bug: Bug::CollectUploads,
        scenario: ScenarioName::Faults,
        violates: &[Property::Readable, Property::Synced, Property::Kept],
    },
    NamedBug {
        name: "drop-early",
        help: "Surplus replicas are deleted before the assigned peers have them",
        bug: Bug::DropEarly,
        scenario: ScenarioName::Faults,
        violates: &[Property::Readable, Property::Synced, Property::Kept],
    },
    NamedBug {
        name: "skip-partitions",
        help: "Anti-entropy skips some partitions, which stay under-replicated",
        bug: Bug::SkipPartitions,
        scenario: ScenarioName::Faults,
        violates: &[Property::Heals],
    },
    NamedBug {
        name: "forget-unreadable",
        help: "A record that cannot be read becomes garbage",
        bug: Bug::ForgetUnreadable,
        scenario: ScenarioName::Faults,
        violates: &[Property::Kept],
    },
    NamedBug {
        name: "vote-not-synced",
        help: "Votes count before they are synced",
        bug: Bug::VoteNotSynced,
        scenario: ScenarioName::Meta,
        violates: &[Property::Agreed, Property::Named],
    },
    NamedBug {
        name: "leader-restore-on",
        help: "A restarted leader resumes leadership in its old term",
        bug: Bug::LeaderRestoreOn,
        scenario: ScenarioName::Meta,
        violates: &[Property::Agreed, Property::Named],
    },
    NamedBug {
        name: "stale-read",
        help: "Linearizable reads skip the quorum check",
        bug: Bug::StaleRead,
        scenario: ScenarioName::Meta,
        violates: &[Property::Named],
    },
    NamedBug {
        name: "lease-cut-short",
        help: "A new leader expires leases early, so that a lock has two holders",
        bug: Bug::LeaseCutShort,
        scenario: ScenarioName::Meta,
        violates: &[Property::Locked],
    },
    NamedBug {
        name: "reused-id",
        help: "A peer that lost its Raft state restarts with its old ID",
        bug: Bug::RollbackUndetected,
        scenario: ScenarioName::Meta,
        violates: &[Property::Agreed, Property::Named],
    },
    NamedBug {
        name: "skip-reference-restore",
        help: "A peer collects garbage after a recovery without restoring its references",
        bug: Bug::SkipReferenceRestore,
        scenario: ScenarioName::Storage,
        violates: &[Property::Kept],
    },
    NamedBug {
        name: "skip-manifest",
        help: "Reference restoration omits the part list of a multipart object",
        bug: Bug::SkipManifest,
        scenario: ScenarioName::Storage,
        violates: &[Property::Kept],
    },
    NamedBug {
        name: "trust-wall-clock",
        help: "A jump of the leader's wall clock counts as elapsed time",
        bug: Bug::TrustWallClock,
        scenario: ScenarioName::Storage,
        violates: &[Property::Deadline],
    },
    NamedBug {
        name: "ack-before-delivery",
        help: "Events leave the outbox although their request failed",
        bug: Bug::AckBeforeDelivery,
        scenario: ScenarioName::Storage,
        violates: &[Property::Delivered],
    },
    NamedBug {
        name: "ignore-deny",
        help: "The Deny statements of bucket policies have no effect",
        bug: Bug::IgnoreDeny,
        scenario: ScenarioName::Storage,
        violates: &[Property::Permitted],
    },
    NamedBug {
        name: "ignore-disabled",
        help: "A disabled user can still act",
        bug: Bug::IgnoreDisabled,
        scenario: ScenarioName::Storage,
        violates: &[Property::Permitted],
    },
    NamedBug {
        name: "share-all-history",
        help: "The editors of a share see versions from before it",
        bug: Bug::ShareAllHistory,
        scenario: ScenarioName::Storage,
        violates: &[Property::Permitted],
    },
    NamedBug {
        name: "take-shared-history",
        help: "A recipient who moves a file out of a share takes its history along",
        bug: Bug::TakeSharedHistory,
        scenario: ScenarioName::Storage,
        violates: &[Property::Kept],
    },
    NamedBug {
        name: "share-outlives-file",
        help: "A share passes to a new file with the name of its deleted one",
        bug: Bug::ShareOutlivesFile,
        scenario: ScenarioName::Storage,
        violates: &[Property::Permitted],
    },
    NamedBug {
        name: "restore-into-share",
        help: "A restore brings an earlier folder's files into a shared one",
        bug: Bug::RestoreIntoShare,
        scenario: ScenarioName::Storage,
        violates: &[Property::Permitted],
    },
    NamedBug {
        name: "assume-copies",
        help: "The status assumes that every block has its assigned copies",
        bug: Bug::AssumeCopies,
        scenario: ScenarioName::Storage,
        violates: &[Property::Synced],
    },
    NamedBug {
        name: "forget-single-copies",
        help: "Degraded writes count as repaired before they have a second copy",
        bug: Bug::ForgetSingleCopies,
        scenario: ScenarioName::Storage,
        violates: &[Property::Synced],
    },
    NamedBug {
        name: "folder-takes-newer",
        help: "A folder operation deletes and replaces versions that were saved after it began",
        bug: Bug::FolderTakesNewer,
        scenario: ScenarioName::Storage,
        violates: &[Property::Kept],
    },
    NamedBug {
        name: "release-early",
        help: "A conversion releases the replicas before every fragment is stored",
        bug: Bug::ReleaseEarly,
        scenario: ScenarioName::Erasure,
        violates: &[Property::Synced],
    },
    NamedBug {
        name: "ack-before-fragments",
        help: "An upload is acknowledged before all its fragments are synced",
        bug: Bug::AckBeforeFragments,
        scenario: ScenarioName::Erasure,
        violates: &[Property::Synced],
    },
    NamedBug {
        name: "believe-lagging",
        help: "A stale catalog from a lagging peer is accepted",
        bug: Bug::BelieveLagging,
        scenario: ScenarioName::Catalogs,
        violates: &[Property::Withdrawn],
    },
    NamedBug {
        name: "keep-removed-friend",
        help: "A removed friend keeps its access",
        bug: Bug::KeepRemovedFriend,
        scenario: ScenarioName::Catalogs,
        violates: &[Property::Permitted],
    },
    NamedBug {
        name: "trim-on-follow",
        help: "A follow trims the versions that it replaces",
        bug: Bug::TrimOnFollow,
        scenario: ScenarioName::Catalogs,
        violates: &[Property::Kept],
    },
];
