//! Detects a damaged `key` file.
//!
//! The file is a bare Ed25519 secret, so any 32 bytes are valid. An altered key shows only in its
//! peer id, which must equal the one that the metadata records for this data directory.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, bail};
use node_runtime::env::{Env, Net, SecretKey};
use node_services::meta::{Freshness, Meta};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::query;

const REMEDY: &str = "restore the file from a copy, or see \"The key file is damaged\" in \
                      docs/operating/recovery.md to give this peer a new key";

/// Reads the key in a data directory. Returns `None` if the directory has never had one.
///
/// # Errors
/// Fails if the file is unreadable, has the wrong length or has been deleted.
pub fn read_peer_key(data_dir: &Path) -> anyhow::Result<Option<SecretKey>> {
    let path = data_dir.join("key");
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        // The file `place` is written right after the key.
        Err(error) if error.kind() == ErrorKind::NotFound && data_dir.join("place").exists() => {
            bail!("the key file {} is missing; {REMEDY}", path.display())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
    };
    let Ok(key) = bytes.as_slice().try_into() else {
        bail!(
            "the key file {} is damaged and is not a valid peer key: it has {} bytes instead of \
             32; {REMEDY}",
            path.display(),
            bytes.len()
        )
    };
    Ok(Some(SecretKey::from_bytes(key)))
}

/// Compares this peer's id with the one in its member record, if it has one yet.
///
/// # Errors
/// [`Kind::Corrupt`] if they differ.
pub(crate) async fn verify_peer_key<E: Env>(env: &E, meta: &Meta<E>) -> Result<(), Fault> {
    let raft_id = meta.raft_id().0;
    let actual = env.net().local_peer();
    let member = meta.read(Freshness::Local, move |state| query::member(state, raft_id)).await?;
    let Some(member) = member.filter(|member| member.peer != actual) else { return Ok(()) };
    let detail = format!(
        "the key file in the data directory is damaged or belongs to another peer: it gives peer \
         id {actual}, but the metadata records {}; {REMEDY}",
        member.peer
    );
    Err(Fault::new(Kind::Corrupt, detail))
}
