//! Generates random commands for the trash, and checks restores against the states that occurred.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::HISTORY_MS_MIN;
use protocol_base::{Cid, WallTime};

use super::Generator;
use super::side_tables::names;
use crate::metadata::feature;
use crate::metadata::testing::World;
use crate::metadata::trash::{self, RevertAction, Scope, TrashOp, TrashRefusal, rows};
use crate::metadata::{
    Bucket, BucketSetting, Due, FeatureLevel, ObjectName, ObjectVersion, Op, Precondition, Refusal,
    SettingOp, accounts, keys, query,
};

impl Generator {
    pub(super) fn trash_op(&mut self, world: &World) -> Op {
        let name = self.object();
        let mut numbers: Vec<u64> = world.versions(&name).iter().map(|it| it.version).collect();
        numbers.push(0);
        numbers.truncate(3);
        Op::Trash(match self.below(8) {
            0 => {
                let period = self.pick(&[None, Some(1), Some(1000), Some(5000)]);
                let setting = BucketSetting::KeepDeleted(period);
                return Op::Setting(SettingOp::Bucket { name: name.bucket, setting });
            }
            1 | 2 => TrashOp::Undelete { name, version: self.pick(&numbers) },
            3 => TrashOp::Discard { name, marker: self.pick(&numbers) },
            4 => TrashOp::ExpireHistory,
            _ => {
                let to = WallTime::from_unix_millis(world.at.as_unix_millis() - self.below(5000));
                let precondition = Precondition::default();
                match self.below(3) {
                    0 => {
                        TrashOp::Rewind { name, to, index: numbers.first().copied(), precondition }
                    }
                    _ => TrashOp::Revert { name, to, precondition },
                }
            }
        })
    }
}

/// Checks that no row of the trash table outlives what it describes.
pub(super) fn check(world: &World) {
    let section = |number: u8| {
        let all = world.map.keys();
        all.filter(move |key| key.starts_with(&[keys::table::TRASH, number]))
            .map(|key| key.to_vec())
    };
    let existing = query::buckets(&world.map, None, usize::MAX).unwrap();
    let allowed: BTreeSet<Vec<u8>> = existing.iter().map(|it| rows::bucket(&it.name)).collect();
    assert!(section(1).all(|key| allowed.contains(&key)), "a period without a bucket");
    let opened = Vec::from_iter(existing.iter().map(|it| rows::bucket_opened(&it.name)));
    assert!(section(8).all(|key| opened.contains(&key)), "an admission without a bucket");
    let groups = accounts::query::groups(&world.map).unwrap();
    let joined = Vec::from_iter(groups.iter().map(|it| rows::group_joined(&it.name)));
    assert!(section(9).all(|key| joined.contains(&key)), "an admission without a group");
    let is_latest = query::level(&world.map).unwrap() >= feature::DATA_SAFETY;
    for ObjectName { bucket, key } in names() {
        let is_timed = world.map.contains_key(&rows::deletion(&bucket, &key)[..]);
        let is_due = world.map.contains_key(&keys::due_at(&Due::Object { bucket, key })[..]);
        assert_eq!(is_timed, is_due && is_latest, "exactly the objects that are due have a time");
    }
    let expiring: BTreeSet<Vec<u8>> = section(5).map(|key| rows::expiring(&key).to_vec()).collect();
    let former_keys = world.map.keys().filter(|key| key.starts_with(&[keys::table::FILE, 9]));
    let records = [3, 4, 6, 7, 10, 11, 12, 13]
        .into_iter()
        .flat_map(section)
        .chain(former_keys.map(|key| key.to_vec()));
    assert_eq!(expiring, records.collect(), "every record expires");
}

type State = BTreeMap<ObjectName, ObjectVersion>;

fn state_of(world: &World) -> State {
    let current = |name: ObjectName| {
        query::object(&world.map, &name.bucket, &name.key).unwrap().map(|found| (name, found))
    };
    names().filter_map(current).collect()
}

fn root(state: &State, name: &ObjectName) -> Option<Cid> {
    Some(state.get(name)?.content.as_ref()?.root)
}

/// Checks the plan and each step for one time. Adds what happened to `seen`.
fn check_revert(
    world: &World,
    bucket: &Bucket,
    (to, then): (WallTime, &State),
    seen: &mut BTreeSet<&'static str>,
) {
    let mut actions = BTreeMap::new();
    let mut start = Some(String::new());
    while let Some(next) = start {
        let scope = Scope { prefix: String::new(), start: next, limit: 2 };
        let page = trash::plan(&world.map, bucket, &scope, to.into()).unwrap();
        actions.extend(page.rows.into_iter().map(|(key, step)| (key, step.action)));
        start = page.next;
    }
    let now = state_of(world);
    for name in names().filter(|name| name.bucket == bucket.name) {
        let Some(action) = actions.get(&name.key) else {
            assert_eq!(root(&now, &name), root(then, &name), "the plan omits {name:?}");
            continue;
        };
        assert_eq!(*action == RevertAction::Delete, !then.contains_key(&name), "{name:?}");
        let mut after = world.clone();
        let precondition = Precondition::default();
        let result =
            after.system(Op::Trash(TrashOp::Revert { name: name.clone(), to, precondition }));
        let number = then.get(&name).map(|old| old.version);
        let is_kept_by = |holder: &ObjectName| {
            world
                .versions(holder)
                .iter()
                .any(|it| Some(it.version) == number && it.content.is_some())
        };
        if *action == RevertAction::Lost {
            assert_eq!(result, Err(TrashRefusal::NotRetained.into()));
            assert!(!is_kept_by(&name), "{name:?} still has the version");
        } else if !matches!(result, Err(Refusal::QuotaExceeded { .. })) {
            result.unwrap();
            assert_eq!(root(&state_of(&after), &name), root(then, &name), "{name:?} at {to:?}");
        }
        seen.insert(action.name());
        if *action == RevertAction::Restore && !is_kept_by(&name) {
            seen.insert("followed");
        }
    }
}

#[test]
#[ignore = "long"]
fn a_restore_gives_the_state_of_that_time_or_reports_its_loss() {
    let mut seen = BTreeSet::new();
    for seed in 0..24 {
        let (mut world, mut generator) = Generator::start_at(seed, FeatureLevel::LATEST);
        let mut states: BTreeMap<WallTime, State> = BTreeMap::new();
        for step in 1..=400 {
            // The earliest records then expire while the later ones are still needed.
            if step == 200 && seed % 2 == 1 {
                world.pass(HISTORY_MS_MIN - 15_000);
            }
            drop(generator.step(&mut world));
            states.insert(world.at, state_of(&world));
            if step % 100 != 0 {
                continue;
            }
            for record in query::buckets(&world.map, None, 10).unwrap() {
                for (to, then) in states.iter().step_by(5) {
                    match trash::check_revertible(&world.map, &record, (*to).into(), world.at)
                        .unwrap()
                    {
                        Ok(()) => check_revert(&world, &record, (*to, then), &mut seen),
                        Err(TrashRefusal::BeforeHistory { .. }) => _ = seen.insert("too early"),
                        Err(_) => {}
                    }
                }
            }
        }
    }
    assert_eq!(seen, ["delete", "followed", "lost", "restore", "too early"].into());
}
