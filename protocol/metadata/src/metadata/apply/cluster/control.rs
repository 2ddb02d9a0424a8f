//! Applies upgrades, timeout presets, garbage collection pauses and disaster recovery.

use std::collections::BTreeSet;

use protocol_base::level::FeatureLevel;
use protocol_base::limits::TICKETS_MAX;
use protocol_base::topology::{Epoch, Topology, TopologyPeer};

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::control::{ControlOp, Recovery};
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::outcome::Outcome;
use crate::metadata::source::ApplyError;
use crate::metadata::value::{Member, Ticket, TicketState};
use crate::metadata::{friends, keys, query, table};

/// More topology changes than a lost history is likely to contain.
const TOPOLOGY_EPOCH_GAP: u64 = 1_000;

const DAY_MS: u64 = 86_400_000;

/// Keeps the catalog epoch within the 16 bits of a head, even under a wrong clock.
const CATALOG_EPOCH_DAY_MAX: u64 = 60_000;

impl Step<'_> {
    pub(crate) fn control(&mut self, op: &ControlOp) -> Result<Outcome, Stop> {
        self.require_admin()?;
        match op {
            ControlOp::RaiseLevel { level, members } => self.upgrade(*level, members)?,
            ControlOp::PauseGc { paused: true } => self.set_flag(keys::GC_PAUSED.to_vec()),
            ControlOp::PauseGc { paused: false } => self.delete(keys::GC_PAUSED.to_vec()),
            ControlOp::Recover { survivor, level } => self.recover(survivor, *level)?,
            ControlOp::SetTimeouts { preset } => self.set(keys::TIMEOUTS.to_vec(), preset)?,
        }
        self.effect(Effect::SettingsChanged);
        Ok(Outcome::Done)
    }

    fn upgrade(&mut self, level: FeatureLevel, checked: &BTreeSet<u64>) -> Result<(), Stop> {
        let members = query::all_members(&self.draft)?;
        if let Some(unchecked) = members.iter().find(|member| !checked.contains(&member.raft_id)) {
            let name = &unchecked.name;
            return Err(invalid(format!("peer {name} joined during the upgrade; run it again")));
        }
        self.raise_level(level)
    }

    fn raise_level(&mut self, level: FeatureLevel) -> Result<(), Stop> {
        level.check_supported().map_err(ApplyError::Unsupported)?;
        let previous = self.level()?;
        if level > previous {
            if (previous.0 + 1..=level.0).contains(&feature::PRIVATE_DEFAULTS.0) {
                if friends::query::is_audience_pending(&self.draft)? {
                    self.set_flag(keys::AUDIENCE_PENDING.to_vec());
                }
                self.rescan_publications()?;
            }
            self.set(keys::LEVEL.to_vec(), &level)?;
            self.start_history()?;
            if previous < feature::FILES {
                self.start_binding_links()?;
            }
        }
        Ok(())
    }

    fn recover(&mut self, survivor: &Member, level: FeatureLevel) -> Result<(), Stop> {
        if self.user().is_some() {
            return Err(invalid("only `shoald recover` can recover a cluster"));
        }
        self.raise_level(level)?;
        // Removed Raft ids can never return, which fences the old peers.
        for member in query::all_members(&self.draft)? {
            self.delete_member(&member)?;
        }
        self.add_member(survivor)?;
        self.revoke_departed_token_file()?;
        self.revoke_open_tickets()?;
        self.delete_friend_invitations(|_| true)?;
        self.end_all_logins()?;
        // This may be a drill, whose messages would reach the real receivers.
        if self.level()? >= feature::PRIVATE_DEFAULTS {
            self.set_flag(keys::HOLD_DELIVERIES.to_vec());
        }

        // Uploads from the lost history now count as dead. Keep their blocks until the operator
        // resumes garbage collection.
        self.set_flag(keys::GC_PAUSED.to_vec());
        let mut totals = self.totals()?;
        totals.session_last = self.index;
        self.set_totals(&totals)?;

        let epoch = self.get::<Epoch>(keys::EPOCH)?.unwrap_or_default().0 + TOPOLOGY_EPOCH_GAP;
        let peer = TopologyPeer {
            id: survivor.peer,
            zone: survivor.zone.clone(),
            capacity_bytes: survivor.capacity_bytes,
        };
        self.put_topology(&Topology::new(Epoch(epoch), self.settings()?.replicas, vec![peer]))?;

        // Other clusters follow the highest catalog epoch. The date exceeds the epochs of earlier
        // recoveries that a backup does not know.
        let mut catalog = query::catalog(&self.draft)?;
        let day = (self.at.as_unix_millis() / DAY_MS).min(CATALOG_EPOCH_DAY_MAX);
        catalog.epoch = (catalog.epoch + 1).max(day);
        self.set(keys::CATALOG.to_vec(), &catalog)?;

        let generation = query::recovery(&self.draft)?.map_or(0, |last| last.generation) + 1;
        let recovery = Recovery { generation, at: self.at };
        Ok(self.set(keys::RECOVERY.to_vec(), &recovery)?)
    }

    /// Revokes all unused tickets, because the lost history may have used or revoked any of them.
    fn revoke_open_tickets(&mut self) -> Result<(), Stop> {
        let limit = usize::try_from(TICKETS_MAX).unwrap_or(usize::MAX);
        let tickets: Vec<Ticket> = table::values(&self.draft, &[keys::table::TICKET], None, limit)?;
        for ticket in tickets.iter().filter(|ticket| ticket.state == TicketState::Open) {
            self.revoke_ticket(ticket.id)?;
        }
        Ok(())
    }
}
