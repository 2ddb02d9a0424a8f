//! Random single sign-on commands among those on users, tokens and groups, and their invariants.

use proptest::prelude::*;

use super::Generator;
use crate::metadata::accounts::keys::Section;
use crate::metadata::accounts::oidc::{
    self, ClaimDetails, GroupMapping, OidcAdmission, OidcOp, OidcProvider, OidcSignIn,
    RefreshToken, RenewalResult, Verdict,
};
use crate::metadata::accounts::{self, LoginOp};
use crate::metadata::testing::World;
use crate::metadata::{FeatureLevel, Label, Op, Role, query, table};

impl Generator {
    /// Returns a command that creates no user, so that it suits the tests with a fixed set of users.
    pub(super) fn provider_op(&mut self, world: &World) -> OidcOp {
        match self.below(6) {
            0 => return OidcOp::Remove,
            1 => return OidcOp::Unlink { user: self.user_name() },
            2 if has_evidence(world) => return OidcOp::SetAskConsent(self.one_in(2)),
            _ => {}
        }
        let issuer = self.pick(&["https://a.example", "https://a.example", "https://b.example"]);
        let mut provider = OidcProvider::new(issuer, "shoal");
        provider.revision = revision(world);
        provider.lifetime_ms = self.pick(&[0, 60_000, 60_000, 600_000]);
        if self.one_in(2) {
            let group = "team".parse().unwrap();
            provider.mappings.insert(GroupMapping { provider_group: "Staff".to_owned(), group });
        }
        OidcOp::Configure(Box::new(provider))
    }

    fn sign_in_op(&mut self, world: &World) -> OidcOp {
        let name = self.user_name();
        let session = accounts::query::sessions(&world.map, Some(&name), None, 100).unwrap().pop();
        let sign_in = OidcSignIn {
            revision: revision(world),
            subject: self.below(6).to_string(),
            name,
            groups: self.one_in(3).then(|| "Staff".to_owned()).into_iter().collect(),
            linking_session: session.map(|session| session.id).filter(|_| self.one_in(2)),
            secret_hash: [world.index.to_le_bytes()[0]; 32],
            client: Label::default(),
        };
        if query::level(&world.map).unwrap() < FeatureLevel(5) {
            return OidcOp::SignIn(Box::new(sign_in));
        }
        let refresh_token = self.one_in(2).then(|| RefreshToken::new(world.index.to_string()));
        let details = ClaimDetails::default();
        let renewal = oidc::query::renewals(&world.map).unwrap().pop().filter(|_| self.one_in(2));
        let Some(oidc::Renewal { user, version, lease, .. }) = renewal else {
            return OidcOp::Admit(Box::new(OidcAdmission { sign_in, details, refresh_token }));
        };
        let groups = sign_in.groups;
        let confirmed = if has_evidence(world) {
            Verdict::Renewed { groups, details, has_profile: self.one_in(2) }
        } else {
            Verdict::Confirmed { groups, details }
        };
        let verdict = if self.one_in(3) { Verdict::Refused } else { confirmed };
        match lease {
            _ if self.one_in(4) => {
                OidcOp::Relink { user: sign_in.name, from: self.one_in(2).then_some(user) }
            }
            Some(lease) => OidcOp::FinishRenewal(Box::new(RenewalResult {
                user,
                lease,
                refresh_token,
                verdict,
            })),
            None => OidcOp::StartRenewal { user, version, revision: sign_in.revision },
        }
    }

    fn op_near_sign_ins(&mut self, world: &World) -> Op {
        match self.below(16) {
            0 => Op::Login(LoginOp::Oidc(self.provider_op(world))),
            1..=4 => Op::Login(LoginOp::Oidc(self.sign_in_op(world))),
            5 | 6 => {
                let hash = [world.index.to_le_bytes()[0]; 32];
                Op::CreateToken { user: self.user_name(), hash, label: Label::default() }
            }
            7 => self.op(world),
            8 => self.access_op(world),
            _ => self.account_op(world),
        }
    }
}

fn has_evidence(world: &World) -> bool {
    query::level(&world.map).unwrap() >= FeatureLevel(6)
}

fn revision(world: &World) -> u64 {
    accounts::query::oidc_provider(&world.map).unwrap().map_or(0, |provider| provider.revision)
}

fn check(world: &World) {
    let map = &world.map;
    let (mut linked, mut with_evidence) = (0, 0);
    for user in query::users(map, None, 1000).unwrap() {
        let name = &user.name;
        let Some(account) = accounts::query::oidc_account(map, name).unwrap() else { continue };
        linked += 1;
        if let Some(evidence) = oidc::query::evidence(map, name).unwrap() {
            with_evidence += 1;
            let has_token = oidc::query::renewal(map, name).unwrap().is_some();
            assert!(has_evidence(world) && (evidence.token_accepted.is_some() || !has_token));
        }
        let indexed = accounts::query::oidc_user(map, &account.issuer, &account.subject).unwrap();
        assert_eq!(indexed.as_ref(), Some(name));
        assert_eq!(user.role, Role::User);
        assert_eq!(accounts::query::password(map, name).unwrap(), None);
        assert_eq!(accounts::query::invitation_of(map, name).unwrap(), None);
        for token in query::tokens(map, Some(name), None, 1000).unwrap() {
            assert!(query::token_expiry(map, token.id).unwrap().unwrap() <= account.expires);
        }
        for session in accounts::query::sessions(map, Some(name), None, 100).unwrap() {
            assert!(session.expires <= account.expires, "{session:?}");
        }
    }
    let rows =
        |section: Section| table::rows(map, &section.prefix().end(), None, 1000).unwrap().len();
    assert_eq!([Section::OidcAccount, Section::OidcSubject].map(rows), [linked; 2]);
    assert_eq!(rows(Section::OidcEvidence), with_evidence);
    assert_eq!(rows(Section::OidcRenewal), rows(Section::OidcRefreshToken));
    for renewal in oidc::query::renewals(map).unwrap() {
        let account = accounts::query::oidc_account(map, &renewal.user).unwrap();
        assert_eq!(account.unwrap().issuer, renewal.issuer);
    }
    for mapping in
        accounts::query::oidc_provider(map).unwrap().into_iter().flat_map(|it| it.mappings)
    {
        assert!(accounts::query::group(map, &mapping.group).unwrap().is_some(), "{mapping:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn no_credential_of_a_linked_user_outlives_their_sign_in(seed: u64, level in 4..=6_u32) {
        let (mut world, mut generator) = Generator::start_at(seed, FeatureLevel(level));
        for _ in 0..400 {
            world.pass(generator.below(1000));
            let op = generator.op_near_sign_ins(&world);
            let actor = generator.actor();
            let actor = generator.signing_in(&world, &op, actor);
            drop(world.run(actor, op));
            check(&world);
        }
    }
}
