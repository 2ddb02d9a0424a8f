//! Creates, renews and expires the leases of sessions, uploads, locks and lock waiters.

use protocol_base::limits::{LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN, LEASES_MAX};

use crate::metadata::apply::step::{Step, Stop, check_limit, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::keys;
use crate::metadata::lease::LeaseId;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::value::Lease;

impl Step<'_> {
    /// Creates a lease for the actor.
    pub(crate) fn create_lease(&mut self, id: LeaseId, ttl_ms: u64) -> Result<(), Stop> {
        check_ttl(ttl_ms)?;
        let user = self.user().cloned();
        self.create_lease_for(id, ttl_ms, user)
    }

    /// Creates a lease for `user`, or for a peer if that is `None`.
    pub(super) fn create_lease_for(
        &mut self,
        id: LeaseId,
        ttl_ms: u64,
        user: Option<UserName>,
    ) -> Result<(), Stop> {
        let mut totals = self.totals()?;
        check_limit(Bounded::Leases, totals.leases, LEASES_MAX)?;
        totals.leases += 1;
        self.set_totals(&totals)?;
        let renewed_index = self.index;
        self.set(keys::lease(&id), &Lease { id: id.clone(), ttl_ms, renewed_index, user })?;
        self.effect(Effect::LeaseChanged { id, ttl_ms, renewed_index });
        Ok(())
    }

    /// Renews a lease, and changes its TTL if one is given.
    pub(crate) fn renew_lease(
        &mut self,
        id: &LeaseId,
        ttl_ms: Option<u64>,
    ) -> Result<Outcome, Stop> {
        let lease: Option<Lease> = self.get(&keys::lease(id))?;
        let mut lease = lease.ok_or_else(|| Refusal::LeaseLost { lease: id.clone() })?;
        if let Some(ttl_ms) = ttl_ms {
            check_ttl(ttl_ms)?;
            lease.ttl_ms = ttl_ms;
        }
        lease.renewed_index = self.index;
        self.set(keys::lease(id), &lease)?;
        let Lease { ttl_ms, renewed_index, .. } = lease;
        self.effect(Effect::LeaseChanged { id: id.clone(), ttl_ms, renewed_index });
        Ok(Outcome::Leased { renewed_index })
    }

    /// Ends a lease and returns whether it existed.
    pub(crate) fn end_lease(&mut self, id: &LeaseId) -> Result<bool, Stop> {
        if !self.draft_has(&keys::lease(id))? {
            return Ok(false);
        }
        self.delete(keys::lease(id));
        let mut totals = self.totals()?;
        totals.leases = totals.leases.saturating_sub(1);
        self.set_totals(&totals)?;
        self.effect(Effect::LeaseEnded { id: id.clone() });
        Ok(true)
    }

    /// Ends a lease and releases its resource, unless it was renewed after the leader read it.
    pub(crate) fn expire(&mut self, id: &LeaseId, renewed_index: u64) -> Result<Outcome, Stop> {
        self.require_admin()?;
        let lease: Option<Lease> = self.get(&keys::lease(id))?;
        if lease.is_none_or(|lease| lease.renewed_index != renewed_index) {
            return Ok(Outcome::Expired { ended: false });
        }
        match id {
            LeaseId::Session(session) => self.close_session(*session)?,
            LeaseId::Upload(upload) => self.end_upload(*upload)?,
            LeaseId::LockHolder { name, .. } => self.grant_to_next(name)?,
            LeaseId::LockWaiter { name, place } => self.remove_waiter(name, *place)?,
        }
        Ok(Outcome::Expired { ended: true })
    }
}

pub(super) fn check_ttl(ttl_ms: u64) -> Result<(), Stop> {
    if (LEASE_TTL_MS_MIN..=LEASE_TTL_MS_MAX).contains(&ttl_ms) {
        return Ok(());
    }
    let detail = format!("ttl_ms is {ttl_ms}, must be {LEASE_TTL_MS_MIN}..={LEASE_TTL_MS_MAX}");
    Err(invalid(detail))
}
