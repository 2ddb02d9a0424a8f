//! Reports how much data the cluster can store with its replication factor and zones.

use std::collections::BTreeMap;

use protocol_base::byte_count::format as bytes;
use protocol_base::erasure::Coding;
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::placement::{Fit, Width, fit};
use protocol_base::topology::ReplicaCount;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::class_status::stores;
use super::health::list;
use super::{Attendance, PeerStatus, Status};

/// Space that may not hold one more block counts as none.
const SPACE_BYTES_MIN: u64 = BLOCK_BYTES_MAX as u64;

/// Peers are named as a limit if less than this percentage of the raw space is usable.
const BALANCED_PERCENT: u128 = 90;

/// Whether new data fits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CapacityState {
    /// New data gets all its replicas.
    #[default]
    Available,
    /// Uploads succeed, but with fewer replicas or in fewer zones than configured.
    Reduced,
    /// Uploads fail.
    Full,
}

/// An estimate of the cluster's space. Except for `raw_bytes`, sizes count each block once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Capacity {
    /// Whether new data fits.
    pub state: CapacityState,
    /// The figures in one sentence, for display.
    pub summary: String,
    /// Replicas in force: the replication factor, or the number of storage peers if that is lower.
    pub replicas: u64,
    /// The sum of all storage peers' space.
    pub raw_bytes: u64,
    /// Data that fits with all its replicas, spread across zones.
    pub usable_bytes: u64,
    /// The part of `usable_bytes` that is free.
    pub free_bytes: u64,
    /// Data that can be uploaded before a write quorum has no space.
    pub writable_bytes: u64,
    /// Names of the peers that are full, or so small that others cannot be filled.
    pub limited_by: Vec<String>,
    /// The same space in each coded class in use. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coded: Vec<CodedCapacity>,
}

/// How much data would fit if all of it were large files in one coded class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CodedCapacity {
    /// `K+M`.
    pub class: String,
    /// Data that fits with all its fragments, spread across zones.
    pub usable_bytes: u64,
    /// The part of `usable_bytes` that is free.
    pub free_bytes: u64,
}

/// The used and the free bytes that each member last reported, by peer id.
#[derive(Debug, Default)]
pub struct LastSpace(BTreeMap<String, (Option<u64>, u64)>);

impl LastSpace {
    /// Returns the members with a figure for each, because a capacity says nothing of other data on
    /// the same disk. One that has never reported gets no more than the fullest of the others.
    pub fn complete(&mut self, members: &[PeerStatus]) -> Vec<PeerStatus> {
        let figure = |PeerStatus { peer, stats, .. }: &PeerStatus| {
            let reported =
                stats.as_ref().and_then(|it| Some((it.store_used_bytes, it.store_free_bytes?)));
            let known = reported.or_else(|| self.0.get(&peer.peer_id).copied());
            Some((peer.peer_id.clone(), known.filter(|_| stores(peer))?))
        };
        self.0 = members.iter().filter_map(figure).collect();
        let least = self.0.values().map(|(_, free)| *free).min().unwrap_or(u64::MAX);
        let mut members = members.to_vec();
        for member in &mut members {
            let unknown = (None, free_space(member).min(least));
            let (used, free) = self.0.get(&member.peer.peer_id).copied().unwrap_or(unknown);
            let stats = member.stats.get_or_insert_default();
            (stats.store_used_bytes, stats.store_free_bytes) = (used, Some(free));
        }
        members
    }
}

impl Capacity {
    /// Assesses a cluster that keeps `copies` replicas. Returns `None` if it has too few storage
    /// peers for a write.
    #[must_use]
    pub fn assess(
        attendance: &Attendance,
        members: &[PeerStatus],
        copies: ReplicaCount,
    ) -> Option<Self> {
        let members: Vec<&PeerStatus> = members.iter().filter(|it| stores(&it.peer)).collect();
        let replicas = copies.get().min(members.len());
        let quorum = copies.write_quorum();
        if members.len() < quorum {
            return None;
        }
        let zoned = |space: fn(&PeerStatus) -> u64| -> Vec<(u64, &str)> {
            members.iter().map(|member| (space(member), member.peer.zone.as_str())).collect()
        };
        let total = zoned(total_space);
        let free = zoned(free_space);
        let usable = fit_on(attendance, &members, total_space, Width::of_replicas(replicas));
        let free_bytes =
            fit_on(attendance, &members, free_space, Width::of_replicas(replicas)).bytes;
        // Uploads fall back to any zone. If too few peers are online, space is not the obstacle.
        let has_writers = members.iter().filter(|member| member.peer.is_online()).count() >= quorum;
        let writers = members.iter().filter(|member| member.peer.is_online() || !has_writers);
        let writers: Vec<_> = writers.map(|member| (free_space(member), "")).collect();
        let writable_bytes = fit(&writers, quorum).bytes;
        let state = match (writable_bytes, free_bytes) {
            (..SPACE_BYTES_MIN, _) => CapacityState::Full,
            (_, ..SPACE_BYTES_MIN) => CapacityState::Reduced,
            _ => CapacityState::Available,
        };
        let raw: u128 = total.iter().map(|(space, _)| u128::from(*space)).sum();
        let limiting = if state != CapacityState::Available {
            (0..free.len()).filter(|at| free[*at].0 < SPACE_BYTES_MIN).collect()
        } else if u128::from(usable.bytes) * replicas as u128 * 100 < raw * BALANCED_PERCENT {
            usable.bottlenecks
        } else {
            Vec::new()
        };
        let capacity = Self {
            state,
            summary: String::new(),
            replicas: replicas as u64,
            raw_bytes: u64::try_from(raw).unwrap_or(u64::MAX),
            usable_bytes: usable.bytes,
            free_bytes,
            writable_bytes,
            limited_by: limiting.into_iter().map(|at| members[at].peer.name.clone()).collect(),
            coded: Vec::new(),
        };
        Some(Self { summary: capacity.describe(), ..capacity })
    }

    /// Adds the space in coded classes. The state stays, because uploads are always replicated.
    #[must_use]
    pub fn with_codings(
        mut self,
        attendance: &Attendance,
        members: &[PeerStatus],
        codings: &[Coding],
    ) -> Self {
        let members: Vec<&PeerStatus> = members.iter().filter(|it| stores(&it.peer)).collect();
        for coding in codings {
            let fitting = |space: fn(&PeerStatus) -> u64| {
                let fit = fit_on(attendance, &members, space, Width::of_coding(*coding));
                fit.bytes.saturating_mul(coding.needed() as u64)
            };
            let usable_bytes = fitting(total_space);
            let free_bytes = fitting(free_space);
            if self.state == CapacityState::Available {
                let free = bytes(free_bytes);
                let usable = bytes(usable_bytes);
                self.summary += &format!(" In class {coding}: {free} of {usable}.");
            }
            self.coded.push(CodedCapacity { class: coding.to_string(), usable_bytes, free_bytes });
        }
        self
    }

    /// Explains why the stored data would not fit on the other peers if the peer `leaving` gave up its
    /// blocks. Returns `None` if it would fit, or if that peer is draining already.
    ///
    /// Peers do not report their bytes by class, so the data must fit in each class that is in use.
    #[must_use]
    pub fn shortage_without(status: &Status, leaving: &str) -> Option<String> {
        let holders = || status.peers.iter().filter(|member| stores(&member.peer));
        let name = &holders().find(|member| member.peer.peer_id == leaving)?.peer.name;
        let staying: Vec<_> = holders().filter(|member| member.peer.peer_id != leaving).collect();
        let total = holders().map(stored_bytes).fold(0, u64::saturating_add);
        let replicas = usize::try_from(status.replicas).ok()?.clamp(1, staying.len() + 1);
        // Just after a join, not every replica exists yet. No peer holds more than one.
        let replica_bytes = holders().map(stored_bytes).fold(total / replicas as u64, u64::max);
        let mut layouts = vec![(Width::of_replicas(replicas.min(staying.len())), replica_bytes)];
        let codings = Coding::all()
            .filter(|coding| status.classes.coded.iter().any(|it| it.class == coding.to_string()));
        layouts.extend(
            codings.map(|coding| (Width::of_coding(coding), total / coding.holders() as u64)),
        );
        // Too few peers are not a lack of space.
        layouts.retain(|(width, _)| (1..=staying.len()).contains(&width.holders));
        layouts.into_iter().find_map(|(width, needed)| {
        let room = fit_on(&status.attendance, &staying, total_space, width);
        let limits = room.bottlenecks.iter().map(|at| staying[*at].peer.name.clone());
        (room.bytes < needed).then(|| {
            format!(
                "without {name}, the cluster has too little space: it needs {} but could use only {}, limited by {}",
                bytes(needed.saturating_mul(width.holders as u64)),
                bytes(room.bytes.saturating_mul(width.holders as u64)),
                list(limits.collect(), "and")
            )
        })
    })
    }

    fn describe(&self) -> String {
        let free = bytes(self.free_bytes);
        let usable = bytes(self.usable_bytes);
        let peers = list(self.limited_by.clone(), "and");
        let (limit, cause) = match self.limited_by.len() {
            0 => (String::new(), "too little space is left".to_owned()),
            _ => (format!(", limited by {peers}"), format!("no space is left on {peers}")),
        };
        let replicas = match self.replicas {
            1 => "1 replica".to_owned(),
            count => format!("{count} replicas"),
        };
        match self.state {
            CapacityState::Available => {
                format!("Usable space: {free} of {usable} free with {replicas}{limit}.")
            }
            CapacityState::Reduced => format!(
                "Low on space: {cause}, so new data gets fewer replicas or zones. {usable} fits \
                 with {replicas}, and uploads fail after another {}.",
                bytes(self.writable_bytes)
            ),
            CapacityState::Full => {
                format!("Full: {cause}, so uploads fail. {usable} fits with {replicas}.")
            }
        }
    }
}

/// Returns what fits on `members`. The always-on members must fit their part
/// by themselves, however much space the part-time ones have.
fn fit_on(
    attendance: &Attendance,
    members: &[&PeerStatus],
    space: fn(&PeerStatus) -> u64,
    width: Width,
) -> Fit {
    let spaces = |indexes: &[usize]| -> Vec<(u64, &str)> {
        indexes.iter().map(|at| (space(members[*at]), members[*at].peer.zone.as_str())).collect()
    };
    let mut indexes: Vec<usize> = (0..members.len()).collect();
    let overall = fit(&spaces(&indexes), width.holders);
    indexes.retain(|at| !attendance.of(&members[*at].peer).part_time);
    let part_time = attendance.most_on_part_time(members.iter().map(|it| &it.peer), width);
    if indexes.len() == members.len() || part_time >= width.holders {
        return overall;
    }
    let Fit { bytes, bottlenecks } = fit(&spaces(&indexes), width.holders - part_time);
    let bottlenecks = bottlenecks.into_iter().map(|at| indexes[at]).collect();
    if bytes < overall.bytes { Fit { bytes, bottlenecks } } else { overall }
}

/// Prefers the peer's own figure, which leaves out the garbage in its segments.
fn stored_bytes(member: &PeerStatus) -> u64 {
    member.stats.as_ref().and_then(|stats| stats.stored_bytes).unwrap_or(member.peer.used)
}

/// Prefers the peer's own figure, which covers its `capacity` setting and its file system.
fn free_space(member: &PeerStatus) -> u64 {
    let reported = member.stats.as_ref().and_then(|stats| stats.store_free_bytes);
    reported.unwrap_or(member.peer.capacity.saturating_sub(member.peer.used))
}

fn total_space(member: &PeerStatus) -> u64 {
    // The gossiped usage is seconds older than the reported free space.
    let reported = member.stats.as_ref().and_then(|stats| stats.store_used_bytes);
    reported.unwrap_or(member.peer.used).saturating_add(free_space(member))
}

#[cfg(test)]
mod tests {
    use super::CapacityState::{Available, Full, Reduced};
    use super::{Capacity, PeerStatus, ReplicaCount};
    use crate::{ClassStatus, CodedClass, Peer, PeerStats, Status};

    const MIB: u64 = 1 << 20;

    /// Peers `a`, `b` and `c` with these capacities and used space, in MiB.
    fn cluster(sizes: [(u64, u64); 3]) -> Vec<PeerStatus> {
        let member = |(name, (capacity, used)): (&str, (u64, u64))| {
            let name = name.to_owned();
            let state = "alive".to_owned();
            let capacity = capacity * MIB;
            let used = used * MIB;
            let peer = Peer { name, state, capacity, used, ..Peer::default() };
            PeerStatus { peer, ..PeerStatus::default() }
        };
        ["a", "b", "c"].into_iter().zip(sizes).map(member).collect()
    }

    fn assess(members: &[PeerStatus]) -> Capacity {
        Capacity::assess(&Default::default(), members, ReplicaCount::new(3).unwrap()).unwrap()
    }

    #[test]
    fn an_uneven_cluster_loses_replicas_before_it_is_full() {
        let empty = assess(&cluster([(4000, 0), (100, 0), (30, 0)]));
        assert_eq!((empty.state, empty.usable_bytes), (Available, 30 * MIB));
        assert!(empty.summary.ends_with("with 3 replicas, limited by c."), "{}", empty.summary);
        let reduced = assess(&cluster([(4000, 50), (100, 50), (30, 30)]));
        assert_eq!((reduced.state, reduced.writable_bytes), (Reduced, 50 * MIB));
        let full = assess(&cluster([(4000, 99), (100, 99), (30, 30)]));
        assert_eq!((full.state, full.limited_by), (Full, vec!["b".to_owned(), "c".to_owned()]));
    }

    #[test]
    fn a_peer_may_leave_only_if_the_others_can_hold_the_data() {
        let shortage = |mut peers: Vec<PeerStatus>, replicas, classes: &ClassStatus| {
            peers[0].peer.peer_id = "old".into();
            Capacity::shortage_without(
                &Status { peers, replicas, classes: classes.clone(), ..Status::default() },
                "old",
            )
        };
        let replicated = ClassStatus::default();
        for (replicas, new, fits) in [(3, 23, false), (3, 24, true), (2, 23, false), (1, 1, true)] {
            let found = shortage(cluster([(100, 24), (100, 24), (new, 0)]), replicas, &replicated);
            assert_eq!(found.is_none(), fits, "{replicas} replicas, {new} MiB: {found:?}");
            assert!(found.is_none_or(|it| it.ends_with("limited by c")));
        }
        let mut draining = cluster([(100, 24), (100, 24), (1, 0)]);
        draining[0].peer.state = "draining".into();
        assert_eq!(shortage(draining, 3, &replicated), None);

        let mut four = cluster([(100, 24); 3]);
        four.extend(cluster([(10, 0); 3]).pop());
        let coded = vec![CodedClass { class: "2+1".into(), ..CodedClass::default() }];
        assert_eq!(shortage(four.clone(), 2, &replicated), None);
        assert!(shortage(four, 2, &ClassStatus { coded, ..replicated }).is_some());
    }

    #[test]
    fn the_always_on_peers_limit_the_space() {
        let mut members = cluster([(100, 0); 3]);
        let mut attendance = crate::Attendance::default();
        for mut desktop in cluster([(900, 0); 3]) {
            desktop.peer.peer_id = format!("desktop-{}", desktop.peer.name);
            attendance.0.entry(desktop.peer.peer_id.clone()).or_default().part_time = true;
            members.push(desktop);
        }
        let capacity = Capacity::assess(&attendance, &members, ReplicaCount::new(3).unwrap());
        assert_eq!(capacity.unwrap().usable_bytes, 150 * MIB);
    }

    #[test]
    fn a_balanced_cluster_names_no_peer() {
        assert!(assess(&cluster([(100, 0), (101, 0), (102, 0)])).limited_by.is_empty());
    }

    #[test]
    fn the_space_that_a_peer_reports_overrides_its_weight() {
        let mut members = cluster([(100, 10); 3]);
        members[1].stats =
            Some(PeerStats { store_free_bytes: Some(5 * MIB), ..PeerStats::default() });
        let capacity = assess(&members);
        assert_eq!((capacity.usable_bytes, capacity.free_bytes), (15 * MIB, 5 * MIB));
        assert_eq!(capacity.limited_by, ["b"]);
        members[1].stats.as_mut().unwrap().store_used_bytes = Some(20 * MIB);
        assert_eq!(assess(&members).usable_bytes, 25 * MIB);
    }

    #[test]
    fn offline_peers_take_no_writes_but_do_not_make_a_cluster_full() {
        let mut members = cluster([(100, 30), (100, 30), (30, 30)]);
        members[0].peer.state = "dead".to_owned();
        assert_eq!(assess(&members).state, Full);
        let mut members = cluster([(100, 0); 3]);
        members[..2].iter_mut().for_each(|member| member.peer.state = "dead".to_owned());
        assert_eq!(assess(&members).state, Available);
    }
}
