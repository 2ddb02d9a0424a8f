//! The background tasks with which this peer meets another cluster through closed routers.

use std::collections::BTreeMap;

use node_runtime::env::Env;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Api;

/// The running meetings, one for each invitation. They are lost when this peer stops.
#[derive(Default)]
pub(crate) struct Meetings(Mutex<BTreeMap<[u8; 32], oneshot::Sender<()>>>);

impl Meetings {
    /// Runs `meeting` in the background, in place of an earlier one for the same invitation.
    pub(crate) fn start(
        &self,
        api: &Api,
        hash: [u8; 32],
        meeting: impl Future<Output = ()> + Send + 'static,
    ) {
        let (keep, replaced) = oneshot::channel();
        let mut running = self.0.lock();
        running.retain(|_, keep| !keep.is_closed());
        running.insert(hash, keep);
        api.node.env().spawn("friends.meet", async move {
            tokio::select! {
                biased; // an earlier meeting must not outlive its replacement
                _ = replaced => {}
                () = meeting => {}
            }
        });
    }
}
