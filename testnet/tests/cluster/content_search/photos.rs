//! Every peer's timeline converges on the dates in the current files, through changes and crashes.

use std::collections::BTreeMap;

use node_services::index::TimelineFilter;

use super::{Library, on_library, replace_indexes};

/// Returns a TIFF file that has only a date.
fn photo(taken: &str) -> String {
    format!("MM\0*\0\0\0\x08\0\x01\x01\x32\0\x02\0\0\0\x14\0\0\0\x1a\0\0\0\0{taken}\0")
}

/// Waits until every peer lists exactly these paths and dates.
async fn expect_timeline(library: &Library, expected: &BTreeMap<String, String>) {
    for node in library.nodes() {
        for second in 0.. {
            let page = node.timeline_page(TimelineFilter::default(), None, 1000).await;
            let mut listed = BTreeMap::new();
            for entry in page.expect("the index is readable").entries {
                let path = format!("{}/{}", entry.document.bucket, entry.document.key);
                listed.insert(path, entry.taken.to_string());
            }
            let counts = node.timeline_counts(TimelineFilter::default()).await;
            let total: u64 = counts.expect("the index is readable").months.values().sum();
            if listed == *expected && total == expected.len() as u64 {
                break;
            }
            assert!(second < 120, "counted {total} and listed {listed:?}, expected {expected:?}");
            library.sleep(1).await;
        }
    }
}

#[test]
#[ignore = "long"]
fn timelines_match_a_model_under_changes_crashes_and_lost_indexes() {
    for seed in 0..2 {
        on_library(seed, async |library| {
            let mut prng = library.cluster.world.prng();
            let mut model: BTreeMap<String, String> = BTreeMap::new();
            for step in 0..40 {
                let path = format!("other/{}.tif", prng.below(6));
                match (model.remove(&path), prng.below(3)) {
                    (Some(_), 0) => library.delete(&path).await,
                    (Some(taken), 1) => {
                        let target = format!("other/moved/{step}.tif");
                        library.rename(&path, &target).await;
                        model.insert(target, taken);
                    }
                    _ => {
                        let taken = format!("{}-07-14T18:03:22", 1950 + step);
                        library.put(&path, &photo(&taken)).await;
                        model.insert(path, taken);
                    }
                }
                library.sleep(prng.below(2)).await;
                match step {
                    15 => library.restart(1, |_| ()).await,
                    30 => library.restart(2, |host| drop(replace_indexes(host))).await,
                    _ => {}
                }
            }
            expect_timeline(library, &model).await;
        });
    }
}

#[test]
fn a_photo_with_a_customer_key_is_not_listed() {
    on_library(2, async |library| {
        let taken = "2024-07-14T18:03:22";
        library.put_sealed("other/sealed.tif", &photo(taken)).await;
        library.put("other/plain.tif", &photo(taken)).await;
        expect_timeline(library, &[("other/plain.tif".to_owned(), taken.to_owned())].into()).await;
    });
}

#[test]
fn a_date_filter_also_applies_to_hits_inside_documents() {
    on_library(3, async |library| {
        library.put("docs/a", "walrus").await;
        library.settle().await;
        assert_eq!(library.search("walrus taken:>1900").await.searched.total, 0);
        assert_eq!(library.search("walrus -taken:>1900").await.searched.total, 1);
    });
}
