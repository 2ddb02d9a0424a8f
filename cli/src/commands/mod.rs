//! Dispatches a parsed command to the module that implements it.
//!
//! Each group of the help has a folder. No command uses another: what they share is in `common`.

mod access;
mod automate;
mod everyday;
mod exchange;
mod files;
mod operate;
pub(crate) mod setup;

use std::slice;

use clap::CommandFactory;
use cli_base::failure::{Failure, io_fault};
use cli_client::profile;

use self::access::{audit, grant, group, key, oidc, session, user};
use self::automate::{lock, patch, update, watch, webhook};
use self::everyday::{backup, download, folder, login, ls, mount, search, share, sync, upload};
use self::exchange::{car, catalog, follow, freeze, friend, publish};
use self::files::{
    activity, bucket, cat, check, copy, du, home, mkdir, operation, restore, rm, stat, tag, trash,
    unreadable, versions,
};
use self::operate::{alert, cluster, doctor, fsck, queue, repair, top};
use self::setup::{completions, profiles};
use crate::args::{Action, BucketCommand, Cli, Command, LocalCommand};
use crate::common::vacated;
use crate::paths::Resolver;

pub(crate) async fn run(cli: &Cli) -> Result<(), Failure> {
    let options = &cli.common;
    match &cli.action {
        Action::Remote(command) => {
            // These choose the endpoints of each side.
            if let Command::Sync(args) = &**command {
                return Box::pin(sync::run(options, args)).await;
            } else if let Command::Check(args) = &**command {
                return Box::pin(check::run(options, args)).await;
            }
            let endpoints = profile::endpoints(&options.connection())?;
            if let Command::Mount(args) = &**command {
                return Box::pin(mount::run(endpoints, args, options.json)).await;
            }
            let paths = &Resolver::new(&endpoints);
            match Box::pin(remote(paths, command, options.json)).await {
                Err(Failure::Error(fault)) => Err(Box::pin(paths.explain(fault)).await.into()),
                result => result,
            }
        }
        Action::Local(LocalCommand::Folder(command)) => {
            Box::pin(folder::run(options, command)).await
        }
        Action::Local(LocalCommand::Login { user, no_discover, .. }) => {
            Box::pin(login::login(options, user.as_deref(), !*no_discover)).await
        }
        Action::Local(LocalCommand::Logout) => Box::pin(profiles::logout(options)).await,
        Action::Local(LocalCommand::Profiles) => profiles::list(options),
        Action::Local(LocalCommand::Completions { shell }) => completions::script(*shell),
        Action::Local(LocalCommand::Man { directory }) => {
            let written = clap_mangen::generate_to(Cli::command(), directory.as_path());
            written.map_err(|error| io_fault("cannot write to", directory, &error).into())
        }
    }
}

async fn remote(paths: &Resolver<'_>, command: &Command, json: bool) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    match command {
        Command::Upload(args) => Box::pin(upload::run(paths, args, json)).await,
        Command::Download(args) => Box::pin(download::run(paths, args, json)).await,
        Command::Sync(_) | Command::Check(_) | Command::Mount(_) => {
            unreachable!("it has its own endpoints")
        }
        Command::Backup(args) => Box::pin(backup::run(endpoints, args, json)).await,
        Command::Trash(subcommand) => Box::pin(trash::run(paths, subcommand, json)).await,
        Command::Operation(subcommand) => {
            Box::pin(operation::run(endpoints, subcommand, json)).await
        }
        Command::Cat(args) if args.text => Box::pin(cat::text(paths, &args.target, json)).await,
        Command::Cat(args) => Box::pin(cat::run(paths, args, json)).await,
        Command::Stat(args) => Box::pin(stat::run(paths, args, json)).await,
        Command::Ls(args) => Box::pin(ls::run(paths, args, json)).await,
        Command::Mkdir { folder } => Box::pin(mkdir::run(paths, folder, json)).await,
        Command::Du { place } => Box::pin(du::run(paths, place.as_ref(), json)).await,
        Command::Home { create } => home::run(endpoints, *create, json).await,
        Command::Watch(args) => Box::pin(watch::run(paths, args, json)).await,
        Command::Search(args) => Box::pin(search::run(paths, args, json)).await,
        Command::Rm(args) => Box::pin(rm::run(paths, args, json)).await,
        Command::Cp(args) => Box::pin(copy::copy(paths, args, json)).await,
        Command::Mv(args) => Box::pin(copy::rename(paths, args, json)).await,
        Command::Update(args) => Box::pin(update::run(paths, args, json)).await,
        Command::Write(args) => Box::pin(patch::write(paths, args, json)).await,
        Command::Append(args) => Box::pin(patch::append(paths, args, json)).await,
        Command::Versions(args) => Box::pin(versions::run(paths, args, json)).await,
        Command::Activity(args) => Box::pin(activity::run(paths, args, json)).await,
        Command::Restore(args) => Box::pin(restore::run(paths, args, json)).await,
        Command::Tag(args) => Box::pin(tag::tag(paths, args, json)).await,
        Command::Share(subcommand) => Box::pin(share::run(paths, subcommand, json)).await,
        Command::Publish(args) => {
            Box::pin(publish::run(paths, &args.targets, Some(args), json)).await
        }
        Command::Unpublish(args) => Box::pin(publish::run(paths, args, None, json)).await,
        Command::Freeze(args) => Box::pin(freeze::run(paths, args, json)).await,
        Command::Friend(subcommand) => Box::pin(friend::run(endpoints, subcommand, json)).await,
        Command::Follow(subcommand) => Box::pin(follow::run(paths, subcommand, json)).await,
        Command::Car(subcommand) => Box::pin(car::run(paths, subcommand, json)).await,
        Command::Catalog(subcommand) => catalog::run(endpoints, subcommand, json).await,
        Command::Lock(args) => lock::run(endpoints, args, json).await,
        Command::Bucket(subcommand @ BucketCommand::Rm { name }) => {
            let removal = Box::pin(bucket::run(endpoints, subcommand, json));
            vacated::report(endpoints, slice::from_ref(name), true, removal).await
        }
        Command::Bucket(subcommand) => bucket::run(endpoints, subcommand, json).await,
        Command::User(subcommand) => user::run(endpoints, subcommand, json).await,
        Command::Group(subcommand) => group::run(endpoints, subcommand, json).await,
        Command::Alert(subcommand) => alert::run(endpoints, subcommand, json).await,
        Command::Webhook(subcommand) => webhook::run(endpoints, subcommand, json).await,
        Command::Session(subcommand) => session::run(endpoints, subcommand, json).await,
        Command::Oidc(subcommand) => oidc::run(endpoints, subcommand, json).await,
        Command::Key(subcommand) => key::run(endpoints, subcommand, json).await,
        Command::Grant(args) => grant::run(endpoints, args, json).await,
        Command::Audit(args) => audit::run(endpoints, args, json).await,
        Command::Cluster(subcommand) => Box::pin(cluster::run(endpoints, subcommand, json)).await,
        Command::Top(args) => top::run(endpoints, args, json).await,
        Command::Doctor { strict } => doctor::run(endpoints, *strict, json).await,
        Command::Unreadable(args) => unreadable::run(paths, args, json).await,
        Command::Fsck(args) => Box::pin(fsck::run(endpoints, args, json)).await,
        Command::Repair(subcommand) => repair::run(endpoints, subcommand, json).await,
        Command::Scrub(subcommand) => repair::scrub(endpoints, subcommand, json).await,
        Command::Gc { pause: false, resume: false, .. } => repair::collect(endpoints, json).await,
        Command::Gc { pause, give_up_newer_names, .. } => {
            cluster::settings::pause_gc(endpoints, *pause, *give_up_newer_names, json).await
        }
        Command::Queue { subcommand } => queue::run(endpoints, subcommand.as_ref(), json).await,
    }
}
