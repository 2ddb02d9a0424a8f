//! Generates random commands for path grants and homes, and checks the invariants of their tables.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::side_tables::names;
use super::{BUCKETS, Generator};
use crate::metadata::accounts::AccountOp;
use crate::metadata::accounts::handover::Holding;
use crate::metadata::path_grant::key_set::KeySet;
use crate::metadata::path_grant::query::{below, path_of};
use crate::metadata::path_grant::rows::{self, GrantPair, PairCounts};
use crate::metadata::path_grant::{PathGrant, PathGrantOp, Recipient};
use crate::metadata::testing::{World, bucket, key};
use crate::metadata::{
    Access, BucketName, FeatureLevel, ObjectName, Op, SettingOp, accounts, home, keys, query, table,
};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

fn all(world: &World) -> Vec<PathGrant> {
    BUCKETS.into_iter().flat_map(|name| below(&world.map, &bucket(name), "").unwrap()).collect()
}

impl Generator {
    pub(super) fn path_grant_op(&mut self, world: &World) -> Op {
        let existing = all(world);
        let bucket = self.object().bucket;
        let key = key(self.pick(&["a", "a/", "a/b", "c"]));
        Op::from(match self.below(15) {
            0 => return Op::Setting(SettingOp::CreateHome),
            1 if !existing.is_empty() => PathGrantOp::Revoke { id: self.pick(&existing).id },
            3 if !existing.is_empty() => {
                PathGrantOp::Hide { id: self.pick(&existing).id, is_hidden: self.one_in(2) }
            }
            4 => {
                let pins = query::pins(&world.map, None, 8).unwrap();
                let pins = Holding::Pins(pins.iter().map(|pin| pin.root).collect());
                let holding = self.pick(&[pins, Holding::Bucket(bucket)]);
                return AccountOp::HandOver {
                    user: self.user_name(),
                    to: self.user_name(),
                    holding,
                }
                .into();
            }
            2 => {
                let to = self.pick(&[None, Some("c/"), Some("")]).map(str::to_owned);
                PathGrantOp::Follow { bucket, from: key, to }
            }
            _ => {
                let groups = accounts::query::groups(&world.map).unwrap();
                let recipient = match groups.is_empty() || self.one_in(2) {
                    true => Recipient::User(self.user_name()),
                    false => Recipient::Group(self.pick(&groups).name),
                };
                let access =
                    self.pick(&[Access::Read, Access::Write, Access::Write, Access::Manage]);
                PathGrantOp::Set { bucket, key, recipient, access }
            }
        })
    }
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    table::bytes(&[], value).unwrap().to_vec()
}

fn stored(world: &World, letter: u8) -> Rows {
    let rows = world.map.iter().filter(|(row, _)| row[0] == letter);
    rows.map(|(row, value)| (row.to_vec(), value.to_vec())).collect()
}

/// Recomputes every row of the table from the grants.
pub(super) fn check(world: &World) {
    let grants = all(world);
    let mut expected = Rows::new();
    let mut counts: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    let mut pairs: BTreeMap<Vec<u8>, PairCounts> = BTreeMap::new();
    let mut sets: BTreeMap<Vec<u8>, BTreeMap<&str, Access>> = BTreeMap::new();
    let mut path_by_origin = BTreeMap::new();
    let mut distinct = BTreeSet::new();
    for grant in &grants {
        let PathGrant { id, bucket, key, recipient, giver, name, .. } = grant;
        check_references(world, grant);
        assert!(distinct.insert((bucket, key, recipient)), "{grant:?}");
        assert_eq!(expected.insert(rows::named(recipient, name), encoded(id)), None, "{grant:?}");
        let path = path_of(&world.map, grant).unwrap();
        if let Some(successor) = &path.departure.successor {
            expected.insert(rows::predecessor(bucket, successor), encoded(&key.as_str()));
        }
        expected.insert(rows::grant(*id), encoded(grant));
        expected.extend(grant.history_start.map(|it| (rows::history_start(*id), encoded(&it))));
        expected.extend(grant.inherited_origin.map(|origin| (rows::origin(*id), encoded(&origin))));
        assert_eq!(*path_by_origin.entry(grant.origin()).or_insert((bucket, key)), (bucket, key));
        expected.insert(rows::path(bucket, key.as_str()), encoded(&path));
        expected.insert(rows::given_by(giver).number(*id).end(), Vec::new());
        for row in
            [rows::bucket_count(bucket), rows::giver_count(giver), rows::recipient_count(recipient)]
        {
            *counts.entry(row).or_default() += 1;
        }
        let pair = GrantPair::of(grant);
        if path.absence.is_none() {
            sets.entry(rows::key_set(bucket, &pair))
                .or_default()
                .insert(key.as_str(), grant.access);
        }
        *pairs
            .entry(rows::pairs(bucket, recipient.user()))
            .or_default()
            .entry(pair)
            .or_default() += 1;
    }
    expected.extend(counts.into_iter().map(|(row, count)| (row, encoded(&count))));
    expected.extend(pairs.into_iter().map(|(row, pairs)| (row, encoded(&pairs))));
    expected.extend(sets.into_iter().map(|(row, keys)| (row, KeySet::encode(&keys))));
    // These rows can outlast the grants, but not their version or user.
    let mut found = stored(world, keys::table::PATH_GRANT);
    for name in names() {
        for version in world.versions(&name) {
            found.remove(&rows::audience(&name.bucket, &name.key, version.version));
        }
    }
    for user in query::users(&world.map, None, usize::MAX).unwrap() {
        found.remove(&rows::hidden_by(&user.name));
    }
    assert_eq!(found, expected);
    check_homes(world);
}

fn check_references(world: &World, grant: &PathGrant) {
    let map = &world.map;
    let has_recipient = match &grant.recipient {
        Recipient::User(user) => query::user(map, user).unwrap().is_some(),
        Recipient::Group(group) => accounts::query::group(map, group).unwrap().is_some(),
    };
    assert!(has_recipient && query::user(map, &grant.giver).unwrap().is_some(), "{grant:?}");
    assert!(query::bucket(map, &grant.bucket).unwrap().is_some(), "{grant:?}");
    let exists = names().any(|ObjectName { bucket, key }| {
        let is_below = grant.is_folder() && key.as_str().starts_with(grant.key.as_str());
        bucket == grant.bucket
            && (is_below || key == grant.key)
            && query::object(map, &bucket, &key).unwrap().is_some()
    });
    let is_enabled = path_of(map, grant).unwrap().absence.is_none();
    assert!(is_enabled == exists || (is_enabled && grant.is_folder()), "{grant:?}");
}

/// The random commands name no other buckets than [`BUCKETS`], so all others are homes.
fn check_homes(world: &World) {
    let is_home = |name: &BucketName| !BUCKETS.contains(&name.as_str());
    let mut private = query::buckets(&world.map, None, usize::MAX).unwrap();
    private.retain(|it| is_home(&it.name) || home::is_private(&world.map, &it.name).unwrap());
    let mut expected = Rows::new();
    for bucket in &private {
        if is_home(&bucket.name) {
            expected.insert(home::home_key(&bucket.owner), encoded(&bucket.name));
        }
        expected.insert(home::private_key(&bucket.name), Vec::new());
        expected.insert(home::PRIVATE_COUNT_KEY.to_vec(), encoded(&private.len()));
    }
    // The record that an owner opened a bucket ends with the bucket.
    for bucket in query::buckets(&world.map, None, usize::MAX).unwrap() {
        let key = home::opened_key(&bucket.name);
        if world.map.contains_key(key.as_slice()) {
            expected.insert(key, Vec::new());
        }
    }
    assert_eq!(stored(world, keys::table::HOME), expected);
}

#[test]
fn the_tables_stay_consistent_while_most_files_are_shared() {
    let mut states = BTreeSet::new();
    for seed in 0..16 {
        let (mut world, mut generator) = Generator::start_at(seed, FeatureLevel::LATEST);
        for _ in 0..300 {
            let op = generator.path_grant_op(&world);
            drop(world.user(generator.pick(&["admin", "ann", "bob"]), op));
            let op = generator.name_op(&world);
            drop(world.system(op));
            drop(generator.step(&mut world));
            check(&world);
            states.extend(all(&world).iter().map(|grant| grant.state(&world.map).unwrap().name()));
        }
    }
    assert!(states.contains("active") && states.contains("missing"), "{states:?}");
}
