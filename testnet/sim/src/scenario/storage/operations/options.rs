//! Requests that change the cluster's options and certificates. `checks::options` judges the results.

use node_peer::cluster::all_members;
use node_services::meta::Freshness;
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::alerts::{self, AlertOp, Receiver};
use protocol_metadata::metadata::https::{self, AcmeAccount, AcmePause, Authority, HttpsOp};
use protocol_metadata::metadata::{Actor, Op, SettingOp, Source, UserName, attendance};

use crate::scenario::storage::client::Client;

/// Added to the stored revision. Only 1 may succeed, and only if no other request came first.
const REVISION_STEPS: [u64; 5] = [0, 1, 1, 1, 2];

const DOMAINS: [&str; 2] = ["a.example", "b.example"];

/// Commits a command as `entitled`, or sometimes as any user.
async fn send(mut client: Client, entitled: Actor, op: SettingOp) -> Result<(), Fault> {
    let actor = if client.one_in(4) { Actor::User(client.user()?) } else { entitled };
    client.commit(actor, Op::Setting(op), None).await.map(drop)
}

pub(super) async fn set_cluster_url(mut client: Client) -> Result<(), Fault> {
    let url = client.pick([None, Some("https://a.example"), Some("https://b.example:4780")])?;
    let op = SettingOp::ClusterUrl(url.map(str::to_owned));
    send(client, Actor::User(UserName::admin()), op).await
}

pub(super) async fn set_degraded_writes(mut client: Client) -> Result<(), Fault> {
    let op = SettingOp::DegradedWrites(client.one_in(2));
    send(client, Actor::User(UserName::admin()), op).await
}

pub(super) async fn set_wait_for_zones(mut client: Client) -> Result<(), Fault> {
    let op = SettingOp::WaitForZones(client.one_in(2));
    send(client, Actor::User(UserName::admin()), op).await
}

pub(super) async fn set_list_people(mut client: Client) -> Result<(), Fault> {
    let op = SettingOp::ListPeople(client.one_in(2));
    send(client, Actor::User(UserName::admin()), op).await
}

/// Marks one member at a time, and only where enough others keep their votes to survive a lost disk.
pub(super) async fn set_part_time(mut client: Client) -> Result<(), Fault> {
    let read = |state: &dyn Source| Ok((all_members(state)?, attendance::part_time(state)?));
    let (members, marked) = client.node.meta().read(Freshness::Latest, read).await?;
    let is_part_time = marked.is_empty() && members.len() >= 5;
    let last = client.pick(members.last())?.peer;
    let op = SettingOp::PartTime { peer: marked.first().copied().unwrap_or(last), is_part_time };
    send(client, Actor::User(UserName::admin()), op).await
}

pub(super) async fn change_alerts(mut client: Client) -> Result<(), Fault> {
    let stored = client.node.meta().read(Freshness::Local, alerts::receivers).await?;
    let label = client.pick(["a", "b", "c"])?.to_owned();
    let op = match stored.first() {
        Some((id, _)) if client.one_in(2) => AlertOp::Remove { id: *id },
        _ => AlertOp::Add(Box::new(Receiver { label, ..Receiver::default() })),
    };
    send(client, Actor::User(UserName::admin()), SettingOp::Alert(op)).await
}

pub(super) async fn set_authority(mut client: Client) -> Result<(), Fault> {
    let stored = client.node.meta().read(Freshness::Local, https::authority).await?;
    let authority = Authority {
        revision: stored.map_or(0, |stored| stored.revision) + client.pick(REVISION_STEPS)?,
        certificate: client.prng.next_u64().to_be_bytes().to_vec(),
        ..Authority::default()
    };
    let authority = Box::new(authority);
    let op = match client.one_in(3) {
        true => HttpsOp::SetAuthority(authority),
        false => HttpsOp::ReplaceAuthority { authority, cross_certificates: Vec::new() },
    };
    send(client, Actor::System, SettingOp::Https(op)).await
}

pub(super) async fn set_acme_record(mut client: Client) -> Result<(), Fault> {
    let domain = client.pick(DOMAINS)?.to_owned();
    let read = move |state: &dyn Source| https::acme_record(state, &domain);
    let mut record = client.node.meta().read(Freshness::Local, read).await?;
    record.revision += client.pick(REVISION_STEPS)?;
    record.account = Some(AcmeAccount::default());
    record.error = Some(client.prng.next_u64().to_string());
    send(client, Actor::System, SettingOp::Https(HttpsOp::SetAcme(Box::new(record)))).await
}

pub(super) async fn pause_acme(mut client: Client) -> Result<(), Fault> {
    let until = WallTime::from_unix_millis(client.prng.below(1 << 41));
    let pause = AcmePause { until, ..AcmePause::default() };
    let op = HttpsOp::PauseAcme { domain: client.pick(DOMAINS)?.to_owned(), pause };
    send(client, Actor::System, SettingOp::Https(op)).await
}

pub(super) async fn forget_retired_acme(mut client: Client) -> Result<(), Fault> {
    let stored = client.node.meta().read(Freshness::Local, https::retired_acme).await?;
    let retired = client.pick(stored)?;
    let op = HttpsOp::ForgetRetired { revision: retired.revision, domain: retired.domain };
    send(client, Actor::System, SettingOp::Https(op)).await
}
