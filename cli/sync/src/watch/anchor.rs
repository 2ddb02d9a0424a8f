//! Records the identity that a watch trusts, so that a restart does not accept a replaced source.

use std::cell::RefCell;
use std::fs;
use std::path::PathBuf;

use cli_base::output;
use cli_transfer::cache;
use protocol_base::Fault;
use serde::{Deserialize, Serialize};

use crate::identity::Identity;
use crate::route::Route;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Anchor {
    pub(super) identity: Identity,
    /// False if the source looked missing or replaced at the first pass. A new file in it must not
    /// turn that into permission to delete the rest.
    pub(super) is_trusted: bool,
}

#[derive(Debug)]
pub(super) struct AnchorStore {
    file: Option<PathBuf>,
    /// The latest anchor, for when the file is removed or cannot be written.
    latest: RefCell<Option<Anchor>>,
}

impl AnchorStore {
    pub(super) fn of(route: Route<'_>) -> Self {
        Self { file: cache::path("watches", &route.cache_key()).ok(), latest: RefCell::default() }
    }

    /// Reads the file each time, because another process may have called [`trust_source`]. A corrupt
    /// file trusts nothing.
    pub(super) fn load(&self) -> Option<Anchor> {
        if let Some(bytes) = self.file.as_ref().and_then(|file| fs::read(file).ok()) {
            let corrupt = |_| Anchor { identity: Identity::default(), is_trusted: false };
            self.latest.replace(Some(serde_json::from_slice(&bytes).unwrap_or_else(corrupt)));
        }
        self.latest.borrow().clone()
    }

    pub(super) fn save(&self, anchor: Anchor) {
        let bytes = serde_json::to_vec(&anchor).expect("the keys are strings");
        self.latest.replace(Some(anchor));
        let file = self.file.as_deref().ok_or_else(|| std::io::Error::other("no home directory"));
        if let Err(error) = file.and_then(|file| cache::write(file, &bytes)) {
            output::warning(&format!(
                "cannot record this watch, so after a restart it may not notice a replaced source: {error}; set XDG_CACHE_HOME to a writable directory"
            ));
        }
    }
}

/// Makes a watch of this route, running or not, trust its sides as they are now.
pub async fn trust_source(route: Route<'_>) -> Result<(), Fault> {
    let store = AnchorStore::of(route);
    if store.load().is_some() {
        store.save(Anchor { identity: route.locations().identify().await?, is_trusted: true });
    }
    Ok(())
}
