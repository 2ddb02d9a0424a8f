//! Credentials end with their source, and stay within their scope.

use protocol_base::WallTime;
use protocol_metadata::metadata::accounts::credential::{NewCredential, Scope, Secret};
use protocol_metadata::metadata::accounts::{self, AccountOp, AccountRefusal, LoginOp, dependents};
use protocol_metadata::metadata::{
    Access, Actor, FeatureLevel, Op, Principal, Refusal, Role, S3AccessKey, S3Credentials,
    S3SecretKey, TicketState, query,
};

use super::{accept, bearer, invite, open, row_count, set_password};
use crate::cluster::{Cluster, name, token};

fn credential(user: &str, secret: Secret, scope: Option<Scope>) -> NewCredential {
    NewCredential { user: name(user), secret, label: name(""), ttl_ms: None, scope }
}

fn issue(user: &str, secret: Secret, scope: Option<Scope>) -> Op {
    AccountOp::Issue(Box::new(credential(user, secret, scope))).into()
}

fn s3(number: u8) -> Secret {
    let access_key = S3AccessKey([number; 9]);
    Secret::S3(S3Credentials { access_key, secret_key: S3SecretKey([number; 20]) })
}

fn make(cluster: &mut Cluster, user: &str, credential: u64, op: Op) -> u64 {
    cluster.apply(bearer(user, credential), op).unwrap();
    cluster.index
}

/// What the administrator `boss` made: with a login, with a console session, and with a given token.
struct Office {
    cluster: Cluster,
    password: u64,
    tokens: Vec<(&'static str, u64)>,
}

impl Office {
    fn new() -> Self {
        let mut cluster = Cluster::new();
        let c = &mut cluster;
        c.admin(Op::CreateUser { name: name("boss"), role: Role::Admin });
        let given = c.admin(token("boss", 1, None));
        let password = c.admin(set_password("boss", None));
        let laptop = make(c, "boss", password, issue("boss", Secret::Login([2; 32]), None));
        let desk = make(c, "boss", password, issue("boss", Secret::Login([3; 32]), None));
        let key = make(c, "boss", laptop, token("boss", 4, None));
        let next_key = make(c, "boss", key, token("boss", 5, None));
        let of_admin = make(c, "boss", laptop, token("admin", 6, None));
        let of_ann = make(c, "boss", laptop, token("ann", 7, None));
        let expires = WallTime::from_unix_millis(1 << 41);
        make(c, "boss", key, Op::Invite { secret_hash: [8; 32], expires, label: name("") });
        make(c, "boss", laptop, invite("bob", 9));
        let session = make(c, "boss", password, open(10, 1000));
        let phone = make(c, "boss", session, issue("boss", Secret::Device([11; 32]), None));
        let tokens = vec![
            ("given", given),
            ("laptop", laptop),
            ("desk", desk),
            ("key", key),
            ("next_key", next_key),
            ("of_admin", of_admin),
            ("of_ann", of_ann),
            ("phone", phone),
        ];
        Self { cluster, password, tokens }
    }

    fn id(&self, wanted: &str) -> u64 {
        self.tokens.iter().find(|(name, _)| *name == wanted).unwrap().1
    }

    /// Names what no longer works after the commands.
    fn ended_by(&self, commands: &[(Actor, Op)]) -> String {
        let mut cluster = self.cluster.clone();
        for (actor, op) in commands {
            cluster.apply(actor.clone(), op.clone()).unwrap();
        }
        let state = &cluster.state;
        let is_gone = |(_, id): &&(&str, u64)| query::token(state, *id).unwrap().is_none();
        let mut ended: Vec<_> = self.tokens.iter().filter(is_gone).map(|it| it.0).collect();
        let ticket = query::ticket(state, &[8; 32]).unwrap().unwrap();
        ended.extend((ticket.state != TicketState::Open).then_some("ticket"));
        let is_invited = accounts::query::may_accept_invitation(state, &name("bob")).unwrap();
        ended.extend((!is_invited).then_some("invitation"));
        ended.join(" ")
    }
}

#[test]
fn only_a_revocation_or_a_reset_ends_what_a_login_made() {
    let office = Office::new();
    let by_admin = |op| (Actor::User(name("admin")), op);
    let with = |token, op| (bearer("boss", office.id(token)), op);
    let revoke = |token| by_admin(Op::RevokeToken { id: office.id(token) });
    let log_out = || with("laptop", AccountOp::LogOut.into());
    let change = || with("desk", set_password("boss", Some(office.password)));
    let reset = || by_admin(set_password("boss", None));
    let all = "laptop desk key next_key of_admin phone ticket invitation";
    for (commands, ended) in [
        (vec![log_out()], "laptop"),
        (vec![change()], "laptop"),
        (vec![with("desk", set_password("boss", None))], "laptop"),
        (vec![revoke("key")], "key"),
        (vec![revoke("given")], "given"),
        (vec![revoke("laptop")], "laptop key next_key of_admin ticket invitation"),
        (vec![reset()], all),
        (vec![log_out(), reset()], all),
        (vec![change(), reset()], all),
        (vec![with("given", set_password("boss", None))], all),
        (vec![by_admin(Op::Login(LoginOp::RemovePassword { user: name("boss") }))], all),
        (vec![by_admin(invite("boss", 20)), (Actor::System, accept("boss", 20))], all),
    ] {
        assert_eq!(office.ended_by(&commands), ended, "{commands:?}");
    }
}

#[test]
fn the_list_of_dependents_is_what_a_revocation_ends() {
    let office = Office::new();
    let state = &office.cluster.state;
    let laptop = query::token(state, office.id("laptop")).unwrap().unwrap();
    let made = dependents::of(state, &laptop, office.cluster.now).unwrap();
    assert!(
        made.tokens
            .iter()
            .map(|it| it.id)
            .eq(["key", "next_key", "of_admin"].map(|it| office.id(it)))
    );
    assert!(made.staying.iter().map(|it| it.id).eq([office.id("of_ann")]));
    assert!(made.others[0].starts_with("join ticket"), "{made:?}");
    assert_eq!(made.others[1..], ["the invitation of bob"]);
}

#[test]
fn only_a_password_logs_in_and_only_a_login_logs_out() {
    let mut office = Office::new();
    let (given, cluster) = (bearer("boss", office.id("given")), &mut office.cluster);
    let login = cluster.apply(given.clone(), issue("boss", Secret::Login([20; 32]), None));
    assert_eq!(login, Err(AccountRefusal::WrongPassword.into()));
    assert_eq!(
        cluster.apply(given, AccountOp::LogOut.into()),
        Err(AccountRefusal::NotLogin.into())
    );
}

#[test]
fn a_login_makes_as_many_keys_as_its_user_may_have_and_a_removal_leaves_no_row() {
    let mut cluster = Cluster::new();
    let rows = row_count(&cluster);
    let password = cluster.admin(set_password("ann", None));
    let login = make(&mut cluster, "ann", password, issue("ann", Secret::Login([0; 32]), None));
    for secret in 1..=u8::MAX {
        make(&mut cluster, "ann", login, token("ann", secret, None));
    }
    cluster.admin(Op::RemoveUser { name: name("ann") });
    // The name stays reserved.
    assert_eq!(row_count(&cluster), rows + 1);
}

#[test]
fn nothing_ends_the_access_of_the_last_administrator() {
    let mut cluster = Cluster::new();
    let last = Err(Refusal::LastAdmin { user: name("admin") });
    let remove = || Op::Login(LoginOp::RemovePassword { user: name("admin") });
    cluster.admin(issue("admin", Secret::Device([1; 32]), Some(Scope::OwnFiles)));
    cluster.admin(issue("admin", Secret::Token([2; 32]), Some(Scope::Metrics)));
    assert_eq!(cluster.run("admin", Op::RevokeToken { id: 1 }), last);
    let password = cluster.admin(set_password("admin", None));
    let login = make(&mut cluster, "admin", password, issue("admin", Secret::Login([3; 32]), None));
    make(&mut cluster, "admin", login, token("admin", 4, None));
    cluster.admin(Op::RevokeToken { id: 1 });
    assert_eq!(cluster.run("admin", remove()), last);
    cluster.admin(Op::RevokeToken { id: login });
    assert_eq!(cluster.run("admin", remove()), last);
}

#[test]
fn a_narrow_credential_cannot_regain_the_powers_of_its_user() {
    let mut cluster = Cluster::new();
    let phone = cluster.admin(issue("admin", Secret::Device([1; 32]), Some(Scope::OwnFiles)));
    let metrics = cluster.admin(issue("admin", Secret::Token([2; 32]), Some(Scope::Metrics)));
    let session = make(&mut cluster, "admin", phone, open(3, 1000));
    for id in [phone, session, metrics] {
        for op in [
            token("admin", 4, None),
            issue("admin", s3(5), Some(Scope::Bucket(name("docs")))),
            set_password("admin", None),
            invite("admin", 6),
            Op::RevokeToken { id: 1 },
            Op::RemoveBucket { name: name("docs") },
        ] {
            assert!(cluster.apply(bearer("admin", id), op.clone()).is_err(), "{id}: {op:?}");
        }
    }
    make(&mut cluster, "admin", phone, Op::CreateBucket { name: name("mine") });
    make(&mut cluster, "admin", phone, Op::RevokeToken { id: phone });
}

#[test]
fn the_key_of_a_bucket_reaches_neither_another_nor_a_later_one_of_that_name() {
    let mut cluster = Cluster::new();
    let create = |bucket| Op::CreateBucket { name: name(bucket) };
    cluster.admin(create("own"));
    cluster.run("bob", create("app")).unwrap();
    let key =
        bearer("admin", cluster.admin(issue("admin", s3(1), Some(Scope::Bucket(name("app"))))));
    let reached = |cluster: &Cluster| {
        let principal = Principal::of_actor(&cluster.state, &key).unwrap().unwrap();
        let buckets = principal.listed_buckets(&cluster.state, None, 10).unwrap();
        Vec::from_iter(buckets.iter().map(|it| (it.bucket().name.to_string(), it.base_access())))
    };
    assert_eq!(reached(&cluster), [("app".to_owned(), Some(Access::Write))]);
    let refusal = AccountRefusal::OtherBucket(name("app"));
    assert_eq!(cluster.apply(key.clone(), create("new")), Err(refusal.into()));
    cluster.admin(Op::RemoveBucket { name: name("app") });
    cluster.run("ann", create("app")).unwrap();
    assert_eq!(reached(&cluster), []);
    cluster.run("ann", issue("ann", s3(2), Some(Scope::Bucket(name("own"))))).unwrap_err();
}

#[test]
fn level_7_stores_no_credential_with_more_than_its_scope() {
    let command = |scope| credential("admin", s3(1), scope).into_command(FeatureLevel(7));
    for scope in [Scope::OwnFiles, Scope::Bucket(name("docs")), Scope::Metrics] {
        assert_eq!(command(Some(scope)), None);
    }
    Cluster::at_level(7).admin(command(Some(Scope::Admin)).unwrap());
}
