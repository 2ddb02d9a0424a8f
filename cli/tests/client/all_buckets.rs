//! Tests `sync --all-buckets`, also against a model of buckets that come and go.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use protocol_base::Prng;
use serde_json::{Value, json};

use crate::assert_exit;
use crate::fake::{object, refused};
use crate::folders::Fixture;

const COPY: &str = "sync --all-buckets shoal:// usb --delete";
const BUCKETS: [&str; 2] = ["a", "b"];
const KEYS: [&str; 3] = ["x", "y", "d/z"];

#[derive(Clone, Debug, Default)]
struct Bucket {
    created: u32,
    files: BTreeMap<&'static str, String>,
}

fn reply(f: &Fixture, path: &str, body: &Value) {
    f.peer.script(&format!("GET /api/v1/{path}"), &[(200, &body.to_string())]);
}

fn summary(name: &str, created: u32) -> Value {
    json!({ "name": name, "owner": "ann", "created": created.to_string(), "objects": 0, "versions": 0, "bytes": 0 })
}

fn serve(f: &Fixture, buckets: &BTreeMap<&str, Bucket>) {
    let summaries: Vec<_> = buckets.iter().map(|(name, it)| summary(name, it.created)).collect();
    reply(f, "buckets?", &json!({ "buckets": summaries }));
    reply(f, "content?", &json!({ "objects": [], "prefixes": [] }));
    for (name, bucket) in buckets {
        let rows = bucket.files.iter().map(|(key, content)| {
            let cid = f.peer.add_file(content.as_bytes()).cid.to_string();
            let row = object(name, key, &json!({ "cid": cid, "size": content.len() }), "a/b");
            serde_json::from_str::<Value>(&row).unwrap()
        });
        let page = json!({ "objects": rows.collect::<Vec<_>>(), "prefixes": [] });
        reply(f, &format!("objects/{name}?"), &page);
        reply(f, &format!("buckets/{name}"), &summary(name, bucket.created));
    }
}

fn buckets_with(keys: &[&'static str]) -> BTreeMap<&'static str, Bucket> {
    let files = keys.iter().map(|key| (*key, "first".to_owned())).collect();
    let bucket = Bucket { created: 0, files };
    BUCKETS.map(|name| (name, bucket.clone())).into()
}

#[test]
fn only_the_bucket_that_was_copied_changes_its_copy() {
    let (mut overwrites, mut deletions, mut refusals) = (0, 0, 0);
    for seed in 0..6 {
        let (f, mut prng) = (Fixture::new(), Prng::new(seed));
        let mut cluster = buckets_with(&KEYS);
        let mut disk: BTreeMap<&str, Bucket> = BTreeMap::new();
        for step in 1..=15 {
            let name = BUCKETS[prng.index(BUCKETS.len()).unwrap()];
            let key = KEYS[prng.index(KEYS.len()).unwrap()];
            let empty = Bucket { created: step, ..Bucket::default() };
            let files = &mut cluster.entry(name).or_insert(empty).files;
            match prng.below(5) {
                0 => drop(cluster.remove(name)),
                1 | 2 => drop(files.remove(key)),
                _ => drop(files.insert(key, step.to_string())),
            }
            serve(&f, &cluster);
            let is_unreadable = prng.below(4) == 0;
            if is_unreadable {
                let (status, kind) = [(403, "denied"), (404, "not_found")][prng.index(2).unwrap()];
                let listing = format!("GET /api/v1/objects/{name}?");
                f.peer.script(&listing, &[(status, &refused(status, kind, "no").1)]);
            }
            // The disk moves to another computer.
            if prng.below(2) == 0 {
                drop(fs::remove_dir_all(f.path("cache-home")));
            }
            let is_trusted = !is_unreadable && prng.below(5) == 0;
            let deletes = prng.below(4) != 0;
            let mut is_complete = true;
            for (source, bucket) in &cluster {
                let copy = disk.entry(source).or_default();
                let entries = fs::read_dir(f.path("usb").join(source)).map_or(0, Iterator::count);
                let is_accepted = copy.created == bucket.created || entries == 0 || is_trusted;
                if !is_accepted || (is_unreadable && *source == name) {
                    is_complete = false;
                    refusals += usize::from(!is_accepted);
                    continue;
                }
                for (key, old) in &copy.files {
                    let new = bucket.files.get(key);
                    overwrites += usize::from(new.is_some_and(|new| new != old));
                    deletions += usize::from(deletes && new.is_none());
                }
                if deletes {
                    copy.files.clear();
                }
                copy.files.extend(bucket.files.clone());
                copy.created = bucket.created;
            }
            let line = if deletes { COPY } else { COPY.trim_end_matches(" --delete") };
            let output = f.run(&[line, if is_trusted { " --trust-source" } else { "" }].concat());
            assert_eq!(output.status.success(), is_complete, "{seed} {step} {output:?}");
            for (source, copy) in &disk {
                for key in KEYS {
                    let found = fs::read_to_string(f.path(&format!("usb/{source}/{key}"))).ok();
                    assert_eq!(found.as_ref(), copy.files.get(key), "{seed} {step} {source}/{key}");
                }
            }
        }
    }
    assert!(overwrites > 0 && deletions > 0 && refusals > 0, "{overwrites} {deletions} {refusals}");
}

#[test]
fn guards_and_options_cover_the_whole_directory() {
    let f = Fixture::new();
    serve(&f, &buckets_with(&KEYS));
    for sides in ["shoal:// usb", ". shoal://", "--all-buckets shoal://a usb"] {
        assert_exit(&f.run(&format!("sync {sides}")), 2, "--all-buckets");
    }
    assert_exit(&f.run("sync --all-buckets shoal:// usb/copy"), 3, "mount the disk");
    assert!(crate::text(&f.run(&format!("{COPY} -n"))).contains("would download b/d/z\n"));
    assert!(!f.path("usb").exists());
    assert_eq!(f.counts(&format!("{COPY} --exclude /a/d"), 0), [5, 0, 0, 0, 0]);
    assert_eq!(f.path("usb").metadata().unwrap().permissions().mode() & 0o777, 0o700);

    serve(&f, &buckets_with(&["x"]));
    assert_eq!(f.counts(&format!("{COPY} --max-delete 2"), 4), [0, 2, 0, 1, 1]);
    // The bucket is recreated after the buckets were listed.
    reply(&f, "buckets/b", &summary("b", 1));
    assert_exit(&f.run(COPY), 4, "nothing was deleted");
    fs::rename(f.path("usb/b"), f.path("outside")).unwrap();
    symlink("../outside", f.path("usb/b")).unwrap();
    assert_exit(&f.run(COPY), 4, "not a directory");
}

#[test]
fn shares_and_pins_are_copied_and_outlast_their_sources() {
    let f = crate::shared::trip();
    serve(&f, &BTreeMap::new());
    let cid = f.peer.add_file(b"pin").cid.to_string();
    let pin = object("", "", &json!({ "cid": cid, "size": 3 }), "a/b");
    let pin: Value = serde_json::from_str(&pin).unwrap();
    reply(&f, "content?", &json!({ "objects": [pin], "prefixes": [] }));
    assert_eq!(f.counts(COPY, 0), [4, 0, 0, 0, 0]);
    f.objects(&[("one", b"new"), ("two", b"two")]);
    f.peer.script("GET /api/v1/unreadable/", &[(403, &refused(403, "denied", "no").1)]);
    assert_eq!(f.counts(&format!("{COPY} --exclude Trip"), 0), [1, 1, 0, 0, 0]);
    f.remote(&["one"]);
    serve(&f, &BTreeMap::new());
    reply(&f, "shared", &json!({ "shared": [crate::shared::share("9", "Trip", "p/")] }));
    assert_eq!(f.counts(COPY, 4), [0, 0, 1, 1, 0]);
    assert_eq!(f.read("usb/Shared with me/Trip/two"), "two");
    assert_eq!(f.read("usb/Shared with me/memo"), "new");
    assert_eq!(f.read(&format!("usb/By CID/{cid}")), "pin");
}

#[test]
fn a_file_without_a_recorded_time_gets_that_of_its_upload() {
    for (metadata, time) in [(json!({}), 1_767_323_045), (json!({ "mtime": "1000" }), 1000)] {
        let f = crate::preserve::fixture(&metadata);
        serve(&f, &BTreeMap::new());
        reply(&f, "buckets?", &json!({ "buckets": [summary("box", 0)] }));
        reply(&f, "buckets/box", &summary("box", 0));
        assert_eq!(f.counts(&format!("{COPY} --preserve"), 0), [1, 0, 0, 0, 0]);
        assert_eq!(f.path("usb/box/p/f").metadata().unwrap().mtime(), time);
    }
}
