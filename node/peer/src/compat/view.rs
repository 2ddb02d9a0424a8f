//! A released method of [`View`] that the daemon no longer uses.

use protocol::placement::Partition;
use protocol::{Cid, PeerId};

use crate::peers::View;

impl View {
    /// Returns whether some retained topology assigns a block to this peer and to others, all of
    /// which are offline or draining.
    #[must_use]
    pub fn is_left_alone_with(&self, cid: &Cid) -> bool {
        let stays = |peer: &PeerId| self.peers().get(peer).is_some_and(|info| !info.draining);
        let counts = |peer: &PeerId| *peer == self.own() || (self.is_online(*peer) && stays(peer));
        std::iter::once(self.placement()).chain(self.earlier()).any(|placement| {
            let set = || placement.replica_set(Partition::of(cid));
            set().count() > 1 && set().filter(counts).eq([self.own()])
        })
    }
}
