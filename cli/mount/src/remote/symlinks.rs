//! Marks the objects that store symlinks, and recognises those that this user wrote.
//!
//! The owner of a version proves too little: whoever moves or restores a planted link becomes its owner. The mark
//! therefore has a signature of the target, under a key that only the user can get.

use cli_client::request::ApiRequest;
use cli_transfer::remote::SYMLINK_ENTRY;
use protocol_api::{Object, User};
use protocol_base::{Cid, Codec, Fault};
use serde::Deserialize;

use super::Remote;
use crate::state::Symlink;

#[derive(Debug)]
pub(super) struct Identity {
    pub(super) user: String,
    /// The user's key in the cluster. If the cluster has no signing key, the mount signs with its own.
    key: Option<String>,
}

#[derive(Deserialize)]
struct UserKey {
    key: String,
}

/// The signed CID has a fixed length, so a prefixed hash cannot be extended.
fn signature(key: &str, target: Cid) -> String {
    Cid::of(Codec::Raw, format!("{key} symlink {target}").as_bytes()).to_string()
}

impl Remote {
    /// Must succeed before any object is read.
    pub(super) async fn identify(&self) -> Result<(), Fault> {
        if self.identity.get().is_none() {
            let [user, key] =
                ["whoami", "whoami/key"].map(|path| ApiRequest::get(path, "identify the user"));
            let user = user.send::<User>(&self.link.endpoints).await?.name;
            let key = match key.send::<UserKey>(&self.link.endpoints).await {
                Err(fault) if cli_client::changes::is_transient(&fault) => return Err(fault),
                response => response.ok().map(|response| response.key),
            };
            self.identity.get_or_init(|| Identity { user, key });
        }
        Ok(())
    }

    /// Returns the value of [`SYMLINK_ENTRY`], which is `LEVELS_UP:SIGNATURE`.
    pub(super) fn symlink_mark(&self, target: &[u8]) -> String {
        let key = self.identity.get().and_then(|it| it.key.as_ref()).unwrap_or(&self.local_key);
        format!("{}:{}", Symlink::levels_up_of(target), signature(key, Cid::of(Codec::Raw, target)))
    }

    pub(super) fn symlink_of(&self, object: &Object, cid: Cid) -> Option<Symlink> {
        let (levels_up, signed) = object.metadata.get(SYMLINK_ENTRY)?.split_once(':')?;
        let is_own = self.identity.get().is_some_and(|Identity { user, key }| {
            // Another user can copy a signed link to any name, but then owns that copy.
            *user == object.owner
                && key.iter().chain([&self.local_key]).any(|key| signature(key, cid) == signed)
        });
        Some(Symlink { levels_up: levels_up.parse().ok()?, is_own })
    }
}
