//! Checks the invariants of the S3 and permission tables.

use std::collections::BTreeSet;

use super::{BUCKETS, KEYS, USERS};
use crate::metadata::policy::{AccessSettings, Acl, Ownership, Policy, access_settings};
use crate::metadata::s3::keys::Section;
use crate::metadata::s3::{self, Multipart, PageQuery, Pending, Version, Versioning};
use crate::metadata::testing::{World, bucket, object, user};
use crate::metadata::{Access, Due, ObjectName, keys, query, table};

pub(super) fn names() -> impl Iterator<Item = ObjectName> {
    BUCKETS.into_iter().flat_map(|bucket| KEYS.map(|key| object(bucket, key)))
}

/// Returns the versions of a key, newest first.
pub(super) fn versions(world: &World, name: &ObjectName) -> Vec<Version> {
    let full = |object| s3::query::with_attributes(&world.map, &name.bucket, &name.key, object);
    world.versions(name).into_iter().map(|object| full(object).unwrap()).collect()
}

pub(super) fn multiparts(world: &World) -> Vec<(ObjectName, Multipart)> {
    let all = PageQuery { limit: 1_000, ..PageQuery::default() };
    let of_bucket = |name| {
        let rows = s3::query::uploads(&world.map, &bucket(name), &all, None).unwrap().rows;
        rows.into_iter()
            .map(move |(key, upload)| (ObjectName { bucket: bucket(name), key }, upload))
    };
    BUCKETS.into_iter().flat_map(of_bucket).collect()
}

pub(super) fn check(world: &World) {
    check_versions(world);
    check_multiparts(world);
    check_grants(world);
    super::accounts::check(world);
    check_settings(world);
    super::federation::check(world);
    super::notifications::check(world);
    super::path_grants::check(world);
    super::share_ops::check(world);
    super::trash::check(world);
}

fn rows(world: &World, letter: u8) -> usize {
    world.map.keys().filter(|key| key.first() == Some(&letter)).count()
}

fn check_versions(world: &World) {
    let mut described = 0;
    let mut aliased = 0;
    for name in names() {
        let ObjectName { bucket, key } = &name;
        let config = s3::query::config(&world.map, bucket).unwrap();
        let all = versions(world, &name);
        assert!(!config.object_lock || config.versioning == Versioning::Enabled, "{config:?}");
        if config.versioning == Versioning::Unversioned {
            assert!(all.len() <= 1 && all.iter().all(|it| it.object.content.is_some()), "{all:?}");
        }
        let ids: BTreeSet<u64> = all.iter().map(|version| version.id().0).collect();
        assert_eq!(ids.len(), all.len(), "version ids are unique: {all:?}");
        for version in all {
            let row = s3::keys::attributes(bucket, key, version.object.version);
            described += usize::from(world.map.contains_key(&row[..]));
            aliased += usize::from(version.attributes.id.is_some());
            let found = s3::query::find(&world.map, bucket, key, Some(version.id())).unwrap();
            assert_eq!(found, Some(version), "an id finds its version");
        }
    }
    assert_eq!(rows(world, keys::table::ATTRIBUTES), described, "attributes have a version");
    assert_eq!(rows(world, keys::table::VERSION_ALIAS), aliased, "aliases have a version");
}

fn check_multiparts(world: &World) {
    let uploads = multiparts(world);
    for (name, upload) in &uploads {
        assert!(query::bucket(&world.map, &name.bucket).unwrap().is_some(), "{name:?}");
        let parts = s3::query::parts(&world.map, upload.id, 0, 1_000).unwrap();
        assert_eq!(upload.bytes, parts.iter().map(|part| part.size).sum::<u64>(), "{upload:?}");
        let due = keys::due_at(&Due::Multipart { name: name.clone(), id: upload.id });
        assert!(world.map.contains_key(&due[..]), "an abandoned upload expires");
    }
    for name in BUCKETS.map(bucket) {
        let mut counted = Pending::default();
        for (_, upload) in uploads.iter().filter(|(other, _)| other.bucket == name) {
            counted = Pending { uploads: counted.uploads + 1, bytes: counted.bytes + upload.bytes };
        }
        let stored: Option<Pending> = table::get(&world.map, &Section::Pending.of(&name)).unwrap();
        assert_eq!(stored.unwrap_or_default(), counted, "the totals of {name}");
    }
}

fn check_grants(world: &World) {
    let on = BUCKETS.into_iter().flat_map(|it| query::grants_on(&world.map, &bucket(it)).unwrap());
    let mut of: Vec<_> =
        USERS.into_iter().flat_map(|it| query::grants_of(&world.map, &user(it)).unwrap()).collect();
    of.sort_by_key(|grant| (grant.bucket.clone(), grant.user.clone()));
    assert_eq!(on.collect::<Vec<_>>(), of, "both indexes list the same grants");
    for grant in of {
        let owner = query::bucket(&world.map, &grant.bucket).unwrap().map(|bucket| bucket.owner);
        assert!(owner.is_some_and(|owner| owner != grant.user), "{grant:?}");
        assert!(query::user(&world.map, &grant.user).unwrap().is_some(), "{grant:?}");
        assert_ne!(grant.access, Access::Manage);
    }
}

fn check_settings(world: &World) {
    let is_required = query::requires_encryption(&world.map).unwrap();
    for member in query::all_members(&world.map).unwrap() {
        assert!(!is_required || query::encrypts(&world.map, member.raft_id).unwrap(), "{member:?}");
    }
    for name in BUCKETS.map(bucket) {
        let has = |section: Section| world.map.contains_key(&section.of(&name)[..]);
        let exists = query::bucket(&world.map, &name).unwrap().is_some();
        assert!(exists || !Section::ALL.into_iter().any(has), "settings without bucket {name}");
        assert!(is_required || !has(Section::Encryption), "default encryption in {name}");
        let is_listed = query::content_buckets(&world.map).unwrap().contains(&name);
        assert_eq!(is_listed, query::indexes_contents(&world.map, &name).unwrap());
        let settings = access_settings(&world.map, &name).unwrap();
        assert_eq!(has(Section::Access), settings != AccessSettings::default());
        assert_eq!(has(Section::PolicyDocument), settings.policy().is_some());
        assert_eq!(
            has(Section::DeniesReading),
            settings.policy().is_some_and(Policy::denies_reading)
        );
        let public_read = s3::query::config(&world.map, &name).unwrap().public_read;
        let acl = settings.acl(public_read);
        assert_eq!(acl.lets_read(false), public_read, "both rows of the ACL agree");
        assert!(acl == Acl::Private || settings.ownership != Some(Ownership::BucketOwnerEnforced));
    }
}
