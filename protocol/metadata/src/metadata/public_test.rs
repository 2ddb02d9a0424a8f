//! Tests that content is public only after it is published explicitly.

use super::command::Op;
use super::friends::Audience;
use super::name::ObjectName;
use super::precondition::Precondition;
use super::testing::{World, content, object, put, upload};
use super::{Refusal, SettingOp, query};

fn publish(name: &ObjectName, upload: protocol_base::OwnerId) -> Op {
    let mut op = put(name, upload, Precondition::default());
    if let Op::Put { public, .. } = &mut op {
        *public = true;
    }
    op
}

/// Returns a cluster that has chosen its audience, and a session.
fn publishing() -> (World, u64) {
    let (mut world, session) = World::founded();
    world.system(Op::Setting(SettingOp::Audience(Audience::Everyone))).unwrap();
    (world, session)
}

/// Returns whether an upload's content is public.
fn is_public(world: &World, upload: protocol_base::OwnerId) -> bool {
    query::is_public(&world.map, &content(upload).root).unwrap()
}

#[test]
fn a_restored_version_is_private() {
    let name = object("docs", "a");
    let remove = |version| {
        let bucket = name.bucket.clone();
        let key = name.key.clone();
        Op::DeleteVersion { bucket, key, version }
    };
    let restore = |version| {
        let bucket = name.bucket.clone();
        let key = name.key.clone();
        Op::Restore { bucket, key, version, precondition: Precondition::default() }
    };
    // The old version was either never public, or was public until it was deleted.
    for was_public in [false, true] {
        let (mut world, session) = publishing();
        let [draft, clean] = [1, 2].map(|number| upload(session, number));
        let first = if was_public {
            publish(&name, draft)
        } else {
            put(&name, draft, Precondition::default())
        };
        world.user("ann", first).unwrap();
        let old = world.version(&name).unwrap();
        let bucket = name.bucket.clone();
        let key = name.key.clone();
        let delete = Op::Delete { bucket, key, precondition: Precondition::default() };
        world.user("ann", delete).unwrap();
        let marker = world.index;
        world.user("ann", publish(&name, clean)).unwrap();
        assert!(is_public(&world, clean) && !is_public(&world, draft));
        let mut restored = world.clone();
        restored.user("ann", restore(old)).unwrap();
        assert!(!is_public(&restored, draft) && !is_public(&restored, clean));
        restored.check();
        let newest = world.version(&name).unwrap();
        for version in [marker, newest] {
            world.user("ann", remove(version)).unwrap();
        }
        assert_eq!(world.version(&name), Some(old));
        assert!(!is_public(&world, draft));
        world.check();
    }
}

#[test]
fn a_pin_is_public_until_unpublished_or_removed() {
    let (mut world, session) = publishing();
    let root = content(upload(session, 1)).root;
    let pin = Op::Pin { root, size: 5, upload: upload(session, 1) };
    let set = |public| Op::SetPin { root, public };
    let is_public = |world: &World| query::is_public(&world.map, &root).unwrap();
    assert_eq!(world.user("bob", set(true)), Err(Refusal::NoPin { root }));
    for user in ["ann", "bob"] {
        world.user(user, pin.clone()).unwrap();
        assert!(!is_public(&world), "a new pin is private");
    }
    world.user("bob", set(true)).unwrap();
    assert!(is_public(&world) && query::catalog(&world.map).unwrap().entries == 0);
    world.user("ann", set(false)).unwrap();
    assert!(is_public(&world), "ann cannot unpublish bob's pin");
    world.user("bob", set(false)).unwrap();
    assert!(!is_public(&world));
    world.user("bob", set(true)).unwrap();
    world.check();
    world.user("bob", Op::Unpin { root }).unwrap();
    assert!(!is_public(&world), "the remaining pin is private");
    world.user("bob", pin).unwrap();
    assert!(!is_public(&world), "pinning again does not publish");
    world.check();
}
