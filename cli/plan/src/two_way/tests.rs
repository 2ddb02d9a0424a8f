//! Tests the rules that the model test cannot judge: which action is chosen, and folded names.

use std::collections::BTreeSet;

use cli_base::platform::names::Folding;
use protocol_base::{Cid, Codec};

use super::base::{Base, LocalFile, ObjectKind, RemoteObject};
use super::groups::Group;
use super::ledger::{Ledger, Record};
use super::{FileAction, FileState, FolderAction, FolderState, Reason, Target, View};

/// Describes a file by its local, base and remote content. `-` means that there is none.
fn file(contents: [&str; 3]) -> FileState {
    let [local, base, remote] = contents.map(|text| {
        let cid = Cid::of(Codec::Raw, text.as_bytes());
        let size = text.len() as u64;
        let file = LocalFile {
            size,
            modified: 1,
            executable: None,
            id: None,
            stamp: 0,
            is_conclusive: true,
        };
        let object = RemoteObject {
            kind: ObjectKind::File,
            cid,
            size,
            version: 1,
            modified: Some(1),
            written: 0,
            mode: None,
            is_lost: false,
            obstacle: None,
            seal: None,
        };
        (text != "-").then_some((file, object))
    });
    FileState {
        local: local.map(|(file, _)| file),
        local_cid: local.map(|(_, object)| object.cid),
        remote: remote.map(|(_, object)| object),
        base: base.map(|(file, object)| Base::new(file, object.cid, &object, false)),
        ..FileState::default()
    }
}

fn view(files: &[(&str, [&str; 3])]) -> View {
    View {
        files: files.iter().map(|(path, it)| ((*path).to_owned(), Box::new(file(*it)))).collect(),
        ..View::default()
    }
}

fn actions(view: &View) -> Vec<FileAction> {
    view.choose_actions().files.into_iter().map(|task| task.action).collect()
}

#[test]
fn each_side_is_compared_with_the_base() {
    for (contents, expected) in [
        (["y", "x", "x"], FileAction::Copy(Target::Remote)),
        (["x", "x", "y"], FileAction::Copy(Target::Local)),
        (["-", "x", "x"], FileAction::Delete(Target::Remote)),
        (["x", "x", "-"], FileAction::Delete(Target::Local)),
        (["y", "x", "-"], FileAction::Copy(Target::Remote)),
        (["-", "x", "y"], FileAction::Copy(Target::Local)),
        (["y", "x", "y"], FileAction::Record),
        (["y", "x", "z"], FileAction::SetAside(Target::Local)),
        (["y", "-", "z"], FileAction::SetAside(Target::Local)),
    ] {
        assert_eq!(actions(&view(&[("a", contents)])), [expected], "{contents:?}");
    }
}

#[test]
fn a_new_kind_is_an_edit_but_the_file_of_a_confined_symlink_is_none() {
    use ObjectKind::{ConfinedSymlink, File, Symlink};
    // Whether the local file is a symlink, whether it was one, and the object's kind.
    for (local, was_symlink, kind, expected) in [
        (Some(true), false, File, Some(FileAction::Copy(Target::Remote))),
        (Some(false), true, Symlink, Some(FileAction::Copy(Target::Remote))),
        (Some(false), false, Symlink, Some(FileAction::Copy(Target::Local))),
        (Some(true), true, ConfinedSymlink, Some(FileAction::Copy(Target::Local))),
        (Some(false), false, ConfinedSymlink, None),
        (Some(true), true, Symlink, None),
        (None, false, Symlink, Some(FileAction::Copy(Target::Local))),
        (None, true, Symlink, Some(FileAction::Delete(Target::Remote))),
    ] {
        let mut view = view(&[("a", [if local.is_some() { "x" } else { "-" }, "x", "x"])]);
        let file = view.files.get_mut("a").unwrap();
        file.is_symlink = local == Some(true);
        file.base.as_mut().unwrap().is_symlink = was_symlink;
        file.remote.as_mut().unwrap().kind = kind;
        assert_eq!(actions(&view), Vec::from_iter(expected), "{local:?} {was_symlink} {kind:?}");
    }
}

#[test]
fn an_object_that_the_cluster_has_lost_is_sent_again() {
    let mut view = view(&[("a", ["x", "x", "x"])]);
    assert_eq!(actions(&view), []);
    view.files.get_mut("a").unwrap().remote.as_mut().unwrap().is_lost = true;
    assert_eq!(actions(&view), [FileAction::Copy(Target::Remote)]);
}

#[test]
fn only_a_proven_rename_is_a_move() {
    let renamed =
        |old, name, new| actions(&view(&[("a/f", ["-", old, old]), (name, [new, "-", "-"])]));
    assert!(matches!(renamed("x", "b/g", "x")[..], [FileAction::Move { .. }]));
    assert!(matches!(renamed("", "b/f", "")[..], [FileAction::Move { .. }]));
    assert_eq!(
        renamed("", "b/g", ""),
        [FileAction::Delete(Target::Remote), FileAction::Copy(Target::Remote)]
    );
    assert_eq!(renamed("x", "b/f", "y"), [FileAction::Copy(Target::Remote)], "the old name waits");
}

#[test]
fn an_edited_file_does_not_take_its_old_content_into_a_folder_that_may_be_shared() {
    for is_remote in [false, true] {
        let mut view = view(&[("f", ["-", "x", "x"]), ("d/f", ["y", "-", "-"])]);
        for file in view.files.values_mut() {
            file.local.iter_mut().for_each(|local| local.id = Some(1));
            file.base.iter_mut().for_each(|base| base.local.id = Some(1));
        }
        view.folders.insert(
            "d".into(),
            FolderState { is_local: true, is_remote, ..FolderState::default() },
        );
        assert_eq!(actions(&view) == [FileAction::Copy(Target::Remote)], is_remote);
    }
}

#[test]
fn names_that_the_file_system_confuses_are_never_written_over_each_other() {
    let folding = Folding { case: true, unicode: true };
    let new = ["-", "-", "x"];
    let files = view(&[("A", new), ("a", new), ("docs/b", new), ("e\u{301}", new)]);
    let plan = View::choose_actions(&View {
        folding,
        spellings: vec!["Docs".into(), "\u{e9}".into()],
        ..files
    });
    assert_eq!(plan.files.iter().map(|task| &task.path).collect::<Vec<_>>(), ["A"]);
    assert_eq!(plan.collisions.len(), 3);

    let renamed = View {
        folding,
        spellings: vec!["a".into()],
        ..view(&[("A", new), ("a", ["x", "x", "-"])])
    };
    assert_eq!(
        actions(&renamed),
        [FileAction::Delete(Target::Local)],
        "the old spelling goes first"
    );
    assert!(View::choose_actions(&renamed).collisions.is_empty());
}

#[test]
fn a_folder_that_changes_only_its_case_is_renamed_whole() {
    let old =
        FolderState { is_local: true, has_base: true, is_pinned: true, ..FolderState::default() };
    let new = FolderState { is_remote: true, ..FolderState::default() };
    let plan = View::choose_actions(&View {
        folding: Folding { case: true, unicode: false },
        spellings: vec!["d".into(), "d/f".into()],
        folders: [("d".into(), old), ("D".into(), new)].into(),
        ..view(&[("D/f", ["-", "-", "x"]), ("d/f", ["x", "x", "-"])])
    });
    assert!(plan.files.is_empty());
    assert_eq!(plan.folders, [("D".into(), FolderAction::Respell { from: "d".into() })]);
}

#[test]
fn a_subfolder_that_has_moved_ahead_of_its_parent_is_not_in_the_way() {
    for (content, has_moved_ahead) in [("x", true), ("z", false)] {
        let mut view = view(&[
            ("new/0/f", ["x", "x", content]),
            ("new/1/f", ["-", "-", "y"]),
            ("old/1/f", ["y", "y", "-"]),
        ]);
        let first = view.files.get_mut("new/0/f").unwrap();
        first.base = first.base.map(Base::unverified);
        first.remote.as_mut().unwrap().version = 2;
        let local = FolderState { is_local: true, has_base: true, ..FolderState::default() };
        view.folders =
            [("old".into(), local), ("new".into(), FolderState { is_remote: true, ..local })]
                .into();
        view.renamed_folders.insert("old".into(), "new".into());
        let mut ledger = Ledger::default();
        for (path, file) in &view.files {
            ledger.apply(Record::File(path.clone(), file.base));
        }
        view.move_directories(&ledger);
        let is_deleted = actions(&view).contains(&FileAction::Delete(Target::Local));
        assert_eq!(is_deleted, !has_moved_ahead);
    }
}

/// Returns the reasons for which a round holds files, and updates the ledger as the round would.
fn held(view: View, ledger: &mut Ledger) -> Vec<Reason> {
    let held = with_holds(view, ledger, &|_| None).held;
    BTreeSet::from_iter(held.into_values()).into_iter().collect()
}

fn with_holds(
    mut view: View,
    ledger: &mut Ledger,
    stored_at: &dyn Fn(&str) -> Option<i64>,
) -> View {
    view.files
        .iter()
        .for_each(|(path, it)| ledger.files.extend(it.base.map(|it| (path.clone(), it.into()))));
    view.hold_bursts(ledger, &BTreeSet::new(), stored_at);
    view.records.drain(..).for_each(|record| ledger.apply(record));
    view
}

/// Returns a view in which the files with these numbers have the local content `new`.
fn changed(numbers: std::ops::Range<usize>, new: &str, synced_files: usize) -> View {
    let files = numbers.map(|number| (format!("p/{number}"), Box::new(file([new, "x", "x"]))));
    View { files: files.collect(), synced_files, ..View::default() }
}

#[test]
fn a_mass_change_counts_recent_files_but_not_confirmed_ones() {
    for (synced_files, recent, confirmed, planned, expected) in [
        (2, 0, 0, 2, false),
        (3, 0, 0, 3, true),
        (20, 0, 0, 10, false),
        (19, 0, 0, 10, true),
        (20, 10, 0, 1, true),
        (9000, 0, 0, 500, false),
        (9000, 500, 0, 1, true),
        (9000, 900, 0, 0, false),
        (900, 0, 900, 900, false),
        (9000, 0, 900, 2000, true),
    ] {
        for (new, reason) in
            [("-", Reason::Deletions(Target::Remote)), ("y", Reason::Rewrites(Target::Remote))]
        {
            let mut ledger = Ledger::default();
            held(changed(planned..planned + recent, new, synced_files), &mut ledger);
            for (path, file) in changed(0..confirmed, new, 0).files {
                ledger.apply(Record::Approved(path, file.local_cid));
            }
            let expected = (expected && (new == "-" || synced_files > 3)).then_some(reason);
            let found = held(changed(0..planned, new, synced_files), &mut ledger);
            assert_eq!(found, expected.as_slice(), "{planned} of {synced_files}");
        }
    }
}

#[test]
fn a_branch_switch_is_no_mass_change_unless_git_objects_are_rewritten_too() {
    for (head, object, is_held) in [("b", "-", false), ("a", "a", true), ("b", "b", true)] {
        let mut work = changed(0..12, "y", 14);
        let git = view(&[
            ("p/.git/HEAD", [head, "a", "a"]),
            ("p/.git/objects/1", [object, "a", "a"]),
            ("p/.git/objects/pack/1", ["c", "c", "c"]),
        ]);
        work.files.extend(git.files);
        work.groups.insert("p/.git/".into(), Group::default());
        assert_eq!(!held(work, &mut Ledger::default()).is_empty(), is_held, "{head} {object}");
    }
}

#[test]
fn a_mass_change_holds_the_smallest_folder_with_nearly_all_of_it() {
    for (changes, max_delete, expected) in [
        (&[("a/b/", 520, "y"), ("c/", 1, "y")][..], None, "a/b/"),
        (&[("a/b/", 300, "y"), ("a/c/", 300, "y"), ("", 9, "y"), ("d/", 1, "x")], None, "a/"),
        (&[("a/", 5000, "y"), ("c/", 10, "y"), ("d/", 1, "x")], None, ""),
        (&[("a/", 499, "y"), ("c/", 2, "y")], None, ""),
        (&[("a/", 520, "y"), ("c/", 3, "y")], None, ""),
        (&[("a/b/", 520, "-"), ("a/", 1, "-"), ("c/", 1, "-"), ("d/", 1, "x")], None, "a/"),
        (&[("a/", 520, "-"), ("c/", 1, "-"), ("d/", 1, "x")], Some(5), ""),
    ] {
        let files = changes.iter().flat_map(|(folder, count, new)| {
            (0..*count).map(move |it| (format!("{folder}{it}"), Box::new(file([*new, "x", "x"]))))
        });
        let view =
            View { files: files.collect(), synced_files: 9000, max_delete, ..View::default() };
        let view = with_holds(view, &mut Ledger::default(), &|_| None);
        assert_eq!(Vec::from_iter(view.bursts.values()), [expected], "{changes:?}");
        let inside =
            view.files.iter().filter(|(path, it)| path.starts_with(expected) && it.differs());
        assert!(inside.map(|it| it.0).eq(view.held.keys()), "{changes:?}");
    }
}

#[test]
fn a_returning_computer_holds_only_what_a_watch_would_have_held() {
    let held_of_20 = |new, seconds: &[Option<i64>], ledger: &mut Ledger| {
        let files = (0..seconds.len()).map(|it| (it.to_string(), Box::new(file(["x", "x", new]))));
        let view = View { files: files.collect(), synced_files: 20, ..View::default() };
        let stored_at = |path: &str| Some(seconds[path.parse::<usize>().unwrap()]? * 1_000_000_000);
        with_holds(view, ledger, &stored_at).held.len()
    };
    let every = |step: i64| Vec::from_iter((0..11).map(|number| Some(number * step)));
    for new in ["y", "-"] {
        for (seconds, expected) in [
            (every(61), 0),
            (every(59), 11),
            ([vec![Some(-600)], every(1), vec![Some(600)]].concat(), 12),
            ([vec![None; 10], vec![Some(0), Some(600)]].concat(), 12),
        ] {
            assert_eq!(held_of_20(new, &seconds, &mut Ledger::default()), expected, "{seconds:?}");
        }
        let mut ledger = Ledger::default();
        held_of_20(new, &every(1), &mut ledger);
        assert_eq!(held_of_20(new, &every(61), &mut ledger), 11, "later writes end no hold");
    }
}
