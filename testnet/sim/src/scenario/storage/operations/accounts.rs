//! Requests that change groups, account states, tokens, passwords and browser sessions.

use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::credential::{NewCredential, Scope, Secret};
use protocol_metadata::metadata::accounts::{
    AccountOp, AccountRefusal, GroupGrant, GroupName, GroupOp, LoginOp, PasswordHash,
};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, Label, Op, Outcome, Refusal, SettingOp, UserName,
};

use crate::properties::Property;
use crate::scenario::storage::checks::token_file;
use crate::scenario::storage::client::Client;

pub(super) fn team() -> GroupName {
    "team".parse().expect("the name is valid")
}

/// Creates the group if it is missing, so that the request is likely to have an effect.
pub(super) async fn ensure_group(client: &Client) -> Result<(), Fault> {
    if !client.view.groups.contains_key(&team()) {
        let op = Op::Group(GroupOp::Create { group: team() });
        client.commit(Actor::User(UserName::admin()), op, None).await?;
    }
    Ok(())
}

pub(super) async fn change_group(mut client: Client) -> Result<(), Fault> {
    ensure_group(&client).await?;
    let (group, user) = (team(), client.user()?);
    let actor = if client.one_in(4) { client.user()? } else { UserName::admin() };
    let is_added = !client.one_in(3);
    let op = if is_added {
        GroupOp::AddMember { group, user: user.clone() }
    } else if client.one_in(4) {
        GroupOp::Remove { group }
    } else {
        GroupOp::RemoveMember { group, user: user.clone() }
    };
    client.commit(Actor::User(actor), Op::Group(op), None).await?;
    client.expect(Property::Permitted, &format!("the membership of {user} changed"), |view| {
        view.groups.get(&team()).is_some_and(|members| members.contains(&user)) == is_added
    });
    Ok(())
}

pub(super) async fn set_group_grant(mut client: Client) -> Result<(), Fault> {
    ensure_group(&client).await?;
    let (bucket, group) = (client.bucket()?, team());
    let access = client.pick([None, Some(Access::Read), Some(Access::Write)])?;
    let op = match access {
        Some(access) => GroupOp::Grant(GroupGrant { bucket: bucket.clone(), group, access }),
        None => GroupOp::Revoke { bucket: bucket.clone(), group },
    };
    client.send(&bucket, Access::Manage, Op::Group(op)).await?;
    client.expect(Property::Permitted, &format!("the group has {access:?} on {bucket}"), |view| {
        view.buckets.get(&bucket).is_some_and(|it| it.group_grants.get(&team()).copied() == access)
    });
    Ok(())
}

/// Sets a password, signs in with it and ends the session. It must then stay ended.
pub(super) async fn end_session(mut client: Client) -> Result<(), Fault> {
    let (user, admin) = (client.user()?, Actor::User(UserName::admin()));
    let set = || {
        let (user, hash) = (user.clone(), PasswordHash::default());
        Op::Login(LoginOp::SetPassword { user, hash, verified: None })
    };
    let bearer = |token: u64| Actor::Bearer { user: user.clone(), token };
    let password = created(client.commit(admin.clone(), set(), None).await?);
    let mut secret_hash = [0; 32];
    secret_hash[..8].copy_from_slice(&password.to_be_bytes());
    let open = LoginOp::OpenSession { secret_hash, ttl_ms: 86_400_000, client: Label::default() };
    let id = created(client.commit(bearer(password), Op::Login(open), None).await?);
    let close_all = Op::Login(LoginOp::CloseSessions { user: user.clone() });
    let ending =
        client.pick([set(), close_all.clone(), Op::Login(LoginOp::CloseSession { id })])?;
    client.commit(admin, ending, None).await?;
    if client.commit(bearer(id), close_all, None).await.is_ok() {
        let detail = format!("session {id} of {user} was accepted after it had ended");
        client.ledger.record_violation(Property::Permitted, detail);
    }
    Ok(())
}

/// Logs in, makes a key with that login, and ends the login in one of four ways. Only a revocation and
/// a reset may end the key too. No other request has this user.
pub(super) async fn end_login(mut client: Client) -> Result<(), Fault> {
    let number = client.prng.next_u64();
    let user = UserName::new(&format!("login-{number}")).expect("the name is valid");
    let admin = || Actor::User(UserName::admin());
    let bearer = |token: u64| Actor::Bearer { user: user.clone(), token };
    let set = |verified| {
        Op::Login(LoginOp::SetPassword {
            user: user.clone(),
            hash: PasswordHash::default(),
            verified,
        })
    };
    let create = Op::Access(AccessOp::CreateRestrictedUser { name: user.clone() });
    client.commit(admin(), create, None).await?;
    let password = created(client.commit(admin(), set(None), None).await?);
    let login = issue(&user, Secret::Login(secret(3, number)), None);
    let login = created(client.commit(bearer(password), login, None).await?);
    let key = issue(&user, Secret::Token(secret(4, number)), None);
    let key = created(client.commit(bearer(login), key, None).await?);
    let (actor, ending, keeps_key) = client.pick([
        (bearer(login), AccountOp::LogOut.into(), true),
        (bearer(password), set(Some(password)), true),
        (admin(), Op::RevokeToken { id: login }, false),
        (admin(), set(None), false),
    ])?;
    client.commit(actor, ending, None).await?;
    for (id, must_work) in [(login, false), (key, keeps_key)] {
        let usage = Op::Login(LoginOp::CloseSessions { user: user.clone() });
        let result = client.commit(bearer(id), usage, None).await;
        let has_ended = result == Err(Refusal::TokenRevoked { id }.into());
        if if must_work { has_ended } else { result.is_ok() } {
            let detail = format!("token {id} of {user} gave {result:?} after its login had ended");
            client.ledger.record_violation(Property::Permitted, detail);
        }
    }
    client.commit(admin(), Op::RemoveUser { name: user.clone() }, None).await.map(drop)
}

/// Tries to administer with an administrator's device password or metrics token.
pub(super) async fn use_narrow_key(mut client: Client) -> Result<(), Fault> {
    let (user, hash) = (UserName::admin(), secret(5, client.prng.next_u64()));
    let (kind, scope) = client
        .pick([(Secret::Device(hash), Scope::OwnFiles), (Secret::Token(hash), Scope::Metrics)])?;
    let admin = Actor::User(user.clone());
    let id = created(client.commit(admin.clone(), issue(&user, kind, Some(scope)), None).await?);
    let op = client.pick([
        Op::Setting(SettingOp::HoldDeliveries(false)),
        issue(&user, Secret::Token(secret(6, id)), None),
    ])?;
    if client.commit(Actor::Bearer { user, token: id }, op, None).await.is_ok() {
        client.ledger.record_violation(Property::Permitted, format!("token {id} left its scope"));
    }
    client.commit(admin, Op::RevokeToken { id }, None).await.map(drop)
}

fn secret(kind: u8, number: u64) -> [u8; 32] {
    let mut hash = [kind; 32];
    hash[..8].copy_from_slice(&number.to_be_bytes());
    hash
}

fn issue(user: &UserName, secret: Secret, scope: Option<Scope>) -> Op {
    let (user, label) = (user.clone(), Label::default());
    AccountOp::Issue(Box::new(NewCredential { user, secret, label, ttl_ms: None, scope })).into()
}

/// Issues a credential, changes its user's state and uses it. `checks::states` judges what is
/// accepted. No other request has this user, so that one who stays disabled starves none.
pub(super) async fn change_state(mut client: Client) -> Result<(), Fault> {
    let user = || UserName::new("zoe").expect("the name is valid");
    let admin = || Actor::User(UserName::admin());
    let prepare = if client.view.users.contains_key(&user()) {
        AccountOp::Enable { user: user() }.into()
    } else {
        Op::Access(AccessOp::CreateRestrictedUser { name: user() })
    };
    client.commit(admin(), prepare, None).await?;
    let mut secret_hash = [1; 32];
    secret_hash[..8].copy_from_slice(&client.prng.next_u64().to_be_bytes());
    let (holder, usage) = if client.one_in(3) {
        let invite = LoginOp::Invite { user: user(), secret_hash, ttl_ms: 86_400_000 };
        client.commit(admin(), Op::Login(invite), None).await?;
        let hash = PasswordHash::default();
        (Actor::System, LoginOp::AcceptInvitation { user: user(), secret_hash, hash })
    } else {
        let (hash, label) = (secret_hash, Label::default());
        let create = AccountOp::CreateDevicePassword { user: user(), hash, label, ttl_ms: None };
        let token = created(client.commit(admin(), create.into(), None).await?);
        (Actor::Bearer { user: user(), token }, LoginOp::CloseSessions { user: user() })
    };
    let change = match client.prng.below(8) {
        0 => Op::RemoveUser { name: user() },
        1 => AccountOp::Disable { user: UserName::admin() }.into(),
        _ => AccountOp::Disable { user: user() }.into(),
    };
    let actor = if client.one_in(4) { Actor::User(client.user()?) } else { admin() };
    client.commit(actor, change, None).await?;
    if client.one_in(3) {
        client.commit(admin(), AccountOp::Enable { user: user() }.into(), None).await?;
    }
    let result = client.commit(holder, Op::Login(usage), None).await;
    if result == Err(AccountRefusal::Disabled(user()).into()) {
        client.expect(Property::Permitted, "the user is disabled", |view| {
            view.users.get(&user()).is_some_and(|it| it.disabled_by().is_some())
        });
    }
    Ok(())
}

/// Binds a token to this peer, so that a recovery from another peer must revoke it.
pub(super) async fn bind_token_file(mut client: Client) -> Result<(), Fault> {
    let bound = client.node.meta().read(Freshness::Local, token_file::read).await?;
    let token = match bound {
        Some(binding) if client.one_in(2) => binding.token,
        Some(_) | None => {
            let mut hash = [2; 32];
            hash[..8].copy_from_slice(&client.prng.next_u64().to_be_bytes());
            let op = Op::CreateToken { user: UserName::admin(), hash, label: Label::default() };
            created(client.commit(Actor::System, op, None).await?)
        }
    };
    let actor = if client.one_in(4) { Actor::User(client.user()?) } else { Actor::System };
    let op = AccountOp::BindTokenFile { token, peer: client.node.peers().view().own() };
    client.commit(actor, op.into(), None).await.map(drop)
}

/// Returns the id of a new password or session, or else one that nothing has.
pub(super) fn created(outcome: Outcome) -> u64 {
    outcome.created_id().unwrap_or(0)
}
