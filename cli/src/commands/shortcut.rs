//! `shoal backup` and `shoal trash`: everyday names for `sync`, `ls --deleted` and `rm --deleted`.

use std::ffi::OsString;

use cli_base::failure::{Failure, io_fault};
use cli_base::target::SCHEME;
use cli_client::endpoint::Endpoints;
use protocol_base::{Fault, Kind};

use super::confirm::confirm;
use super::place::{self, Place};
use super::{home, sync};
use crate::args::shortcut::{BackupArgs, TrashCommand, arguments};
use crate::args::sync::SyncArgs;
use crate::args::{Command, Common};

pub(super) async fn backup(options: &Common, args: &BackupArgs) -> Result<(), Failure> {
    let BackupArgs { directory, to, exclude, trust_source, dry_run } = args;
    let path = std::path::absolute(directory)
        .map_err(|error| io_fault("cannot resolve", directory, &error))?;
    let name = path.file_name().and_then(|name| to.join(name.to_str()?).ok()).ok_or_else(|| {
        let detail = format!("cannot name the copy of {}; use `shoal sync`", directory.display());
        Fault::new(Kind::Invalid, detail)
    })?;
    let words: [OsString; 3] = ["--preserve".into(), path.into(), format!("{SCHEME}{name}").into()];
    let (trust_source, dry_run) = (*trust_source, *dry_run);
    let args = SyncArgs {
        exclude: exclude.clone(),
        trust_source,
        dry_run,
        is_backup: true,
        ..arguments(&words)?
    };
    sync::run(options, &args).await
}

/// Returns the command that does the work, after any confirmation.
pub(super) async fn trash(endpoints: &Endpoints, command: &TrashCommand) -> Result<Command, Fault> {
    let (TrashCommand::Ls { place } | TrashCommand::Empty { place, .. }) = command;
    let path = match place {
        Some(path) => {
            let text = path.to_string();
            let is_file = !text.ends_with('/')
                && place::resolve(endpoints, path).await? == Place::DeletedFile;
            if is_file || text.ends_with('/') { text } else { format!("{text}/") }
        }
        None if matches!(command, TrashCommand::Ls { .. }) => {
            return Ok(Command::Ls(arguments(&["--deleted", "--recursive"])?));
        }
        None => format!("{}/", home::name(endpoints).await?),
    };
    let (words, subject) = match path.ends_with('/') {
        true => (vec!["--deleted", "--recursive", "--", &path], "all deleted files in"),
        false => (vec!["--deleted", "--", &path], "the deleted file"),
    };
    let TrashCommand::Empty { yes, .. } = command else {
        return Ok(Command::Ls(arguments(&words)?));
    };
    if !yes {
        confirm(&format!("this permanently removes {subject} {path}")).await?;
    }
    Ok(Command::Rm(arguments(&words)?))
}
