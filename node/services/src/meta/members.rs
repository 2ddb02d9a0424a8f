//! Raft membership changes, made by the leader one at a time.
//!
//! Each change is conditional on the membership that it was planned against. A demoted voter stays
//! a learner. A joint configuration left by a crash is completed first. The caller decides which
//! members should vote.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_runtime::env::Env;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Precondition};
use protocol_base::{Fault, Kind, PeerId};
use protocol_metadata::raft::{ANY_RAFT_ID, RaftRequest, RaftResponse};

use super::convert;
use super::handle::Meta;
use super::serve::failed;
use super::status::{MembershipAt, RaftId};
use super::types::{RaftNode, Types};

type Changed = Result<(), Fault>;

impl<E: Env> Meta<E> {
    /// Fetches the Raft members from `peer`. Its list may be older or newer than this peer's.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if it does not respond in time or is now in another cluster.
    pub async fn fetch_members(
        &self,
        peer: PeerId,
        timeout: Duration,
    ) -> Result<Vec<(RaftId, PeerId)>, Fault> {
        let RaftResponse::Members(members) =
            self.transport().call(ANY_RAFT_ID, peer, RaftRequest::Members, timeout).await?
        else {
            return Err(Fault::new(
                Kind::Unavailable,
                format!("peer {peer} did not return a member list"),
            ));
        };
        Ok(members
            .into_iter()
            .map(|(id, key)| (RaftId(id), PeerId::from_public_key(key)))
            .collect())
    }

    /// Adds a learner without waiting for it to catch up. An existing member is left unchanged.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if another change is in progress, or [`Kind::Unavailable`] if this peer
    /// is not the leader.
    pub async fn add_learner(&self, raft_id: RaftId, peer: PeerId) -> Changed {
        let members = BTreeMap::from([(raft_id.0, RaftNode { peer })]);
        self.change(ChangeMembers::AddNodes(members), None).await
    }

    /// Replaces the voters, if the membership is still `expected`. Returns once the change is
    /// committed and the joint configuration has ended.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the membership has changed or is changing, [`Kind::Invalid`] if a
    /// voter is not a member, or [`Kind::Unavailable`] if this peer is not the leader.
    pub async fn change_voters(
        &self,
        voters: &BTreeSet<RaftId>,
        expected: MembershipAt,
    ) -> Changed {
        let voters = voters.iter().map(|id| id.0).collect();
        self.change(ChangeMembers::ReplaceAllVoters(voters), Some(expected)).await
    }

    /// Removes a learner.
    ///
    /// # Errors
    /// As [`Meta::change_voters`], and [`Kind::Invalid`] if the member is a voter.
    pub async fn remove_node(&self, raft_id: RaftId, expected: MembershipAt) -> Changed {
        if self.status().voters().contains(&raft_id) {
            let detail = format!("member {raft_id} is a voter; demote it first");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let gone = BTreeSet::from([raft_id.0]);
        self.change(ChangeMembers::RemoveNodes(gone), Some(expected)).await
    }

    /// Ends a joint configuration, if there is one.
    pub async fn finish_change(&self) -> Changed {
        let _one = self.changing().lock().await;
        self.finish_joint().await
    }

    async fn change(
        &self,
        change: ChangeMembers<u64, RaftNode>,
        expected: Option<MembershipAt>,
    ) -> Changed {
        let _one = self.changing().lock().await;
        if self.status().is_joint {
            self.finish_joint().await?;
            if expected.is_some() {
                let detail = "an earlier membership change had to finish first; retry";
                return Err(Fault::new(Kind::Conflict, detail));
            }
        }
        let MembershipAt(at) = expected.unwrap_or(self.status().membership);
        let last_membership_log_id = at.map(convert::log_id);
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id }];
        let change = self.raft().change_membership_if(change, true, unchanged);
        self.on_host(change).await.map(|_| ()).map_err(|error| fault(&error))
    }

    async fn finish_joint(&self) -> Changed {
        let status = self.status();
        if !status.is_joint {
            return Ok(());
        }
        let MembershipAt(at) = status.membership;
        let last_membership_log_id = at.map(convert::log_id);
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id }];
        let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
        let finish = self.raft().change_membership_if(nothing, true, unchanged);
        self.on_host(finish).await.map(|_| ()).map_err(|error| fault(&error))
    }
}

fn fault(error: &RaftError<Types, ClientWriteError<Types>>) -> Fault {
    let text = |what: &dyn std::fmt::Display| format!("membership change failed: {what}");
    match error {
        RaftError::Fatal(fatal) => failed(fatal),
        RaftError::APIError(error) => match error {
            ClientWriteError::ForwardToLeader(_) => Fault::new(
                Kind::Unavailable,
                "this peer is not the leader; membership is unchanged",
            ),
            ClientWriteError::LogEntryDiscarded(_) => Fault::new(
                Kind::Unavailable,
                "the leader changed; the outcome of the membership change is unknown",
            ),
            ClientWriteError::PreconditionFailed(_) => Fault::new(Kind::Conflict, text(error)),
            ClientWriteError::ChangeMembershipError(change) => {
                let kind = match change {
                    ChangeMembershipError::InProgress(_)
                    | ChangeMembershipError::UncommittedLeaderLog(_) => Kind::Conflict,
                    ChangeMembershipError::EmptyMembership(_)
                    | ChangeMembershipError::LearnerNotFound(_)
                    | ChangeMembershipError::UnsupportedMembershipTransition(_)
                    | ChangeMembershipError::NodeMetadataChanged(_)
                    | ChangeMembershipError::UnprovenReadWriteIntersection(_)
                    | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
                    | ChangeMembershipError::UserDefined(_) => Kind::Invalid,
                };
                Fault::new(kind, text(error))
            }
        },
    }
}
