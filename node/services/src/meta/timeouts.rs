//! Applies the cluster's timeout preset to this peer's Raft clock and requests.

use node_runtime::env::Env;
use protocol_base::timeouts::TimeoutPreset;
use protocol_metadata::metadata::{Effect, query};
use tracing::{info, warn};

use super::handle::Meta;
use super::read::Freshness;

impl<E: Env> Meta<E> {
    /// Returns the timeout preset in effect on this peer.
    #[must_use]
    pub fn timeouts(&self) -> TimeoutPreset {
        self.transport().rpc().timeouts()
    }

    /// Applies the stored preset, and from then on every change of it.
    pub(super) async fn follow_timeouts(&self) {
        let mut changes = self.effects(|effect| *effect == Effect::SettingsChanged);
        self.load_timeouts().await;
        let meta = self.clone();
        self.env().spawn("meta.timeouts", async move {
            while changes.next().await.is_some() {
                meta.load_timeouts().await;
            }
        });
    }

    async fn load_timeouts(&self) {
        match self.read(Freshness::Local, query::timeouts).await {
            Ok(preset) if preset != self.timeouts() => {
                self.host().set_preset(preset);
                self.transport().rpc().set_timeouts(preset);
                info!(%preset, "timeout preset applied");
            }
            Ok(_) => {}
            Err(fault) => warn!(err = %fault, "cannot read the timeout preset"),
        }
    }
}
