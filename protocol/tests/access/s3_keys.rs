//! Tests of S3 access keys.

use protocol_base::format::encode;
use protocol_metadata::metadata::{
    CreateS3Key, Op, Refusal, S3AccessKey, S3Credentials, S3SecretKey, query,
};

use crate::cluster::{Cluster, name};

const CREDENTIALS: S3Credentials =
    S3Credentials { access_key: S3AccessKey([0x0a; 9]), secret_key: S3SecretKey([0xb7; 20]) };

fn create(user: &str, ttl_ms: Option<u64>) -> Op {
    let (user, label) = (name(user), name("pc"));
    Op::CreateS3Key(CreateS3Key { user, credentials: CREDENTIALS, label, ttl_ms })
}

fn holds_secret(cluster: &Cluster) -> bool {
    let secret = CREDENTIALS.secret_key.0;
    cluster.state.values().any(|value| value.windows(secret.len()).any(|bytes| bytes == secret))
}

#[test]
fn a_key_needs_level_2_and_the_right_to_create_a_token() {
    assert!(Cluster::at_level(1).run("bob", create("bob", None)).is_err());
    let mut cluster = Cluster::new();
    assert!(matches!(cluster.run("bob", create("ann", None)), Err(Refusal::Denied { .. })));
    cluster.run("ann", create("ann", Some(5))).unwrap();
    let id = cluster.index;
    assert_eq!(cluster.run("bob", create("bob", None)), Err(Refusal::TokenExists));
    let key = query::s3_key(&cluster.state, CREDENTIALS.access_key).unwrap().unwrap();
    assert_eq!((key.token, key.secret_key), (id, CREDENTIALS.secret_key));
    assert_eq!((key.user.name, key.expires), (name("ann"), Some(cluster.now.after_millis(5))));
}

#[test]
fn revoking_a_key_or_removing_its_user_erases_the_secret() {
    for removes_user in [false, true] {
        let mut cluster = Cluster::new();
        let id = cluster.admin(create("ann", None));
        assert!(holds_secret(&cluster));
        let remove = Op::RemoveUser { name: name("ann") };
        cluster.admin(if removes_user { remove } else { Op::RevokeToken { id } });
        assert!(!holds_secret(&cluster));
        assert!(query::s3_key(&cluster.state, CREDENTIALS.access_key).unwrap().is_none());
    }
}

#[test]
fn a_key_does_not_replace_the_last_admin_token() {
    let mut cluster = Cluster::new();
    let id = cluster.admin(create("admin", None));
    let revoked = cluster.run("admin", Op::RevokeToken { id: 1 });
    assert!(matches!(revoked, Err(Refusal::LastAdmin { .. })), "{revoked:?}");
    cluster.admin(Op::RevokeToken { id });
}

#[test]
fn an_access_key_has_one_spelling_and_a_secret_is_not_printed() {
    assert_eq!(S3AccessKey::parse("SH0A0A0A0A0A0A0A0A0A"), Some(CREDENTIALS.access_key));
    let others =
        ["", "SH", "SH0a0A0A0A0A0A0A0A0A", "SH+A0A0A0A0A0A0A0A0A", "SH10A0A0A0A0A0A0A0A0A"];
    assert_eq!(others.map(S3AccessKey::parse), [None; 5]);
    assert!(format!("{:?}", create("ann", None)).contains("S3SecretKey(..)"));
}

#[test]
fn encodings_are_unchanged() {
    let credentials = [&[0x0a; 9][..], &[0xb7; 20]].concat();
    let op = encode("a command", &create("ann", Some(5)), 100).unwrap();
    assert_eq!(op, [&[1, 47][..], b"\x03ann", &credentials, b"\x02pc\x01\x05"].concat());
    let mut cluster = Cluster::new();
    let id = cluster.admin(create("ann", None));
    let row = &cluster.state[&[&b"3"[..], &id.to_be_bytes()].concat()[..]];
    assert_eq!(*row, [&[1][..], &credentials].concat());
    assert!(cluster.state.contains_key(&[&b"t"[..], &[0x0a; 9], &[0; 23]].concat()[..]));
}
