//! Replaces `Shared/NAME` in a command's arguments with the share's bucket and key.
//!
//! `ls` and `sync` resolve their own arguments, because they also need the share itself.

use std::fmt::Display;
use std::str::FromStr;

use cli_base::target::{BucketPrefix, split_cluster};
use cli_client::catalog::check_local;
use cli_client::endpoint::Endpoints;
use cli_client::home::check_spelling;
use cli_client::shared::{SharedPath, is_folder, received};
use protocol_api::SharedItem;
use protocol_base::{Fault, Kind};

use super::suggest;
use crate::args::mkdir::NewFolder;
use crate::args::{CarCommand, Command, Copy};

/// An argument that may name a remote file or folder.
trait PathArgument: Display {
    fn set(&mut self, text: &str) -> Result<(), String>;
}

impl<T: Display + FromStr<Err: Display>> PathArgument for T {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = text.parse::<T>().map_err(|reason| reason.to_string())?;
        Ok(())
    }
}

/// Makes no request unless an argument is in `Shared`, or may be a misspelling of it or the home.
pub(super) async fn resolve(endpoints: &Endpoints, command: &mut Command) -> Result<(), Fault> {
    let locations: Vec<BucketPrefix> =
        arguments(command).iter().filter_map(|it| it.to_string().parse().ok()).collect();
    let is_download = matches!(command, Command::Download(_) | Command::Cat(_));
    for BucketPrefix { bucket, .. } in &locations {
        if matches!(command, Command::Rm(_)) {
            // A removal creates no bucket, and has its own rules for missing targets.
            check_local(bucket)?;
        } else if !is_download || split_cluster(bucket).is_none() {
            Box::pin(check_spelling(endpoints, bucket)).await?;
        }
    }
    if arguments(command).iter().all(|argument| shared_path(argument).is_none()) {
        return Ok(());
    }
    let shares = received(endpoints).await?;
    if let Command::Rm(args) = command {
        args.targets.iter().try_for_each(|target| check_removable(target, &shares))?;
    } else if let Command::Mv(args) = command {
        check_removable(&args.from, &shares)?;
    } else if let Command::Cp(args) = command {
        prepare_copy(args, &shares)?;
    }
    for argument in arguments(command) {
        if let Some(path) = shared_path(&argument) {
            let location = path.within(path.find(&shares)?);
            argument.set(&location.to_string()).map_err(|it| Fault::new(Kind::Invalid, it))?;
        }
    }
    Ok(())
}

fn shared_path(argument: &impl Display) -> Option<SharedPath> {
    SharedPath::of(&argument.to_string().parse::<BucketPrefix>().ok()?)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands cannot act on a share")]
fn arguments(command: &mut Command) -> Vec<&mut dyn PathArgument> {
    fn erase<T: PathArgument>(argument: &mut T) -> &mut dyn PathArgument {
        argument
    }
    match command {
        Command::Upload(args) => args.to.iter_mut().map(erase).collect(),
        Command::Download(args) => {
            args.import.iter_mut().map(erase).chain([erase(&mut args.target)]).collect()
        }
        Command::Cat(args) => vec![erase(&mut args.target)],
        Command::Stat(args) => vec![erase(&mut args.target)],
        Command::Search(args) => args.folder.iter_mut().map(erase).collect(),
        Command::Mkdir { folder: NewFolder::InBucket(name) } => vec![erase(name)],
        Command::Du { place } => place.iter_mut().map(erase).collect(),
        Command::Watch(args) => vec![erase(&mut args.location)],
        Command::Rm(args) => args.targets.iter_mut().map(erase).collect(),
        Command::Cp(args) => vec![erase(&mut args.from), erase(&mut args.to)],
        Command::Mv(args) => vec![erase(&mut args.from), erase(&mut args.to)],
        Command::Update(args) => vec![erase(&mut args.name)],
        Command::Write(args) => vec![erase(&mut args.name)],
        Command::Append(args) => vec![erase(&mut args.name)],
        Command::Versions(args) => vec![erase(&mut args.name)],
        Command::Restore(args) => vec![erase(&mut args.target)],
        Command::Tag(args) => vec![erase(&mut args.name)],
        Command::Car(CarCommand::Export { target, .. }) => vec![erase(target)],
        _ => Vec::new(),
    }
}

/// A user who removes a whole share wants to leave it, and not to delete its owner's files.
fn check_removable(target: &str, shares: &[SharedItem]) -> Result<(), Fault> {
    let Some(path) = shared_path(&target).filter(|path| path.relative.is_empty()) else {
        return Ok(());
    };
    let SharedItem { id, owner, group, .. } = path.find(shares)?;
    let hint = match group {
        Some(group) => {
            format!("it is shared with your group {group}; `shoal share hide {id}` hides it")
        }
        None => format!("`shoal share rm {id}` leaves the share"),
    };
    let detail = format!("cannot move or remove {target}: it belongs to {owner}; {hint}");
    Err(Fault::new(Kind::Denied, detail))
}

/// Makes the copy of a whole shared folder keep its name. The folder's real key ends in a slash,
/// which `cp` would take for the folder's marker, or with `-r` for its contents.
fn prepare_copy(args: &mut Copy, shares: &[SharedItem]) -> Result<(), Fault> {
    let Some(path) = shared_path(&args.from).filter(|path| path.relative.is_empty()) else {
        return Ok(());
    };
    if !is_folder(path.find(shares)?) {
        return Ok(());
    }
    if !args.recursive {
        let advice = suggest::recursive().map(|it| format!("; for the whole folder, run `{it}`"));
        let detail =
            format!("cannot copy {}: it is a folder{}", args.from, advice.unwrap_or_default());
        return Err(Fault::new(Kind::Invalid, detail));
    }
    if !args.from.ends_with('/')
        && let Ok(to) = args.to.parse::<BucketPrefix>()
        && (to.prefix.is_empty() || to.prefix.ends_with('/'))
    {
        args.to = format!("{to}{}", path.name);
    }
    Ok(())
}
