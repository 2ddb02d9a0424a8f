//! Keeps renamed public methods available under their released names.

use crate::env::{Batch, Database, DiskError, Map};

impl Map {
    /// See [`Self::database`].
    #[must_use]
    pub const fn home(self) -> Database {
        self.database()
    }
}

impl Batch {
    /// See [`Self::database`].
    pub fn home(&self) -> Result<Database, DiskError> {
        self.database()
    }
}
