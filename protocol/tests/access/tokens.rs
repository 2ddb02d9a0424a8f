//! Tests of token expiry.

use protocol_base::limits::{TOKEN_TTL_MS_MAX, USER_TOKENS_MAX};
use protocol_metadata::metadata::{Actor, Op, Refusal, query};

use crate::cluster::{Cluster, name, token};

#[test]
fn a_token_expires_and_cannot_create_one_that_outlives_it() {
    let mut cluster = Cluster::new();
    for ttl_ms in [0, TOKEN_TTL_MS_MAX + 1] {
        assert!(cluster.run("ann", token("ann", 1, Some(ttl_ms))).is_err());
    }
    let id = cluster.admin(token("ann", 1, Some(1000)));
    let bearer = || Actor::Bearer { user: name("ann"), token: id };
    cluster.now = cluster.now.after_millis(999);
    for ttl_ms in [None, Some(2)] {
        let result = cluster.apply(bearer(), token("ann", 2, ttl_ms));
        assert_eq!(result, Err(Refusal::TokenOutlivesCreator { left_ms: 1 }));
    }
    cluster.apply(bearer(), token("ann", 2, Some(1))).unwrap();
    cluster.now = cluster.now.after_millis(1);
    let result = cluster.apply(bearer(), Op::CreateBucket { name: name("late") });
    assert_eq!(result, Err(Refusal::TokenExpired { id }));
}

#[test]
fn the_last_permanent_administrator_token_cannot_be_revoked() {
    let mut cluster = Cluster::new();
    let expiring = cluster.admin(token("admin", 1, Some(1000)));
    let result = cluster.run("admin", Op::RevokeToken { id: 1 });
    assert_eq!(result, Err(Refusal::LastAdmin { user: name("admin") }));
    cluster.admin(Op::RevokeToken { id: expiring });
    assert_eq!(query::token_expiry(&cluster.state, expiring), Ok(None));
    cluster.admin(token("admin", 2, None));
    cluster.admin(Op::RevokeToken { id: 1 });
}

#[test]
fn expired_tokens_make_room_at_the_limit() {
    let mut cluster = Cluster::new();
    assert_eq!(USER_TOKENS_MAX, 256);
    for secret in 0..=u8::MAX {
        cluster.admin(token("ann", secret, (secret > 0).then_some(1000)));
    }
    let another = || Op::CreateToken {
        user: name("ann"),
        hash: core::array::from_fn(|at| u8::from(at == 0)),
        label: name(""),
    };
    assert!(matches!(cluster.run("ann", another()), Err(Refusal::TooMany { .. })));
    cluster.now = cluster.now.after_millis(1000);
    cluster.run("ann", another()).unwrap();
    assert_eq!(query::tokens(&cluster.state, Some(&name("ann")), None, 10).unwrap().len(), 2);
    assert_eq!(cluster.principal("ann").user().tokens, 2);
}
