//! Commands on objects with long histories, in a bucket that is public, coded and has webhooks.

use protocol_base::limits::*;
use protocol_metadata::metadata::folders::FolderAction;
use protocol_metadata::metadata::s3::{
    BucketChange, Condition, Expiry, NewObject, Origin, Retention, RetentionMode, S3Op,
    UserMetadata, VersionChange,
};
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    AccessOp, Actor, BucketSetting, ClassOp, Content, Match, ObjectName, Op, Outcome, Precondition,
    QuotaOp, SettingOp, Tag, query,
};

use super::buckets::{add_webhooks, configure, lifecycle, publish, purge_op};
use super::folders::{measure_operation, move_to};
use super::inputs::*;
use super::peers::{add_members, coded, set_class};
use super::world::World;

/// Makes each change of an object update the catalog, the pending versions and every outbox.
fn add_side_effects(world: &mut World) {
    add_members(world, 3);
    world.run(set_class(bucket(0)));
    world.run(publish());
    add_webhooks(world);
}

fn keep_versions(keep: Option<u32>) -> Op {
    Op::SetBucket {
        name: bucket(0),
        owner: None,
        keep_versions: Some(keep),
        quota_bytes: None,
        quota_objects: None,
    }
}

/// Measures the refusal to move a history that is too long, and then the longest move.
fn measure_longest_move(world: &mut World, from: &ObjectName, to: &ObjectName) {
    let op = move_op(from.clone(), to.clone());
    let refusal = world.attempt(owner(), op.clone()).expect_err("the history is too long");
    let limit = refusal.to_string().split(' ').find_map(|word| word.parse::<usize>().ok());
    let limit = limit.expect("the refusal names the limit");
    let ObjectName { bucket, key } = from;
    let mut numbers = Vec::new();
    loop {
        let page =
            query::versions(&world.rows, bucket, key, numbers.last().copied(), LIST_ROWS_MAX);
        let page = page.expect("the state is intact");
        if page.is_empty() {
            break;
        }
        numbers.extend(page.iter().map(|found| found.version));
    }
    for version in numbers.split_off(limit) {
        world.run(Op::DeleteVersion { bucket: bucket.clone(), key: key.clone(), version });
    }
    world.measure(owner(), [op]);
}

/// Measures a folder operation on a file, which first moves into a folder.
fn measure_operation_on(world: &mut World, file: &ObjectName, action: FolderAction) {
    let before = (world.rows.clone(), world.index);
    let key = format!("files/{}", file.key).parse().expect("the key is valid");
    // A longer name leaves room for fewer versions.
    let oldest = |world: &World| {
        query::versions(&world.rows, &file.bucket, &file.key, None, LIST_ROWS_MAX).ok()?.pop()
    };
    let op = move_op(file.clone(), ObjectName { bucket: file.bucket.clone(), key });
    while world.apply(owner(), op.clone()).is_err() {
        let version = oldest(world).expect("a short history can move").version;
        world.run(Op::DeleteVersion {
            bucket: file.bucket.clone(),
            key: file.key.clone(),
            version,
        });
    }
    measure_operation(world, "files/", action);
    (world.rows, world.index) = before;
}

pub(super) fn many_versions(world: &mut World) {
    world.state = "many small versions";
    move_and_discard_many(world);
}

/// Fills the history of the key `0`.
pub(super) fn move_and_discard_many(world: &mut World) {
    let [from, to] = [0, 1].map(|number| ObjectName { bucket: bucket(0), key: padded(number, 1) });
    world.write(&from, &small_object(), 2_100);
    world.run_as(owner(), world.fixed_link_op(&from));
    add_side_effects(world);
    for _ in 0..2_100 / CLASS_SCAN_STEP {
        world.run(Op::Class(ClassOp::Scan { bucket: Some(bucket(0)) }));
    }
    world.run(slow_policy(Subject::Name));
    measure_longest_move(world, &from, &to);
    measure_operation_on(world, &from, move_to("moved/"));
    let marker = world.run(delete_op(from.clone()));
    world.measure(owner(), [Op::Trash(TrashOp::Discard { name: from, marker })]);
}

pub(super) fn large_versions(world: &mut World) {
    world.state = "large versions";
    let large = world.large_object();
    let version = world.write(&object(0), &large, PURGE_STEP + 1);
    world.write(&object(1), &large, 250);
    add_side_effects(world);
    world.measure(Actor::System, [Op::Class(ClassOp::Scan { bucket: Some(bucket(0)) })]);
    world.run(slow_policy(Subject::Name));
    // Each write now trims as many versions as it may.
    world.measure_and_run(owner(), keep_versions(Some(KEEP_VERSIONS_MAX)));
    measure_writes(world, &large, version);
    measure_longest_move(world, &object(1), &object(0));

    world.run(keep_versions(None));
    let marker = world.run(delete_op(object(0)));
    let discard = Op::Trash(TrashOp::Discard { name: object(0), marker });
    world.measure(owner(), [discard.clone()]);
    world.run(keep_versions(Some(KEEP_VERSIONS_MAX)));
    world.measure(owner(), [Op::Trash(TrashOp::Undelete { name: object(0), version })]);
    for _ in 0..SHARE_PURGE_STEP {
        world.run_as(owner(), world.drop_box_op());
    }
    world.elapsed_ms += 3 * DAY_MS;
    let purged = world.attempt(Actor::System, purge_op(world));
    assert!(matches!(purged, Ok(Outcome::Purged { more: true, .. })), "{purged:?}");

    world.state = "large versions, policy on tags";
    world.run(slow_policy(Subject::Tag));
    world.measure(owner(), [discard]);
    measure_longest_move(world, &object(1), &object(0));

    world.state = "large versions, thinned";
    let set = |setting| Op::Setting(SettingOp::Bucket { name: bucket(0), setting });
    world.run(set(BucketSetting::Policy(None)));
    world.run(keep_versions(None));
    for number in 2..THIN_ROWS_STEP {
        world.write(&object(number), &large, 1);
    }
    world.measure_and_run(owner(), set(BucketSetting::ThinHistory(true)));
    world.measure_and_run(Actor::System, Op::Quota(QuotaOp::Sweep));
    world.measure(owner(), [world.put_op(object(0), large, Origin::Body)]);
    world.run(Op::SetBucket {
        name: bucket(0),
        owner: None,
        keep_versions: None,
        quota_bytes: Some(Some(1)),
        quota_objects: None,
    });
    world.elapsed_ms += DAY_MS;
    world.measure(Actor::System, [Op::Quota(QuotaOp::Sweep)]);
}

/// `version` is the current version of the first object.
fn measure_writes(world: &mut World, large: &NewObject, version: u64) {
    let name = || object(0);
    let key = || name().key;
    let others = Match::OneOf(vec![Tag::Version(0); MATCH_TAGS_MAX]);
    let condition = || Precondition { if_match: None, if_none_match: Some(others.clone()) };
    let id = world.run(create_multipart(large));
    let revision = world.run(lifecycle());
    let content = Content {
        root: root(),
        size: CODED_BYTES_MIN,
        content_type: large.content_type.clone(),
        upload: world.upload(),
    };
    let put = Op::Put {
        bucket: bucket(0),
        key: key(),
        content: content.clone(),
        tags: tags(0),
        public: true,
        precondition: condition(),
        create_bucket: true,
    };
    world.measure(
        owner(),
        [
            put.clone(),
            put.with_metadata(large.attributes.metadata.clone()),
            world.put_op(name(), large.clone(), Origin::Multipart(id)),
            world.put_op(
                name(),
                large.clone(),
                Origin::Copy { name: name(), version, is_current: true },
            ),
            delete_op(name()),
            Op::DeleteVersion { bucket: bucket(0), key: key(), version },
            Op::DeleteVersionIf {
                bucket: bucket(0),
                key: key(),
                version,
                precondition: condition(),
            },
            Op::Restore { bucket: bucket(0), key: key(), version, precondition: condition() },
            Op::Copy {
                from: object(1),
                version: None,
                to: name(),
                from_precondition: condition(),
                to_precondition: condition(),
                tags: Some(tags(0)),
                content_type: None,
            },
            Op::SetObject {
                bucket: bucket(0),
                key: key(),
                tags: Some(tags(0)),
                content_type: Some(padded(1, CONTENT_TYPE_BYTES_MAX)),
                public: Some(true),
                precondition: condition(),
            },
            Op::S3(S3Op::Delete {
                name: name(),
                version: None,
                condition: Condition::default(),
                bypass: true,
            }),
            Op::S3(S3Op::SetMetadata {
                name: name(),
                metadata: UserMetadata::default(),
                precondition: condition(),
            }),
            Op::Setting(SettingOp::AuthenticatedRead { name: name(), version: None }),
        ],
    );

    let current = query::object(&world.rows, &bucket(0), &key()).expect("the state is intact");
    let from = current.and_then(|current| current.content).expect("the object exists").upload;
    let expiry = Expiry::Version { version, newest: version };
    world.measure(
        Actor::System,
        [
            Op::S3(S3Op::Expire { name: name(), revision, expiry }),
            Op::Class(ClassOp::Convert {
                name: name(),
                version,
                from,
                to: world.upload(),
                class: coded(),
            }),
            Op::Class(ClassOp::Announce {
                upload: world.upload(),
                coding: coded().coding().expect("the class is coded"),
                is_mixed: true,
            }),
        ],
    );

    // A drop box in a published bucket receives nothing.
    world.run(Op::Access(AccessOp::SetBucketPublic { bucket: bucket(0), public: false }));
    // Each file finds more of the numbered names taken.
    let id = world.measure_and_run(owner(), world.drop_box_op());
    for _ in 0..10 {
        let name = padded(0, DROP_NAME_BYTES_MAX);
        world.measure_and_run(
            owner(),
            Op::Share(ShareOp::Receive { id, name, content: content.clone() }),
        );
    }
    let receive = ShareOp::ReceiveWithMetadata {
        id,
        name: padded(0, DROP_NAME_BYTES_MAX),
        content,
        metadata: large.attributes.metadata.clone(),
    };
    world.measure(owner(), [receive, ShareOp::Revoke { id }].map(Op::Share));
    world.run(publish());
}

fn set_version(change: VersionChange) -> Op {
    Op::S3(S3Op::SetVersion { name: object(0), version: None, change })
}

pub(super) fn amendments(world: &mut World) {
    world.state = "longest chain of amendments";
    let trimmed = 2 * KEEP_VERSIONS_MAX as usize + TRIM_VERSIONS_STEP;
    world.write(&object(0), &world.large_object(), trimmed);
    let to = world.now();
    world.elapsed_ms += 1;
    for number in 0..HISTORY_FORWARDS_MAX {
        world.run(set_version(VersionChange::Tags(tags(number))));
    }
    add_side_effects(world);
    world.run(slow_policy(Subject::Name));
    world.run(keep_versions(Some(KEEP_VERSIONS_MAX)));
    let revert = TrashOp::Revert { name: object(0), to, precondition: Precondition::default() };
    let precondition = Precondition::default();
    let rewind = TrashOp::Rewind { name: object(0), to, index: None, precondition };
    world.measure(owner(), [Op::Trash(rewind)]);
    let reverted = world.attempt(owner(), Op::Trash(revert));
    assert!(matches!(reverted, Ok(Outcome::Written(_))), "{reverted:?}");
    world.elapsed_ms += HISTORY_MS_MIN;
    world.measure(Actor::System, [Op::Trash(TrashOp::ExpireHistory)]);

    world.run(configure(BucketChange::Versioning { enabled: true }));
    world.measure_and_run(owner(), configure(BucketChange::ObjectLock(None)));
    let retention = Some(Retention {
        mode: RetentionMode::Governance,
        until: world.now().after_millis(DAY_MS),
    });
    let changes = [
        VersionChange::Tags(tags(0)),
        VersionChange::PublicRead(true),
        VersionChange::Retention { retention, bypass: true },
        VersionChange::LegalHold(true),
    ];
    world.measure(owner(), changes.map(set_version));
}

pub(super) fn markers(world: &mut World) {
    world.state = "most delete markers";
    world.run(configure(BucketChange::Versioning { enabled: true }));
    let version = world.write(&object(0), &world.large_object(), 1);
    for _ in 1..LIST_ROWS_MAX {
        world.run(Op::S3(S3Op::Delete {
            name: object(0),
            version: None,
            condition: Condition::default(),
            bypass: false,
        }));
    }
    add_side_effects(world);
    world.run(slow_policy(Subject::Name));
    world.measure(owner(), [Op::Trash(TrashOp::Undelete { name: object(0), version })]);
}
