//! Chooses the cluster, the credentials and the folder for each side of a sync.
//!
//! A side that names a profile uses nothing else, so a token in the environment never reaches it.

use std::path::Path;

use cli_base::address;
use cli_base::target::{RemotePath, SCHEME};
use cli_client::endpoint::Endpoints;
use cli_client::profile::{self, ConnectionOptions, Profiles};
use cli_transfer::remote::Folder;
use protocol_api::doctor::text::shell_word;
use protocol_base::{Fault, Kind};

use crate::args::sync::{Location, SyncArgs};
use crate::paths::{Place, Prefer, Resolver, Use, presence};

/// A remote side of a sync.
#[derive(Debug)]
pub(crate) struct Remote {
    pub(crate) endpoints: Endpoints,
    /// A share is not bound yet.
    pub(crate) folder: Folder,
}

impl Remote {
    async fn destination(
        endpoints: Endpoints,
        path: &RemotePath,
        args: &SyncArgs,
    ) -> Result<Self, Fault> {
        if args.delete && matches!(path.text(), "." | "./") {
            return Err(invalid(
                "with --delete, write your whole home as the name that `shoal home` prints",
            ));
        }
        let location =
            Resolver::for_run(&endpoints, args.dry_run).lasting(path, Use::WriteFolder).await?;
        Ok(Self { endpoints, folder: Folder::new(location) })
    }

    async fn source(
        endpoints: Endpoints,
        path: &RemotePath,
        args: &SyncArgs,
    ) -> Result<Self, Fault> {
        if args.two_way {
            return Self::destination(endpoints, path, args).await;
        }
        let paths = Resolver::new(&endpoints);
        let place = paths.place(path, Use::List).await?;
        let is_found_later = match &place {
            // A watch waits for its source.
            Place::Stored(location) => {
                args.continuous.watch
                    || location.prefix.is_empty()
                    || presence::is_folder(&endpoints, location).await?
            }
            Place::Shared(_) => true,
            Place::Published(_) | Place::Content(..) => false,
        };
        let folder = match is_found_later {
            true => Folder::new(paths.lasting(path, Use::List).await?),
            false => match paths.find_at(&place, Prefer::Folder).await {
                Ok(found) => found.to_folder(&endpoints).await?.ok_or_else(|| {
                    invalid(&format!("{path} is a file; use download or cp for one file"))
                })?,
                Err(fault) => return Err(paths.explain(fault).await),
            },
        };
        // A catalog can lag or be partial, so what it lacks is not known to be deleted.
        if folder.is_foreign() && (args.delete || args.continuous.watch) {
            return Err(invalid(
                "a tree or another cluster's folder is copied once, without --delete or --watch; `shoal follow add` keeps a copy current",
            ));
        }
        Ok(Self { endpoints, folder })
    }
}

/// The source and destination of a sync.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a process has only one")]
pub(crate) enum Sides<'a> {
    Push { directory: &'a Path, to: Remote },
    Pull { from: Remote, directory: &'a Path },
    Mirror { from: Remote, to: Remote },
    AllBuckets { endpoints: Endpoints, root: &'a Path },
}

impl<'a> Sides<'a> {
    pub(crate) async fn open(
        options: &ConnectionOptions,
        args: &'a SyncArgs,
    ) -> Result<Self, Fault> {
        let (from, to) = (args.from_profile.as_deref(), args.to_profile.as_deref());
        for (location, profile, flag) in
            [(&args.source, from, "--from-profile"), (&args.destination, to, "--to-profile")]
        {
            if let (Location::Local(path), Some(_)) = (location, profile) {
                let path = path.display();
                return Err(invalid(&format!(
                    "{flag} needs a shoal://PATH, but {path} is a local path"
                )));
            }
        }
        if args.has_profile_for_each_remote() && *options != ConnectionOptions::default() {
            return Err(invalid(
                "each remote side has a profile, so --endpoint, --token, --profile and --ca-cert apply to nothing; remove them",
            ));
        }
        let endpoints = |profile: Option<&str>| match profile {
            Some(name) => profile::endpoints(&ConnectionOptions::of_profile(name)),
            None => profile::endpoints(options),
        };
        match (&args.source, &args.destination) {
            (Location::Cluster, Location::Local(root)) if args.all_buckets => {
                Ok(Self::AllBuckets { endpoints: endpoints(from)?, root })
            }
            _ if args.all_buckets => {
                Err(invalid("--all-buckets copies shoal:// to a local directory"))
            }
            (Location::Cluster, _) | (_, Location::Cluster) => Err(invalid(
                "expected a folder after shoal://; to download every bucket, use --all-buckets",
            )),
            (Location::Local(source), Location::Local(destination)) => {
                Err(invalid(&both_local(source, destination)))
            }
            (Location::Local(directory), Location::Remote(path)) => Ok(Self::Push {
                directory,
                to: Box::pin(Remote::destination(endpoints(to)?, path, args)).await?,
            }),
            (Location::Remote(path), Location::Local(directory)) => Ok(Self::Pull {
                from: Box::pin(Remote::source(endpoints(from)?, path, args)).await?,
                directory,
            }),
            (Location::Remote(source), Location::Remote(destination)) => {
                match (from, to) {
                    (Some(name), None) => check_other_side(options, name, "--to-profile")?,
                    (None, Some(name)) => check_other_side(options, name, "--from-profile")?,
                    (Some(_), Some(_)) | (None, None) => {}
                }
                let (from, to) = (endpoints(from)?, endpoints(to)?);
                let from = Box::pin(Remote::source(from, source, args)).await?;
                Ok(Self::Mirror {
                    from,
                    to: Box::pin(Remote::destination(to, destination, args)).await?,
                })
            }
        }
    }
}

/// Refuses global options that could send a secret of the profile `name`'s cluster to the side that
/// has no profile. A token without an endpoint may belong to either cluster, and an endpoint without
/// a token may get the local daemon's admin token.
fn check_other_side(options: &ConnectionOptions, name: &str, flag: &str) -> Result<(), Fault> {
    let reason = match (&options.token, options.endpoints.is_empty()) {
        (None, true) => return Ok(()),
        (None, false) => "--endpoint or SHOAL_ENDPOINT is set without a token".to_owned(),
        (Some(_), true) => "--token or SHOAL_TOKEN is set without an endpoint".to_owned(),
        (Some(token), false) => {
            let profiles = Profiles::load()?;
            let profile = profiles.require(name)?;
            let saved = address::parse_all(&profile.all_endpoints())?;
            let given = address::parse_all(&options.endpoints)?;
            if token.trim() != profile.token.trim() || given.iter().all(|url| saved.contains(url)) {
                return Ok(());
            }
            format!("the token belongs to profile {name:?}, but the endpoint does not")
        }
    };
    Err(invalid(&format!(
        "{reason}, so a token could reach the wrong cluster; add {flag}, or give the other side's endpoint and token together"
    )))
}

/// Takes the side that is no directory for the remote one, if it can be a remote path.
fn both_local(source: &Path, destination: &Path) -> String {
    let problem = "both sides are local; write the remote one as shoal://PATH";
    let is_upload = source.is_dir();
    let (local, remote) = if is_upload { (source, destination) } else { (destination, source) };
    let remote = remote.to_string_lossy();
    if remote.parse::<RemotePath>().is_err() {
        return problem.to_owned();
    }
    let [local, remote] = [local.to_string_lossy().into_owned(), format!("{SCHEME}{remote}")]
        .map(|word| shell_word(&word));
    let once = if is_upload { format!("{local} {remote}") } else { format!("{remote} {local}") };
    format!(
        "{problem}. `shoal sync {once}` copies once, and `shoal folder add {local} {remote}` keeps both in sync"
    )
}

fn invalid(reason: &str) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot sync: {reason}"))
}
