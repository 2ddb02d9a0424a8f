//! Tests that the stored state keeps its format, and that damage only ever removes whole commits.

use base64::prelude::{BASE64_STANDARD, Engine};
use protocol_base::format::encode;
use protocol_base::{Cid, Codec};

use super::base::{Base, DeletionCount, LocalFile};
use super::burst::BurstFile;
use super::late_edits::Origin;
use super::ledger::{
    Displaced, Flag, FolderIntent, LocalIntent, Record, RemoteIntent, Revision, Staged, Withheld,
    frame, replay,
};

fn records() -> Vec<Record> {
    let cid = Cid::of(Codec::Raw, b"a");
    let local = LocalFile {
        size: 1,
        modified: -2,
        executable: Some(true),
        id: Some(3),
        stamp: 4,
        is_conclusive: true,
    };
    let base = Base {
        local,
        local_cid: cid,
        remote_cid: cid,
        remote_modified: Some(5),
        executable: true,
        was_ignored: false,
        version: 0,
        is_symlink: false,
    };
    let old = Some(Displaced { path: "old".into(), expected: cid });
    let new = Some(Staged { path: "new".into(), base });
    vec![
        Record::Restart { location: "bucket/".into() },
        Record::Cursor("cursor".into()),
        Record::Deletions(DeletionCount { recent: 6, confirmed: 7 }),
        Record::File("a/b".into(), Some(base)),
        Record::Folder("a".into(), true),
        Record::RemoteIntent(
            "a/b".into(),
            RemoteIntent { base: Some(base), moved_from: Some("c".into()), executable: Some(true) },
        ),
        Record::LocalIntent("d".into(), Some(LocalIntent::Replace { old, new })),
        Record::LocalIntent("e".into(), Some(LocalIntent::Move { from: "f".into(), base })),
        Record::LocalIntent("g".into(), Some(LocalIntent::Relabel { base })),
        Record::FolderIntent("a".into(), FolderIntent { is_local: true, creates: false }),
        Record::Revision(Revision { id: "id".into(), birth: Some(8), sequence: 9 }),
    ]
}

/// Returns a frame whose records are wrapped in Base64, as in an older log.
fn wrapped_frame(mark: char, records: &[Record]) -> Vec<u8> {
    let wrap = |record: &Record| {
        let text = BASE64_STANDARD.encode(encode("sync state", record, 1024).unwrap());
        Record::LocalIntent(format!("{mark}{text}"), None)
    };
    let bytes = frame(&Vec::from_iter(records.iter().map(wrap))).unwrap();
    let plain = replay(&frame(records).unwrap()[..]).unwrap();
    assert_eq!(replay(&bytes[..]).unwrap().ledger, plain.ledger);
    bytes
}

#[test]
fn the_format_is_stable_and_a_snapshot_has_every_record() {
    let bytes = frame(&records()).unwrap();
    let mut expected = records();
    expected.retain(|record| !matches!(record, Record::Deletions(_)));
    assert_eq!(replay(&bytes[..]).unwrap().ledger.snapshot().collect::<Vec<_>>(), expected);
    assert_eq!(
        Cid::of(Codec::Raw, &bytes).to_string(),
        "bafkreietck4ghwnqor63c2ssyzhhadsb75fihgv6rdekfgudytkcxxxvtu"
    );
}

#[test]
fn what_waits_keeps_its_format_and_is_in_a_snapshot() {
    let Record::File(_, Some(before)) = records()[3] else { panic!("the fourth record is a base") };
    let successor = Some("b.locked".into());
    let file = BurstFile {
        is_outgoing: true,
        before,
        is_gone: true,
        is_deleted: false,
        is_rewritten: true,
        successor,
    };
    let follow = LocalIntent::Follow { after: "z".into(), to: "z-wal".into(), id: Some(1) };
    let records = [
        Record::NoFolderId("a".into()),
        Record::ForgetDeletions,
        Record::Rest,
        Record::LocalIntent("a-wal".into(), Some(follow)),
        Record::Claims("a".into(), Some(vec![2])),
        Record::Burst("b".into(), Some(file)),
        Record::Approved("c".into(), None),
        Record::Withheld("d".into(), Some(Withheld::Outdated(before.local_cid))),
        Record::Rules([("e".into(), "f".into())].into()),
        Record::Flag(Flag::RemoteRules, true),
    ];
    let bytes = wrapped_frame('\0', &records);
    let snapshot = Vec::from_iter(replay(&bytes[..]).unwrap().ledger.snapshot());
    assert_eq!(snapshot[2..records.len() - 1], records[3..]);
    assert_eq!(
        Cid::of(Codec::Raw, &bytes).to_string(),
        "bafkreidv2kcew7uchwzdf4d5budks5pmv4iuvogib5ds36rvrtvj6jyyhe"
    );
}

#[test]
fn an_origin_keeps_its_format_and_is_in_a_snapshot() {
    let origin = Origin::new("a", Cid::of(Codec::Raw, b"a"), Some(1));
    let record = Record::Origin("b".into(), Some(origin));
    let bytes = wrapped_frame('/', std::slice::from_ref(&record));
    assert!(replay(&bytes[..]).unwrap().ledger.snapshot().any(|it| it == record));
    assert_eq!(
        Cid::of(Codec::Raw, &bytes).to_string(),
        "bafkreif7qb4oc2gm2drnvbntqjshpcde6pt2mcoigoeqsdvblzphzfigju"
    );
}

#[test]
fn versions_are_stored_in_records_of_their_own() {
    let Record::File(_, Some(base)) = records()[3] else { panic!("the fourth record is a base") };
    let (old, base) = (frame(&records()[3..4]).unwrap(), Base { version: 12, ..base });
    let records = [
        Record::File("a/b".into(), Some(base)),
        Record::LocalIntent("e".into(), Some(LocalIntent::Move { from: "f".into(), base })),
        Record::Origin("g".into(), Some(Origin::of("h", &base))),
    ];
    let bytes = frame(&records).unwrap();
    assert!(bytes.ends_with(b"\x06\x04./12\x00"), "{bytes:?}");
    assert_eq!(Vec::from_iter(replay(&bytes[..]).unwrap().ledger.snapshot())[2..5], records);
    let unversioned = replay(&[bytes, old].concat()[..]).unwrap().ledger;
    assert_eq!(unversioned.files["a/b"].version, 0);
}

#[test]
fn a_symlink_is_marked_after_its_version() {
    let Record::File(_, Some(base)) = records()[3] else { panic!("the fourth record is a base") };
    let record = Record::File("a/b".into(), Some(Base { version: 12, is_symlink: true, ..base }));
    let bytes = frame(std::slice::from_ref(&record)).unwrap();
    assert!(bytes.ends_with(b"\x06\x04./12\x00\x06\x0a../symlink\x00"), "{bytes:?}");
    assert!(replay(&bytes[..]).unwrap().ledger.snapshot().any(|it| it == record));
    let bytes = frame(&[Record::Flag(Flag::Symlinks, true)]).unwrap();
    assert!(bytes.ends_with(b"\x06\x0b../symlinks\x00"), "{bytes:?}");
    assert_eq!(replay(&bytes[..]).unwrap().ledger.flags, [Flag::Symlinks].into());
}

#[test]
fn a_torn_or_corrupt_commit_is_dropped_whole() {
    let first = frame(&records()[..2]).unwrap();
    let log = [first.clone(), frame(&records()[2..]).unwrap()].concat();
    for at in first.len()..log.len() {
        let mut flipped = log.clone();
        flipped[at] ^= 0x80;
        for damaged in [&flipped[..], &log[..at], &[&first[..], &vec![0; at]].concat()] {
            let read = replay(damaged).unwrap();
            assert_eq!((read.records, read.bytes), (2, first.len() as u64), "{at}");
        }
    }
}

#[test]
fn a_folder_keeps_its_identity_until_its_base_is_removed() {
    let id = Record::FolderId("a".into(), 1);
    let bytes = frame(&[Record::Folder("a".into(), true), id.clone()]).unwrap();
    assert!(bytes.ends_with(&[9, 1, b'a', 1]), "{bytes:?}");
    let mut ledger = replay(&bytes[..]).unwrap().ledger;
    assert!(ledger.snapshot().any(|record| record == id));
    ledger.apply(Record::Folder("a".into(), false));
    assert!(ledger.folder_ids.is_empty());
}

/// A sync discards the base of a copied folder, so only this test shows that the base is readable.
#[test]
fn the_state_that_each_release_wrote_replays_whole() {
    for (format, files, folders, rules) in [
        (4, &["letters/visit.txt", "list.txt"][..], 2, None),
        (5, &[".shoalignore", "letters/visit.txt", "list.txt"][..], 2, Some("*.bak\n")),
        (6, &[".shoalignore", "letters/visit.txt", "list.txt"][..], 1, Some("*.bak\n")),
        (
            7,
            &[".shoalignore", "ideas/idea.txt", "letters/visit.txt", "list.txt"][..],
            2,
            Some("*.bak\n"),
        ),
    ] {
        let path = format!("../../node/tests/fixtures/format-{format}-client/folder/.shoal/state");
        let state = std::fs::read(path).unwrap();
        let replayed = replay(state.as_slice()).unwrap();
        assert_eq!(replayed.bytes, state.len() as u64);
        let ledger = replayed.ledger;
        assert_eq!(ledger.location, "home-admin/folder/");
        assert_eq!(Vec::from_iter(ledger.files.keys().map(String::as_str)), files);
        assert_eq!(ledger.files["list.txt"].remote_cid, Cid::of(Codec::Raw, b"bread\n"));
        assert_eq!(ledger.folders.len(), folders);
        assert_eq!(ledger.rules.as_ref().map(|sources| sources[".shoalignore"].as_str()), rules);
    }
}

#[test]
fn a_late_edit_of_a_format_6_client_keeps_its_origin() {
    let path = "../../node/tests/fixtures/format-6-client/late/.shoal/state";
    let ledger = replay(std::fs::read(path).unwrap().as_slice()).unwrap().ledger;
    let origin = &ledger.origins["menu.txt"];
    assert_eq!((origin.path.as_str(), origin.cid), ("menu.txt", Cid::of(Codec::Raw, b"soup\n")));
    assert!(!origin.is_approved);
}
