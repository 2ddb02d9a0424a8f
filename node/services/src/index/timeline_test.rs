//! Tests the order, filters and upgrade of the dates in the index.

use std::collections::BTreeSet;
use std::fs;

use protocol_federation::media::Taken;

use super::dates::HASHES;
use super::document::{LAYOUT, UNDATED_LAYOUT};
use super::index_test::{document, index_of, keys, put};
use super::{
    Document, EmbeddedDate, FallbackDate, Id, Index, IndexChange, MediaDate, TimelineFilter,
};

const JULY: EmbeddedDate = EmbeddedDate::Found(Taken(20_240_731_235_959));
const AUGUST: EmbeddedDate = EmbeddedDate::Found(Taken(20_240_801_000_000));

/// Indexes a photo whose CID is its key.
fn put_photo(index: &Index, key: &str, embedded: EmbeddedDate) {
    let photo = Document { cid: key.to_owned(), ..document(key, &[]) };
    let fallback = FallbackDate { taken: Taken(19_700_101_000_000), is_utc: true };
    index.put_media(&photo, MediaDate { embedded, fallback, first: None }).unwrap();
}

fn list(index: &Index, filter: &TimelineFilter, limit: usize) -> Vec<String> {
    let mut listed = Vec::new();
    let mut after = None;
    loop {
        let page = index.timeline_page(filter, after, limit).unwrap();
        listed.extend(page.entries.into_iter().map(|entry| entry.document.key));
        let Some(next) = page.next else { return listed };
        after = Some(next.to_string().parse().unwrap());
    }
}

#[test]
fn pages_list_files_of_equal_date_once_and_in_a_fixed_order() {
    let index = index_of([]);
    for number in 0..30 {
        put_photo(&index, &number.to_string(), if number == 12 { AUGUST } else { JULY });
        if number % 10 == 9 {
            index.commit(1).unwrap();
        }
    }
    let all = list(&index, &TimelineFilter::default(), 100);
    assert_eq!(all[0], "12");
    assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), 30);
    for limit in [1, 7, 30] {
        assert_eq!(list(&index, &TimelineFilter::default(), limit), all);
    }
}

#[test]
fn filters_select_by_folder_and_date() {
    let index = index_of([document("notes", &[])]);
    put_photo(&index, "trip/oslo", EmbeddedDate::Pending);
    put_photo(&index, "trip/oslo", JULY);
    put_photo(&index, "trip0/oslo", AUGUST);
    put_photo(&index, "trip/old/scan", EmbeddedDate::Pending);
    put_photo(&index, "trip/deleted", JULY);
    index.change(vec![IndexChange::Remove(Id::of("photos", "trip/deleted"))]).unwrap();
    index.commit(2).unwrap();

    let trip = TimelineFilter { folder: Some(Id::of("photos", "trip/")), ..Default::default() };
    assert_eq!(list(&index, &trip, 10), ["trip/oslo", "trip/old/scan"]);
    let counts = index.timeline_counts(&trip).unwrap();
    let months: Vec<_> = counts.months.iter().map(|(month, n)| format!("{month}: {n}")).collect();
    assert_eq!(months, ["1970-01: 1", "2024-07: 1"]);
    assert_eq!(counts.pending, 1);
    let august = TimelineFilter { month: "2024-08".parse().ok(), ..Default::default() };
    assert_eq!(list(&index, &august, 10), ["trip0/oslo"]);

    assert_eq!(keys(&index, "taken:2024-07"), ["trip/oslo"]);
    assert_eq!(keys(&index, "oslo -taken:2024-07"), ["trip0/oslo"]);
    assert_eq!(keys(&index, "taken:<2024"), ["trip/old/scan"]);
    assert_eq!(keys(&index, "-taken:>1900"), ["notes"]);
    assert!(keys(&index, "taken:<1900").is_empty() && keys(&index, "taken:2030").is_empty());
    let date_of = |key: &str| index.date_taken(&Id::of("photos", key)).unwrap();
    assert_eq!(date_of("trip/oslo").map(EmbeddedDate::Found), Some(JULY));
    assert_eq!(date_of("notes"), None);
}

#[test]
fn the_index_remembers_which_contents_were_read() {
    let index = index_of([]);
    let files = [("a", EmbeddedDate::Pending), ("ab", JULY), ("b", EmbeddedDate::Absent)];
    for (key, date) in files {
        put_photo(&index, key, date);
    }
    index.commit(2).unwrap();
    for (cid, date) in files {
        assert_eq!(index.embedded_date(cid).unwrap(), date);
    }
    assert_eq!(index.pending_dates(None, 10).unwrap(), [Id::of("photos", "a")]);
}

#[test]
fn an_upgrade_marks_existing_photos_as_pending() {
    let folder = tempfile::tempdir().unwrap();
    let index = Index::open(folder.path(), &Default::default()).unwrap();
    let text = Document { content_type: "text/plain".to_owned(), ..document("b.txt", &[]) };
    index.change(vec![put(document("a.jpg", &[])), put(text)]).unwrap();
    index.commit(1).unwrap();
    index.close();
    drop(index);
    let path = |layout: u32| folder.path().join(layout.to_string());
    fs::rename(path(LAYOUT), path(UNDATED_LAYOUT)).unwrap();

    let index = Index::open(folder.path(), &Default::default()).unwrap();
    assert_eq!(index.documents(), 2);
    assert_eq!(index.pending_dates(None, 10).unwrap(), [Id::of("photos", "a.jpg")]);
    assert!(!path(UNDATED_LAYOUT).exists());
}

#[test]
fn a_photo_of_an_older_build_is_listed_until_a_comparison_replaces_it() {
    let index = index_of([]);
    let fields = &index.0.fields;
    let mut old = fields.document(&Document { version: 7, ..document("a.jpg", &[]) }).unwrap();
    old.add_u64(fields.dates.taken, 20_240_801_000_000);
    old.add_u64(fields.schema.get_field(HASHES).unwrap(), 1);
    index.write(|writer| Ok(writer.add_document(old).unwrap())).unwrap();
    index.commit(1).unwrap();
    assert_eq!(list(&index, &TimelineFilter::default(), 10), ["a.jpg"]);
    assert!(index.has_outdated_media().unwrap());
    assert_eq!(index.ids(None, None, 10).unwrap(), [(Id::of("photos", "a.jpg"), 0)]);
    put_photo(&index, "a.jpg", JULY);
    index.commit(2).unwrap();
    assert!(!index.has_outdated_media().unwrap());
}

#[test]
fn a_clip_is_hidden_only_by_a_still_of_the_same_name_and_time() {
    let index = index_of([]);
    let absent = EmbeddedDate::Absent;
    for (key, date) in [("1.HEIC", JULY), ("1.MOV", AUGUST), ("2.jpg", JULY), ("2.mov", absent)] {
        put_photo(&index, key, date);
    }
    put_photo(&index, "other/1.MOV", JULY);
    index.commit(1).unwrap();
    let mut listed = list(&index, &TimelineFilter::default(), 1);
    listed.sort();
    assert_eq!(listed, ["1.HEIC", "2.jpg", "2.mov", "other/1.MOV"]);
    let august = TimelineFilter { month: "2024-08".parse().ok(), ..Default::default() };
    assert!(list(&index, &august, 1).is_empty());
}
