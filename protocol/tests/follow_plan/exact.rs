//! Tests of follows that delete what their origin has removed.

use protocol_base::limits::NEW_TRASH_MS;
use protocol_metadata::metadata::follows::Removal;
use protocol_metadata::metadata::{BucketSetting, SettingOp, trash};

use super::*;

/// Returns an exact follower that has all `files` files of an origin, named by their numbers.
fn mirrored(files: u64) -> (Follower, Catalog) {
    let mut follower = Follower::new(9_999);
    follower.resume(true, false);
    let mut origin = Catalog { coverage: Coverage::Whole, ..Catalog::default() };
    (0..files).for_each(|path| origin.set(path, Some(&path.to_string())));
    follower.converge(&origin);
    (follower, origin)
}

impl Follower {
    fn resume(&mut self, is_exact: bool, adopts: bool) {
        let (origin, from, to, max_bytes, publish) = (ORIGIN, folder(), folder(), 9_999, true);
        self.cluster.admin(FollowOp::Remove { id: self.id }.into());
        self.cluster.admin(match is_exact {
            true => FollowOp::AddExact { origin, from, to, max_bytes, publish, adopts }.into(),
            false => FollowOp::Add { origin, from, to, max_bytes, publish }.into(),
        });
    }

    /// Deletions wait for the other steps, so this takes one more round than [`Self::settle`].
    fn converge(&mut self, catalog: &Catalog) -> Counts {
        for step in self.plan(Some(catalog)).steps {
            self.apply(step).unwrap();
        }
        self.settle(catalog)
    }

    fn confirm(&mut self, catalog: &Catalog) {
        let removals = self.plan(Some(catalog)).counts.removals_awaiting_consent;
        let op = FollowOp::ConfirmExact { id: self.id, catalog: catalog.version, removals };
        self.cluster.admin(op.into());
    }

    fn paths(&self) -> Vec<String> {
        local_files(&self.cluster.state, &folder(), None).unwrap().0.into_keys().collect()
    }
}

#[test]
fn a_renamed_folder_needs_no_confirmation_and_an_encrypted_one_does() {
    let (mut follower, mut origin) = mirrored(30);
    for path in 0..30 {
        origin.set(path, None);
        origin.set(format!("new/{path}"), Some(&path.to_string()));
    }
    assert_eq!(follower.converge(&origin), Counts { current: 30, ..Counts::default() });
    assert!(follower.paths().iter().eq(origin.files.keys()));
    for path in 0..16 {
        origin.set(format!("new/{path}"), None);
        origin.set(format!("new/{path}.locked"), Some(&format!("encrypted {path}")));
    }
    assert_eq!(follower.converge(&origin).removals_awaiting_consent, 16);
    assert_eq!(follower.paths().len(), 46);
}

#[test]
fn one_remaining_file_excuses_one_deletion_of_its_content() {
    let (mut follower, mut origin) = mirrored(0);
    (0..30).for_each(|path| origin.set(path, Some("equal")));
    follower.converge(&origin);
    (1..30).for_each(|path| origin.set(path, None));
    assert_eq!(follower.converge(&origin).removals_awaiting_consent, 29);
}

#[test]
fn a_gradual_deletion_waits_for_a_confirmation_which_covers_no_later_one() {
    let (mut follower, mut origin) = mirrored(60);
    for path in 0..25_u64 {
        origin.set(path, None);
        assert_eq!(follower.converge(&origin).removals_awaiting_consent, path.saturating_sub(19));
    }
    follower.cluster.now = follower.cluster.now.after_millis(1 << 32);
    assert_eq!(follower.converge(&origin).removals_awaiting_consent, 5);
    follower.confirm(&origin);
    assert_eq!(follower.converge(&origin), Counts { current: 35, ..Counts::default() });
    (25..55).for_each(|path| origin.set(path, None));
    assert_eq!(follower.converge(&origin).removals_awaiting_consent, 30);
    follower.confirm(&origin);
    origin.set(55, None);
    assert_eq!(follower.converge(&origin).removals_awaiting_consent, 31);
}

#[test]
fn only_a_whole_catalog_of_the_same_epoch_deletes_without_asking() {
    for (coverage, epoch, listed, kept, asked) in [
        (Coverage::Whole, 0, true, false, 0),
        (Coverage::Whole, 1, true, true, 1),
        (Coverage::Partial, 0, true, true, 1),
        (Coverage::Partial, 0, false, true, 0),
        (Coverage::Filling, 0, true, true, 0),
        (Coverage::Unknown, 0, true, true, 0),
    ] {
        let (mut follower, mut origin) = mirrored(2);
        origin = Catalog { coverage, version: (epoch, origin.version.1), ..origin };
        origin.set(0, None);
        origin.set(1, listed.then_some("1"));
        let counts = follower.converge(&origin);
        let found = (follower.file(0).is_some(), counts.removals_awaiting_consent);
        assert_eq!(found, (kept, asked), "{coverage:?} in epoch {epoch}");
    }
}

#[test]
fn only_unedited_copies_that_the_follow_wrote_go_to_a_trash_that_lasts() {
    let (mut follower, mut origin) = mirrored(3);
    let setting = BucketSetting::KeepDeleted(None);
    follower.cluster.admin(Op::Setting(SettingOp::Bucket { name: name("docs"), setting }));
    for path in ["1", "mine", "adopted"] {
        follower.cluster.put("bob", &format!("docs/copy/{path}")).unwrap();
    }
    (0..2).for_each(|path| origin.set(path, None));
    assert_eq!(follower.converge(&origin), Counts { current: 1, added: 3, ..Counts::default() });
    let scope = trash::Scope { prefix: "copy/0".to_owned(), start: String::new(), limit: 1 };
    let deleted =
        trash::list(&follower.cluster.state, &name("docs"), &scope, None, follower.cluster.now);
    let left = deleted.unwrap().rows[0].1.left.unwrap();
    assert!(left.as_millis() > u128::from(NEW_TRASH_MS / 2), "{left:?}");
    for path in ["1", "mine"] {
        let (name, version) =
            (object(&format!("docs/copy/{path}")), follower.file(path).unwrap().version);
        assert!(follower.apply(Step::Trash { name, version, reason: Removal::Deleted }).is_err());
    }

    follower.resume(true, true);
    for content in [Some("docs/copy/adopted"), None] {
        origin.set("adopted", content);
        assert_eq!(
            follower.converge(&origin).removals_awaiting_consent,
            u64::from(content.is_none())
        );
    }

    follower.resume(false, false);
    let (name, version) = (object("docs/copy/2"), follower.file(2).unwrap().version);
    assert!(follower.apply(Step::Trash { name, version, reason: Removal::Renamed }).is_err());
}
