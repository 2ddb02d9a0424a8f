//! Converts between openraft's types and the stable encodings in [`protocol_metadata::raft`].
//!
//! These are functions because the orphan rule forbids `From` between two foreign types.

use std::collections::BTreeMap;
use std::io;

use protocol_base::PeerId;
use protocol_base::format::FormatError;
use protocol_metadata::raft::{self, Ballot, Configuration, Content, Record, StoredConfiguration};

use super::types::{
    Entry, LeaderId, LogId, Membership, Payload, Proposal, RaftNode, StoredMembership, Vote,
};

pub(super) fn invalid_data(error: FormatError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

pub(super) fn stored_log_id(id: LogId) -> raft::LogId {
    raft::LogId { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
}

pub(super) fn log_id(id: raft::LogId) -> LogId {
    LogId::new(LeaderId { term: id.term, node_id: id.leader }, id.index)
}

pub(super) fn ballot(vote: Vote) -> Ballot {
    let LeaderId { term, node_id: node } = vote.leader_id;
    Ballot { term, node, committed: vote.committed }
}

pub(super) fn vote(ballot: Ballot) -> Vote {
    let leader_id = LeaderId { term: ballot.term, node_id: ballot.node };
    Vote { leader_id, committed: ballot.committed }
}

pub(super) fn configuration(membership: &Membership) -> Configuration {
    let members = membership.nodes().map(|(id, node)| (*id, *node.peer.public_key()));
    Configuration { voters: membership.get_joint_config().clone(), members: members.collect() }
}

fn membership(configuration: Configuration) -> Result<Membership, FormatError> {
    if configuration.voters.is_empty() && configuration.members.is_empty() {
        return Ok(Membership::default());
    }
    let node = |key| RaftNode { peer: PeerId::from_public_key(key) };
    let members: BTreeMap<u64, RaftNode> =
        configuration.members.into_iter().map(|(id, key)| (id, node(key))).collect();
    Membership::new(configuration.voters, members).map_err(|error| FormatError::Malformed {
        what: "configuration",
        detail: error.to_string(),
    })
}

pub(super) fn configured(stored: &StoredMembership) -> StoredConfiguration {
    StoredConfiguration {
        at: stored.log_id().map(stored_log_id),
        configuration: configuration(stored.membership()),
    }
}

/// # Errors
/// [`FormatError::Malformed`] if the membership is invalid, such as a voter that is not a member.
pub(super) fn stored_membership(
    configured: StoredConfiguration,
) -> Result<StoredMembership, FormatError> {
    Ok(StoredMembership::new(configured.at.map(log_id), membership(configured.configuration)?))
}

pub(super) fn record(entry: &Entry) -> Record {
    let content = match &entry.payload {
        Payload::Blank => Content::Blank,
        Payload::Normal(Proposal(command)) => Content::Command(command.clone()),
        Payload::Membership(membership) => Content::Configuration(configuration(membership)),
    };
    Record { at: stored_log_id(entry.log_id), content }
}

pub(super) fn entry(record: Record) -> Result<Entry, FormatError> {
    let payload = match record.content {
        Content::Blank => Payload::Blank,
        Content::Command(command) => Payload::Normal(Proposal(command)),
        Content::Configuration(configuration) => Payload::Membership(membership(configuration)?),
    };
    Ok(Entry { log_id: log_id(record.at), payload })
}

/// Estimates an entry's encoded size.
pub(super) fn entry_bytes(entry: &Entry) -> usize {
    /// Upper bound on an entry's log id and framing.
    const FRAME_BYTES: usize = 48;
    match &entry.payload {
        Payload::Blank => FRAME_BYTES,
        Payload::Normal(Proposal(command)) => FRAME_BYTES + command.len(),
        Payload::Membership(membership) => {
            FRAME_BYTES + 48 * membership.nodes().count() + 20 * membership.voter_ids().count()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use protocol_base::PeerId;
    use protocol_metadata::raft::{self, Configuration, Content, Record};

    use super::{configuration, entry, record};
    use crate::meta::types::{Membership, RaftNode};

    #[test]
    fn entries_round_trip() {
        let members = [1, 2, 300].map(|id: u64| {
            let key = [u8::try_from(id % 256).unwrap(); 32];
            (id, RaftNode { peer: PeerId::from_public_key(key) })
        });
        let voters = vec![[1].into(), [1, 300].into()];
        let membership = Membership::new(voters, BTreeMap::from(members)).unwrap();
        let at = raft::LogId { term: 3, leader: 300, index: 7 };
        for content in [
            Content::Blank,
            Content::Command(Bytes::from_static(b"")),
            Content::Configuration(configuration(&membership)),
        ] {
            let before = Record { at, content };
            assert_eq!(record(&entry(before.clone()).unwrap()), before);
        }
        let unknown_voter = Configuration { voters: vec![[9].into()], members: BTreeMap::new() };
        assert!(entry(Record { at, content: Content::Configuration(unknown_voter) }).is_err());
    }
}
