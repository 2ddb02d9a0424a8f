//! Tests the rules that the model test cannot judge: which action is chosen, and folded names.

use cli_base::platform::names::Folding;
use protocol_base::{Cid, Codec};

use super::base::{Base, DeletionCount, LocalFile, RemoteObject};
use super::{
    FileAction, FileState, FolderAction, FolderState, RoundPlan, Target, TwoWayStep, View,
    is_mass_deletion, plan,
};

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
            cid,
            size,
            version: 1,
            modified: Some(1),
            written: 0,
            mode: None,
            is_lost: false,
            obstacle: None,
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

fn planned(view: &View) -> RoundPlan {
    let TwoWayStep::Act(plan) = plan(view) else { panic!("every file is hashed") };
    plan
}

fn actions(view: &View) -> Vec<FileAction> {
    planned(view).files.into_iter().map(|task| task.action).collect()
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
fn names_that_the_file_system_confuses_are_never_written_over_each_other() {
    let folding = Folding { case: true, unicode: true };
    let new = ["-", "-", "x"];
    let files = view(&[("A", new), ("a", new), ("docs/b", new), ("e\u{301}", new)]);
    let plan = planned(&View { folding, spellings: vec!["Docs".into(), "\u{e9}".into()], ..files });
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
    assert!(planned(&renamed).collisions.is_empty() && planned(&renamed).local_losses.is_empty());
}

#[test]
fn a_folder_that_changes_only_its_case_is_renamed_whole() {
    let old =
        FolderState { is_local: true, has_base: true, is_pinned: true, ..FolderState::default() };
    let new = FolderState { is_remote: true, ..FolderState::default() };
    let plan = planned(&View {
        folding: Folding { case: true, unicode: false },
        spellings: vec!["d".into(), "d/f".into()],
        folders: [("d".into(), old), ("D".into(), new)].into(),
        ..view(&[("D/f", ["-", "-", "x"]), ("d/f", ["x", "x", "-"])])
    });
    assert!(plan.files.is_empty());
    assert_eq!(plan.folders, [("D".into(), FolderAction::Respell { from: "d".into() })]);
}

#[test]
fn a_mass_deletion_counts_recent_deletions_but_not_confirmed_ones() {
    for (synced_files, recent, confirmed, planned, expected) in [
        (2, 0, 0, 2, false),
        (3, 0, 0, 3, true),
        (20, 0, 0, 10, false),
        (19, 0, 0, 10, true),
        (10, 10, 0, 1, true),
        (9000, 0, 0, 500, false),
        (9000, 500, 0, 1, true),
        (9000, 900, 0, 0, false),
        (900, 0, 900, 900, false),
        (9000, 0, 900, 2000, true),
    ] {
        let view = View {
            synced_files,
            deletions: DeletionCount { recent, confirmed },
            ..View::default()
        };
        assert_eq!(is_mass_deletion(&view, planned), expected, "{view:?} {planned}");
    }
}
