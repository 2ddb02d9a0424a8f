//! Reads and writes one record in the user's cache directory. A sync must be safe without it.

use std::fs;
use std::io;
use std::path::PathBuf;

use cli_transfer::cache;
use serde::Serialize;
use serde::de::DeserializeOwned;

#[derive(Debug)]
pub(crate) struct CacheFile(pub(crate) io::Result<PathBuf>);

impl CacheFile {
    pub(crate) fn read(&self) -> Option<Vec<u8>> {
        fs::read(self.0.as_ref().ok()?).ok()
    }

    /// Returns the default value if the JSON is missing or corrupt.
    pub(crate) fn load<T: Default + DeserializeOwned>(&self) -> T {
        self.read().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// Replaces the record. The error is a warning that names the `risk` of having no record.
    pub(crate) fn save(&self, value: &impl Serialize, risk: &str) -> Result<(), String> {
        let path = self.0.as_ref().map_err(|error| warning(risk, error))?;
        let bytes = serde_json::to_vec(value).expect("the keys are strings");
        cache::write(path, &bytes).map_err(|error| warning(risk, &error))
    }
}

pub(super) fn warning(risk: &str, error: &io::Error) -> String {
    format!(
        "cannot record this sync, so {risk}: {error}; set XDG_CACHE_HOME to a writable directory"
    )
}
