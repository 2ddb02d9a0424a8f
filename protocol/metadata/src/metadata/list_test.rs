//! Compares paginated listings with a naive filter over all keys.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;

use super::command::Op;
use super::precondition::Precondition;
use super::query::{self, HistoryBytes, HistoryCount, ListQuery, list};
use super::testing::{World, bucket, content, object, put, upload, user};
use super::{Source, SourceError};

/// Returns a cluster with `keys` in `docs`, written alternately by `ann` and `admin`.
fn world(keys: &BTreeSet<String>) -> World {
    let (mut world, session) = World::founded();
    // Buckets whose names share a prefix with `docs` must not leak into its listing.
    for name in ["docs-a", "docs.b", "doc"] {
        world.user("ann", Op::CreateBucket { name: bucket(name) }).unwrap();
        let id = upload(session, 1_000_000);
        world.user("ann", put(&object(name, "a/elsewhere"), id, Precondition::default())).unwrap();
    }
    for (number, key) in (0..).zip(keys) {
        let writer = ["ann", "admin"][usize::try_from(number % 2).unwrap()];
        let op = put(&object("docs", key), upload(session, number), Precondition::default());
        world.user(writer, op).unwrap();
    }
    world
}

/// A source that counts calls and scanned rows.
struct CountingSource<'a> {
    base: &'a BTreeMap<Bytes, Bytes>,
    rows: Cell<usize>,
    calls: Cell<usize>,
}

impl Source for CountingSource<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        self.calls.set(self.calls.get() + 1);
        Source::get(self.base, key)
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        let rows = self.base.scan(from, until, limit)?;
        self.calls.set(self.calls.get() + 1);
        self.rows.set(self.rows.get() + rows.len());
        Ok(rows)
    }
}

/// Computes the expected keys and common prefixes of a whole listing.
fn expected_listing(keys: &BTreeSet<String>, query: &ListQuery) -> (Vec<String>, Vec<String>) {
    let mut objects = Vec::new();
    let mut prefixes = BTreeSet::new();
    for (number, key) in keys.iter().enumerate() {
        let writer = ["ann", "admin"][number % 2];
        let is_owned = query.owner.as_ref().is_none_or(|owner| owner.as_str() == writer);
        let Some(rest) = key.strip_prefix(&query.prefix) else { continue };
        if !is_owned {
            continue;
        }
        let delimiter = query.delimiter.as_deref().filter(|text| !text.is_empty());
        match delimiter.and_then(|text| rest.find(text).map(|at| at + text.len())) {
            Some(end) => drop(prefixes.insert(key[..query.prefix.len() + end].to_owned())),
            None => objects.push(key.clone()),
        }
    }
    (objects, prefixes.into_iter().collect())
}

fn key() -> impl Strategy<Value = String> {
    "[ab/-]{1,5}"
}

proptest! {
    #[test]
    fn paginated_listing_matches_the_model(
        keys in prop::collection::btree_set(key(), 0..60),
        prefix in "[ab/-]{0,3}",
        delimiter in prop::option::of(prop::sample::select(vec!["/", "-", "b/", "", "\u{10FFFF}"])),
        owner in prop::option::of(prop::sample::select(vec!["ann", "admin", "bob"])),
        limit in 1..7usize,
    ) {
        let world = world(&keys);
        let delimiter = delimiter.map(str::to_owned);
        let owner = owner.map(user);
        let mut query = ListQuery { prefix, delimiter, after: None, owner, limit };
        let expected = expected_listing(&keys, &query);
let mut objects = Vec::new();
let mut prefixes = Vec::new();
        loop {
            let source = CountingSource { base: &world.map, rows: Cell::new(0), calls: Cell::new(0) };
            let page = list(&source, &bucket("docs"), &query).unwrap();
            let rows = page.objects.len() + page.prefixes.len();
            prop_assert!(rows <= limit);
            // The cost is proportional to the page, however many keys it skips.
            prop_assert!(source.rows.get() <= 4 * rows + 4, "{} rows", source.rows.get());
            prop_assert!(source.calls.get() <= 2 * rows + 4, "{} calls", source.calls.get());
            objects.extend(page.objects.iter().map(|row| row.name.key.as_str().to_owned()));
            prefixes.extend(page.prefixes);
            for row in &page.objects {
                let found = query::object(&world.map, &row.name.bucket, &row.name.key).unwrap();
                prop_assert_eq!(Some(&row.object), found.as_ref());
            }
            let Some(next) = page.next else { break };
            prop_assert_eq!(rows, limit, "only the last page is short");
            prop_assert!(query.after.as_ref() < Some(&next), "the cursor advances");
            query.after = Some(next);
        }
        prop_assert_eq!((objects, prefixes), expected);
    }

    #[test]
    fn a_listing_resumes_after_any_string(
        keys in prop::collection::btree_set(key(), 0..40), after in "[ab/-]{0,5}",
    ) {
        let world = world(&keys);
        let query = ListQuery { after: Some(after.clone()), ..ListQuery::default() };
        let page = list(&world.map, &bucket("docs"), &query).unwrap();
        let found: Vec<_> = page.objects.iter().map(|row| row.name.key.as_str()).collect();
        let expected: Vec<_> = keys.iter().filter(|key| **key > after).collect();
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn a_common_prefix_is_skipped_with_one_seek() {
    let keys: BTreeSet<String> =
        (0..3000).map(|n| format!("dir/{n:05}")).chain(["z".to_owned()]).collect();
    let world = world(&keys);
    let source = CountingSource { base: &world.map, rows: Cell::new(0), calls: Cell::new(0) };
    let query = ListQuery { delimiter: Some("/".to_owned()), ..ListQuery::default() };
    let page = list(&source, &bucket("docs"), &query).unwrap();
    assert_eq!((page.prefixes, page.objects.len(), page.next), (vec!["dir/".to_owned()], 1, None));
    assert!(source.rows.get() <= 8, "{}", source.rows.get());
}

#[test]
fn owner_and_bucket_listings_paginate() {
    let keys: BTreeSet<String> = (0..25).map(|n| format!("k{n:02}")).collect();
    let world = world(&keys);
    let mut after = None;
    let mut found = Vec::new();
    loop {
        let page = query::owned(&world.map, &user("ann"), after.as_ref(), 4).unwrap();
        let Some(last) = page.last() else { break };
        after = Some(last.name.clone());
        found.extend(page.into_iter().map(|row| row.name));
    }
    // 13 of `docs`, and one of each other bucket.
    assert_eq!(found.len(), 16);
    assert!(found.is_sorted());
    let mut names = Vec::new();
    let mut last = None;
    loop {
        let page = query::buckets(&world.map, last.as_ref(), 2).unwrap();
        names.extend(page.iter().map(|bucket| bucket.name.as_str().to_owned()));
        let Some(bucket) = page.last() else { break };
        last = Some(bucket.name.clone());
    }
    assert_eq!(names, ["doc", "docs", "docs-a", "docs.b"]);
}

#[test]
fn history_is_counted_in_bounded_pages() {
    let (mut world, session) = World::founded();
    world.user("ann", Op::CreateBucket { name: bucket("plain") }).unwrap();
    let write = |world: &mut World, bucket: &str, key: &str, number: u64| {
        let op = put(&object(bucket, key), upload(session, number), Precondition::default());
        world.user("ann", op).unwrap();
        content(upload(session, number)).size
    };
    write(&mut world, "plain", "file", 5000);
    let mut expected = HistoryBytes::default();
    // With three or four rows each, some objects span two pages.
    for number in 0..400 {
        let name = object("docs", &number.to_string());
        let sizes =
            [0, 1, 2].map(|it| write(&mut world, "docs", name.key.as_str(), 3 * number + it));
        if number % 3 == 0 {
            let precondition = Precondition::default();
            world
                .user("ann", Op::Delete { bucket: name.bucket, key: name.key, precondition })
                .unwrap();
            expected.trash += sizes.iter().sum::<u64>();
        } else {
            expected.old_versions += sizes[0] + sizes[1];
        }
    }
    let mut count = HistoryCount::default();
    for _ in 0..2 {
        assert!(!count.is_complete());
        let source = CountingSource { base: &world.map, rows: Cell::new(0), calls: Cell::new(0) };
        count = count.advance(&source).unwrap();
        assert!(source.rows.get() <= protocol_base::limits::LIST_ROWS_MAX);
    }
    assert!(count.is_complete());
    assert_eq!((count.total, count.largest), (expected, vec![(bucket("docs"), expected)]));
}
