//! Requests that set up single sign-on and use it. `checks::oidc` judges the results.

use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::oidc::{
    self, ClaimDetails, GroupMapping, OidcAdmission, OidcOp, OidcProvider, OidcSignIn,
    RefreshToken, RenewalResult, Verdict,
};
use protocol_metadata::metadata::accounts::{AccountOp, LoginOp, query};
use protocol_metadata::metadata::{Actor, Label, Op, Outcome, UserName};

use super::accounts::{created, ensure_group, team};
use crate::scenario::storage::client::Client;

const PROVIDER_GROUP: &str = "Staff";

/// Commits a command as a peer, or sometimes as any user.
async fn send(client: &mut Client, op: OidcOp) -> Result<Outcome, Fault> {
    let actor = if client.one_in(8) { Actor::User(client.user()?) } else { Actor::System };
    client.commit(actor, Op::Login(LoginOp::Oidc(op)), None).await
}

async fn revision(client: &Client) -> Result<u64, Fault> {
    let provider = client.node.meta().read(Freshness::Latest, query::oidc_provider).await?;
    Ok(provider.map_or(0, |provider| provider.revision))
}

fn new_hash(client: &mut Client) -> [u8; 32] {
    let mut hash = [0xff; 32];
    hash[..8].copy_from_slice(&client.prng.next_u64().to_be_bytes());
    hash
}

async fn configure(client: &mut Client) -> Result<(), Fault> {
    ensure_group(client).await?;
    let issuer = if client.one_in(4) { "https://b.example" } else { "https://a.example" };
    let mut provider = OidcProvider::new(issuer, "shoal");
    provider.revision = revision(client).await?;
    provider.lifetime_ms = client.pick([60_000, 86_400_000])?;
    provider.required_group = client.one_in(3).then(|| PROVIDER_GROUP.to_owned());
    provider
        .mappings
        .insert(GroupMapping { provider_group: PROVIDER_GROUP.to_owned(), group: team() });
    send(client, OidcOp::Configure(Box::new(provider))).await.map(drop)
}

pub(super) async fn change_provider(mut client: Client) -> Result<(), Fault> {
    let op = match client.prng.below(6) {
        0 => OidcOp::Remove,
        1 => OidcOp::Unlink { user: client.user()? },
        2 => OidcOp::Relink { user: client.user()?, from: None },
        3 => OidcOp::SetAskConsent(client.one_in(2)),
        _ => return configure(&mut client).await,
    };
    send(&mut client, op).await.map(drop)
}

/// Opens a session with a new token that does not expire, and returns the session's id.
async fn open_session(client: &mut Client, user: UserName) -> Result<u64, Fault> {
    let hash = new_hash(client);
    let create = Op::CreateToken { user: user.clone(), hash, label: Label::default() };
    let token = created(client.commit(Actor::User(user.clone()), create, None).await?);
    let open =
        LoginOp::OpenSession { secret_hash: hash, ttl_ms: 86_400_000, client: Label::default() };
    client.commit(Actor::Bearer { user, token }, Op::Login(open), None).await.map(created)
}

/// Signs in under the name of a local user, who sometimes asks to be linked.
pub(super) async fn sign_in(mut client: Client) -> Result<(), Fault> {
    if revision(&client).await? == 0 {
        Box::pin(configure(&mut client)).await?;
    }
    let name = client.user()?;
    let mut linking_session = None;
    if client.one_in(3) {
        linking_session = Some(Box::pin(open_session(&mut client, name.clone())).await?);
    }
    let sign_in = OidcSignIn {
        revision: revision(&client).await?,
        subject: client.pick(["1", "2"])?.to_owned(),
        name,
        groups: client.one_in(2).then(|| PROVIDER_GROUP.to_owned()).into_iter().collect(),
        linking_session,
        secret_hash: new_hash(&mut client),
        client: Label::default(),
    };
    send(&mut client, OidcOp::SignIn(Box::new(sign_in))).await.map(drop)
}

/// Signs in and renews, racing other clients. No other request has this person, so that one who
/// stays disabled starves none.
pub(super) async fn follow_provider(mut client: Client) -> Result<(), Fault> {
    if revision(&client).await? == 0 {
        Box::pin(configure(&mut client)).await?;
    }
    let revision = revision(&client).await?;
    let groups = |client: &mut Client| {
        (!client.one_in(3)).then(|| PROVIDER_GROUP.to_owned()).into_iter().collect()
    };
    let token = |client: &mut Client| {
        let number = client.prng.next_u64();
        let is_session_bound = number.is_multiple_of(4);
        Some(RefreshToken { is_session_bound, ..RefreshToken::new(number.to_string()) })
    };
    let details = ClaimDetails::default;
    if !client.one_in(4) {
        let sign_in = OidcSignIn {
            revision,
            subject: "3".to_owned(),
            name: UserName::new("pat").expect("the name is valid"),
            groups: groups(&mut client),
            linking_session: None,
            secret_hash: new_hash(&mut client),
            client: Label::default(),
        };
        let admission =
            OidcAdmission { sign_in, details: details(), refresh_token: token(&mut client) };
        send(&mut client, OidcOp::Admit(Box::new(admission))).await?;
    }
    let mut renewals = client.node.meta().read(Freshness::Local, oidc::query::renewals).await?;
    let Some(oidc::Renewal { user, version, .. }) = renewals.pop() else { return Ok(()) };
    let change = if client.one_in(6) {
        AccountOp::Disable { user: user.clone() }
    } else {
        AccountOp::Enable { user: user.clone() }
    };
    // Enabling fails for a user whom only the provider disabled, who must still be renewed.
    drop(client.commit(Actor::User(UserName::admin()), change.into(), None).await);
    let start = OidcOp::StartRenewal { user: user.clone(), version, revision };
    let lease = created(send(&mut client, start).await?);
    let verdict = match client.prng.below(7) {
        0 => Verdict::Refused,
        1 => Verdict::Failed("wrong client".to_owned()),
        2 => Verdict::Unanswered("timeout".to_owned()),
        3 => Verdict::Confirmed { groups: groups(&mut client), details: details() },
        _ => Verdict::Renewed {
            groups: groups(&mut client),
            details: details(),
            has_profile: !client.one_in(3),
        },
    };
    let refresh_token = token(&mut client)
        .filter(|_| !matches!(verdict, Verdict::Refused | Verdict::Unanswered(_)));
    let result = RenewalResult { user, lease, refresh_token, verdict };
    send(&mut client, OidcOp::FinishRenewal(Box::new(result))).await.map(drop)
}
