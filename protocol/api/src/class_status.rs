//! Assesses the storage classes in use: whether they still fit, and what holds up a conversion.

use protocol_base::erasure::{Coding, Layout, StorageClass};
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::placement::Width;
use protocol_base::topology::ReplicaCount;
use protocol_metadata::metadata::{Source, SourceError, query};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::health::list;
use super::{Attendance, Peer, PeerStatus, RepairStatus};

/// The coded classes in use, and the conversions of all buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ClassStatus {
    /// The classes that a bucket has, or in which fragments remain.
    pub coded: Vec<CodedClass>,
    /// Object versions left to convert.
    pub pending_versions: u64,
    /// Their total size in bytes.
    pub pending_bytes: u64,
    /// What holds a conversion up; null if nothing is known to.
    pub waiting_for: Option<String>,
}

/// A coded class in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CodedClass {
    /// `K+M`.
    pub class: String,
    /// How many peers can be lost at once, if all are online and repair has finished.
    pub peers_tolerated: u64,
    /// The requirement that the peers or zones no longer meet; null if they meet all.
    pub unmet: Option<String>,
}

/// What the metadata says about storage classes.
#[derive(Clone, Debug)]
pub struct ClassFacts {
    layout: Layout,
    codings: Vec<Coding>,
    pending: (u64, u64),
    /// The classes of the buckets that have pending versions.
    targets: Vec<StorageClass>,
    gc_paused: bool,
}

impl ClassFacts {
    /// Reads the members, and the row of each bucket that is coded or converting.
    pub fn read(state: &dyn Source) -> Result<Self, SourceError> {
        let pending = query::pending_totals(state)?;
        Ok(Self {
            layout: query::layout(state)?,
            codings: query::codings(state)?,
            pending,
            targets: if pending.0 > 0 { query::conversion_targets(state)? } else { Vec::new() },
            gc_paused: query::gc_paused(state)?,
        })
    }

    /// Returns the codings in use.
    #[must_use]
    pub fn codings(&self) -> &[Coding] {
        &self.codings
    }

    /// Assesses the classes with the members' current state.
    #[must_use]
    pub fn assess(&self, members: &[PeerStatus]) -> ClassStatus {
        let describe = |coding: &Coding| CodedClass {
            class: coding.to_string(),
            peers_tolerated: self.layout.tolerance(StorageClass::Coded(*coding)).peers as u64,
            unmet: self.layout.check(*coding).err().map(|unmet| unmet.to_string()),
        };
        ClassStatus {
            coded: self.codings.iter().map(describe).collect(),
            pending_versions: self.pending.0,
            pending_bytes: self.pending.1,
            waiting_for: self.targets.iter().find_map(|class| self.waiting_for(*class, members)),
        }
    }

    /// Returns what holds up a conversion to `class`, in words that complete "waiting for".
    #[must_use]
    pub fn waiting_for(&self, class: StorageClass, members: &[PeerStatus]) -> Option<String> {
        if self.gc_paused {
            return Some("garbage collection to be resumed".to_owned());
        }
        // Too few zones weaken a class, but do not stop its conversion.
        let needed = class.coding().map_or(0, Coding::holders);
        let found = self.layout.peers();
        if found < needed {
            return Some(format!(
                "more peers: class {class} needs {needed} that store data, and the cluster has {found}"
            ));
        }
        let named = |filter: fn(&PeerStatus) -> bool| {
            let selected = members.iter().filter(|member| stores(&member.peer) && filter(member));
            let names: Vec<String> = selected.map(|member| member.peer.name.clone()).collect();
            let noun = if names.len() == 1 { "peer" } else { "peers" };
            (!names.is_empty()).then(|| format!("{noun} {}", list(names, "and")))
        };
        // Other peers substitute for offline ones, but a part-time one only for its like.
        let storing = || members.iter().filter(|member| stores(&member.peer));
        let online = storing().filter(|member| member.peer.is_online()).count();
        let has_failure = storing().any(|it| !it.peer.is_online() && !it.peer.resting);
        named(|member| !member.peer.is_online())
            .filter(|_| has_failure || online < needed.max(self.layout.copies()))
            .map(|peers| format!("{peers} to come online"))
            .or_else(|| named(is_full).map(|peers| format!("free space on {peers}")))
    }
}

impl ClassStatus {
    /// Returns how many more peers can be lost with all data still readable, in the weakest class.
    /// It is a lower bound, like that of [`super::Health::assess`], but ignores the quorum.
    /// `attendance` tells how little of a block part-time members can hold.
    #[must_use]
    pub fn losses_tolerated(
        &self,
        attendance: &Attendance,
        peers: &[Peer],
        copies: ReplicaCount,
        repair: &RepairStatus,
    ) -> u64 {
        if repair.copies_given_up > 0 {
            return 0;
        }
        let worst = repair.blocks_by_missing_copies.iter().rposition(|blocks| *blocks > 0);
        let missing = worst.map_or(0, |index| index as u64 + 1);
        self.spare_holders(attendance, peers, copies).unwrap_or(0).saturating_sub(missing)
    }

    /// Returns how many online holders the worst-off block has beyond those that it needs, or `None`
    /// if it may have too few.
    pub(super) fn spare_holders(
        &self,
        attendance: &Attendance,
        peers: &[Peer],
        copies: ReplicaCount,
    ) -> Option<u64> {
        let coded = self.coded.iter().map(|class| (class.width(), class.peers_tolerated));
        let classes = coded.chain([(Width::of_replicas(copies.get()), copies.get() as u64 - 1)]);
        classes
            .map(|(width, spare)| spare.checked_sub(attendance.offline_holders(peers, width)))
            .min()?
    }
}

impl CodedClass {
    pub(crate) fn coding(&self) -> Option<Coding> {
        self.class.parse::<StorageClass>().ok()?.coding()
    }

    /// A class that only a newer peer knows may use every member.
    pub(crate) fn width(&self) -> Width {
        self.coding().map_or(Width::of_replicas(usize::MAX), Width::of_coding)
    }
}

pub(super) fn stores(peer: &Peer) -> bool {
    peer.capacity > 0 && !peer.drained && peer.state != "draining"
}

fn is_full(member: &PeerStatus) -> bool {
    let free = member.stats.as_ref().and_then(|stats| stats.store_free_bytes);
    free.is_some_and(|free| free < u64::from(BLOCK_BYTES_MAX))
}

#[cfg(test)]
mod tests {
    use protocol_base::topology::Zone;

    use super::{ClassFacts, Layout, Peer, PeerStatus, RepairStatus, ReplicaCount, StorageClass};
    use crate::{Capacity, Health, HealthState, PeerStats};

    /// Voters of 1 GiB with three replicas and one pending version. `u` is up and `d` is down.
    fn cluster(states: &str, classes: &[&str]) -> (ClassFacts, Vec<PeerStatus>) {
        let member = |(index, state): (usize, char)| PeerStatus {
            peer: Peer {
                name: format!("a{index}"),
                capacity: 1 << 30,
                state: if state == 'u' { "alive" } else { "dead" }.to_owned(),
                raft: "voter".to_owned(),
                ..Peer::default()
            },
            ..PeerStatus::default()
        };
        let targets: Vec<StorageClass> = classes.iter().map(|it| it.parse().unwrap()).collect();
        let facts = ClassFacts {
            layout: Layout::new(&vec![Zone::new("z").unwrap(); states.len()], three()),
            codings: targets.iter().filter_map(|class| class.coding()).collect(),
            pending: (1, 1 << 20),
            targets,
            gc_paused: false,
        };
        (facts, states.chars().enumerate().map(member).collect())
    }

    fn three() -> ReplicaCount {
        ReplicaCount::new(3).unwrap()
    }

    fn health(states: &str, classes: &[&str]) -> Health {
        let (facts, members) = cluster(states, classes);
        let peers: Vec<Peer> = members.iter().map(|member| member.peer.clone()).collect();
        let repair = RepairStatus::default();
        let classes = facts.assess(&members);
        Health::assess(&peers, true, &repair, &classes, &crate::SafetyFacts::new(three()))
    }

    #[test]
    fn the_weakest_class_limits_the_tolerance() {
        assert_eq!(health("uuuuuuu", &[]).failures_tolerated, 2);
        assert_eq!(health("uuuuuuu", &["4+2"]).failures_tolerated, 2);
        assert_eq!(health("uuuuuuu", &["4+2", "2+1"]).failures_tolerated, 1);
        assert_eq!(health("uuuuuud", &["2+1"]).failures_tolerated, 0);
        assert_eq!(health("uuuuu", &["4+2"]).failures_tolerated, 1, "a holder was removed");
    }

    #[test]
    fn health_names_a_class_that_is_unmet_or_has_lost_too_many_holders() {
        assert_eq!(health("uuu", &["2+1"]).state, HealthState::Healthy);
        let unmet = health("uuu", &["3+1"]);
        assert_eq!(unmet.state, HealthState::Degraded);
        assert!(unmet.summary.contains("class 3+1 needs 4 peers"), "{}", unmet.summary);
        let unreadable = "data of class 2+1 may be unreadable";
        assert!(!health("uuuud", &["2+1"]).summary.contains(unreadable));
        assert!(health("uuudd", &["2+1"]).summary.contains(unreadable));
    }

    #[test]
    fn a_conversion_says_what_it_waits_for() {
        let waiting = |(facts, members): &(ClassFacts, Vec<PeerStatus>)| {
            facts.assess(members).waiting_for.unwrap_or_default()
        };
        assert_eq!(waiting(&cluster("uud", &["replicated"])), "peer a2 to come online");
        assert!(waiting(&cluster("uu", &["2+1"])).starts_with("more peers: class 2+1 needs 3"));
        let mut state = cluster("uuu", &["2+1"]);
        assert_eq!(waiting(&state), "");
        state.1[0].stats = Some(PeerStats { store_free_bytes: Some(9), ..PeerStats::default() });
        assert_eq!(waiting(&state), "free space on peer a0");
        state.0.gc_paused = true;
        assert_eq!(waiting(&state), "garbage collection to be resumed");
        state.0.targets.clear();
        assert_eq!(waiting(&state), "", "nothing is pending");
    }

    #[test]
    fn free_space_does_not_rise_while_a_machine_is_off() {
        let (_, mut members) = cluster("uuuu", &[]);
        let stats = PeerStats { store_free_bytes: Some(1 << 20), ..PeerStats::default() };
        members.iter_mut().for_each(|member| member.stats = Some(stats.clone()));
        let free = |last: &mut crate::LastSpace, members: &[PeerStatus]| {
            Capacity::assess(&Default::default(), &last.complete(members), three())
                .unwrap()
                .free_bytes
        };
        let mut last = crate::LastSpace::default();
        let before = free(&mut last, &members);
        members[1..].iter_mut().for_each(|member| member.stats = None);
        assert_eq!(free(&mut last, &members), before);
        assert_eq!(free(&mut Default::default(), &members), before, "after a restart");
    }

    #[test]
    fn the_smallest_holder_limits_the_coded_capacity() {
        let (facts, mut members) = cluster("uuu", &["2+1"]);
        (members[2].peer.capacity, members[2].peer.used) = (100 << 20, 25 << 20);
        let replicated = Capacity::assess(&Default::default(), &members, three()).unwrap();
        let capacity = replicated.with_codings(&Default::default(), &members, facts.codings());
        assert_eq!((capacity.usable_bytes, capacity.free_bytes), (100 << 20, 75 << 20));
        let coded = &capacity.coded[0];
        assert_eq!((coded.usable_bytes, coded.free_bytes), (200 << 20, 150 << 20));
        assert!(capacity.summary.contains("In class 2+1: 150"), "{}", capacity.summary);
    }
}
