//! Records in a backup's folder which directory it belongs to, so that a second computer, or a second
//! directory of the same name, does not overwrite it.

use std::fs;
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::output::Progress;
use cli_base::platform;
use cli_client::metadata::{cid_of, read_object};
use cli_client::profile;
use cli_client::request::{Preconditions, random_hex};
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::Uploader;
use cli_transfer::{cache, preserve};
use protocol_base::{Cid, Codec, Fault, Kind};

use crate::remote::Side;

/// The user metadata of the folder's marker. Its value is a hash of the computer and the path, a
/// space, and the computer's name.
const ENTRY: &str = "shoal-backup-of";

/// Fails if the folder is the backup of another directory, unless `takes_over`. Otherwise records `directory`.
pub async fn claim(
    side: Side<'_>,
    directory: &Path,
    takes_over: bool,
    dry_run: bool,
) -> Result<(), Fault> {
    let Side { endpoints, folder } = side;
    let path =
        directory.canonicalize().map_err(|error| io_fault("cannot list", directory, &error))?;
    let host = platform::host_name();
    let computer = computer_id().unwrap_or_else(|| host.clone());
    let id = Cid::of(Codec::Raw, format!("{computer} {}", path.display()).as_bytes()).to_string();
    let (name, own) = (folder.name("")?, format!("{id} {host}"));
    let marker = match read_object(endpoints, &name, None).await {
        Err(fault) if fault.kind == Kind::NotFound => None,
        marker => Some(marker?),
    };
    match marker.as_ref().and_then(|it| it.metadata.get(ENTRY)?.split_once(' ')) {
        Some((recorded, _)) if recorded == id => return Ok(()),
        Some((_, host)) if !takes_over => {
            let detail = format!(
                "{folder} is the backup of another directory, on {host}; choose another folder with --to, or add --trust-source if {} replaces that directory",
                directory.display()
            );
            return Err(Fault::new(Kind::Conflict, detail));
        }
        Some(_) | None if dry_run => return Ok(()),
        Some(_) | None => {}
    }
    if let Some(marker) = marker {
        let entries = [(ENTRY.to_owned(), own)].into();
        return preserve::update_metadata(endpoints, &name, cid_of(&name, &marker)?, entries).await;
    }
    let source = Source::folder(directory)?.with_entry(ENTRY, Some(own));
    let uploader =
        Uploader { endpoints, storage: Default::default(), progress: &Progress::hidden() };
    Box::pin(uploader.put(&source, &name, &Default::default(), &Preconditions::absent()))
        .await
        .map(drop)
}

/// Two computers can have one name, and a laptop's can change with its network. Returns `None` if
/// the user has no directory in which to keep an ID.
fn computer_id() -> Option<String> {
    let path = profile::directory()?.join("computer-id");
    if !path.exists() {
        cache::write(&path, random_hex().as_bytes()).ok()?;
    }
    fs::read_to_string(path).ok()
}
