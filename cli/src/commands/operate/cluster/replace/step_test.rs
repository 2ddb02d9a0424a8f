//! Tests the steps of a replacement, one by one and against a model with outages and reruns.

use cli_client::status::Snapshot;
use protocol_api::{DiskState, DiskStatus, Peer, PeerStats, PeerStatus, Safety};
use protocol_base::{Kind, Prng};

use super::step::{Replacement, Selection, Step, member};

const ATTIC: Selection<'static> = Selection { peer: "attic", with: None, disk: None };

/// Returns an online member whose zone is its name.
fn machine(id: &str, name: &str) -> PeerStatus {
    let peer = Peer {
        peer_id: id.into(),
        name: name.into(),
        zone: name.into(),
        capacity: 100,
        state: "alive".into(),
        ..Peer::default()
    };
    PeerStatus { peer, reachable: true, ..PeerStatus::default() }
}

fn cluster() -> Snapshot {
    let mut snapshot = Snapshot::default();
    snapshot.status.safety = Some(Safety::default());
    snapshot.status.health.quorum = true;
    snapshot.status.peers =
        vec![machine("old", "attic"), machine("b", "barn"), machine("c", "cellar")];
    snapshot
}

fn safety(snapshot: &mut Snapshot) -> &mut Safety {
    snapshot.status.safety.as_mut().unwrap()
}

fn start(selection: Selection<'_>, snapshot: &Snapshot) -> Replacement {
    Replacement::resume_or_start(&[], selection, snapshot).unwrap()
}

#[test]
fn the_new_machine_gets_the_zone_and_role_of_the_old_one() {
    let mut snapshot = cluster();
    for (capacity, is_witness) in [(100, false), (0, true)] {
        snapshot.status.peers[0].peer.capacity = capacity;
        let expected = Step::Join { zone: "attic".into(), is_witness };
        assert_eq!(start(ATTIC, &snapshot).step(&snapshot), expected);
    }
}

#[test]
fn the_operator_names_a_new_machine_that_is_in_another_zone() {
    let mut snapshot = cluster();
    let mut plan = start(ATTIC, &snapshot);
    snapshot.status.peers.push(machine("new", "shed"));
    assert_eq!(plan.step(&snapshot), Step::Choose(vec!["shed (new)".into()]));
    snapshot.status.peers[1].peer.capacity = 0;
    let saved = [plan];
    for (with, expected) in [
        ("shed", Ok(Step::Drain)),
        ("attic", Err(Kind::Invalid)),
        ("barn", Err(Kind::Invalid)),
        ("typo", Err(Kind::NotFound)),
    ] {
        let selection = Selection { with: Some(with), ..ATTIC };
        let resumed = Replacement::resume_or_start(&saved, selection, &snapshot);
        assert_eq!(resumed.map(|mut it| it.step(&snapshot)).map_err(|it| it.kind), expected);
    }
}

#[test]
fn a_reused_name_means_the_old_peer_and_an_id_selects_its_successor() {
    let mut snapshot = cluster();
    let saved = [start(ATTIC, &snapshot)];
    snapshot.status.peers.push(machine("new", "attic"));
    let elsewhere = Replacement::resume_or_start(&[], ATTIC, &snapshot);
    assert_eq!(elsewhere.unwrap_err().kind, Kind::Conflict);
    snapshot.status.peers.remove(0);
    for (peer, expected) in [("attic", "old"), ("old", "old"), ("new", "new")] {
        let resumed = Replacement::resume_or_start(&saved, Selection { peer, ..ATTIC }, &snapshot);
        assert_eq!(resumed.unwrap().old_id, expected);
    }
    snapshot.status.health.lost_objects = 1;
    assert_eq!(saved[0].clone().step(&snapshot), Step::DataLost);
}

#[test]
fn a_disk_is_replaced_once_it_is_gone_or_works_again() {
    let with_disk = |path: &str, state: DiskState| {
        let disk = DiskStatus { path: path.into(), state, ..DiskStatus::default() };
        let mut snapshot = cluster();
        snapshot.status.peers[0].stats =
            Some(PeerStats { disks: vec![disk], ..PeerStats::default() });
        safety(&mut snapshot).settled = true;
        snapshot
    };
    let mut working = with_disk("/a", DiskState::Online);
    let typo = Replacement::resume_or_start(&[], Selection { disk: Some("/x"), ..ATTIC }, &working);
    assert_eq!(typo.unwrap_err().kind, Kind::NotFound);
    let mut plan = start(Selection { disk: Some("/a/"), ..ATTIC }, &working);
    safety(&mut working).single_copies = true;
    assert!(matches!(plan.step(&working), Step::Wait(_)));
    safety(&mut working).single_copies = false;
    let restarting = cluster();
    for snapshot in [&working, &restarting, &working] {
        assert_eq!(plan.step(snapshot), Step::SwapDisk("/a/".into()));
    }
    assert_eq!(plan.step(&with_disk("/b", DiskState::Online)), Step::Done);
    assert_eq!(plan.step(&with_disk("/a", DiskState::Failed)), Step::SwapDisk("/a/".into()));
    assert_eq!(plan.step(&working), Step::Done);
    assert_eq!(plan.disk_in_use(&working), Some("/a/"));
    assert_eq!(plan.disk_in_use(&with_disk("/a/shoal", DiskState::Online)), Some("/a/"));
    assert_eq!(plan.disk_in_use(&with_disk("/b", DiskState::Online)), None);

    // A disk that is still online is swapped for one at the same path while the peer is off.
    let with_id = |id: &str| {
        let mut snapshot = with_disk("/a", DiskState::Online);
        snapshot.status.peers[0].stats.as_mut().unwrap().disks[0].id = Some(id.into());
        snapshot
    };
    let mut plan = start(Selection { disk: Some("/a"), ..ATTIC }, &with_id("old"));
    for snapshot in [&restarting, &with_id("old")] {
        assert_eq!(plan.step(snapshot), Step::SwapDisk("/a".into()));
    }
    assert_eq!(plan.step(&with_id("new")), Step::Done);
}

/// Draws each member's liveness and the cluster's health. In calm times, only the old peer fails.
fn disturb(snapshot: &mut Snapshot, random: &mut Prng, is_calm: bool) {
    snapshot.status.health.quorum = is_calm || random.chance(4, 5);
    safety(snapshot).settled = is_calm || random.chance(1, 4);
    safety(snapshot).single_copies = !is_calm && random.chance(1, 4);
    for member in &mut snapshot.status.peers {
        let is_stable = is_calm && member.peer.peer_id != "old";
        let states = ["alive", "alive", "alive", "suspect", "dead"];
        let state = if is_stable { "alive" } else { states[random.index(states.len()).unwrap()] };
        member.peer.state = state.into();
        // Failure detection lags behind the latest request.
        let lags = !is_stable && random.chance(1, 5);
        member.reachable = (state == "alive") != lags;
    }
}

#[test]
fn outages_and_reruns_remove_only_the_old_peer_and_only_after_the_join() {
    for seed in 0..300 {
        let mut random = Prng::new(seed);
        let mut snapshot = cluster();
        let mut plan = start(ATTIC, &snapshot);
        let mut step = Step::Repair;
        for round in 0..150 {
            disturb(&mut snapshot, &mut random, round >= 50);
            if random.chance(1, 3) {
                plan = Replacement::resume_or_start(&[plan], ATTIC, &snapshot).unwrap();
            }
            step = plan.step(&snapshot);
            assert!(plan.old_id == "old" && is_allowed(&step, &snapshot), "seed {seed}: {step:?}");
            // The request was lost, or the operator has not acted yet.
            if random.chance(1, 2) {
                continue;
            }
            let peers = &mut snapshot.status.peers;
            if matches!(step, Step::Join { .. }) {
                peers.push(machine("new", "attic"));
                peers.push(machine("unrelated", "shed"));
            } else if step == Step::Drain {
                peers[0].peer.drained = true;
            } else if matches!(step, Step::RemoveDrained | Step::RemoveOffline) {
                peers.retain(|member| member.peer.peer_id != plan.old_id);
            }
        }
        assert_eq!(step, Step::Done, "seed {seed}");
    }
}

fn is_allowed(step: &Step, snapshot: &Snapshot) -> bool {
    let old = member(snapshot, "old");
    let new = member(snapshot, "new");
    let may_act = snapshot.status.health.quorum && new.is_some_and(|it| it.reachable);
    let safety = snapshot.status.safety.as_ref().unwrap();
    match step {
        Step::Join { .. } => new.is_none(),
        Step::Drain => may_act && old.is_some_and(|it| it.reachable),
        Step::RemoveDrained => may_act && old.is_some_and(|it| it.peer.drained),
        Step::RemoveOffline => {
            may_act && old.is_some_and(|it| !it.reachable && it.peer.state == "dead")
        }
        Step::Done => old.is_none() && safety.settled && !safety.single_copies,
        Step::Wait(_) | Step::Repair => true,
        Step::Choose(_) | Step::SwapDisk(_) | Step::DataLost => false,
    }
}
