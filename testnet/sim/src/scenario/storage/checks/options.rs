//! The cluster's options change exactly as accepted commands say, and revisions never skip or repeat.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::PeerId;
use protocol_metadata::metadata::accounts::token_file::Binding;
use protocol_metadata::metadata::alerts::{self, AlertOp, Receiver};
use protocol_metadata::metadata::https::{self, AcmePause, AcmeRecord, Authority, HttpsOp};
use protocol_metadata::metadata::{
    Command, Op, SettingOp, Source, SourceError, UserName, attendance, query,
};

use super::oidc::{self, OidcView};
use super::states::{self, States};
use super::token_file;

/// The cluster's options after one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::scenario::storage) struct OptionsView {
    url: Option<String>,
    degraded_writes: bool,
    waits_for_zones: bool,
    lists_people: bool,
    part_time: BTreeSet<PeerId>,
    /// Whether the current topology has exactly the marks of its storage peers.
    is_topology_marked: bool,
    members: BTreeSet<PeerId>,
    authority: Authority,
    acme: BTreeMap<String, AcmeRecord>,
    acme_pauses: BTreeMap<String, AcmePause>,
    /// The root revision and the domain of the ACME keys that await revocation.
    retired_acme: BTreeSet<(u64, String)>,
    token_file: Option<Binding>,
    alerts: Vec<(u64, Receiver)>,
    oidc: OidcView,
    states: States,
    pub(in crate::scenario::storage) sole_holders: BTreeSet<PeerId>,
}

impl OptionsView {
    pub(in crate::scenario::storage) fn read(state: &dyn Source) -> Result<Self, SourceError> {
        let records = https::acme_records(state)?;
        let mut acme_pauses = BTreeMap::new();
        for AcmeRecord { domain, .. } in &records {
            acme_pauses.extend(https::acme_pause(state, domain)?.map(|it| (domain.clone(), it)));
        }
        let retired = https::retired_acme(state)?.into_iter();
        let part_time = attendance::part_time(state)?;
        let topology = query::topology(state)?;
        Ok(Self {
            is_topology_marked: topology
                .is_none_or(|it| it.clone().with_part_time(&part_time) == it),
            part_time,
            members: node_peer::cluster::all_members(state)?.iter().map(|it| it.peer).collect(),
            url: query::cluster_url(state)?,
            degraded_writes: query::allows_degraded_writes(state)?,
            waits_for_zones: query::waits_for_zones(state)?,
            lists_people: query::lists_people(state)?,
            authority: https::authority(state)?.unwrap_or_default(),
            acme: records.into_iter().map(|record| (record.domain.clone(), record)).collect(),
            acme_pauses,
            retired_acme: retired.map(|it| (it.revision, it.domain)).collect(),
            token_file: token_file::read(state)?,
            alerts: alerts::receivers(state)?,
            oidc: OidcView::read(state)?,
            states: states::read(state)?,
            sole_holders: query::single_copies(state)?.into_keys().collect(),
        })
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other settings are not options")]
pub(in crate::scenario::storage) fn check(
    command: &Command,
    is_accepted: bool,
    before: &OptionsView,
    after: &OptionsView,
) -> Result<(), String> {
    let is_peer = command.actor.user().is_none();
    let is_admin = is_peer || command.actor.user() == Some(&UserName::admin());
    oidc::check(command, is_accepted, &before.oidc, &after.oidc)?;
    states::check(command, is_accepted, &before.states, &after.states)?;
    token_file::check(command, is_accepted, before.token_file.as_ref(), after.token_file.as_ref())?;
    // `witness::check_copies` compares the marks with the disks.
    let mut expected = OptionsView {
        sole_holders: after.sole_holders.clone(),
        oidc: after.oidc.clone(),
        states: after.states.clone(),
        token_file: after.token_file.clone(),
        members: after.members.clone(),
        part_time: &before.part_time & &after.members,
        // The leader's next topology drops a removed member.
        is_topology_marked: after.is_topology_marked,
        ..before.clone()
    };
    if is_accepted && let Op::Setting(op) = &command.op {
        let is_permitted = match op {
            SettingOp::ClusterUrl(url) => {
                expected.url.clone_from(url);
                is_admin
            }
            SettingOp::DegradedWrites(allowed) => {
                expected.degraded_writes = *allowed;
                is_admin
            }
            SettingOp::PartTime { peer, is_part_time } => {
                expected.part_time.retain(|marked| marked != peer);
                expected.part_time.extend(is_part_time.then_some(*peer));
                expected.is_topology_marked |= before.is_topology_marked;
                is_admin
            }
            SettingOp::Presence { .. } => is_peer,
            SettingOp::WaitForZones(waits) => {
                expected.waits_for_zones = *waits;
                is_admin
            }
            SettingOp::ListPeople(is_on) => {
                expected.lists_people = *is_on;
                is_admin
            }
            SettingOp::Https(HttpsOp::SetAuthority(authority)) => {
                expected.authority = Authority::clone(authority);
                is_admin && authority.revision == before.authority.revision + 1
            }
            SettingOp::Https(HttpsOp::ReplaceAuthority { authority, .. }) => {
                expected.authority = Authority::clone(authority);
                for record in expected.acme.values_mut() {
                    if record.account.take().is_some() {
                        record.revision += 1;
                        expected.retired_acme.insert((authority.revision, record.domain.clone()));
                    }
                }
                is_admin && authority.revision == before.authority.revision + 1
            }
            SettingOp::Https(HttpsOp::SetAcme(record)) => {
                let old = expected.acme.insert(record.domain.clone(), AcmeRecord::clone(record));
                is_peer && record.revision == old.map_or(0, |old| old.revision) + 1
            }
            SettingOp::Https(HttpsOp::PauseAcme { domain, pause }) => {
                expected.acme_pauses.insert(domain.clone(), pause.clone());
                is_peer
            }
            SettingOp::Https(HttpsOp::ForgetRetired { revision, domain }) => {
                expected.retired_acme.remove(&(*revision, domain.clone()));
                is_peer
            }
            SettingOp::Alert(AlertOp::Add(new)) => {
                if before.alerts.iter().all(|(_, old)| *old != **new) {
                    let id = after.alerts.last().map_or(0, |(id, _)| *id);
                    expected.alerts.push((id, Receiver::clone(new)));
                }
                is_admin
            }
            SettingOp::Alert(AlertOp::Remove { id }) => {
                expected.alerts.retain(|(stored, _)| stored != id);
                is_admin && expected.alerts != before.alerts
            }
            SettingOp::MarkSingleCopies { .. } => is_peer && before.degraded_writes,
            _ => true,
        };
        if !is_permitted {
            return Err(format!("a forbidden or stale command was accepted under {before:?}"));
        }
    }
    if expected != *after {
        return Err(format!("the options are {after:?} instead of {expected:?}"));
    }
    Ok(())
}
