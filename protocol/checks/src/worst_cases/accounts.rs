//! Commands on users, tokens, sessions, groups, grants, pins and quotas.

use protocol_base::limits::*;
use protocol_metadata::metadata::accounts::credential::{NewCredential, Secret};
use protocol_metadata::metadata::accounts::maker::{DEPENDENT_TOKENS_MAX, DEPENDENT_USERS_MAX};
use protocol_metadata::metadata::accounts::oidc::{
    ClaimDetails, GroupMapping, OidcAdmission, OidcOp, OidcProvider, OidcSignIn,
    REFRESH_TOKEN_BYTES_MAX, RefreshToken, RenewalResult, Verdict,
};
use protocol_metadata::metadata::accounts::{AccountOp, GroupGrant, GroupName, GroupOp, LoginOp};
use protocol_metadata::metadata::friends::Audience;
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, ControlOp, CreateS3Key, FeatureLevel, Grant, Op, PasswordHash,
    QuotaOp, Role, S3AccessKey, S3Credentials, S3SecretKey, SettingOp, UserName, home,
};

use super::inputs::*;
use super::world::World;

fn group(number: usize) -> GroupName {
    padded(number, USER_NAME_BYTES_MAX)
}

fn add_member(group: GroupName, user: UserName) -> Op {
    Op::Group(GroupOp::AddMember { group, user })
}

fn device_password(world: &World, user: UserName) -> Op {
    let hash = hash(world.index);
    AccountOp::CreateDevicePassword { user, hash, label: label(), ttl_ms: None }.into()
}

fn issue(user: UserName, secret: Secret) -> Op {
    let new = NewCredential { user, secret, label: label(), ttl_ms: None, scope: None };
    AccountOp::Issue(Box::new(new)).into()
}

/// Ends a login that made the most tokens, for the most administrators with the most sessions.
pub(super) fn dependent_tokens(world: &mut World) {
    world.state = "most dependent tokens";
    let holders: Vec<UserName> = (0..DEPENDENT_USERS_MAX).map(|it| padded(it, 60)).collect();
    for name in holders.iter().cloned() {
        world.run(Op::CreateUser { name, role: Role::Admin });
    }
    let (boss, hash_of_password) = (holders[0].clone(), PasswordHash::default());
    let bearer = |token| Actor::Bearer { user: boss.clone(), token };
    let set = |verified| {
        Op::Login(LoginOp::SetPassword { user: boss.clone(), hash: hash_of_password, verified })
    };
    let password = world.run(set(None));
    let id = world.run_as(bearer(password), issue(boss.clone(), Secret::Login(hash(world.index))));
    for (number, user) in holders.iter().cycle().take(DEPENDENT_TOKENS_MAX - 2).enumerate() {
        let token = world.run_as(bearer(id), device_password(world, user.clone()));
        for _ in (0..USER_SESSIONS_MAX).filter(|_| number < holders.len()) {
            let secret_hash = hash(world.index);
            let open = LoginOp::OpenSession { secret_hash, ttl_ms: DAY_MS, client: label() };
            world.run_as(Actor::Bearer { user: user.clone(), token }, Op::Login(open));
        }
    }
    let last = issue(boss.clone(), Secret::Token(hash(world.index)));
    world.measure(bearer(id), [last, AccountOp::LogOut.into(), set(Some(password))]);
    world.measure(admin(), [Op::RevokeToken { id }, set(None)]);
}

/// The long names of all users start alike, so each would get the same name for a home.
pub(super) fn namesakes(world: &mut World) {
    world.state = "most users with one name for their homes";
    for number in (1..).take(usize::try_from(USERS_MAX).expect("the limit is small") - 2) {
        world.run(Op::CreateUser { name: user(number), role: Role::User });
    }
    let name = home::preferred_name(user(0).as_str()).parse().expect("the name is valid");
    world.measure_and_run(owner(), Op::CreateBucket { name });
    world.measure(Actor::User(user(1)), [Op::Setting(SettingOp::CreateHome)]);
}

pub(super) fn users(world: &mut World) {
    world.state = "most tokens, sessions, grants and links";
    let name = || user(1);
    let grant =
        |bucket, user| Op::Access(AccessOp::Grant(Grant { bucket, user, access: Access::Write }));
    world.measure_and_run(admin(), Op::Access(AccessOp::CreateRestrictedUser { name: name() }));
    for number in 1..GRANTS_MAX {
        world.run(Op::CreateBucket { name: bucket(number) });
        world.run(grant(bucket(number), name()));
        world.run(Op::CreateUser { name: user(number + 1), role: Role::User });
        world.run(grant(bucket(0), user(number + 1)));
    }
    world.measure_and_run(owner(), grant(bucket(0), name()));
    for _ in 0..USER_SHARES_MAX {
        world.run_as(Actor::User(name()), world.drop_box_op());
    }
    for number in 0..USER_GROUPS_MAX {
        world.run(Op::Group(GroupOp::Create { group: group(number) }));
        world.run(add_member(group(number), name()));
    }
    let create_token =
        |world: &World| Op::CreateToken { user: name(), hash: hash(world.index), label: label() };
    let token = world.run(create_token(world));
    for _ in 1..USER_TOKENS_MAX {
        world.run(world.token_op(name()));
    }
    let mut id = 0;
    for _ in 0..=USER_SESSIONS_MAX {
        let open = LoginOp::OpenSession {
            secret_hash: hash(world.index),
            ttl_ms: LOGIN_TTL_MS_MAX,
            client: label(),
        };
        id = world.measure_and_run(Actor::Bearer { user: name(), token }, Op::Login(open));
    }
    // A new token now removes all the expired ones.
    world.elapsed_ms += DAY_MS;
    let secret_hash = hash(0);
    world.measure_and_run(
        admin(),
        Op::Login(LoginOp::Invite { user: name(), secret_hash, ttl_ms: DAY_MS }),
    );
    let credentials =
        S3Credentials { access_key: S3AccessKey([1; 9]), secret_key: S3SecretKey::default() };
    let hash = PasswordHash::default();
    world.measure(
        admin(),
        [
            create_token(world),
            world.token_op(name()),
            Op::CreateS3Key(CreateS3Key {
                user: name(),
                credentials,
                label: label(),
                ttl_ms: None,
            }),
            Op::RevokeToken { id: token },
            device_password(world, name()),
            AccountOp::Enable { user: name() }.into(),
            AccountOp::SetDisplayName { user: name(), name: label() }.into(),
            Op::RemoveUser { name: name() },
            Op::Access(AccessOp::SetRestricted { name: name(), restricted: false }),
            Op::Access(AccessOp::Revoke { bucket: bucket(0), user: name() }),
            Op::Quota(QuotaOp::Set { user: name(), bytes: Some(Some(1)), buckets: Some(Some(1)) }),
            Op::Login(LoginOp::SetPassword { user: name(), hash, verified: None }),
            Op::Login(LoginOp::RemovePassword { user: name() }),
            Op::Login(LoginOp::RevokeInvitation { user: name() }),
            Op::Login(LoginOp::AcceptInvitation { user: name(), secret_hash, hash }),
            Op::Login(LoginOp::CloseSession { id }),
            Op::Login(LoginOp::CloseSessions { user: name() }),
        ],
    );
    single_sign_on(world, id);
}

/// Links the user with the most tokens, sessions and groups, to whom `session` belongs.
fn single_sign_on(world: &mut World, session: u64) {
    let oidc = |op| Op::Login(LoginOp::Oidc(op));
    let text = |number: usize| padded::<String>(number, OIDC_TEXT_BYTES_MAX);
    let mut provider = OidcProvider::new("https://id.example", &text(0));
    provider.ca_cert = Some("0".repeat(OIDC_CA_BYTES_MAX));
    provider.mappings = (0..OIDC_MAPPINGS_MAX)
        .map(|number| GroupMapping { provider_group: text(number), group: group(number) })
        .collect();
    let revision = world.measure_and_run(admin(), oidc(OidcOp::Configure(Box::new(provider))));
    let sign_in = |world: &World, subject: usize, linking_session: Option<u64>| OidcSignIn {
        revision,
        subject: text(subject),
        name: user(1),
        groups: (0..OIDC_MAPPINGS_MAX).map(text).collect(),
        linking_session,
        secret_hash: hash(world.index),
        client: label(),
    };
    let token = || Some(RefreshToken::new("0".repeat(REFRESH_TOKEN_BYTES_MAX)));
    let details = || ClaimDetails { display_name: label(), ..ClaimDetails::default() };
    let link = sign_in(world, 0, Some(session));
    world.measure(Actor::System, [oidc(OidcOp::SignIn(Box::new(link.clone())))]);
    let verdict =
        Verdict::Renewed { groups: link.groups.clone(), details: details(), has_profile: true };
    let admission = OidcAdmission { sign_in: link, details: details(), refresh_token: token() };
    let version = world.measure_and_run(Actor::System, oidc(OidcOp::Admit(Box::new(admission))));
    world.elapsed_ms += 1000;
    let start = OidcOp::StartRenewal { user: user(1), version, revision };
    let lease = world.measure_and_run(Actor::System, oidc(start));
    let result = RenewalResult { user: user(1), lease, refresh_token: token(), verdict };
    world.measure_and_run(Actor::System, oidc(OidcOp::FinishRenewal(Box::new(result))));
    // The new subjects prefer one name, so the last of them finds all its numbered forms taken.
    for subject in 0..10 {
        let op = OidcOp::SignIn(Box::new(sign_in(world, subject, None)));
        world.measure_and_run(Actor::System, oidc(op));
    }
    let other = OidcSignIn { name: user(GRANTS_MAX + 1), ..sign_in(world, 10, None) };
    world.measure_and_run(Actor::System, oidc(OidcOp::SignIn(Box::new(other))));
    let relink = OidcOp::Relink { user: user(GRANTS_MAX + 1), from: Some(user(1)) };
    let changes = [relink, OidcOp::SetDefaultQuota(Some(1)), OidcOp::SetAskConsent(true)];
    world.measure(admin(), changes.map(oidc));
    world.measure(
        admin(),
        [world.token_op(user(1)), oidc(OidcOp::Unlink { user: user(1) }), oidc(OidcOp::Remove)],
    );
}

pub(super) fn groups(world: &mut World) {
    world.state = "most groups, members and grants";
    let grant = |group, bucket| {
        Op::Group(GroupOp::Grant(GroupGrant { bucket, group, access: Access::Write }))
    };
    for number in 1..GROUPS_MAX {
        world.run(Op::Group(GroupOp::Create { group: group(number) }));
    }
    world.measure_and_run(admin(), Op::Group(GroupOp::Create { group: group(0) }));
    // Filling every user's and bucket's list takes 128,000 commands, so only timed runs do. Their
    // length changes the size of the rows and not their number.
    let others = |limit| 1..if world.clock.is_some() { limit } else { 1 };
    let of_user = others(USER_GROUPS_MAX);
    let of_bucket = others(BUCKET_GROUPS_MAX);
    for number in 1..GROUP_MEMBERS_MAX {
        world.run(Op::CreateUser { name: user(number), role: Role::User });
        for other in of_user.clone().chain([0]) {
            world.run(add_member(group(other), user(number)));
        }
    }
    for number in 1..GRANTS_MAX {
        world.run(Op::CreateBucket { name: bucket(number) });
        // A grant reads those of its group, so spreading them keeps this loop short.
        for other in
            of_bucket.clone().map(|other| 1 + (number + other) % (GROUPS_MAX - 1)).chain([0])
        {
            world.run(grant(group(other), bucket(number)));
        }
    }
    world.measure_and_run(admin(), add_member(group(0), user(0)));
    world.measure_and_run(admin(), grant(group(0), bucket(0)));
    world.measure(
        admin(),
        [
            GroupOp::RemoveMember { group: group(0), user: user(1) },
            GroupOp::Revoke { bucket: bucket(1), group: group(0) },
            GroupOp::Remove { group: group(0) },
        ]
        .map(Op::Group),
    );
}

pub(super) fn administrators(world: &mut World) {
    // Usage is counted only after an upgrade from below level 3.
    *world = World { clock: world.clock, ..World::new(FeatureLevel(2)) };
    world.state = "most administrators and pins";
    let pin = |world: &World| Op::Pin { root: root(), size: 1, upload: world.upload() };
    for (number, _) in (2..).zip(3..USERS_MAX) {
        world.run(Op::CreateUser { name: user(number), role: Role::Admin });
    }
    world.measure_and_run(admin(), Op::CreateUser { name: user(1), role: Role::Admin });
    for number in 0..=PURGE_STEP {
        world.run_as(Actor::User(user(number)), pin(world));
    }
    let upgrade = ControlOp::RaiseLevel { level: FeatureLevel::LATEST, members: [1].into() };
    world.measure_and_run(admin(), Op::Control(upgrade));
    world.run(Op::Setting(SettingOp::Audience(Audience::Everyone)));
    for _ in 0..PURGE_STEP / USAGE_COUNT_STEP {
        world.measure_and_run(admin(), Op::Quota(QuotaOp::Count));
    }
    world.measure(owner(), [pin(world), Op::SetPin { root: root(), public: true }]);
    world.measure(admin(), [Op::Unpin { root: root() }]);

    for number in 1..=20 {
        for _ in 0..USER_TOKENS_MAX {
            world.run(world.token_op(user(number)));
        }
    }
    let remove = Op::RemoveUser { name: user(1) };
    let disable = Op::from(AccountOp::Disable { user: user(1) });
    for op in [remove.clone(), disable.clone(), Op::RevokeToken { id: 1 }] {
        let refusal = world.attempt(Actor::User(user(2)), op).expect_err("the search is too long");
        assert!(refusal.to_string().contains("too many tokens"), "{refusal}");
    }
    // The refusal's advice works.
    world.measure(admin(), [remove, disable]);
}
