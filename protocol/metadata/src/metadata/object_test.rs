//! Scenario tests of objects, versions, uploads, pins and request retries.

use std::cell::Cell;
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::limits::MEMBER_SESSIONS_MAX;

use super::actor::Actor;
use super::command::Op;
use super::precondition::{Match, Precondition, Tag};
use super::refusal::{Need, Quota};
use super::testing::{GRACE_MS, World, bucket, content, key, object, put, upload, user};
use super::value::{Due, Role};
use super::{
    Draft, Effect, FeatureLevel, LeaseId, Outcome, Refusal, Source, SourceError, UploadState,
    apply, query,
};

fn state(world: &World, id: protocol_base::OwnerId) -> UploadState {
    query::upload_state(&world.map, id).unwrap()
}

fn delete(name: &super::ObjectName) -> Op {
    let bucket = name.bucket.clone();
    let key = name.key.clone();
    Op::Delete { bucket, key, precondition: Precondition::default() }
}

#[test]
fn only_one_conditional_write_succeeds() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    let wins = (0..10)
        .filter(|n| {
            world.user("ann", put(&name, upload(session, *n), Precondition::absent())).is_ok()
        })
        .count();
    assert_eq!(wins, 1);
    // The same holds for ten writers that require the version they read.
    let read = world.version(&name).unwrap();
    let precondition = Precondition::is(Tag::Version(read));
    let answers: Vec<_> = (10..20)
        .map(|n| world.user("ann", put(&name, upload(session, n), precondition.clone())))
        .collect();
    assert_eq!(answers.iter().filter(|answer| answer.is_ok()).count(), 1);
    let current = Some((world.version(&name).unwrap(), content(upload(session, 10)).root));
    assert_eq!(answers[9], Err(Refusal::PreconditionFailed { current }));
}

#[test]
fn a_deleted_object_counts_as_absent() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    world.user("ann", put(&name, upload(session, 1), Precondition::default())).unwrap();
    let any = Precondition { if_match: Some(Match::Any), if_none_match: None };
    world.user("ann", delete(&name)).unwrap();
    let refused = world.user("ann", put(&name, upload(session, 2), any));
    assert_eq!(refused, Err(Refusal::PreconditionFailed { current: None }));
    // Deleting it again is a no-op.
    assert_eq!(world.user("ann", delete(&name)), Ok(Outcome::Deleted { version: None }));
    world.user("ann", put(&name, upload(session, 2), Precondition::absent())).unwrap();
}

#[test]
fn users_write_only_to_their_own_buckets() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    let write = put(&name, upload(session, 1), Precondition::default());
    let need = Need::BucketOwner { bucket: bucket("docs") };
    let denied = Err(Refusal::Denied { actor: "bob".to_owned(), need });
    assert_eq!(world.user("bob", write.clone()), denied);
    let unknown = Err(Refusal::UnknownActor { user: user("eve") });
    assert_eq!(world.user("eve", write.clone()), unknown);
    // An administrator may write, and owns the version.
    world.user("admin", write).unwrap();
    assert_eq!(world.versions(&name)[0].owner, user("admin"));
    let ann = query::user(&world.map, &user("ann")).unwrap().unwrap();
    let bob = query::user(&world.map, &user("bob")).unwrap().unwrap();
    let docs = world.bucket("docs");
    assert!(super::may_write(&docs, &ann) && !super::may_write(&docs, &bob));
}

#[test]
fn deleted_content_is_restorable_during_the_grace_period() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    let first = upload(session, 1);
    world.user("ann", put(&name, first, Precondition::default())).unwrap();
    let version = world.version(&name).unwrap();
    world.user("ann", delete(&name)).unwrap();
    // Restore it just before the grace period ends.
    world.pass(GRACE_MS - 1);
    assert!(world.due().is_empty());
    let bucket_name = name.bucket.clone();
    let key_name = name.key.clone();
    let restore = Op::Restore {
        bucket: bucket_name,
        key: key_name,
        version,
        precondition: Precondition::absent(),
    };
    world.user("ann", restore.clone()).unwrap();
    // The purge is cancelled, and the older versions stay.
    world.pass(10 * GRACE_MS);
    assert!(world.due().is_empty());
    assert_eq!(world.versions(&name).len(), 3);
    // Delete it again and let the grace period end.
    world.user("ann", delete(&name)).unwrap();
    world.pass(GRACE_MS);
    world.purge();
    assert!(world.versions(&name).is_empty());
    assert_eq!(state(&world, first), UploadState::Dead);
    assert_eq!(world.bucket("docs").versions, 0);
    world.check();
    // The upload cannot be committed again, although its session is still open.
    let again = world.user("ann", put(&name, first, Precondition::default()));
    assert_eq!(again, Err(Refusal::UploadExpired { upload: first }));
    assert_eq!(
        world.user("ann", restore),
        Err(Refusal::NoVersion { bucket: bucket("docs"), key: key("a"), version })
    );
}

#[test]
fn purging_an_object_reports_its_upload_as_dead() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    let id = upload(session, 1);
    world.user("ann", put(&name, id, Precondition::default())).unwrap();
    world.user("ann", delete(&name)).unwrap();
    world.pass(GRACE_MS);
    let entries = world.due();
    world.system(Op::Purge { entries }).unwrap();
    assert!(world.effects.contains(&Effect::UploadDead { upload: id }), "{:?}", world.effects);
}

#[test]
fn a_purge_skips_early_and_rescheduled_entries() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    world.user("ann", put(&name, upload(session, 1), Precondition::default())).unwrap();
    world.user("ann", delete(&name)).unwrap();
    let later = world.at.after_millis(GRACE_MS);
    let entries = query::due(&world.map, later, 10).unwrap();
    assert_eq!(entries.len(), 1);
    // The entry is proposed before it is due.
    world.pass(GRACE_MS - 1);
    let nothing = Ok(Outcome::Purged { entries: 0, versions: 0, more: false });
    assert_eq!(world.system(Op::Purge { entries: entries.clone() }), nothing);
    // The entry was read before the object was rewritten and deleted again.
    world.user("ann", put(&name, upload(session, 2), Precondition::default())).unwrap();
    world.user("ann", delete(&name)).unwrap();
    world.pass(1);
    assert_eq!(world.system(Op::Purge { entries }), nothing);
    assert_eq!(world.versions(&name).len(), 4);
}

#[test]
fn a_copy_keeps_the_blocks_of_a_deleted_original() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    let copy = object("docs", "b");
    let id = upload(session, 1);
    world.user("ann", put(&name, id, Precondition::default())).unwrap();
    let op = Op::Copy {
        from: name.clone(),
        version: None,
        to: copy.clone(),
        from_precondition: Precondition::default(),
        to_precondition: Precondition::absent(),
        tags: None,
        content_type: None,
    };
    world.user("ann", op).unwrap();
    world.user("ann", delete(&name)).unwrap();
    world.pass(GRACE_MS);
    world.purge();
    assert_eq!(state(&world, id), UploadState::Referenced);
    // Overwriting the copy keeps its old version, which holds the upload until it is removed.
    world.user("ann", put(&copy, upload(session, 2), Precondition::default())).unwrap();
    let old = world.versions(&copy)[1].version;
    let bucket = copy.bucket.clone();
    let key = copy.key.clone();
    world.user("ann", Op::DeleteVersion { bucket, key, version: old }).unwrap();
    assert_eq!(state(&world, id), UploadState::Referenced);
    world.pass(GRACE_MS);
    assert_eq!(world.due()[0].due, Due::Upload(id));
    world.purge();
    assert_eq!(state(&world, id), UploadState::Dead);
}

#[test]
fn removing_a_delete_marker_restores_the_object() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    world.user("ann", put(&name, upload(session, 1), Precondition::default())).unwrap();
    let version = world.version(&name);
    let Ok(Outcome::Deleted { version: Some(marker) }) = world.user("ann", delete(&name)) else {
        panic!("the object must exist")
    };
    let bucket = name.bucket.clone();
    let key = name.key.clone();
    world.user("ann", Op::DeleteVersion { bucket, key, version: marker }).unwrap();
    assert_eq!(world.version(&name), version);
    world.pass(GRACE_MS);
    assert!(world.due().is_empty());
}

#[test]
fn version_deletion_checks_its_precondition() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    let versions = [1, 2].map(|number| {
        world.user("ann", put(&name, upload(session, number), Precondition::default())).unwrap();
        world.index
    });
    let remove = |version: u64, precondition: Precondition| {
        let bucket = name.bucket.clone();
        let key = name.key.clone();
        Op::DeleteVersionIf { bucket, key, version, precondition }
    };
    let is_any = || Precondition { if_match: Some(Match::Any), if_none_match: None };
    let root = |number: u64| content(upload(session, number)).root;
    let [old, current] = versions;
    // The precondition applies to the named version, not to the current one.
    for precondition in [
        Precondition::is(Tag::Root(root(2))),
        Precondition::is(Tag::Version(current)),
        Precondition::absent(),
        Precondition { if_match: Some(Match::OneOf(Vec::new())), if_none_match: None },
    ] {
        let refused = world.user("ann", remove(old, precondition));
        let seen = Some((old, root(1)));
        assert_eq!(refused, Err(Refusal::PreconditionFailed { current: seen }));
        assert_eq!(world.versions(&name).len(), 2, "nothing is removed");
    }
    let removed = world.user("ann", remove(old, Precondition::is(Tag::Root(root(1)))));
    assert_eq!(removed, Ok(Outcome::Deleted { version: Some(old) }));
    // For a missing version, `If-Match: *` fails and `If-None-Match: *` succeeds.
    let refused = world.user("ann", remove(old, is_any()));
    assert_eq!(refused, Err(Refusal::PreconditionFailed { current: None }));
    let nothing = world.user("ann", remove(old, Precondition::absent()));
    assert_eq!(nothing, Ok(Outcome::Deleted { version: None }));
    // A delete marker is a version, without content.
    let Ok(Outcome::Deleted { version: Some(marker) }) = world.user("ann", delete(&name)) else {
        panic!("the object must exist")
    };
    let refused = world.user("ann", remove(marker, Precondition::is(Tag::Root(root(2)))));
    assert_eq!(refused, Err(Refusal::PreconditionFailed { current: None }));
    world.user("ann", remove(marker, is_any())).unwrap();
    assert_eq!(world.version(&name), Some(current));
    // Permissions are checked before the precondition.
    let denied = world.user("bob", remove(current, Precondition::absent()));
    assert!(matches!(denied, Err(Refusal::Denied { .. })), "{denied:?}");
}

#[test]
fn a_move_is_atomic_and_fits_a_full_object_quota() {
    let (mut world, session) = World::founded();
    let from = object("docs", "a");
    let to = object("docs", "b");
    world.user("ann", put(&from, upload(session, 1), Precondition::default())).unwrap();
    let bound = Op::SetBucket {
        name: bucket("docs"),
        owner: None,
        keep_versions: None,
        quota_bytes: None,
        quota_objects: Some(Some(1)),
    };
    world.system(bound).unwrap();
    let step = Op::Move {
        from: from.clone(),
        to: to.clone(),
        from_precondition: Precondition::default(),
        to_precondition: Precondition::absent(),
    };
    world.user("ann", step).unwrap();
    assert_eq!(world.version(&from), None);
    assert_eq!(world.version(&to), Some(world.index));
    let refused = world.user("ann", put(&from, upload(session, 2), Precondition::default()));
    let quota = Quota::Objects;
    let limit = 1;
    assert_eq!(refused, Err(Refusal::QuotaExceeded { bucket: bucket("docs"), quota, limit }));
    world.check();
}

#[test]
fn a_partial_purge_keeps_the_object_deleted() {
    // From level 4, a command removes fewer rows.
    for (level, step) in [(FeatureLevel(3), 1024), (FeatureLevel::LATEST, 128)] {
        let (mut world, session) = World::at_level(level);
        let name = object("docs", "a");
        for number in 0..1500 {
            world
                .user("ann", put(&name, upload(session, number), Precondition::default()))
                .unwrap();
        }
        world.user("ann", delete(&name)).unwrap();
        world.pass(GRACE_MS);
        let entries = world.due();
        for _ in 0..1501 / step {
            let partial = world.system(Op::Purge { entries: entries.clone() });
            assert_eq!(partial, Ok(Outcome::Purged { entries: 0, versions: step, more: true }));
            assert_eq!(world.version(&name), None);
            world.check();
        }
        let last = world.system(Op::Purge { entries });
        assert_eq!(last, Ok(Outcome::Purged { entries: 1, versions: 1501 % step, more: false }));
        world.check();
    }
}

#[test]
fn a_lower_version_limit_applies_at_the_next_write() {
    let (mut world, session) = World::founded();
    let name = object("docs", "a");
    for number in 0..9 {
        world.user("ann", put(&name, upload(session, number), Precondition::default())).unwrap();
    }
    let keep = Op::SetBucket {
        name: bucket("docs"),
        owner: None,
        keep_versions: Some(Some(3)),
        quota_bytes: None,
        quota_objects: None,
    };
    world.user("ann", keep).unwrap();
    assert_eq!(world.versions(&name).len(), 9);
    world.user("ann", put(&name, upload(session, 9), Precondition::default())).unwrap();
    assert_eq!(world.versions(&name).len(), 3);
    // A delete marker does not count towards `keep_versions`.
    world.user("ann", delete(&name)).unwrap();
    assert_eq!(world.versions(&name).len(), 4);
    world.check();
}

#[test]
fn a_session_lease_or_reference_keeps_an_upload_alive() {
    let (mut world, session) = World::founded();
    let named = upload(session, 1);
    let begun = upload(session, 2);
    let left = upload(session, 3);
    let name = object("docs", "a");
    world.user("ann", put(&name, named, Precondition::default())).unwrap();
    world.user("ann", Op::BeginUpload { upload: begun, ttl_ms: 1000 }).unwrap();
    let states = |world: &World| [named, begun, left].map(|id| state(world, id));
    use UploadState::{Dead, InProgress, Referenced};
    assert_eq!(states(&world), [Referenced, InProgress, InProgress]);
    world.system(Op::CloseSession { session }).unwrap();
    assert!(world.effects.contains(&Effect::SessionClosed { session }));
    assert_eq!(states(&world), [Referenced, InProgress, Dead]);
    let late = world.user("ann", put(&object("docs", "b"), left, Precondition::default()));
    assert_eq!(late, Err(Refusal::UploadExpired { upload: left }));
    // Another user cannot renew, extend or end the upload.
    for op in [Op::RenewUpload { upload: begun }, Op::EndUpload { upload: begun }] {
        let denied = world.user("bob", op);
        assert!(matches!(denied, Err(Refusal::Denied { .. })), "{denied:?}");
    }
    let is_upload_of =
        |name: &str| query::is_upload_of(&world.map, begun, &Actor::User(user(name))).unwrap();
    assert!(is_upload_of("ann") && !is_upload_of("bob"));
    world.user("ann", Op::EndUpload { upload: begun }).unwrap();
    assert!(world.effects.contains(&Effect::UploadDead { upload: begun }));
    assert_eq!(states(&world), [Referenced, Dead, Dead]);
    let again = world.user("ann", Op::BeginUpload { upload: begun, ttl_ms: 1000 });
    assert_eq!(again, Err(Refusal::UploadExpired { upload: begun }));
}

#[test]
fn from_level_3_an_ended_upload_does_not_wait_for_its_session() {
    use UploadState::{Dead, InProgress, Referenced};
    for (level, ended) in
        [(FeatureLevel(2), InProgress), (FeatureLevel(3), Dead), (FeatureLevel::LATEST, Dead)]
    {
        let (mut world, session) = World::at_level(level);
        let uploads = [1, 2, 3, 4].map(|number| upload(session, number));
        let [leased, streamed, committed, of_another_user] = uploads;
        world.user("ann", Op::BeginUpload { upload: leased, ttl_ms: 1000 }).unwrap();
        world.user("ann", put(&object("docs", "a"), committed, Precondition::default())).unwrap();
        world.user("ann", Op::EndUpload { upload: leased }).unwrap();
        world.system(Op::EndUpload { upload: streamed }).unwrap();
        world.system(Op::EndUpload { upload: committed }).unwrap();
        world.user("bob", Op::EndUpload { upload: of_another_user }).unwrap();
        assert_eq!(uploads.map(|id| state(&world, id)), [ended, ended, Referenced, InProgress]);
        let late = world.user("ann", put(&object("docs", "b"), streamed, Precondition::default()));
        assert_eq!(late.is_ok(), ended == InProgress);
    }
}

#[test]
fn a_recreated_user_inherits_no_uploads() {
    let (mut world, session) = World::founded();
    let [begun, kept] = [1, 2].map(|number| upload(session, number));
    let is_bobs =
        |world: &World, id| query::is_upload_of(&world.map, id, &Actor::User(user("bob"))).unwrap();
    let begin = |upload| Op::BeginUpload { upload, ttl_ms: 1000 };
    let over = |upload| Err(Refusal::UploadExpired { upload });
    world.user("bob", begin(begun)).unwrap();
    world.user("bob", Op::RenewUpload { upload: begun }).unwrap();
    assert!(is_bobs(&world, begun));
    world.system(Op::RemoveUser { name: user("bob") }).unwrap();
    // Not even an administrator can renew it.
    assert_eq!(world.user("admin", Op::RenewUpload { upload: begun }), over(begun));
    world.system(Op::CreateUser { name: user("bob"), role: Role::User }).unwrap();
    assert!(!is_bobs(&world, begun));
    for actor in ["bob", "admin"] {
        assert_eq!(world.user(actor, Op::RenewUpload { upload: begun }), over(begun));
        assert_eq!(world.user(actor, begin(begun)), over(begun));
    }
    // The new user's own uploads work normally.
    world.user("bob", begin(kept)).unwrap();
    world.user("bob", Op::RenewUpload { upload: kept }).unwrap();
    assert!(is_bobs(&world, kept));
    // The orphaned lease expires like any other.
    let lease = LeaseId::Upload(begun);
    let leases = query::leases(&world.map, None, 10).unwrap();
    let renewed_index = leases.iter().find(|other| other.id == lease).unwrap().renewed_index;
    let ended = world.system(Op::Expire { lease, renewed_index });
    assert_eq!(ended, Ok(Outcome::Expired { ended: true }));
    world.check();
}

#[test]
fn a_user_without_a_creation_index_keeps_their_uploads() {
    let (mut world, session) = World::founded();
    world.map.remove(&super::keys::user_created(&user("bob"))[..]);
    let id = upload(session, 1);
    world.user("bob", Op::BeginUpload { upload: id, ttl_ms: 1000 }).unwrap();
    world.user("bob", Op::RenewUpload { upload: id }).unwrap();
    let bob = Actor::User(user("bob"));
    assert!(query::is_upload_of(&world.map, id, &bob).unwrap());
}

#[test]
fn a_lagging_replica_does_not_report_new_uploads_as_dead() {
    let (mut world, _) = World::founded();
    let lagging = world.clone();
    let session = world.session();
    assert_eq!(state(&lagging, upload(session, 1)), UploadState::InProgress);
    // Blocks of owners that are not uploads are never reported as dead.
    assert_eq!(state(&world, protocol_base::OwnerId::REPAIR), UploadState::InProgress);
}

#[test]
fn exceeding_the_session_limit_closes_the_oldest() {
    let (mut world, first) = World::founded();
    for _ in 1..MEMBER_SESSIONS_MAX {
        world.session();
        assert!(!world.effects.contains(&Effect::SessionClosed { session: first }));
    }
    world.session();
    assert!(world.effects.contains(&Effect::SessionClosed { session: first }));
    let lease = LeaseId::Session(first);
    assert_eq!(
        world.system(Op::RenewSession { session: first }),
        Err(Refusal::LeaseLost { lease })
    );
    assert_eq!(
        world.system(Op::OpenSession { raft_id: 9, ttl_ms: 1000 }),
        Err(Refusal::NoMember { raft_id: 9 })
    );
    world.check();
}

#[test]
fn repinning_switches_to_the_new_upload() {
    let (mut world, session) = World::founded();
    let old = upload(session, 1);
    let new = upload(session, 2);
    let root = content(old).root;
    let pin = |upload| Op::Pin { root, size: 5, upload };
    world.user("bob", pin(old)).unwrap();
    world.user("bob", pin(old)).unwrap();
    world.user("bob", pin(new)).unwrap();
    world.user("ann", pin(new)).unwrap();
    world.check();
    assert_eq!(query::pins_of(&world.map, &root, 10).unwrap().len(), 2);
    world.pass(GRACE_MS);
    world.purge();
    assert_eq!(state(&world, old), UploadState::Dead);
    assert_eq!(
        world.user("bob", Op::Unpin { root }),
        Ok(Outcome::Unpinned { pins: 1, more: false })
    );
    assert_eq!(world.user("bob", Op::Unpin { root }), Err(Refusal::NoPin { root }));
    assert_eq!(state(&world, new), UploadState::Referenced);
    assert_eq!(
        world.user("admin", Op::Unpin { root }),
        Ok(Outcome::Unpinned { pins: 1, more: false })
    );
    assert!(query::pins(&world.map, None, 10).unwrap().is_empty());
    world.check();
}

#[test]
fn stored_responses_are_evicted_when_their_slot_is_reused() {
    let (world, _) = World::founded();
    let command = |id: u8, op: Op| super::Command {
        request: super::RequestId([id; 16]),
        at: world.at,
        actor: Actor::System,
        op,
    };
    let make = command(1, Op::CreateBucket { name: bucket("once") });
    let slot = world.index + 1;
    assert_eq!(world.clone().apply(&make), Ok(Outcome::Done));
    let mut world = world;
    world.apply(&make).unwrap();
    // At the end of the window, a retry still gets the stored response.
    world.index = slot + protocol_base::limits::REQUESTS_REMEMBERED - 2;
    assert_eq!(world.apply(&make), Ok(Outcome::Done));
    // Once its slot is reused, the retry is applied as a new command.
    let rows = world.map.len();
    let other = super::Command {
        request: super::RequestId([2; 16]),
        ..super::Command { op: Op::Purge { entries: Vec::new() }, ..make.clone() }
    };
    world.apply(&other).unwrap();
    assert_eq!(world.map.len(), rows, "the new response evicts the old one");
    let again = world.apply(&make);
    assert_eq!(again, Err(Refusal::BucketExists { bucket: bucket("once"), owner: user("admin") }));
}

struct ScanCounter<'a>(&'a BTreeMap<Bytes, Bytes>, Cell<usize>);

impl Source for ScanCounter<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        Source::get(self.0, key)
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        self.1.set(self.1.get() + 1);
        self.0.scan(from, until, limit)
    }
}

#[test]
fn a_version_limit_costs_no_scan_in_a_bucket_without_old_versions() {
    let scans = [None, Some(1)].map(|keep| {
        let (mut world, session) = World::founded();
        let limit = Op::SetBucket {
            name: bucket("docs"),
            owner: None,
            keep_versions: Some(keep),
            quota_bytes: None,
            quota_objects: None,
        };
        world.user("ann", limit).unwrap();
        let op = put(&object("docs", "a"), upload(session, 1), Precondition::default());
        let actor = Actor::User(user("ann"));
        let command =
            super::Command { request: super::RequestId([9; 16]), at: world.at, actor, op };
        let counter = ScanCounter(&world.map, Cell::new(0));
        apply(&mut Draft::new(&counter), world.index + 1, &command).unwrap().unwrap();
        counter.1.get()
    });
    assert_eq!(scans[1], scans[0]);
}
