//! Records in the metadata that this peer encrypts its data.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::{Actor, Op, SettingOp, Source, query};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

impl<E: Env> Meta<E> {
    /// Returns once the cluster knows that this peer encrypts, or at once if it does not.
    pub async fn declare_encryption(self) {
        while self.env().is_encrypted() {
            match self.try_declaring().await {
                Ok(()) => return,
                Err(err) => debug!(%err, "cannot record that this peer encrypts; will retry"),
            }
            self.env().sleep_until(self.env().now().after(RETRY_INTERVAL)).await;
        }
    }

    async fn try_declaring(&self) -> Result<(), Fault> {
        let raft_id = self.raft_id().0;
        let read = move |state: &dyn Source| query::encrypts(state, raft_id);
        if !self.read(Freshness::Local, read).await? {
            let op = Op::Setting(SettingOp::Encrypts { raft_id });
            self.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
        }
        Ok(())
    }
}
