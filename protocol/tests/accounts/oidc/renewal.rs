//! Tests of the single sign-on commands that admit users and renew their sign-ins.

use protocol_metadata::metadata::Outcome;
use protocol_metadata::metadata::accounts::oidc::{
    self, ClaimDetails, GroupsClaim, OidcAdmission, REFRESH_TOKEN_BYTES_MAX, RefreshToken,
    RenewalResult, Verdict,
};
use protocol_metadata::metadata::accounts::{AccountOp, AccountState, DisabledBy};
use protocol_metadata::metadata::rescue::omit_secrets;

use super::*;

fn secret(number: u64) -> Option<RefreshToken> {
    Some(RefreshToken::new(format!("refresh-{number}")))
}

fn admit(cluster: &Cluster, mut sign_in: OidcSignIn) -> Op {
    sign_in.revision = stored(cluster).revision;
    sign_in.secret_hash[..8].copy_from_slice(&cluster.index.to_be_bytes());
    let details = ClaimDetails { display_name: Label::new("Cy").unwrap(), ..Default::default() };
    op(OidcOp::Admit(Box::new(OidcAdmission { sign_in, details, refresh_token: secret(0) })))
}

fn cluster() -> Cluster {
    with_staff(super::cluster())
}

/// Requires the group `Staff`, and lets `cy` sign in.
fn with_staff(mut cluster: Cluster) -> Cluster {
    let required_group = Some("Staff".to_owned());
    cluster.admin(configure(OidcProvider { required_group, ..stored(&cluster) }));
    cluster.admin(op(OidcOp::SetDefaultQuota(Some(500))));
    cluster.apply(Actor::System, admit(&cluster, staff())).unwrap();
    cluster
}

fn start(cluster: &mut Cluster, at_ms: u64) -> Result<u64, Refusal> {
    set_time(cluster, at_ms);
    let version = oidc::query::renewal(&cluster.state, &name("cy")).unwrap().unwrap().version;
    let start =
        OidcOp::StartRenewal { user: name("cy"), version, revision: stored(cluster).revision };
    cluster.apply(Actor::System, op(start)).map(|_| cluster.index)
}

fn finish(lease: u64, verdict: Verdict) -> Op {
    finish_with(lease, secret(lease), verdict)
}

fn finish_with(lease: u64, refresh_token: Option<RefreshToken>, verdict: Verdict) -> Op {
    let result = RenewalResult { user: name("cy"), lease, refresh_token, verdict };
    op(OidcOp::FinishRenewal(Box::new(result)))
}

fn confirmed(groups_claim: GroupsClaim) -> Verdict {
    let groups = if groups_claim == GroupsClaim::Present { staff().groups } else { [].into() };
    Verdict::Confirmed { groups, details: ClaimDetails { groups_claim, ..Default::default() } }
}

fn renewed(has_profile: bool) -> Verdict {
    Verdict::Renewed { groups: staff().groups, details: ClaimDetails::default(), has_profile }
}

/// Renews `cy` at a time in minutes. Only a success brings the next token.
fn renew(cluster: &mut Cluster, minute: u64, verdict: Verdict) {
    let lease = start(cluster, minute * 60_000).unwrap();
    let is_success = matches!(verdict, Verdict::Confirmed { .. } | Verdict::Renewed { .. });
    let token = secret(lease).filter(|_| is_success);
    cluster.apply(Actor::System, finish_with(lease, token, verdict)).unwrap();
}

/// The golden rows contain log indexes, which count a raise after the provider was configured.
fn golden_cluster(level: u32) -> Cluster {
    let mut cluster = cluster_at(4);
    cluster.raise_level(level);
    with_staff(cluster)
}

/// Returns a cluster that renews every five minutes and requires no group.
fn office(level: u32) -> Cluster {
    let mut cluster = with_staff(cluster_at(level));
    let provider =
        OidcProvider { required_group: None, lifetime_ms: 86_400_000, ..stored(&cluster) };
    cluster.admin(configure(provider));
    cluster
}

fn state(cluster: &Cluster) -> AccountState {
    accounts::query::state(&cluster.state, &name("cy")).unwrap()
}

#[test]
fn the_account_follows_each_verdict_but_not_against_an_administrator() {
    let mut cluster = cluster();
    let device = cluster.admin(token("cy", 1, None));
    for (at_s, verdict, is_active, groups, expiry_s) in [
        (0, confirmed(GroupsClaim::Absent), true, 1, 60),
        (15, confirmed(GroupsClaim::Present), true, 1, 75),
        (30, Verdict::Failed("down".to_owned()), true, 1, 75),
        (45, confirmed(GroupsClaim::Withheld), true, 1, 75),
        (60, Verdict::Refused, false, 1, 75),
        (75, Verdict::Failed("down".to_owned()), false, 1, 75),
        (90, confirmed(GroupsClaim::Present), true, 1, 150),
        (105, confirmed(GroupsClaim::Absent), false, 0, 150),
    ] {
        let lease = start(&mut cluster, at_s * 1000).unwrap();
        cluster.apply(Actor::System, finish(lease, verdict)).unwrap();
        assert_eq!(state(&cluster) == AccountState::Active, is_active, "{at_s}");
        assert_eq!(accounts::query::groups_of(&cluster.state, &name("cy")).unwrap().len(), groups);
        assert_eq!(expiry_ms(&cluster, device), Some(expiry_s * 1000));
        assert_eq!(oidc::query::refresh_token(&cluster.state, &name("cy")), Ok(secret(lease)));
    }
    cluster.admin(AccountOp::Disable { user: name("cy") }.into());
    let lease = start(&mut cluster, 120_000).unwrap();
    cluster.apply(Actor::System, finish(lease, confirmed(GroupsClaim::Present))).unwrap();
    assert_eq!(state(&cluster), AccountState::Disabled(DisabledBy::Admin));
    assert_eq!(cluster.apply(Actor::System, admit(&cluster, staff())), Ok(Outcome::Done));
    assert_eq!(oidc::query::refresh_token(&cluster.state, &name("cy")), Ok(secret(0)));

    let rows = omit_secrets(cluster.state.into_iter().collect()).unwrap();
    assert!(rows.iter().all(|(_, row)| !String::from_utf8_lossy(row).contains("refresh-")));
}

#[test]
fn the_refusal_of_an_expired_or_lost_token_does_not_disable() {
    let rotated = |token| Some((token, confirmed(GroupsClaim::Present)));
    let expiring = |at_ms| {
        let expires = Some(WallTime::from_unix_millis(at_ms));
        rotated(Some(RefreshToken { expires, ..RefreshToken::new("next".to_owned()) }))
    };
    let oversized = Some(RefreshToken::new("x".repeat(REFRESH_TOKEN_BYTES_MAX + 1)));
    let session_bound = secret(1).map(|token| RefreshToken { is_session_bound: true, ..token });
    let timeout = || Some((None, Verdict::Unanswered("timeout".to_owned())));
    // Renewals are two minutes apart. `None` is one whose peer crashed.
    for (case, results, stays_active) in [
        ("expired", vec![expiring(120_000)], true),
        ("not yet expired", vec![expiring(120_001)], false),
        ("sliding expiry", vec![expiring(1), rotated(None)], false),
        ("oversized", vec![rotated(oversized)], true),
        ("session-bound", vec![rotated(session_bound)], true),
        ("crash", vec![rotated(secret(1)), None], true),
        ("timeout", vec![rotated(secret(1)), timeout()], true),
        ("no rotation", vec![rotated(secret(0)), None, timeout()], false),
        ("recovered", vec![rotated(secret(1)), None, rotated(secret(2))], false),
    ] {
        let mut cluster = cluster();
        // Renewals are then due every two minutes, so no gap counts as an outage.
        cluster.admin(configure(OidcProvider { lifetime_ms: 480_000, ..stored(&cluster) }));
        for (result, round) in results.into_iter().chain([Some((None, Verdict::Refused))]).zip(0..)
        {
            let lease = start(&mut cluster, round * 120_000).unwrap();
            if let Some((token, verdict)) = result {
                cluster.apply(Actor::System, finish_with(lease, token, verdict)).unwrap();
            }
        }
        assert_eq!(state(&cluster) == AccountState::Active, stays_active, "{case}");
    }
}

#[test]
fn a_refusal_after_an_outage_disables_nobody_from_level_6() {
    let (success, refused) = (|| confirmed(GroupsClaim::Present), || Verdict::Refused);
    let down = || Verdict::Failed("down".to_owned());
    let withheld = || confirmed(GroupsClaim::Withheld);
    // Cluster time replaces a date in 1970, and never goes back.
    let in_2027 = 30_000_000;
    for (case, results, is_departure) in [
        ("the next renewal", vec![(0, success()), (5, refused())], true),
        ("a reboot", vec![(0, success()), (15, refused())], true),
        ("a longer gap", vec![(0, success()), (16, refused())], false),
        ("a night, before any renewal", vec![(600, refused())], false),
        ("the provider is off", vec![(0, success()), (595, down()), (600, refused())], false),
        ("the clock went back", vec![(in_2027 + 600, success()), (in_2027, refused())], false),
        ("the token survived", vec![(600, success()), (605, refused())], true),
        ("it works but confirms nothing", vec![(600, withheld()), (605, refused())], true),
        ("a leaver stays disabled", vec![(0, success()), (5, refused()), (600, refused())], true),
    ] {
        for level in [5, 6, LATEST] {
            let mut cluster = with_staff(cluster_at(level));
            cluster.admin(configure(OidcProvider { lifetime_ms: 86_400_000, ..stored(&cluster) }));
            for (minute, verdict) in results.clone() {
                renew(&mut cluster, minute, verdict);
            }
            let is_disabled = is_departure || level < 6;
            assert_eq!(state(&cluster) != AccountState::Active, is_disabled, "{case}, {level:?}");
            let evidence = oidc::query::evidence(&cluster.state, &name("cy")).unwrap();
            assert_eq!(evidence.is_some(), level >= 6);
        }
    }
}

#[test]
fn a_token_from_level_5_survives_an_outage_after_the_upgrade() {
    let mut cluster = office(5);
    let lease = start(&mut cluster, 0).unwrap();
    assert!(cluster.apply(Actor::System, finish(lease, renewed(true))).is_err());
    assert!(cluster.apply(Actor::System, op(OidcOp::SetAskConsent(true))).is_err());
    cluster.apply(Actor::System, finish(lease, confirmed(GroupsClaim::Present))).unwrap();
    cluster.raise_level(LATEST);
    renew(&mut cluster, 600, Verdict::Refused);
    assert_eq!(state(&cluster), AccountState::Active);
}

#[test]
fn only_a_profile_that_disappears_is_a_departure() {
    let mut cluster = office(LATEST);
    for (case, minute, has_profile, is_active, confirmed_minute) in [
        ("never sent", 0, false, true, 0),
        ("still not sent", 5, false, true, 5),
        ("sent", 10, true, true, 10),
        ("lost", 15, false, false, 10),
        ("still lost after an outage", 600, false, false, 10),
        ("back", 605, true, true, 605),
        ("lost during an outage", 1200, false, true, 605),
        ("the directory is still off", 1205, false, true, 605),
        ("the directory is back", 1210, true, true, 1210),
    ] {
        renew(&mut cluster, minute, renewed(has_profile));
        assert_eq!(state(&cluster) == AccountState::Active, is_active, "{case}");
        let renewal = oidc::query::renewal(&cluster.state, &name("cy")).unwrap().unwrap();
        assert_eq!(renewal.confirmed.as_unix_millis(), confirmed_minute * 60_000, "{case}");
        assert_eq!(renewal.error.is_none(), minute == confirmed_minute, "{case}");
    }
}

#[test]
fn a_sign_in_or_another_name_claim_explains_a_missing_profile() {
    let rename = |cluster: &mut Cluster, claim: &str| {
        cluster.admin(configure(OidcProvider { name_claim: claim.to_owned(), ..stored(cluster) }));
    };
    let mut cluster = office(LATEST);
    renew(&mut cluster, 0, renewed(true));
    rename(&mut cluster, "login");
    renew(&mut cluster, 5, renewed(false));
    assert_eq!(state(&cluster), AccountState::Active);

    renew(&mut cluster, 10, renewed(true));
    renew(&mut cluster, 15, renewed(false));
    rename(&mut cluster, "nickname");
    renew(&mut cluster, 20, renewed(false));
    assert_eq!(state(&cluster), AccountState::Disabled(DisabledBy::Provider));
    cluster.apply(Actor::System, admit(&cluster, staff())).unwrap();
    renew(&mut cluster, 20, renewed(false));
    assert_eq!(state(&cluster), AccountState::Active);
}

#[test]
fn one_peer_holds_the_token_and_a_late_verdict_changes_nothing() {
    let mut cluster = cluster();
    let abandoned = start(&mut cluster, 0).unwrap();
    assert!(start(&mut cluster, 119_999).is_err());
    let before_sign_in = start(&mut cluster, 120_000).unwrap();
    assert!(cluster.apply(Actor::System, finish(abandoned, Verdict::Refused)).is_err());
    cluster.apply(Actor::System, admit(&cluster, staff())).unwrap();
    assert!(cluster.apply(Actor::System, finish(before_sign_in, Verdict::Refused)).is_err());

    let lease = start(&mut cluster, 120_000).unwrap();
    let issuer = "https://other.example".to_owned();
    cluster.admin(configure(OidcProvider { issuer, ..stored(&cluster) }));
    cluster.apply(Actor::System, finish(lease, Verdict::Refused)).unwrap();
    assert_eq!(state(&cluster), AccountState::Active);
    assert!(start(&mut cluster, 900_000).is_err(), "another issuer would get the token");
}

#[test]
fn a_new_user_gets_the_default_quota_and_never_a_departed_name() {
    let mut cluster = cluster();
    cluster.admin(Op::RemoveUser { name: name("ann") });
    let ann = OidcSignIn { groups: staff().groups, ..person("2", "ann") };
    assert_eq!(sign_in(&mut cluster, ann).unwrap(), "ann-2");
    assert_eq!(query::user_quota(&cluster.state, &name("ann-2")).unwrap().bytes, Some(500));
}

#[test]
fn encodings_are_unchanged() {
    let mut cluster = golden_cluster(5);
    cluster.apply(Actor::System, admit(&cluster, person("2", "dee"))).unwrap();
    let lease = start(&mut cluster, 5).unwrap();
    let refusal = Refusal::from(AccountRefusal::LinkNeedsPassword);
    let mut lines = vec![format!("refusal {}", hex::encode(refusal.encode().unwrap()))];
    for command in [
        admit(&cluster, staff()),
        op(OidcOp::StartRenewal { user: name("cy"), version: 1, revision: 2 }),
        finish(lease, confirmed(GroupsClaim::Withheld)),
        finish(lease, Verdict::Failed("down".to_owned())),
        finish(lease, Verdict::Unanswered("timeout".to_owned())),
        op(OidcOp::Relink { user: name("cy"), from: Some(name("dee")) }),
        op(OidcOp::SetDefaultQuota(Some(500))),
    ] {
        assert_eq!(command.required_level(), FeatureLevel(5));
        lines.push(format!("op {}", hex::encode(encode("an operation", &command, 1000).unwrap())));
    }
    let rows = cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'$', 24..=27, ..]));
    lines.extend(
        rows.map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("renewal_golden.txt"));
}

#[test]
fn encodings_of_level_6_are_unchanged() {
    let mut cluster = golden_cluster(6);
    cluster.admin(op(OidcOp::SetAskConsent(true)));
    renew(&mut cluster, 1, renewed(true));
    let mut lines = Vec::new();
    for command in [finish_with(7, None, renewed(true)), op(OidcOp::SetAskConsent(true))] {
        assert_eq!(command.required_level(), FeatureLevel(6));
        lines.push(format!("op {}", hex::encode(encode("an operation", &command, 1000).unwrap())));
    }
    let rows = cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'$', 28 | 29, ..]));
    lines.extend(
        rows.map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("evidence_golden.txt"));
}
