//! Disabled and departed users, and the credentials that end with their maker.

use protocol_base::cluster_key::PublicKey;
use protocol_base::{PeerId, WallTime};
use protocol_metadata::metadata::accounts::maker::{self, Issued};
use protocol_metadata::metadata::accounts::{self, AccountOp, AccountRefusal, clean_display_name};
use protocol_metadata::metadata::friends::{Audience, FriendOp, Roster};
use protocol_metadata::metadata::{Actor, Member, Op, Refusal, Role, query};

use super::{accept, bearer, invite, open, row_count, set_password};
use crate::cluster::{Cluster, LATEST, assert_golden, command_line, name, token};

fn cluster() -> Cluster {
    cluster_at(LATEST)
}

/// Returns a cluster that also has the administrator `boss`.
fn cluster_at(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.admin(Op::CreateUser { name: name("boss"), role: Role::Admin });
    cluster
}

fn disable(user: &str) -> Op {
    AccountOp::Disable { user: name(user) }.into()
}

fn enable(user: &str) -> Op {
    AccountOp::Enable { user: name(user) }.into()
}

fn device(user: &str, secret: u8) -> Op {
    let (user, label) = (name(user), name("phone"));
    AccountOp::CreateDevicePassword { user, hash: [secret; 32], label, ttl_ms: None }.into()
}

/// Applies a command with a credential of `boss`, and returns the id of what it created.
fn make(cluster: &mut Cluster, credential: u64, op: Op) -> u64 {
    cluster.apply(bearer("boss", credential), op).unwrap();
    cluster.index
}

#[test]
fn an_administrator_who_can_sign_in_always_remains() {
    let mut cluster = cluster();
    let last = |user| Err(AccountRefusal::LastActiveAdmin(name(user)).into());
    assert_eq!(cluster.run("admin", disable("admin")), last("admin"));
    cluster.admin(set_password("boss", None));
    cluster.admin(disable("admin"));
    assert_eq!(cluster.run("boss", disable("boss")), last("boss"));
    let removal = cluster.run("boss", Op::RemoveUser { name: name("boss") });
    assert_eq!(removal, Err(Refusal::LastAdmin { user: name("boss") }));
    let refusal = AccountRefusal::Disabled(name("admin"));
    assert_eq!(cluster.apply(bearer("admin", 1), enable("admin")), Err(refusal.into()));
}

#[test]
fn invitations_and_tickets_work_only_while_their_maker_could_act() {
    let mut cluster = cluster();
    let phone = cluster.admin(device("boss", 1));
    let expires = WallTime::from_unix_millis(1 << 41);
    make(&mut cluster, phone, Op::Invite { secret_hash: [2; 32], expires, label: name("") });
    make(&mut cluster, phone, invite("admin", 3));
    let first = query::members(&cluster.state, None, 1).unwrap().remove(0);
    let peer = PeerId::from_public_key([2; 32]);
    let member = Member { raft_id: 2, peer, name: name("a1"), ..first };
    let secret_hash = [2; 32];
    make(&mut cluster, phone, FriendOp::Invite { secret_hash, expires, name: None }.into());
    let friends = vec![PeerId::from_public_key([3; 32])];
    let roster = Roster::new(1, friends, vec!["/a".to_owned()], Audience::Everyone);
    let redeem = FriendOp::Redeem { secret_hash, key: PublicKey::from_bytes([3; 32]), roster };
    let uses = [Op::Join { secret_hash, member }, accept("admin", 3), redeem.into()];
    let remove = Op::RemoveUser { name: name("boss") };
    for (ops, works) in [
        (vec![disable("boss")], false),
        (vec![disable("boss"), enable("boss")], true),
        (vec![Op::RevokeToken { id: phone }], false),
        (vec![remove], false),
    ] {
        let mut cluster = cluster.clone();
        for op in &ops {
            cluster.admin(op.clone());
        }
        for op in uses.clone() {
            assert_eq!(cluster.apply(Actor::System, op).is_ok(), works, "{ops:?}");
        }
    }
}

#[test]
fn at_level_7_only_what_a_device_password_made_ends_with_it() {
    let mut cluster = cluster_at(7);
    let plain = cluster.admin(token("boss", 1, None));
    let lasting = make(&mut cluster, plain, token("ann", 2, None));
    let rows = row_count(&cluster);
    let phone = make(&mut cluster, plain, device("boss", 3));
    let session = make(&mut cluster, phone, open(4, 1000));
    let tablet = make(&mut cluster, session, device("boss", 5));
    let of_tablet = make(&mut cluster, tablet, token("ann", 6, None));
    let of_phone = make(&mut cluster, phone, token("ann", 7, None));
    let issued = maker::issued_tokens(&cluster.state, &name("boss")).unwrap();
    assert!(issued.iter().map(|it| it.id).eq([lasting, of_tablet, of_phone]));
    for (op, kept) in [
        (Op::RevokeToken { id: plain }, vec![lasting, of_tablet, of_phone]),
        (Op::RemoveUser { name: name("boss") }, vec![lasting, of_tablet, of_phone]),
        (Op::RevokeToken { id: tablet }, vec![lasting, of_phone]),
        (Op::RevokeToken { id: phone }, vec![lasting]),
    ] {
        let mut cluster = cluster.clone();
        cluster.admin(op.clone());
        let tokens = query::tokens(&cluster.state, Some(&name("ann")), None, 10).unwrap();
        assert!(tokens.iter().map(|it| it.id).eq(kept), "{op:?}");
    }
    cluster.admin(Op::RevokeToken { id: phone });
    assert_eq!(row_count(&cluster), rows);
}

#[test]
fn at_level_7_a_device_password_makes_32_keys() {
    let mut cluster = cluster_at(7);
    let phone = cluster.admin(device("boss", 1));
    for secret in 100..132 {
        make(&mut cluster, phone, token("ann", secret, None));
    }
    let newest = cluster.index;
    cluster.apply(bearer("boss", phone), token("bob", 2, None)).unwrap_err();
    cluster.admin(Op::RevokeToken { id: newest });
    make(&mut cluster, phone, token("bob", 2, None));
}

#[test]
fn nothing_is_recorded_below_level_5() {
    let mut cluster = Cluster::at_level(4);
    cluster.run("admin", disable("ann")).unwrap_err();
    let id = cluster.admin(token("ann", 1, None));
    assert_eq!(maker::of(&cluster.state, Issued::Id(id)), Ok(None));
    cluster.admin(Op::RemoveUser { name: name("ann") });
    assert_eq!(row_count(&cluster), 0);
}

#[test]
fn any_text_gives_a_valid_display_name() {
    assert_eq!(clean_display_name(" Ann\n\u{202e} Lee ").as_str(), "Ann Lee");
    assert_eq!(clean_display_name(&"語".repeat(50)).as_str(), "語".repeat(42));
}

#[test]
fn encodings_are_unchanged() {
    let mut cluster = cluster_at(5);
    let phone = cluster.admin(device("boss", 1));
    let rename = Op::from(AccountOp::SetDisplayName { user: name("bob"), name: name("Bob") });
    let remove = Op::RemoveUser { name: name("ann") };
    for op in [token("bob", 2, None), invite("bob", 3), rename.clone(), disable("bob"), remove] {
        make(&mut cluster, phone, op);
    }
    assert_eq!(accounts::query::has_departed(&cluster.state, &name("Ann")), Ok(true));
    let mut lines =
        [disable("bob"), enable("bob"), rename, device("bob", 1)].map(command_line).to_vec();
    for refusal in [
        AccountRefusal::Disabled(name("bob")),
        AccountRefusal::DisabledByProvider(name("bob")),
        AccountRefusal::LastActiveAdmin(name("bob")),
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::from(refusal).encode().unwrap())));
    }
    for (key, value) in
        cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'$', 16..24, ..]))
    {
        lines
            .push(format!("row {} {}", hex::encode(key), hex::encode(value)).trim_end().to_owned());
    }
    assert_golden(&lines, include_str!("states_golden.txt"));
}
