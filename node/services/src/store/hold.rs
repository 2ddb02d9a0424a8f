//! Keeps every block while a disk's rescue copy may name files that the metadata lacks.
//!
//! The owners of such files look dead, and after a rollback new uploads reuse their ids.

use std::collections::BTreeSet;
use std::time::Duration;

use node_runtime::env::Env;
use parking_lot::MutexGuard;

use super::handle::Store;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl<E: Env> Store<E> {
    /// Sets whether [`Store::release`] frees nothing while this volume is in use.
    pub fn hold_for(&self, volume: usize, is_held: bool) {
        let mut volumes = self.held_volumes();
        if is_held {
            volumes.insert(volume);
        } else {
            volumes.remove(&volume);
        }
    }

    /// Returns whether a volume that is in use keeps the store from freeing blocks.
    pub fn is_held(&self) -> bool {
        self.held_volumes().iter().any(|volume| self.is_in_use(*volume))
    }

    /// Returns whether a volume is neither failed nor missing. This does not touch its disk.
    pub fn is_in_use(&self, volume: usize) -> bool {
        self.shared.volumes.failure(volume).is_none()
    }

    /// Waits until the store frees blocks.
    pub async fn until_unheld(&self) {
        let env = &self.shared.env;
        while self.is_held() {
            env.sleep_until(env.now().after(POLL_INTERVAL)).await;
        }
    }

    fn held_volumes(&self) -> MutexGuard<'_, BTreeSet<usize>> {
        self.shared.held_volumes.lock()
    }
}
