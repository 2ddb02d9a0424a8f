//! Tests of passwords, invitations and sessions.

use protocol_base::limits::{LOGIN_TTL_MS_MAX, USER_SESSIONS_MAX};
use protocol_metadata::metadata::accounts::{self, AccountRefusal, LoginOp};
use protocol_metadata::metadata::{Actor, ControlOp, FeatureLevel, Member, Op, Refusal, query};

use super::{HASH, accept, bearer, invite, open, row_count, set_password};
use crate::cluster::{Applied, Cluster, create_restricted, name, token};

fn refused(refusal: AccountRefusal) -> Applied {
    Err(refusal.into())
}

/// Opens a session and returns its actor.
fn sign_in(cluster: &mut Cluster, user: &str, credential: u64, secret: u8) -> Actor {
    cluster.apply(bearer(user, credential), open(secret, 5000)).unwrap();
    bearer(user, cluster.index)
}

fn works(cluster: &Cluster, actor: &Actor) -> bool {
    let op = Op::CreateBucket { name: name(&format!("bucket-{}", cluster.index)) };
    cluster.clone().apply(actor.clone(), op).is_ok()
}

fn session_ids(cluster: &Cluster) -> Vec<u64> {
    let sessions = accounts::query::sessions(&cluster.state, None, None, 1000).unwrap();
    sessions.iter().map(|session| session.id).collect()
}

#[test]
fn everything_waits_for_level_3() {
    let mut cluster = Cluster::at_level(2);
    for op in [set_password("ann", None), invite("ann", 1), open(1, 1), super::create_group("g")] {
        assert_eq!(op.required_level(), FeatureLevel(3));
        assert!(matches!(cluster.apply(bearer("admin", 1), op), Err(Refusal::Invalid { .. })));
    }
    assert_eq!(row_count(&cluster), 0);
}

#[test]
fn a_user_needs_the_current_password_and_an_administrator_does_not() {
    let mut cluster = Cluster::new();
    assert!(matches!(cluster.run("bob", set_password("ann", None)), Err(Refusal::Denied { .. })));
    cluster.run("ann", set_password("ann", None)).unwrap();
    let first = cluster.index;
    let wrong = refused(AccountRefusal::WrongPassword);
    assert_eq!(cluster.run("ann", set_password("ann", None)), wrong);
    cluster.run("ann", set_password("ann", Some(first))).unwrap();
    assert_eq!(cluster.run("ann", set_password("ann", Some(first))), wrong);
    for op in [invite("ann", 1), Op::Login(LoginOp::RemovePassword { user: name("ann") })] {
        assert!(matches!(cluster.run("ann", op), Err(Refusal::Denied { .. })));
    }
    cluster.admin(set_password("ann", None));
}

#[test]
fn a_password_change_ends_every_session_and_the_old_password_but_no_token() {
    let mut cluster = Cluster::new();
    let (password, token) =
        (cluster.admin(set_password("ann", None)), cluster.admin(token("ann", 1, None)));
    let ended = [
        bearer("ann", password),
        sign_in(&mut cluster, "ann", password, 1),
        sign_in(&mut cluster, "ann", token, 2),
    ];
    let kept = [bearer("ann", token), sign_in(&mut cluster, "admin", 1, 3)];
    assert!(ended.iter().all(|actor| works(&cluster, actor)));
    assert!(!works(&cluster, &bearer("bob", password)));
    assert_eq!(query::tokens(&cluster.state, Some(&name("ann")), None, 10).unwrap().len(), 1);
    assert_eq!(cluster.principal("ann").user().tokens, 1);
    cluster.admin(set_password("ann", None));
    assert!(!ended.iter().any(|actor| works(&cluster, actor)));
    assert!(kept.iter().all(|actor| works(&cluster, actor)));
}

#[test]
fn a_session_ends_with_its_token_and_creates_nothing_that_outlives_it() {
    let mut cluster = Cluster::new();
    let id = cluster.admin(token("admin", 1, Some(1000)));
    let session = sign_in(&mut cluster, "admin", id, 1);
    for op in [set_password("admin", None), set_password("ann", None), invite("ann", 1)] {
        let result = cluster.apply(session.clone(), op);
        assert_eq!(result, refused(AccountRefusal::PasswordOutlivesToken));
    }
    let result = cluster.apply(session.clone(), token("admin", 2, None));
    assert_eq!(result, Err(Refusal::TokenOutlivesCreator { left_ms: 1000 }));
    assert!(matches!(cluster.apply(session.clone(), open(2, 1)), Err(Refusal::Invalid { .. })));
    cluster.apply(session.clone(), create_restricted("eve")).unwrap();
    assert_eq!(query::audit_log(&cluster.state, None, 1).unwrap()[0].actor, bearer("admin", id));

    let mut later = cluster.clone();
    later.now = later.now.after_millis(1000);
    assert!(works(&cluster, &session) && !works(&later, &session));
    cluster.admin(Op::RevokeToken { id });
    assert!(!works(&cluster, &session));
    assert_eq!(row_count(&cluster), 0);
}

#[test]
fn only_its_user_and_administrators_can_end_a_session() {
    let mut cluster = Cluster::new();
    let password = cluster.admin(set_password("ann", None));
    let sessions = [1, 2, 3].map(|secret| sign_in(&mut cluster, "ann", password, secret));
    let ids = session_ids(&cluster);
    let close = |id| Op::Login(LoginOp::CloseSession { id });
    let close_all = || Op::Login(LoginOp::CloseSessions { user: name("ann") });
    assert_eq!(cluster.run("bob", close(ids[0])), refused(AccountRefusal::NoSession(ids[0])));
    assert!(cluster.run("bob", close_all()).is_err());
    cluster.apply(sessions[1].clone(), close(ids[0])).unwrap();
    cluster.admin(close(ids[1]));
    assert_eq!(sessions.each_ref().map(|it| works(&cluster, it)), [false, false, true]);
    cluster.run("ann", close_all()).unwrap();
    assert_eq!(accounts::query::signed_out(&cluster.state, &name("ann")), Ok(cluster.index));
    assert!(session_ids(&cluster).is_empty() && works(&cluster, &bearer("ann", password)));
}

#[test]
fn sessions_are_bounded_expire_and_are_purged() {
    let mut cluster = Cluster::new();
    let password = cluster.admin(set_password("ann", None));
    for ttl_ms in [0, LOGIN_TTL_MS_MAX + 1] {
        assert!(cluster.apply(bearer("ann", password), open(1, ttl_ms)).is_err());
    }
    let all: Vec<Actor> = (0..100).map(|it| sign_in(&mut cluster, "ann", password, it)).collect();
    let alive: Vec<bool> = all.iter().map(|actor| works(&cluster, actor)).collect();
    assert_eq!(
        alive,
        [vec![false; 100 - USER_SESSIONS_MAX], vec![true; USER_SESSIONS_MAX]].concat()
    );
    cluster.now = cluster.now.after_millis(5000);
    let result = cluster.apply(all[99].clone(), Op::CreateBucket { name: name("late") });
    assert_eq!(result, refused(AccountRefusal::SessionEnded));
    for secret in 200..204 {
        sign_in(&mut cluster, "admin", 1, secret);
    }
    assert_eq!(session_ids(&cluster).len(), 4);
}

#[test]
fn an_invitation_works_once_for_its_user_until_it_is_replaced_or_expires() {
    let mut cluster = Cluster::new();
    let invalid = refused(AccountRefusal::InvalidInvitation);
    cluster.admin(invite("ann", 1));
    cluster.admin(invite("ann", 2));
    assert_eq!(cluster.apply(Actor::System, accept("ann", 1)), invalid);
    assert_eq!(cluster.apply(Actor::System, accept("admin", 2)), invalid);
    let mut expired = cluster.clone();
    expired.now = expired.now.after_millis(1000);
    assert_eq!(expired.apply(Actor::System, accept("ann", 2)), invalid);
    for ending in [
        accept("ann", 2),
        set_password("ann", None),
        Op::Login(LoginOp::RevokeInvitation { user: name("ann") }),
        Op::Login(LoginOp::RemovePassword { user: name("ann") }),
    ] {
        let mut cluster = cluster.clone();
        cluster.apply(Actor::System, ending).unwrap();
        assert_eq!(cluster.apply(Actor::System, accept("ann", 2)), invalid);
    }
    cluster.apply(Actor::System, accept("ann", 2)).unwrap();
    let password = accounts::query::password(&cluster.state, &name("ann")).unwrap().unwrap();
    assert_eq!((password.id, password.hash), (cluster.index, HASH));
}

#[test]
fn the_audit_log_stores_no_hashes() {
    let mut cluster = Cluster::new();
    cluster.admin(set_password("ann", None));
    cluster.admin(invite("ann", 9));
    cluster.apply(Actor::System, accept("ann", 9)).unwrap();
    let password = cluster.index;
    sign_in(&mut cluster, "ann", password, 8);
    let entries = query::audit_log(&cluster.state, None, 3).unwrap();
    let actions: Vec<_> = entries.iter().map(|entry| entry.describe().0).collect();
    assert_eq!(actions, ["password.set", "invitation.create", "password.set"]);
    assert_eq!(entries[0].actor, Actor::User(name("ann")));
    for (_, value) in cluster.state.iter().filter(|(key, _)| key[0] == b'j') {
        let has = |byte: u8| value.windows(16).any(|window| window == [byte; 16]);
        assert!(![5, 6, 8, 9].into_iter().any(has), "{value:?}");
    }
}

#[test]
fn a_namesake_inherits_nothing_and_a_recovery_keeps_only_passwords() {
    let mut cluster = Cluster::new();
    let password = cluster.admin(set_password("ann", None));
    let session = sign_in(&mut cluster, "ann", password, 1);
    cluster.admin(invite("ann", 2));

    let mut recovered = cluster.clone();
    let member = query::member(&recovered.state, 1).unwrap().unwrap();
    let (survivor, level) = (Member { raft_id: 2, ..member }, FeatureLevel::LATEST);
    recovered.apply(Actor::System, Op::Control(ControlOp::Recover { survivor, level })).unwrap();
    assert!(!works(&recovered, &session) && works(&recovered, &bearer("ann", password)));
    assert!(recovered.apply(Actor::System, accept("ann", 2)).is_err());
    assert_eq!(row_count(&recovered), 2, "the password and the time of its change");

    cluster.admin(Op::RemoveUser { name: name("ann") });
    assert_eq!(accounts::query::has_departed(&cluster.state, &name("ann")), Ok(true));
    assert_eq!(row_count(&cluster), 1, "the reservation of the name");
    cluster.admin(create_restricted("ann"));
    assert!(!works(&cluster, &session) && !works(&cluster, &bearer("ann", password)));
}
