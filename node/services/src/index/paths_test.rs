//! Tests listing a remote catalog by path.

use protocol_base::ClusterId;
use protocol_federation::catalog::EntryId;
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::query::ListQuery;
use tantivy::doc;

use super::handle::failed;
use super::index_test::{document, index_of, put};
use super::{CatalogSnapshot, Document, Index, IndexChange};

const CLUSTER: ClusterId = ClusterId::from_bytes([1; 16]);

fn entry((version, key): (u64, &str)) -> Document {
    let listed = Some((CLUSTER, EntryId([0; 32])));
    Document { listed, version, owner: String::new(), ..document(key, &[]) }
}

/// Lists one row per page, with each entry as `KEY@SEQUENCE`.
fn rows(catalog: &CatalogSnapshot, bucket: &str, prefix: &str, delimiter: &str) -> Vec<String> {
    let delimiter = Some(delimiter.to_owned());
    let mut query = ListQuery { prefix: prefix.into(), delimiter, limit: 1, ..Default::default() };
    let mut rows = Vec::new();
    loop {
        let page = catalog.list(BucketName::new(bucket).ok().as_ref(), &query).unwrap();
        rows.extend(page.entries.iter().map(|it| format!("{}@{}", it.key, it.version)));
        rows.extend(page.prefixes);
        query.after = page.next;
        if query.after.is_none() {
            return rows;
        }
    }
}

#[test]
fn pages_merge_segments_in_key_order() {
    let index = index_of((1..).zip(["ü", "a/2", "gone/1", "a"]).map(entry));
    let earlier = CatalogSnapshot::new(&index, CLUSTER);
    let listed = Some((ClusterId::from_bytes([2; 16]), EntryId([0; 32])));
    let mut changes: Vec<_> = (5..).zip(["a/b/1", "a/", "ü"]).map(entry).map(put).collect();
    changes.push(put(Document { bucket: "photos2".to_owned(), ..entry((8, "x")) }));
    changes.push(put(Document { listed, ..entry((9, "foreign")) }));
    changes.push(IndexChange::Remove(entry((3, "gone/1")).id()));
    index.change(changes).unwrap();
    index.commit(2).unwrap();
    let catalog = CatalogSnapshot::new(&index, CLUSTER);
    assert_eq!(rows(&catalog, "", "", "/"), ["photos/", "photos2/"]);
    assert_eq!(rows(&catalog, "photos", "", ""), ["a@4", "a/@6", "a/2@2", "a/b/1@5", "ü@7"]);
    assert_eq!(rows(&catalog, "photos", "", "/"), ["a@4", "a/", "ü@7"]);
    assert_eq!(rows(&catalog, "photos", "a/", "/"), ["a/@6", "a/2@2", "a/b/"]);
    assert_eq!(rows(&earlier, "photos", "g", ""), ["gone/1@3"]);
}

#[test]
fn only_changed_entries_differ_between_snapshots_even_after_a_merge() {
    // With enough other entries, two removals start no merge.
    let others = (10..50).map(|sequence| (sequence, "same"));
    let index = index_of((2..).zip(["replaced", "gone"]).chain(others).map(entry));
    let earlier = CatalogSnapshot::new(&index, CLUSTER);
    let changed = || {
        let names = CatalogSnapshot::new(&index, CLUSTER).changes_since(&earlier).unwrap();
        names.unwrap().into_iter().map(|(_, key)| key).collect::<Vec<_>>()
    };
    assert!(changed().is_empty());
    let listed = Some((ClusterId::from_bytes([2; 16]), EntryId([0; 32])));
    let mut changes: Vec<_> = (4..).zip(["replaced", "new"]).map(entry).map(put).collect();
    changes.push(put(Document { listed, ..entry((6, "foreign")) }));
    changes.extend([(2, "replaced"), (3, "gone")].map(|it| IndexChange::Remove(entry(it).id())));
    index.change(changes).unwrap();
    index.commit(2).unwrap();
    assert_eq!(changed(), ["replaced", "new", "replaced", "gone"]);
    let segments = index.storage().index.searchable_segment_ids().unwrap();
    index.write(|writer| writer.merge(&segments).wait().map_err(|error| failed(&error))).unwrap();
    index.commit(3).unwrap();
    assert_eq!(changed(), ["replaced", "new", "replaced", "gone"]);
}

#[test]
fn entries_of_an_earlier_build_are_listed() {
    let folder = tempfile::tempdir().unwrap();
    let index = Index::open(folder.path(), &Default::default()).unwrap();
    let fields = &index.0.fields;
    let stored = fields.schema.get_field("kept").unwrap();
    let old = doc!(fields.owner => "", stored => serde_json::to_vec(&entry((1, "a"))).unwrap());
    index.write(|writer| writer.add_document(old).map_err(|error| failed(&error))).unwrap();
    index.commit(0).unwrap();
    index.close();
    let index = Index::open(folder.path(), &Default::default()).unwrap();
    assert_eq!(rows(&CatalogSnapshot::new(&index, CLUSTER), "photos", "", ""), ["a@1"]);
    assert!(!super::paths::lacks_paths(&index.searcher(), fields).unwrap());
}
