//! Tests of single sign-on in the state machine.

mod renewal;

use protocol_base::WallTime;
use protocol_base::format::encode;
use protocol_metadata::metadata::accounts::oidc::{
    GroupMapping, OidcOp, OidcProvider, OidcSignIn, is_secure_url,
};
use protocol_metadata::metadata::accounts::{self, AccountRefusal, GroupOp, LoginOp};
use protocol_metadata::metadata::{Actor, FeatureLevel, Label, Op, Refusal, home, query};

use super::{accept, add_member, bearer, create_group, invite, open, set_password};
use crate::cluster::{Cluster, LATEST, assert_golden, create_restricted, name, token};

const LIFETIME_MS: u64 = 60_000;
const CLIENT_SECRET: &str = "hunter2";

fn op(op: OidcOp) -> Op {
    Op::Login(LoginOp::Oidc(op))
}

fn provider() -> OidcProvider {
    let mut provider = OidcProvider::new("https://id.example", "shoal");
    provider.secrets.client_secret = Some(CLIENT_SECRET.to_owned());
    provider.lifetime_ms = LIFETIME_MS;
    provider
        .mappings
        .insert(GroupMapping { provider_group: "Staff".to_owned(), group: name("team") });
    provider
}

fn configure(provider: OidcProvider) -> Op {
    op(OidcOp::Configure(Box::new(provider)))
}

/// Returns a cluster whose provider has the revision 300 and maps `Staff` to `team`.
fn cluster_at(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.admin(create_group("team"));
    cluster.index = 299;
    cluster.admin(configure(provider()));
    cluster
}

fn cluster() -> Cluster {
    cluster_at(LATEST)
}

fn stored(cluster: &Cluster) -> OidcProvider {
    accounts::query::oidc_provider(&cluster.state).unwrap().unwrap()
}

fn person(subject: &str, preferred_name: &str) -> OidcSignIn {
    OidcSignIn {
        revision: 300,
        subject: subject.to_owned(),
        name: name(preferred_name),
        groups: [].into(),
        linking_session: None,
        secret_hash: [0xff; 32],
        client: Label::default(),
    }
}

fn staff() -> OidcSignIn {
    OidcSignIn { groups: ["Staff".to_owned()].into(), ..person("1", "cy") }
}

/// Signs in under the current settings, and returns the name of the session's user.
fn sign_in(cluster: &mut Cluster, mut person: OidcSignIn) -> Result<String, Refusal> {
    person.revision = stored(cluster).revision;
    person.secret_hash[..8].copy_from_slice(&cluster.index.to_be_bytes());
    cluster.apply(Actor::System, op(OidcOp::SignIn(Box::new(person))))?;
    Ok(accounts::query::session(&cluster.state, cluster.index).unwrap().unwrap().user.to_string())
}

/// Opens a session with a token or a password, and links its user to the subject `1`.
fn link(cluster: &mut Cluster, user: &str, credential: u64) -> Result<String, Refusal> {
    let secret = cluster.index.to_le_bytes()[0];
    cluster.apply(bearer(user, credential), open(secret, 1000)).unwrap();
    let linking_session = Some(cluster.index);
    sign_in(cluster, OidcSignIn { linking_session, ..person("1", "other") })
}

fn expiry_ms(cluster: &Cluster, token: u64) -> Option<u64> {
    query::token_expiry(&cluster.state, token).unwrap().map(WallTime::as_unix_millis)
}

fn set_time(cluster: &mut Cluster, millis: u64) {
    cluster.now = WallTime::from_unix_millis(millis);
    cluster.reading.as_mut().unwrap().millis = millis;
}

#[test]
fn only_the_issuer_and_the_subject_select_a_user() {
    let mut cluster = cluster();
    cluster.admin(create_restricted("Dee"));
    for (subject, preferred, expected) in [
        ("1", "ann", "ann-2"),
        ("2", "ANN", "ann-3"),
        ("1", "bob", "ann-2"),
        ("3", "dee", "dee-2"),
        ("4", "admin", "admin-2"),
        ("5", "anonymous", "anonymous-2"),
    ] {
        assert_eq!(sign_in(&mut cluster, person(subject, preferred)).unwrap(), expected);
        assert!(cluster.principal(expected).is_restricted());
        assert!(home::of(&cluster.state, &name(expected)).unwrap().is_some());
    }
    let issuer = "https://other.example".to_owned();
    cluster.admin(configure(OidcProvider { issuer, ..stored(&cluster) }));
    let in_flight = op(OidcOp::SignIn(Box::new(person("1", "ann"))));
    assert_eq!(
        cluster.apply(Actor::System, in_flight),
        Err(AccountRefusal::ProviderChanged.into())
    );
    assert_eq!(sign_in(&mut cluster, person("1", "ann")).unwrap(), "ann-4");
}

#[test]
fn an_invitation_creates_a_home_from_level_4() {
    for (level, has_home) in [(3, false), (4, true), (LATEST, true)] {
        let mut cluster = Cluster::at_level(level);
        cluster.admin(invite("ann", 1));
        cluster.apply(Actor::System, accept("ann", 1)).unwrap();
        assert_eq!(home::of(&cluster.state, &name("ann")).unwrap().is_some(), has_home);
    }
}

#[test]
fn each_sign_in_updates_the_mapped_groups_and_no_others() {
    let mut cluster = cluster();
    let groups_after = |cluster: &mut Cluster, person: OidcSignIn| -> Vec<String> {
        sign_in(cluster, person).unwrap();
        let groups = accounts::query::groups_of(&cluster.state, &name("cy")).unwrap();
        groups.iter().map(ToString::to_string).collect()
    };
    assert_eq!(groups_after(&mut cluster, staff()), ["team"]);
    cluster.admin(create_group("choir"));
    cluster.admin(add_member("choir", "cy"));
    assert_eq!(groups_after(&mut cluster, person("1", "cy")), ["choir"]);
    assert_eq!(groups_after(&mut cluster, staff()), ["choir", "team"]);

    let required_group = Some("Staff".to_owned());
    cluster.admin(configure(OidcProvider {
        mappings: [].into(),
        required_group,
        ..stored(&cluster)
    }));
    assert_eq!(groups_after(&mut cluster, staff()), ["choir"]);
    assert_eq!(sign_in(&mut cluster, person("1", "cy")), Err(AccountRefusal::NotAdmitted.into()));
}

#[test]
fn removing_a_group_removes_its_mappings() {
    let mut cluster = cluster();
    cluster.admin(Op::Group(GroupOp::Remove { group: name("team") }));
    assert!(stored(&cluster).mappings.is_empty());
}

#[test]
fn only_a_sign_in_extends_credentials() {
    let mut cluster = cluster();
    sign_in(&mut cluster, staff()).unwrap();
    let session = bearer("cy", cluster.index);
    set_time(&mut cluster, 10_000);
    cluster.apply(session.clone(), token("cy", 1, None)).unwrap();
    let lasting = cluster.index;
    let limited = cluster.admin(token("cy", 2, Some(60_000)));
    assert_eq!([lasting, limited].map(|id| expiry_ms(&cluster, id)), [Some(LIFETIME_MS); 2]);

    let linked = Err(Refusal::from(AccountRefusal::Linked(name("cy"))));
    assert_eq!(cluster.apply(session.clone(), set_password("cy", None)), linked);
    assert_eq!(cluster.run("admin", invite("cy", 1)), linked);
    assert!(cluster.apply(session.clone(), open(1, 1000)).is_err());
    assert!(cluster.apply(session.clone(), op(OidcOp::Unlink { user: name("cy") })).is_err());
    assert!(cluster.apply(bearer("cy", lasting), token("cy", 3, None)).is_err());

    set_time(&mut cluster, LIFETIME_MS);
    assert_eq!(
        cluster.apply(session, token("cy", 3, None)),
        Err(AccountRefusal::SessionEnded.into())
    );
    assert_eq!(
        cluster.apply(bearer("cy", lasting), open(1, 1000)),
        Err(Refusal::TokenExpired { id: lasting })
    );
    sign_in(&mut cluster, staff()).unwrap();
    assert_eq!([lasting, limited].map(|id| expiry_ms(&cluster, id)), [Some(120_000), Some(70_000)]);
}

#[test]
fn linking_needs_a_lasting_session_and_replaces_the_password() {
    let mut cluster = cluster();
    let password = cluster.admin(set_password("ann", None));
    let permanent = cluster.admin(token("ann", 1, None));
    let expiring = cluster.admin(token("bob", 2, Some(1000)));
    let of_bob = cluster.admin(token("bob", 3, None));
    assert_eq!(link(&mut cluster, "admin", 1), Err(AccountRefusal::AdminStaysLocal.into()));
    assert_eq!(link(&mut cluster, "ann", permanent), Err(AccountRefusal::LinkNeedsPassword.into()));
    assert_eq!(link(&mut cluster, "bob", expiring), Err(AccountRefusal::LinkOutlivesToken.into()));
    let without_session = OidcSignIn { linking_session: Some(password), ..staff() };
    assert_eq!(sign_in(&mut cluster, without_session), Err(AccountRefusal::SessionEnded.into()));

    assert_eq!(link(&mut cluster, "ann", password).unwrap(), "ann");
    assert_eq!(accounts::query::password(&cluster.state, &name("ann")), Ok(None));
    assert_eq!(link(&mut cluster, "bob", of_bob), Err(AccountRefusal::IdentityTaken.into()));
    assert_eq!(sign_in(&mut cluster, staff()).unwrap(), "ann");

    let session = cluster.index;
    cluster.admin(op(OidcOp::Unlink { user: name("ann") }));
    assert_eq!(accounts::query::session(&cluster.state, session), Ok(None));
    assert_eq!(expiry_ms(&cluster, permanent), Some(LIFETIME_MS));
    cluster.admin(set_password("ann", None));
    assert_eq!(sign_in(&mut cluster, staff()).unwrap(), "cy");
}

#[test]
fn below_level_5_a_token_links_a_user_who_has_a_password() {
    let mut cluster = cluster_at(4);
    cluster.admin(set_password("ann", None));
    let permanent = cluster.admin(token("ann", 1, None));
    assert_eq!(link(&mut cluster, "ann", permanent).unwrap(), "ann");
}

#[test]
fn a_new_user_does_not_inherit_the_link_of_a_removed_one() {
    let mut cluster = cluster();
    sign_in(&mut cluster, staff()).unwrap();
    let bucket = home::of(&cluster.state, &name("cy")).unwrap().unwrap();
    cluster.admin(Op::RemoveBucket { name: bucket });
    cluster.admin(Op::RemoveUser { name: name("cy") });
    cluster.admin(create_restricted("cy"));
    assert_eq!(sign_in(&mut cluster, staff()).unwrap(), "cy-2");
}

#[test]
fn invalid_and_unauthorized_commands_change_nothing() {
    let minimal = configure(OidcProvider::new("https://id.example", "shoal"));
    assert_eq!(minimal.required_level(), FeatureLevel(4));
    assert!(Cluster::at_level(3).run("admin", minimal).is_err());

    let mut cluster = cluster();
    let valid = stored(&cluster);
    let mappings = [GroupMapping { provider_group: "x".to_owned(), group: name("none") }].into();
    for invalid in [
        OidcProvider { revision: 0, ..valid.clone() },
        OidcProvider { issuer: "http://id.example".to_owned(), ..valid.clone() },
        OidcProvider { scopes: "profile".to_owned(), ..valid.clone() },
        OidcProvider { label: "a\nb".to_owned(), ..valid.clone() },
        OidcProvider { lifetime_ms: u64::MAX, ..valid.clone() },
        OidcProvider { mappings, ..valid.clone() },
    ] {
        assert!(cluster.run("admin", configure(invalid)).is_err());
    }
    assert!(cluster.run("bob", configure(valid.clone())).is_err());
    assert!(cluster.run("bob", op(OidcOp::Remove)).is_err());
    assert!(cluster.run("admin", op(OidcOp::SignIn(Box::new(staff())))).is_err());
    assert_eq!(stored(&cluster), valid);
}

#[test]
fn plain_http_is_accepted_only_on_loopback() {
    for url in
        ["https://id.example/a/?b=c", "http://127.0.0.1:9/a", "http://[::1]", "http://localhost"]
    {
        assert!(is_secure_url(url), "{url}");
    }
    for url in [
        "http://localhost.example",
        "http://localhost:1@id.example",
        "https://id.example/#a",
        "javascript://localhost/a",
        "https://",
    ] {
        assert!(!is_secure_url(url), "{url}");
    }
}

#[test]
fn only_the_providers_row_holds_the_client_secret() {
    let mut cluster = cluster();
    assert!(!format!("{:?}", stored(&cluster)).contains(CLIENT_SECRET));
    cluster.admin(op(OidcOp::Remove));
    assert!(
        cluster.state.values().all(|row| !String::from_utf8_lossy(row).contains(CLIENT_SECRET))
    );
}

#[test]
fn encodings_are_unchanged() {
    let mut cluster = cluster_at(4);
    sign_in(&mut cluster, staff()).unwrap();
    cluster.admin(token("cy", 1, Some(1000)));
    let mut lines = Vec::new();
    for command in [
        configure(provider()),
        op(OidcOp::Remove),
        op(OidcOp::SignIn(Box::new(OidcSignIn { linking_session: Some(7), ..staff() }))),
        op(OidcOp::Unlink { user: name("cy") }),
    ] {
        lines.push(format!("op {}", hex::encode(encode("an operation", &command, 1000).unwrap())));
    }
    for refusal in [
        AccountRefusal::NoProvider,
        AccountRefusal::ProviderChanged,
        AccountRefusal::NotAdmitted,
        AccountRefusal::IdentityTaken,
        AccountRefusal::Linked(name("cy")),
        AccountRefusal::NotLinked(name("cy")),
        AccountRefusal::AdminStaysLocal,
        AccountRefusal::LinkOutlivesToken,
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::from(refusal).encode().unwrap())));
    }
    for (key, value) in
        cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'$', 13..=15, ..]))
    {
        lines.push(format!("row {} {}", hex::encode(key), hex::encode(value)));
    }
    assert_golden(&lines, include_str!("oidc_golden.txt"));
}
