//! Required encryption, and how commands treat an object that has a customer key.

use protocol_base::topology::Zone;
use protocol_base::{PeerId, WallTime};
use protocol_metadata::metadata::s3::{Attributes, UserMetadata};
use protocol_metadata::metadata::{AccessOp, Label, Member, MemberState, query};

use super::*;
use crate::cluster::root;
use crate::s3::store::{delete, id_of};

fn require(required: bool) -> Op {
    Op::Setting(SettingOp::RequireEncryption(required))
}

fn encrypts(raft_id: u64) -> Op {
    Op::Setting(SettingOp::Encrypts { raft_id })
}

fn invite(cluster: &mut Cluster) -> [u8; 32] {
    let secret_hash = *root(&cluster.index.to_string()).digest();
    let expires = cluster.now.after_millis(60_000);
    cluster.admin(Op::Invite { secret_hash, expires, label: Label::default() });
    secret_hash
}

pub(super) fn join(secret_hash: [u8; 32], number: u8, is_encrypted: bool) -> Op {
    let member = Member {
        raft_id: number.into(),
        peer: PeerId::from_public_key([number; 32]),
        name: name(&format!("a{number}")),
        zone: Zone::new("z").unwrap(),
        capacity_bytes: 1 << 40,
        addresses: Vec::new(),
        state: MemberState::Active,
        joined: WallTime::default(),
    };
    match is_encrypted {
        true => Op::Setting(SettingOp::JoinEncrypted { secret_hash, member: Box::new(member) }),
        false => Op::Join { secret_hash, member },
    }
}

#[test]
fn encryption_can_be_required_once_every_member_encrypts() {
    let mut cluster = cluster();
    for (number, is_encrypted) in [(2, false), (3, true)] {
        let ticket = invite(&mut cluster);
        cluster.apply(Actor::System, join(ticket, number, is_encrypted)).unwrap();
    }
    let unencrypted = |names: &str| SettingRefusal::Unencrypted(names.to_owned()).into();
    assert_eq!(cluster.refusal("admin", require(true)), unencrypted("a0, a2"));
    cluster.refusal("admin", encrypts(1));
    assert_eq!(cluster.apply(Actor::System, encrypts(4)), Err(Refusal::NoMember { raft_id: 4 }));
    cluster.apply(Actor::System, encrypts(1)).unwrap();
    assert_eq!(cluster.refusal("admin", require(true)), unencrypted("a2"));
    cluster.apply(Actor::System, encrypts(2)).unwrap();
    cluster.refusal("bob", require(true));
    cluster.admin(require(true));
    cluster.refusal("bob", require(false));
    assert_eq!(query::requires_encryption(&cluster.state), Ok(true));
}

#[test]
fn a_refused_join_leaves_its_ticket_for_a_peer_that_encrypts() {
    let mut cluster = cluster();
    cluster.apply(Actor::System, encrypts(1)).unwrap();
    cluster.admin(require(true));
    let ticket = invite(&mut cluster);
    let before = cluster.stored_rows();
    let applied = cluster.apply(Actor::System, join(ticket, 2, false));
    assert_eq!(applied, refused(SettingRefusal::JoinUnencrypted));
    let without_ticket = [false, true].map(|it| cluster.apply(Actor::System, join([0; 32], 2, it)));
    assert!(without_ticket[0].is_err() && without_ticket[0] == without_ticket[1]);
    assert_eq!(cluster.stored_rows(), before);

    // A peer repeats its request if the response is lost.
    for _ in 0..2 {
        cluster.apply(Actor::System, join(ticket, 2, true)).unwrap();
    }
    assert_eq!(query::encrypts(&cluster.state, 2), Ok(true));
    cluster.admin(require(false));
    let ticket = invite(&mut cluster);
    cluster.apply(Actor::System, join(ticket, 3, false)).unwrap();
}

#[test]
fn default_encryption_exists_only_while_encryption_is_required() {
    let mut cluster = cluster();
    let default = |value| set(BucketSetting::Encryption(value));
    assert_eq!(
        cluster.refusal("bob", default(Some(true))),
        SettingRefusal::EncryptionNotRequired.into()
    );
    cluster.apply(Actor::System, encrypts(1)).unwrap();
    cluster.admin(require(true));
    cluster.run("bob", default(Some(true))).unwrap();
    assert_eq!(s3_query::encryption(&cluster.state, &name("box")), Ok(Some(true)));
    assert_eq!(
        cluster.refusal("admin", require(false)),
        SettingRefusal::EncryptionInUse(name("box")).into()
    );
    cluster.run("bob", default(None)).unwrap();
    cluster.admin(require(false));
}

fn write_sealed(cluster: &mut Cluster, target: &str) {
    let mut put = cluster.new_put(target, 1);
    put.object.attributes.headers.insert(Attributes::SEALED_KEY.to_owned(), "sealed".to_owned());
    cluster.submit(put).unwrap();
}

/// Another cluster would take the ciphertext for the content.
#[test]
fn a_published_bucket_leaves_objects_with_a_customer_key_out_of_the_catalog() {
    for is_versioned in [false, true] {
        let mut cluster = cluster();
        if is_versioned {
            cluster.set_versioning(true);
        }
        let assert_entries = |cluster: &Cluster, count: usize| {
            assert_eq!(query::is_public(&cluster.state, &root("1")), Ok(false));
            assert_eq!(query::published(&cluster.state, None, 10).unwrap().len(), count);
            assert_eq!(query::catalog(&cluster.state).unwrap().entries, count as u64);
        };
        write_sealed(&mut cluster, "a");
        cluster.admin(Op::Access(AccessOp::SetBucketPublic { bucket: name("box"), public: true }));
        assert_entries(&cluster, 0);
        cluster.submit(cluster.new_put("b", 2)).unwrap();
        assert_entries(&cluster, 1);
        write_sealed(&mut cluster, "b");
        assert_entries(&cluster, 0);
        let plain = id_of(cluster.submit(cluster.new_put("b", 2)));
        assert_entries(&cluster, 1);
        for op in [
            Op::S3(delete("b", Some(plain), false)),
            set_object("a", Some(tags("k=v")), None),
            copy_op(key("a"), None, key("c")),
            move_op(key("a"), key("d")),
        ] {
            cluster.admin(op);
            assert_entries(&cluster, 0);
        }
    }
}

/// Without the sealed key, nobody could decrypt the content again.
#[test]
fn a_sealed_key_follows_its_content_and_prevents_publishing() {
    let mut cluster = cluster();
    cluster.set_versioning(true);
    write_sealed(&mut cluster, "a");
    assert_eq!(
        cluster.refusal("bob", set_object("a", None, Some(true))),
        SettingRefusal::CustomerKey.into()
    );
    let (metadata, precondition) =
        (UserMetadata::new(tags("k=v").as_map().clone()).unwrap(), Precondition::default);
    cluster.admin(set_object("a", Some(tags("k=v")), None));
    let version = cluster.admin(Op::S3(S3Op::SetMetadata {
        name: key("a"),
        metadata,
        precondition: precondition(),
    }));
    cluster.submit(cluster.new_put("a", 2)).unwrap();
    cluster.admin(Op::Restore {
        bucket: name("box"),
        key: name("a"),
        version,
        precondition: precondition(),
    });
    cluster.admin(copy_op(key("a"), None, key("b")));
    cluster.admin(move_op(key("a"), key("c")));
    let sealed = |target| -> Vec<bool> {
        let versions =
            cluster.ids(target).into_iter().map(|id| cluster.find(target, Some(id)).unwrap());
        versions.map(|version| version.attributes.sealed_key() == Some("sealed")).collect()
    };
    assert_eq!([sealed("b"), sealed("c")], [vec![true], vec![true, false, true]]);
}
