//! A lone machine's disk gets bad sectors. Replacing it must save every file that an export could.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use protocol_base::Prng;
use serde_json::Value;

use super::home::{CONFIG, Home, TIMEOUT};
use crate::daemon::blocks_dir::tree;

const PHOTOS: u64 = 12;
const PAGE_BYTES: u64 = 4096;
const SEGMENT: &str = "segments/0000000001.segment";

/// Where the photos are before the replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    DataDirectory,
    OnlyDisk,
    OneOfTwoDisks,
}

fn photo(number: u64) -> String {
    (0..20_000).map(|line| format!("{number:02} {line:06}\n")).collect()
}

/// Overwrites random runs of pages with the mark that `bad_sectors.c` looks for. The daemon reads without the C
/// library, so it finds them corrupt instead.
fn damage(segment: &Path, prng: &mut Prng) {
    let file = File::options().write(true).open(segment).unwrap();
    let pages = file.metadata().unwrap().len() / PAGE_BYTES;
    for _ in 0..3 + prng.below(3) {
        let first = prng.below(pages);
        for page in first..pages.min(first + 1 + prng.below(20)) {
            file.write_all_at(b"BAD SECTOR", page * PAGE_BYTES).unwrap();
        }
    }
}

fn status_when(home: &Home, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let start = Instant::now();
    loop {
        let status = home.json("GET /api/v1/status", "");
        if holds(&status) {
            return status;
        }
        assert!(start.elapsed() < TIMEOUT, "{what}: {status}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn disk_errors(status: &Value) -> u64 {
    let disks = status["peers"][0]["stats"]["disks"].as_array().into_iter().flatten();
    let counts = disks.flat_map(|disk| disk["errors"].as_object().unwrap().values());
    counts.filter_map(Value::as_u64).sum()
}

/// With an odd seed, a scrub finds the damage before the replacement does.
fn replace_damaged_disk(layout: Layout, seed: u64) {
    let home = Home::new();
    let (flag, old) = match layout {
        Layout::DataDirectory => ("--no-service", "data/shoal"),
        Layout::OnlyDisk | Layout::OneOfTwoDisks => ("--blocks-dir=old", "old"),
    };
    home.set_up(&["--cluster=home", "--replicas=1", flag]);
    for number in 0..PHOTOS {
        home.request(&format!("PUT /api/v1/objects/photos/{number}"), &photo(number));
    }
    home.kill();
    if layout == Layout::OneOfTwoDisks {
        fs::create_dir(home.path("other")).unwrap();
        let both = format!("blocks-dir = [\n  {:?},\n  ", home.path("other"));
        home.write(CONFIG, &home.read(CONFIG).replace("blocks-dir = [", &both));
    }
    let segment = home.path(old).join(SEGMENT);
    damage(&segment, &mut Prng::new(seed));
    let damaged = fs::read(&segment).unwrap();
    let library = home.path("bad_sectors.so");
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "tests/daemon/setup/bad_sectors.c", "-o"]).arg(&library);
    assert!(compile.status().unwrap().success());
    let run = |command: &mut Command| command.env("LD_PRELOAD", &library).output().unwrap();
    let mut sources = vec!["data/shoal", old];
    sources.dedup();
    let export = run(home.shoald().args(["export", "--to=exported"]).args(sources));
    let (saved, lost): (Vec<u64>, Vec<u64>) =
        (0..PHOTOS).partition(|number| home.path(&format!("exported/photos/{number}")).exists());
    assert!(!saved.is_empty() && !lost.is_empty(), "{export:?}");
    if seed % 2 == 1 || layout == Layout::OneOfTwoDisks {
        home.set_up(&[]);
    }
    if seed % 2 == 1 {
        home.request("POST /api/v1/repair/scrub", "");
        status_when(&home, "the scrub", |status| disk_errors(status) >= lost.len() as u64);
    }

    let replace = ["--replace-disk", old, "--with", "new", "--yes"];
    let output = run(&mut home.command(&replace));
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    let named: Vec<&str> = printed.lines().filter(|line| line.starts_with("  lost: ")).collect();
    assert_eq!(named.len(), lost.len(), "{printed}");
    for number in &lost {
        assert!(named.contains(&format!("  lost: \"photos/{number}\"").as_str()), "{printed}");
    }
    assert!(!printed.contains("--lost"), "{printed}");
    status_when(&home, "the loss", |status| status["health"]["lost_objects"].as_u64() > Some(0));

    // Neither a crash nor a second run may touch the old disk.
    let before = tree(&home.path(old).join("segments"));
    home.kill();
    home.set_up(&replace);
    assert_eq!(tree(&home.path(old).join("segments")), before);
    assert!(fs::read(&segment).unwrap() == damaged);
    for &number in &saved {
        let content = home.request(&format!("GET /api/v1/objects/photos/{number}"), "");
        assert!(content == photo(number), "{number}");
    }
    assert_eq!(disk_errors(&home.json("GET /api/v1/status", "")), 0);
    home.request(&format!("PUT /api/v1/objects/photos/{}", lost[0]), &photo(lost[0]));
    assert!(home.request(&format!("GET /api/v1/objects/photos/{}", lost[0]), "") == photo(lost[0]));

    // The suggested export runs as printed.
    home.kill();
    let line = printed.split('`').find_map(|text| text.strip_prefix("shoald export ")).unwrap();
    run(home.shoald().arg("export").args(line.split(' ')));
    assert!(home.path(&format!("restored/photos/{}", saved[0])).exists(), "{line}");
}

#[test]
fn a_move_saves_what_an_export_could() {
    replace_damaged_disk(Layout::OnlyDisk, 0);
}

#[test]
fn a_drain_saves_what_an_export_could() {
    replace_damaged_disk(Layout::OneOfTwoDisks, 2);
}

#[test]
#[ignore = "long"]
fn every_layout_saves_what_an_export_could() {
    for seed in 3..5 {
        for layout in [Layout::DataDirectory, Layout::OnlyDisk, Layout::OneOfTwoDisks] {
            replace_damaged_disk(layout, seed);
        }
    }
}
