//! Remembers the last head of each former friend whose private catalog was dropped.
//!
//! Holders may still offer a version from when that catalog was public. Storing it would bring back
//! names that this peer has seen withdrawn. The last head is never passed on, and expires like any other.

use bytes::Bytes;
use protocol_base::{ClusterId, WallTime};

use super::CatalogRegistry;
use crate::catalog::Head;

impl CatalogRegistry {
    /// Returns the signed head to persist for a cluster whose record is deleted, if there is one.
    #[must_use]
    pub fn former_head(&self, cluster: ClusterId) -> Option<&Bytes> {
        self.former.get(&cluster).map(|(_, signed)| signed)
    }

    /// Restores a head from [`Self::former_head`], and returns whether it is still needed.
    pub fn restore_former_head(&mut self, wall: WallTime, signed: Bytes) -> bool {
        let head = Head::checked(&signed).ok().filter(|head| !head.has_expired(wall));
        head.map(|head| self.former.insert(head.cluster(), (head, signed))).is_some()
    }

    /// Returns whether `head` is of an untracked cluster, and older than a version seen as its friend.
    pub(super) fn predates_former_head(&self, head: &Head) -> bool {
        let cluster = head.cluster();
        !self.states.contains_key(&cluster)
            && self.former.get(&cluster).is_some_and(|(last, _)| head.version < last.version)
    }
}
