//! Notifications that applying a command produces for other tasks on the same peer.
//!
//! Effects are hints and are never stored or sent. A subscriber can always read the state instead,
//! and must do so at startup, because it has missed the earlier effects.

use protocol_base::{Cid, OwnerId};

use super::lease::LeaseId;
use super::name::{LockName, ObjectName};

/// A change that a command made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A lease was created or renewed. The leader restarts its timer.
    LeaseChanged {
        /// The lease.
        id: LeaseId,
        /// The lease's time to live, in milliseconds.
        ttl_ms: u64,
        /// The log index of this renewal, which an `Expire` must match.
        renewed_index: u64,
    },
    /// A lease ended.
    LeaseEnded {
        /// The lease.
        id: LeaseId,
    },
    /// A member joined or left, or its record changed. Also a change of the friends, the audience
    /// or the follows.
    MembersChanged,
    /// The topology changed, or an old one was retired.
    TopologyChanged,
    /// A token was created or revoked, or a user was removed.
    TokensChanged,
    /// An upload can never be referenced again, so its blocks can be freed.
    UploadDead {
        /// The upload's id.
        upload: OwnerId,
    },
    /// A session closed. Its uploads that have neither a reference nor a lease are dead.
    SessionClosed {
        /// The session's number.
        session: u64,
    },
    /// A lock has a new holder.
    LockGranted {
        /// The lock.
        name: LockName,
        /// Its holder.
        owner: LockName,
        /// The holder's fencing token.
        fence: u64,
    },
    /// An object was created, changed or deleted.
    ObjectChanged {
        /// The object.
        name: ObjectName,
    },
    /// Content became public, or public content has a new name.
    RootPublished {
        /// Its root.
        root: Cid,
    },
    /// A cluster setting changed, or the set of buckets whose contents are indexed.
    SettingsChanged,
    /// An entry was added to the due list or removed from it.
    DueChanged,
    /// A folder operation has begun, and needs the leader's steps.
    FolderOperationBegun,
}
