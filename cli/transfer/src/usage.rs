//! Adds up the current files in a remote folder.

use std::collections::BTreeMap;

use cli_client::endpoint::Endpoints;
use protocol_api::Object;
use protocol_base::Fault;

use crate::remote::Folder;

pub const SUBFOLDERS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub struct Usage {
    pub files: u64,
    pub bytes: u64,
    /// The size of each subfolder. It is incomplete if it has more than [`SUBFOLDERS_MAX`] entries.
    pub subfolders: BTreeMap<String, u64>,
}

impl Usage {
    pub fn of_file(bytes: u64) -> Self {
        Self { files: 1, bytes, ..Self::default() }
    }

    pub async fn of(endpoints: &Endpoints, folder: &Folder) -> Result<Self, Fault> {
        let mut usage = Self::default();
        let add = |key: String, object: Object| {
            usage.files += u64::from(!key.is_empty() && !key.ends_with('/'));
            usage.bytes = usage.bytes.saturating_add(object.size);
            if let Some((name, _)) = key.split_once('/') {
                let size = usage.subfolders.entry(name.to_owned()).or_default();
                *size = size.saturating_add(object.size);
            }
            if usage.subfolders.len() > SUBFOLDERS_MAX + 1 {
                usage.subfolders.pop_last();
            }
            Ok(())
        };
        folder.for_each(endpoints, false, add).await?;
        Ok(usage)
    }
}
