//! Creates, revokes and redeems join tickets. A ticket admits one peer before it expires.
//!
//! Only the hash of the secret is stored. A ticket is kept for a day of cluster time after it ends,
//! so that an error can give the reason and a peer whose response was lost can retry.

use protocol_base::WallTime;
use protocol_base::limits::{TICKET_MEMORY_MS, TICKETS_MAX};

use crate::metadata::accounts::maker::Issued;
use crate::metadata::apply::step::{Step, Stop, check_limit};
use crate::metadata::name::Label;
use crate::metadata::outcome::Outcome;
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::value::{Due, Member, Ticket, TicketState};
use crate::metadata::{keys, query};

impl Step<'_> {
    pub(crate) fn invite(
        &mut self,
        secret_hash: &[u8; 32],
        expires: WallTime,
        label: &Label,
    ) -> Result<Outcome, Stop> {
        self.require_admin()?;
        if self.draft_has(&keys::ticket(secret_hash))? {
            return Err(Refusal::TicketExists.into());
        }
        let mut totals = self.totals()?;
        check_limit(Bounded::Tickets, totals.tickets, TICKETS_MAX)?;
        totals.tickets += 1;
        self.set_totals(&totals)?;
        let id = self.index;
        let ticket = Ticket {
            id,
            secret_hash: *secret_hash,
            expires,
            label: label.clone(),
            created: self.at,
            state: TicketState::Open,
        };
        self.set(keys::ticket(secret_hash), &ticket)?;
        self.set(keys::ticket_id(id), secret_hash)?;
        self.record_maker(Issued::Id(id))?;
        self.add_due(
            Due::Ticket(*secret_hash),
            self.deadline(expires).after_millis(TICKET_MEMORY_MS),
        )?;
        Ok(Outcome::Invited { id })
    }

    pub(crate) fn revoke_ticket(&mut self, id: u64) -> Result<Outcome, Stop> {
        self.require_admin()?;
        let hash: Option<[u8; 32]> = self.get(&keys::ticket_id(id))?;
        let hash = hash.ok_or(Refusal::NoTicket { id })?;
        let ticket: Option<Ticket> = self.get(&keys::ticket(&hash))?;
        let ticket = ticket.ok_or(Refusal::NoTicket { id })?;
        match ticket.state {
            TicketState::Open => self.end_ticket(ticket, TicketState::Revoked)?,
            TicketState::Revoked => {}
            TicketState::Used { .. } => return Err(Refusal::TicketUsed.into()),
        }
        Ok(Outcome::Done)
    }

    fn end_ticket(&mut self, mut ticket: Ticket, state: TicketState) -> Result<(), Stop> {
        ticket.state = state;
        let hash = ticket.secret_hash;
        self.set(keys::ticket(&hash), &ticket)?;
        self.add_due(Due::Ticket(hash), self.cluster_time().after_millis(TICKET_MEMORY_MS))
    }

    pub(super) fn join(&mut self, hash: &[u8; 32], member: &Member) -> Result<Outcome, Stop> {
        // The member that the joining peer contacted proposes this. The ticket authorizes the
        // joiner.
        self.require_admin()?;
        let ticket = query::ticket(&self.draft, hash)?.ok_or(Refusal::TicketUnknown)?;
        let raft_id = member.raft_id;
        let known: Option<Member> = self.get(&keys::member(raft_id))?;
        let is_known = known.is_some_and(|known| known.peer == member.peer);
        match ticket.state {
            TicketState::Used { raft_id: by } if by == raft_id => {
                if is_known {
                    return Ok(Outcome::Joined { raft_id });
                }
                if self.draft_has(&keys::removed(raft_id))? {
                    return Err(Refusal::MemberRemoved { raft_id }.into());
                }
                return Err(Refusal::TicketUsed.into());
            }
            TicketState::Used { .. } => return Err(Refusal::TicketUsed.into()),
            TicketState::Revoked => return Err(Refusal::TicketRevoked.into()),
            TicketState::Open => {}
        }
        if self.at >= ticket.expires {
            return Err(Refusal::TicketExpired { expires: ticket.expires }.into());
        }
        if is_known {
            // The peer is already a member, so the ticket stays open for another.
            return Ok(Outcome::Joined { raft_id });
        }
        self.check_point(member)?;
        self.add_member(member)?;
        self.end_ticket(ticket, TicketState::Used { raft_id })?;
        Ok(Outcome::Joined { raft_id })
    }
}
