//! Dispatches a parsed command to the module that implements it.

mod access;
mod account;
mod account_state;
mod alert;
mod audience;
mod audit;
mod backup;
mod bucket;
mod bucket_settings;
mod ca;
mod car;
mod catalog;
mod check;
mod class;
mod cluster;
mod cluster_backup;
pub(crate) mod completions;
mod confirm;
mod contents;
mod copy;
mod doctor;
mod download;
mod du;
mod folder;
mod follow;
mod friend;
mod fsck;
mod grant;
mod group;
mod handover;
mod home;
mod import;
mod invitation;
mod key;
mod list;
mod lock;
mod login;
mod lost;
mod member_removal;
mod mkdir;
mod mount;
mod object;
mod oidc;
mod patch;
mod publish;
mod queue;
mod quota;
mod removal;
mod remove;
mod repair;
mod replace;
mod restore;
mod search;
mod secret;
mod settings;
mod setup_line;
mod share;
mod share_people;
mod stat;
pub(crate) mod suggest;
mod sync;
mod sync_sides;
mod top;
pub(crate) mod trash;
mod trash_command;
mod trash_list;
mod unreadable;
mod update;
mod upload;
mod vacated;
mod watch;
mod webhook;

use std::slice;

use clap::CommandFactory;
use cli_base::failure::{Failure, io_fault};
use cli_client::profile;

use crate::args::{Action, BucketCommand, Cli, Command, LocalCommand};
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
        Action::Local(LocalCommand::Logout) => Box::pin(login::logout(options)).await,
        Action::Local(LocalCommand::Profiles) => login::list(options),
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
        Command::Trash(subcommand) => Box::pin(trash_command::run(paths, subcommand, json)).await,
        Command::Cat(args) if args.text => Box::pin(contents::cat(paths, &args.target, json)).await,
        Command::Cat(args) => Box::pin(download::cat(paths, args, json)).await,
        Command::Stat(args) => Box::pin(stat::run(paths, args, json)).await,
        Command::Ls(args) => Box::pin(list::run(paths, args, json)).await,
        Command::Mkdir { folder } => Box::pin(mkdir::run(paths, folder, json)).await,
        Command::Du { place } => Box::pin(du::run(paths, place.as_ref(), json)).await,
        Command::Home { create } => home::run(endpoints, *create, json).await,
        Command::Watch(args) => Box::pin(watch::run(paths, args, json)).await,
        Command::Search(args) => search::run(endpoints, args, json).await,
        Command::Rm(args) => Box::pin(remove::run(paths, args, json)).await,
        Command::Cp(args) => Box::pin(copy::copy(paths, args, json)).await,
        Command::Mv(args) => Box::pin(copy::rename(paths, args, json)).await,
        Command::Update(args) => Box::pin(update::run(paths, args, json)).await,
        Command::Write(args) => Box::pin(patch::write(paths, args, json)).await,
        Command::Append(args) => Box::pin(patch::append(paths, args, json)).await,
        Command::Versions(args) => Box::pin(list::versions(paths, args, json)).await,
        Command::Restore(args) => Box::pin(restore::run(paths, args, json)).await,
        Command::Tag(args) => Box::pin(object::tag(paths, args, json)).await,
        Command::Share(subcommand) => Box::pin(share::run(paths, subcommand, json)).await,
        Command::Publish(args) => {
            Box::pin(publish::run(paths, &args.targets, Some(args), json)).await
        }
        Command::Unpublish(args) => Box::pin(publish::run(paths, args, None, json)).await,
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
        Command::User(subcommand) => access::users(endpoints, subcommand, json).await,
        Command::Group(subcommand) => group::run(endpoints, subcommand, json).await,
        Command::Alert(subcommand) => alert::run(endpoints, subcommand, json).await,
        Command::Webhook(subcommand) => webhook::run(endpoints, subcommand, json).await,
        Command::Session(subcommand) => account::sessions(endpoints, subcommand, json).await,
        Command::Oidc(subcommand) => oidc::run(endpoints, subcommand, json).await,
        Command::Key(subcommand) => key::run(endpoints, subcommand, json).await,
        Command::Grant(args) => grant::run(endpoints, args, json).await,
        Command::Audit(args) => audit::run(endpoints, args, json).await,
        Command::Cluster(subcommand) => Box::pin(cluster::run(endpoints, subcommand, json)).await,
        Command::Top(args) => top::run(endpoints, args, json).await,
        Command::Doctor { strict } => doctor::run(endpoints, *strict, json).await,
        Command::Unreadable(args) => unreadable::run(paths, args, json).await,
        Command::Fsck { bucket, delete_lost } => {
            fsck::run(endpoints, bucket.as_deref(), *delete_lost, json).await
        }
        Command::Repair(subcommand) => repair::run(endpoints, subcommand, json).await,
        Command::Scrub(subcommand) => repair::scrub(endpoints, subcommand, json).await,
        Command::Gc { pause: false, resume: false, .. } => repair::collect(endpoints, json).await,
        Command::Gc { pause, give_up_newer_names, .. } => {
            settings::pause_gc(endpoints, *pause, *give_up_newer_names, json).await
        }
        Command::Queue { subcommand } => queue::run(endpoints, subcommand.as_ref(), json).await,
    }
}
