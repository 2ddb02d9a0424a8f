//! Handles Raft requests from other members.
//!
//! A request is refused if it is addressed to another cluster or Raft id, or if its sender's Raft
//! id belongs to a different peer. Votes and entries wait until this peer has passed its rollback
//! check.

use bytes::Bytes;
use node_runtime::env::Env;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::{Snapshot, SnapshotMeta};
use protocol_base::format::Blob;
use protocol_base::format::FormatError;
use protocol_base::{Fault, Kind, PeerId};
use protocol_metadata::raft::{
    self, ANY_RAFT_ID, Appended, Identity, RaftEnvelope, RaftRequest, RaftResponse, Voted, open,
    seal,
};

use super::convert;
use super::handle::Meta;
use super::level::Build;
use super::types::{Entry, Types};

impl<E: Env> Meta<E> {
    /// Handles an encoded Raft request and returns the encoded response.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if it is malformed, or [`Kind::Internal`] if Raft has failed on this peer.
    pub async fn serve(&self, from: PeerId, body: Bytes) -> Result<Bytes, Fault> {
        let invalid = |error: FormatError| Fault::new(Kind::Invalid, error.to_string());
        let envelope: RaftEnvelope = open("Raft request", &body).map_err(invalid)?;
        let response = if self.is_addressed_to_us(from, &envelope) {
            self.handle_request(from, envelope.from, envelope.request).await?
        } else {
            self.metrics().messages_refused.inc();
            RaftResponse::Misdelivered
        };
        seal("Raft response", &response).map_err(invalid)
    }

    fn is_addressed_to_us(&self, from: PeerId, envelope: &RaftEnvelope) -> bool {
        let Identity { raft_id, cluster } = self.identity();
        // Accept an unknown sender, because it may be a leader that joined recently.
        let member = self.peer_of(envelope.from);
        let is_member_query =
            envelope.to == ANY_RAFT_ID && envelope.request == RaftRequest::Members;
        envelope.cluster == cluster
            && (envelope.to == raft_id || is_member_query)
            && envelope.from != raft_id
            && member.is_none_or(|peer| peer == from)
    }

    /// Passes on a read index, and makes sure that the follower soon learns that it is committed.
    fn expedited(&self, response: RaftResponse) -> RaftResponse {
        if let RaftResponse::ReadIndex(index) = response {
            self.commit_notices().expedite(index);
        }
        response
    }

    async fn handle_request(
        &self,
        peer: PeerId,
        from: u64,
        ask: RaftRequest,
    ) -> Result<RaftResponse, Fault> {
        match &ask {
            RaftRequest::Append { .. } | RaftRequest::Page { .. } | RaftRequest::Finish { .. } => {
                self.ready_for(from, peer, true).await?;
            }
            RaftRequest::Vote(_) | RaftRequest::PreVote(_) | RaftRequest::Transfer { .. } => {
                self.ready_for(from, peer, false).await?;
            }
            // These do not depend on votes or entries that a rollback could have lost.
            RaftRequest::Propose(_)
            | RaftRequest::ReadIndex
            | RaftRequest::ReadIndexAt(_)
            | RaftRequest::Members
            | RaftRequest::CheckIn(_)
            | RaftRequest::Version => {}
        }
        match ask {
            RaftRequest::Append { ballot, previous, entries, committed } => {
                let entries: Result<Vec<Entry>, FormatError> =
                    entries.into_iter().map(convert::entry).collect();
                let request = AppendEntriesRequest {
                    vote: convert::vote(ballot),
                    prev_log_id: previous.map(convert::log_id),
                    entries: entries.map_err(malformed)?,
                    leader_commit: committed.map(convert::log_id),
                };
                let last = request.last_log_id();
                let response = self.on_host(self.raft().append_entries(request)).await;
                let response = response.map_err(failed)?;
                if !matches!(response, Err(AppendError::HigherVote(_))) {
                    self.note_contact();
                }
                Ok(RaftResponse::Appended(match response {
                    Ok(accepted) if accepted == last => Appended::All,
                    Ok(accepted) => Appended::Part(accepted.map(convert::stored_log_id)),
                    Err(AppendError::Conflict { .. }) => Appended::Conflict,
                    Err(AppendError::HigherVote(vote)) => {
                        Appended::HigherVote(convert::ballot(vote))
                    }
                }))
            }
            RaftRequest::Vote(vote) => {
                let response = self.on_host(self.raft().vote(self.vote_request(vote))).await;
                Ok(RaftResponse::Voted(voted(&response.map_err(failed)?)))
            }
            RaftRequest::PreVote(vote) => {
                let response = self.on_host(self.raft().pre_vote(self.vote_request(vote))).await;
                Ok(RaftResponse::Voted(voted(&response.map_err(failed)?)))
            }
            RaftRequest::Transfer { ballot, to, last } => {
                let request = TransferLeaderRequest::new(
                    convert::vote(ballot),
                    to,
                    last.map(convert::log_id),
                );
                let response = self.on_host(self.raft().handle_transfer_leader(request)).await;
                Ok(RaftResponse::Transfer(response.map_err(failed)?.is_ok()))
            }
            RaftRequest::Page { transfer, number, entries } => {
                let page = entries.into_iter().map(|(Blob(key), Blob(value))| (key, value));
                let written = self.receiver().page(transfer, number, page.collect()).await;
                Ok(RaftResponse::Page(written.map_err(failed)?))
            }
            RaftRequest::Finish { transfer, pages, ballot, applied, configured } => {
                let Some(contents) = self.receiver().finish(transfer, pages).await else {
                    return Ok(RaftResponse::Finished(None));
                };
                let last_membership = convert::stored_membership(configured).map_err(malformed)?;
                let last_log_id = applied.map(convert::log_id);
                let meta = SnapshotMeta { last_log_id, last_membership };
                let snapshot = Snapshot { meta, snapshot: contents };
                let install = self.raft().install_full_snapshot(convert::vote(ballot), snapshot);
                let response = self.on_host(install).await.map_err(failed)?;
                Ok(RaftResponse::Finished(Some(convert::ballot(response.vote))))
            }
            RaftRequest::Propose(command) => Ok(self.propose_here(&command).await),
            RaftRequest::ReadIndex => Ok(self.expedited(self.read_index_here().await)),
            RaftRequest::ReadIndexAt(ballot) => {
                Ok(self.expedited(self.read_index_for(from, ballot).await))
            }
            RaftRequest::Members => {
                let members = self.status().members.into_iter();
                let members = members.map(|member| (member.raft_id.0, *member.peer.public_key()));
                Ok(RaftResponse::Members(members.collect()))
            }
            RaftRequest::CheckIn(marks) => self.note(from, &marks).await,
            RaftRequest::Version => {
                let Build { version, level } = self.own_build();
                Ok(RaftResponse::Version { version, level })
            }
        }
    }

    /// The wire format does not say which leader asked for a transfer, so it overrides the lease of
    /// any leader that this peer follows. That is safe because no read relies on a lease.
    fn vote_request(&self, vote: raft::VoteRequest) -> VoteRequest<Types> {
        let last = vote.last.map(convert::log_id);
        let mut request = VoteRequest::new(convert::vote(vote.ballot), last);
        request.leadership_transfer_from =
            vote.transfer.then(|| self.raft().metrics().value().vote);
        request
    }
}

fn voted(response: &VoteResponse<Types>) -> Voted {
    Voted {
        ballot: convert::ballot(response.vote),
        granted: response.vote_granted,
        last: response.last_log_id.map(convert::stored_log_id),
    }
}

fn malformed(error: FormatError) -> Fault {
    Fault::new(Kind::Invalid, error.to_string())
}

/// Returns the fault for a failure of this peer's Raft node.
pub(super) fn failed(error: impl ToString) -> Fault {
    let detail = format!("Raft has failed on this peer: {}", error.to_string());
    Fault::new(Kind::Internal, detail)
}
