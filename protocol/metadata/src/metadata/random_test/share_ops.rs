//! Generates random commands for share links, and checks the invariants of their table.

use std::collections::{BTreeMap, BTreeSet};

use super::Generator;
use crate::metadata::share::query::{Index, by_secret, shares};
use crate::metadata::share::{NewShare, Scope, Share, ShareOp, ShareSecret, Volume, keys};
use crate::metadata::testing::{World, content, key};
use crate::metadata::{
    FeatureLevel, Label, ObjectName, Op, files, keys as native_keys, query, table,
};

fn all(world: &World, index: Index<'_>) -> Vec<Share> {
    shares(&world.map, index, None, usize::MAX).unwrap()
}

impl Generator {
    pub(super) fn share_op(&mut self, world: &World) -> Op {
        let existing = all(world, Index::All);
        if existing.is_empty() || self.one_in(3) {
            let name = self.object();
            let prefix = self.pick(&["a/", "a/", "", "a"]).to_owned();
            let limit = Volume { bytes: self.below(40), files: self.below(4) };
            let scope = match self.below(4) {
                0 => Scope::File(name.key),
                1 => Scope::Folder(prefix),
                _ => Scope::DropBox { prefix, limit },
            };
            return Op::Share(ShareOp::Create(Box::new(NewShare {
                secret: ShareSecret([self.pick(&[1, 2, 3, 4, 5, 6]); 16]),
                bucket: name.bucket,
                scope,
                label: Label::default(),
                ttl_ms: self.pick(&[None, Some(0), Some(500), Some(60_000)]),
                password: None,
            })));
        }
        let Share { id, bucket, scope, .. } = self.pick(&existing);
        if self.one_in(4) {
            return Op::Share(ShareOp::Revoke { id });
        }
        // The other checks know only a few keys, so a name that is taken is replaced by an invalid one.
        let is_free = world.versions(&ObjectName { bucket, key: key("a/b") }).is_empty();
        let name = if is_free && scope.key() == "a/" { "b" } else { ".." }.to_owned();
        Op::Share(ShareOp::Receive { id, name, content: content(self.upload()) })
    }
}

/// Recomputes every row of the table from the links.
pub(super) fn check(world: &World) {
    let mut expected = check_fixed(world);
    for share in all(world, Index::All) {
        let Share { id, creator, bucket, .. } = &share;
        assert!(query::user(&world.map, creator).unwrap().is_some(), "{share:?}");
        assert!(query::bucket(&world.map, bucket).unwrap().is_some(), "{share:?}");
        assert_eq!(by_secret(&world.map, &share.secret.expose()).unwrap().as_ref(), Some(&share));
        assert_eq!(share.purge_at.is_some(), share.expires.is_some(), "{share:?}");
        if let Scope::DropBox { limit, .. } = &share.scope {
            assert!(share.received.bytes <= limit.bytes && share.received.files <= limit.files);
        }
        for (row, index) in [
            (keys::user_count(creator), Index::User(creator)),
            (keys::bucket_count(bucket), Index::Bucket(bucket)),
        ] {
            let count: Option<u64> = table::get(&world.map, &row).unwrap();
            assert_eq!(count, Some(all(world, index).len() as u64), "{index:?}");
            expected.insert(row);
        }
        let indexes = [keys::shares(), keys::of_user(creator), keys::in_bucket(bucket)];
        let indexes = indexes.into_iter().chain(share.purge_at.map(keys::scheduled));
        expected.extend(indexes.map(|prefix| prefix.number(*id).end()));
        expected.insert(keys::by_secret(&share.secret.expose()));
    }
    let rows = world.map.keys().filter(|row| row[0] == native_keys::table::SHARE);
    assert_eq!(rows.map(|row| row.to_vec()).collect::<BTreeSet<_>>(), expected);
    let tenures = files::rows::tenure(&[]);
    for row in world.map.keys().filter_map(|row| row.strip_prefix(&tenures[..])) {
        assert!(world.map.contains_key(row), "a tenure outlived {row:?}");
    }
}

/// Checks the counts and versions of the fixed links, and returns the keys of their rows.
fn check_fixed(world: &World) -> BTreeSet<Vec<u8>> {
    let mut rows = BTreeSet::new();
    let mut counts: BTreeMap<Vec<u8>, Vec<u64>> = BTreeMap::new();
    for link in all(world, Index::All) {
        let Some(fixed) = link.fixed(&world.map).unwrap() else { continue };
        rows.insert(keys::fixed(link.id));
        let row = keys::fixed_count(&link.bucket);
        let count = table::get(&world.map, &row).unwrap().unwrap();
        counts.entry(row).or_default().push(count);
        if let Some(anchor) = link.anchor(&world.map, fixed).unwrap() {
            let version = link.fixed_version(&world.map).unwrap().expect("the version exists");
            assert_eq!(version.content.unwrap().root, fixed.root, "{link:?}");
            let row = keys::anchor(&link.bucket, link.scope.key(), fixed.root);
            counts.entry(row).or_default().push(anchor.links);
        }
    }
    for (row, stored) in counts {
        assert_eq!(stored[0], stored.len() as u64, "{row:?}");
        rows.insert(row);
    }
    rows
}

#[test]
fn a_fixed_link_serves_its_first_content_or_nothing_and_never_revives() {
    let mut states = BTreeSet::new();
    for seed in 0..16 {
        let (mut world, mut generator) = Generator::start_at(seed, FeatureLevel::LATEST);
        let mut first = BTreeMap::new();
        let mut ended = BTreeSet::new();
        for round in 0..200_u128 {
            let ObjectName { bucket, key: file } = generator.object();
            let current = query::object(&world.map, &bucket, &file).unwrap();
            let new = NewShare {
                secret: ShareSecret(round.to_be_bytes()),
                bucket,
                scope: Scope::File(file),
                label: Label::default(),
                ttl_ms: None,
                password: None,
            };
            if round.is_multiple_of(4)
                && let Ok(outcome) = world.user("admin", Op::Share(ShareOp::create(new, true)))
            {
                first.insert(outcome.created_id().unwrap(), current.unwrap());
            }
            let op = generator.name_op(&world);
            drop(world.system(op));
            drop(generator.step(&mut world));
            check(&world);
            for link in all(&world, Index::All) {
                let Some(first) = first.get(&link.id) else { continue };
                let has_ended = link.has_ended(&world.map).unwrap();
                assert!(has_ended || !ended.contains(&link.id), "seed {seed}: {link:?}");
                ended.extend(has_ended.then_some(link.id));
                let served = link.served_version(&world.map, &key(link.scope.key())).unwrap();
                let Some(served) = served else {
                    states.insert(if has_ended { "ended" } else { "missing" });
                    continue;
                };
                states.insert(if served.version == first.version { "same" } else { "renumbered" });
                assert_eq!(served.content.unwrap().root, first.content.as_ref().unwrap().root);
            }
        }
    }
    assert_eq!(states, BTreeSet::from(["ended", "missing", "renumbered", "same"]));
}
