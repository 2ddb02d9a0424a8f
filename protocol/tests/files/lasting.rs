//! Tests of publications that last through a file's saves.

use super::*;

impl Drive {
    /// Returns a bucket with the published file `a.txt`, and a client that is no drive.
    fn publishing(level: u32, mode: Versioning) -> Self {
        let mut drive = Self::at_level(level, mode);
        drive.cluster.client = None;
        drive.script("put a.txt one; put other two");
        drive.run(ops::set_public(name("box"), name("a.txt"), true));
        drive
    }

    fn is_public(&self, key: &str) -> bool {
        query::object(&self.cluster.state, &name("box"), &name(key)).unwrap().unwrap().public
    }

    /// Checks that a flag exists only for a version that does.
    fn check_flags(&self) {
        let flags = self.cluster.state.keys().filter(|key| key.starts_with(b"/\x03")).count();
        let versions = ["a.txt", "a.txt~", "b.txt", "other"].into_iter().flat_map(|key| {
            query::versions(&self.cluster.state, &name("box"), &name(key), None, 100).unwrap()
        });
        let lasting = versions.filter(|it| query::is_lasting(&self.cluster.state, it).unwrap());
        assert_eq!(flags, lasting.count());
    }
}

#[test]
fn a_save_keeps_a_publication_and_another_file_under_its_name_ends_it() {
    for mode in MODES {
        for (is_drive, steps, stays) in [
            (false, "put a.txt new; put a.txt newer", true),
            (false, "mv a.txt b.txt; mv b.txt a.txt; put a.txt new", true),
            (false, "rm a.txt; put a.txt new", false),
            (false, "mv a.txt b.txt; put a.txt new", false),
            (false, "mv other a.txt; put a.txt new", false),
            (false, "put a.txt.tmp new; mv a.txt.tmp a.txt", false),
            (true, "put a.txt; put a.txt new", true),
            (true, "put a.txt.tmp new; mv a.txt.tmp a.txt; put a.txt newer", true),
            (true, "mv a.txt a.txt~; put a.txt new; rm a.txt~", mode != Versioning::Unversioned),
            (true, "mv other a.txt", false),
            (true, "rm a.txt; put a.txt new", false),
        ] {
            // A suspended bucket replaces the version that a backup leaves behind.
            if mode == Versioning::Suspended && steps.contains('~') {
                continue;
            }
            let mut drive = Drive::publishing(LATEST, mode);
            if is_drive {
                drive.cluster.client.get_or_insert_default().mark_from_drive();
            }
            drive.script(steps);
            assert_eq!(drive.is_public("a.txt"), stays, "{mode:?}: {steps}");
            drive.check_flags();
        }
    }
}

#[test]
fn a_change_of_labels_keeps_a_publication_and_a_copy_or_withdrawal_ends_it() {
    let set = |public| ops::set_public(name("box"), name("a.txt"), public);
    let (bucket, key, precondition) = (name("box"), name("a.txt"), Precondition::default());
    let content_type = Some(name("text/csv"));
    let retype =
        Op::SetObject { bucket, key, tags: None, content_type, public: None, precondition };
    let copy = ops::copy(in_box("other"), in_box("a.txt"));
    for (op, stays) in [(retype, true), (set(true), true), (set(false), false), (copy, false)] {
        let mut drive = Drive::publishing(LATEST, Versioning::Native);
        drive.run(op.clone());
        drive.script("put a.txt new");
        assert_eq!(drive.is_public("a.txt"), stays, "{op:?}");
        drive.check_flags();
    }
}

#[test]
fn a_publication_from_level_7_lasts_only_once_it_is_repeated() {
    for is_repeated in [false, true] {
        let mut drive = Drive::publishing(7, Versioning::Native);
        drive.cluster.raise_level(8);
        drive.script("mv a.txt b.txt");
        if is_repeated {
            drive.run(ops::set_public(name("box"), name("b.txt"), true));
        }
        drive.script("put b.txt new");
        assert_eq!(drive.is_public("b.txt"), is_repeated);
    }
}
