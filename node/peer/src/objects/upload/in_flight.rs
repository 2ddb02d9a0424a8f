//! The replicas that this gateway's uploads are still writing.
//!
//! A part is acknowledged before its last replica is forwarded. The commit that follows would find
//! that replica missing and send it again, so it first waits for the earlier write.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::Shared;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::{Cid, PeerId};
use tokio::sync::oneshot;

type Writes = BTreeMap<(Cid, PeerId), Shared<oneshot::Receiver<()>>>;

/// The upload windows bound its size.
#[derive(Clone, Debug, Default)]
pub(in crate::objects) struct InFlight(Arc<Mutex<Writes>>);

/// Lists a write until it is dropped.
pub(super) struct ListedWrite {
    list: InFlight,
    replica: (Cid, PeerId),
    _sender: oneshot::Sender<()>,
}

impl InFlight {
    pub(super) fn list(&self, cid: Cid, peer: PeerId) -> ListedWrite {
        let (sender, receiver) = oneshot::channel();
        self.writes().insert((cid, peer), receiver.shared());
        ListedWrite { list: self.clone(), replica: (cid, peer), _sender: sender }
    }

    /// Waits for the listed write of this replica, if any, whatever its result.
    pub(super) async fn ended(&self, cid: Cid, peer: PeerId) {
        let listed = self.writes().get(&(cid, peer)).cloned();
        if let Some(receiver) = listed {
            receiver.await.ok();
        }
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.0.lock()
    }
}

impl Drop for ListedWrite {
    fn drop(&mut self) {
        self.list.writes().remove(&self.replica);
    }
}
