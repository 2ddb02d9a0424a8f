//! Dispatches a parsed command to the module that implements it.

mod access;
mod account;
mod account_state;
mod alert;
mod audience;
mod audit;
mod bucket;
mod bucket_settings;
mod ca;
mod car;
mod catalog;
mod class;
mod cluster;
mod cluster_backup;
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
pub(crate) mod home_advice;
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
mod path_advice;
mod place;
mod publish;
mod queue;
mod quota;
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
mod shared_paths;
mod shortcut;
mod stat;
pub(crate) mod suggest;
mod sync;
mod sync_sides;
mod top;
mod trash;
mod trash_list;
mod unreadable;
mod upload;
mod vacated;
mod watch;
mod webhook;

use std::slice;

use clap::CommandFactory;
use cli_base::failure::{Failure, io_fault};
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::profile;

use crate::args::share::ShareCommand;
use crate::args::{Action, BucketCommand, Cli, Command, LocalCommand};

pub(crate) async fn run(cli: &mut Cli) -> Result<(), Failure> {
    Box::pin(home_advice::check_destination(cli.common.json)).await?;
    match dispatch(cli).await {
        Ok(()) => Ok(()),
        Err(failure) => Err(Box::pin(home_advice::explain(failure)).await),
    }
}

async fn dispatch(cli: &mut Cli) -> Result<(), Failure> {
    let options = &cli.common;
    match &mut cli.action {
        Action::Remote(command) => {
            if let Command::Sync(args) = &**command {
                return Box::pin(sync::run(options, args)).await;
            }
            if let Command::Backup(args) = &**command {
                return Box::pin(shortcut::backup(options, args)).await;
            }
            let endpoints = profile::endpoints(&options.connection())?;
            if let Command::Trash(subcommand) = &**command {
                **command = Box::pin(shortcut::trash(&endpoints, subcommand)).await?;
            }
            if let Command::Mount(args) = &**command {
                return Box::pin(mount::run(endpoints, args, options.json)).await;
            }
            shared_paths::resolve(&endpoints, command).await?;
            if let (Command::Ls(args), false) = (&mut **command, options.json) {
                Box::pin(path_advice::open_folder(&endpoints, args)).await;
            }
            if let Command::Share(ShareCommand::Create(args)) = &mut **command
                && !options.json
            {
                Box::pin(path_advice::complete_folder(&endpoints, &mut args.target)).await;
            }
            let result = remote(&endpoints, command, options.json).await;
            let Err(Failure::Error(fault)) = result else { return result };
            Err(Failure::Error(match path_advice::argument(command) {
                Some(argument) => argument.explain(&endpoints, fault).await,
                None => fault,
            }))
        }
        Action::Local(LocalCommand::Folder(command)) => {
            Box::pin(folder::run(options, command)).await
        }
        Action::Local(LocalCommand::Login { user, no_discover, .. }) => {
            Box::pin(login::login(options, user.as_deref(), !*no_discover)).await
        }
        Action::Local(LocalCommand::Logout) => Box::pin(login::logout(options)).await,
        Action::Local(LocalCommand::Profiles) => login::list(options),
        Action::Local(LocalCommand::Completions { shell }) => {
            // Buffered because the generator panics on a closed pipe.
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Cli::command(), "shoal", &mut script);
            output::text(&String::from_utf8_lossy(&script))
        }
        Action::Local(LocalCommand::Man { directory }) => {
            let written = clap_mangen::generate_to(Cli::command(), directory.as_path());
            written.map_err(|error| io_fault("cannot write to", directory, &error).into())
        }
    }
}

async fn remote(endpoints: &Endpoints, command: &Command, json: bool) -> Result<(), Failure> {
    match command {
        Command::Upload(args) => upload::run(endpoints, args, json).await,
        Command::Download(args) => download::run(endpoints, args, json).await,
        Command::Sync(_) => unreachable!("a sync chooses the endpoints of each side"),
        Command::Backup(_) | Command::Trash(_) => unreachable!("a shortcut runs another command"),
        Command::Mount(_) => unreachable!("a mount owns its endpoints"),
        Command::Cat(args) if args.text => contents::cat(endpoints, &args.target, json).await,
        Command::Cat(args) => download::cat(endpoints, args, json).await,
        Command::Stat(args) => stat::run(endpoints, args, json).await,
        Command::Ls(args) => list::run(endpoints, args, json).await,
        Command::Mkdir { folder } => mkdir::run(endpoints, folder, json).await,
        Command::Du { place } => du::run(endpoints, place.as_ref(), json).await,
        Command::Home { create } => home::run(endpoints, *create, json).await,
        Command::Watch(args) => watch::run(endpoints, args, json).await,
        Command::Search(args) => search::run(endpoints, args, json).await,
        Command::Rm(args) => {
            let removal = Box::pin(remove::run(endpoints, args, json));
            vacated::report(endpoints, &args.targets, args.recursive, removal).await
        }
        Command::Cp(args) => copy::copy(endpoints, args, json).await,
        Command::Mv(args) => {
            let rename = Box::pin(copy::rename(endpoints, args, json));
            vacated::report_move(endpoints, args, rename).await
        }
        Command::Update(args) => upload::update(endpoints, args, json).await,
        Command::Write(args) => patch::write(endpoints, args, json).await,
        Command::Append(args) => patch::append(endpoints, args, json).await,
        Command::Versions(args) => list::versions(endpoints, args, json).await,
        Command::Restore(args) => object::restore(endpoints, args, json).await,
        Command::Tag(args) => object::tag(endpoints, args, json).await,
        Command::Share(subcommand) => share::run(endpoints, subcommand, json).await,
        Command::Publish(args) => publish::run(endpoints, &args.targets, Some(args), json).await,
        Command::Unpublish(args) => publish::run(endpoints, args, None, json).await,
        Command::Friend(subcommand) => Box::pin(friend::run(endpoints, subcommand, json)).await,
        Command::Follow(subcommand) => Box::pin(follow::run(endpoints, subcommand, json)).await,
        Command::Car(subcommand) => car::run(endpoints, subcommand, json).await,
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
        Command::Unreadable(args) => unreadable::run(endpoints, args, json).await,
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
