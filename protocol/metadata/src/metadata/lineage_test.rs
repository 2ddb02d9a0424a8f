//! Tests of the comparison of a snapshot with histories that continue it or branch off before it.

use protocol_base::limits::REQUESTS_REMEMBERED;

use super::clock::CHECKPOINT_INTERVAL_MS;
use super::lineage::{Hold, Lineage, hold};
use super::testing::{World, member, object, put, upload};
use super::{
    Actor, Command, ControlOp, FeatureLevel, Op, Precondition, RequestId, keys, recovery_index,
};
use crate::backup::Rows;

/// One branch of a cluster's history, with request ids and a clock of its own.
#[derive(Clone)]
struct History {
    world: World,
    session: u64,
    branch: u8,
}

impl History {
    fn new() -> Self {
        let (world, session) = World::founded();
        let mut history = Self { world, session, branch: 1 };
        history.put("first");
        history
    }

    fn branch(&self) -> Self {
        let mut other = Self { branch: self.branch + 1, ..self.clone() };
        other.world.pass(1);
        other
    }

    fn run(&mut self, actor: Actor, op: Op) {
        let (index, at) = (self.world.index + 1, self.world.at);
        let request = RequestId((u128::from(self.branch) << 64 | u128::from(index)).to_be_bytes());
        self.world.apply(&Command { request, at, actor, op }).unwrap();
    }

    fn put(&mut self, key: &str) {
        let id = upload(self.session, u64::from(self.branch) * 1_000_000 + self.world.index);
        let ann = Actor::User(super::testing::user("ann"));
        self.run(ann, put(&object("docs", key), id, Precondition::default()));
    }

    /// Leaves no trace of any file, as when they were deleted long ago.
    fn forget_files(&mut self) {
        let tables = [keys::table::OBJECT, keys::table::VERSION];
        self.world.map.retain(|key, _| !tables.contains(&key[0]));
    }

    /// Continues until every request id has been replaced.
    fn run_for_long(&mut self) {
        self.world.map.retain(|key, _| key[0] != keys::table::REQUEST_SLOT);
        self.world.index += REQUESTS_REMEMBERED;
        self.put("late");
    }

    fn recover(&mut self) {
        self.world.index = recovery_index(self.world.index, self.world.at) + 1_000;
        let survivor = super::Member { raft_id: 9, ..member(1) };
        let op = ControlOp::Recover { survivor, level: FeatureLevel::LATEST };
        self.run(Actor::System, Op::Control(op));
    }

    /// Returns how many files of `copy` this history lacks.
    fn lacks(&self, copy: &Self) -> usize {
        let (rows, state) = (Rows::from_iter(copy.world.map.clone()), &self.world.map);
        let mut lineage = Lineage::default();
        lineage.extend(rows.clone());
        if lineage.is_contained_in(state).unwrap() || lineage.is_outlived_by(state).unwrap() {
            return 0;
        }
        lineage.lacking(state, lineage.shared_checkpoint(state).unwrap(), &rows).unwrap().len()
    }
}

#[test]
fn a_history_that_continues_a_copy_lacks_nothing() {
    let mut copy = History::new();
    copy.put("second");
    for then in [|_: &mut History| {}, History::recover, History::run_for_long] {
        let mut cluster = copy.branch();
        cluster.put("third");
        then(&mut cluster);
        cluster.forget_files();
        assert_eq!(cluster.lacks(&copy), 0);
    }
}

#[test]
fn a_history_that_branches_off_lacks_exactly_the_later_files() {
    let overtake = |history: &mut History| (0..9).for_each(|_| history.put("other"));
    for then in [|_: &mut History| {}, overtake, History::recover, History::run_for_long] {
        let mut copy = History::new();
        let mut cluster = copy.branch();
        copy.put("second");
        copy.world.pass(CHECKPOINT_INTERVAL_MS);
        copy.put("first");
        then(&mut cluster);
        assert_eq!(cluster.lacks(&copy), 2);
    }
}

#[test]
fn files_that_a_branch_has_deleted_are_not_newer() {
    let mut copy = History::new();
    copy.put("second");
    let mut cluster = copy.branch();
    copy.run(Actor::System, Op::OpenSession { raft_id: 1, ttl_ms: 1_000 });
    cluster.forget_files();
    assert_eq!(cluster.lacks(&copy), 0);
}

#[test]
fn only_giving_up_or_a_recovery_ends_a_hold() {
    let mut cluster = History::new();
    let admin = || Actor::User(super::UserName::admin());
    let mut pause = |actor, paused| {
        cluster.run(actor, Op::Control(ControlOp::PauseGc { paused }));
        (hold(&cluster.world.map).unwrap(), cluster.world.index)
    };
    assert_eq!(pause(admin(), true).0, Hold::None);
    assert_eq!(pause(Actor::System, true).0, Hold::Requested);
    for _ in 0..260 {
        assert_eq!(pause(admin(), false).0, Hold::Requested);
    }
    let (given_up, index) = pause(Actor::System, false);
    assert_eq!(given_up, Hold::GivenUp(index));
    pause(Actor::System, true);
    cluster.recover();
    assert_eq!(hold(&cluster.world.map), Ok(Hold::None));
}
