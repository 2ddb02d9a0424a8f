//! Command-line definitions. Their doc comments are the `--help` text and the source of `docs/using/cli.md`.

mod access;
mod admin;
pub(crate) mod alert;
pub(crate) mod bucket_settings;
mod car;
pub(crate) mod folder;
pub(crate) mod friend;
mod guess;
mod help;
pub(crate) mod line;
pub(crate) mod mount;
mod object;
pub(crate) mod oidc;
pub(crate) mod parse;
#[cfg(test)]
mod reference;
mod search;
pub(crate) mod share;
pub(crate) mod shortcut;
pub(crate) mod sync;
mod sync_watch;
pub(crate) mod unreadable;
pub(crate) mod watch;
pub(crate) mod webhook;

use clap::{Args, Parser, Subcommand};
use cli_base::target::RemotePath;
use cli_base::value;
use cli_client::profile::ConnectionOptions;

pub(crate) use access::{
    AccountCommand, AuditArgs, GrantArgs, GroupCommand, Members, SessionCommand,
};
pub(crate) use admin::{
    BucketCommand, BucketSettings, CaArgs, CatalogCommand, ClusterCommand, Fsck, Invite,
    JobSelection, KeyCommand, Lock, PeerChange, QueueCommand, RepairCommand, ReplaceArgs,
    ScrubCommand, Top, UserCommand,
};
pub(crate) use car::CarCommand;
pub(crate) use object::{
    Activity, Append, Cat, Copy, Download, Freeze, List, Move, Publish, PublishTargets, Remove,
    Restore, Search, Stat, Tags, Update, Upload, Versions, Write,
};

/// Store, retrieve and search files in a Shoal cluster
#[derive(Debug, Parser)]
#[command(
    name = "shoal",
    version,
    arg_required_else_help = true,
    after_help = "Example: shoal upload photo.jpg --to Photos/\n\n\
                  A REMOTE path starts in your home, as in Photos/oslo.jpg, or with a bucket, Shared/, NAME: for another \
                  cluster, or a CID. Your home itself is `.`, and shoal://lab is always the bucket lab.\n\n\
                  Exit status: 0 success, 1 internal error, 2 usage, 3 not found, 4 conflict or precondition failed, \
                  5 denied, 6 unavailable or timed out, 7 corrupt, 8 a `doctor` check failed"
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(subcommand)]
    pub(crate) action: Action,
}

/// Options that every command accepts.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Common {
    /// HTTP or HTTPS address of a peer; repeat for failover [default: from the profile, the local peer's socket, or `http://127.0.0.1:4780`]
    #[arg(
        long = "endpoint",
        value_name = "URL",
        global = true,
        env = "SHOAL_ENDPOINT",
        value_delimiter = ','
    )]
    pub(crate) endpoints: Vec<String>,
    /// API token [default: from the profile, or the local daemon's admin token for loopback endpoints]
    #[arg(long, value_name = "TOKEN", global = true, env = "SHOAL_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// Profile saved by `shoal login` [default: default]
    #[arg(long, value_name = "NAME", global = true, env = "SHOAL_PROFILE")]
    pub(crate) profile: Option<String>,
    /// PEM file with the certificates to trust for HTTPS, instead of the system's
    #[arg(long, value_name = "FILE", global = true, env = "SHOAL_CA_CERT", value_hint = clap::ValueHint::FilePath)]
    pub(crate) ca_cert: Option<String>,
    /// Print JSON with a stable schema
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Show CIDs and the IDs of machines and clusters on a terminal, as piped output does
    #[arg(long = "ids", global = true)]
    pub(crate) shows_ids: bool,
}

impl Common {
    pub(crate) fn connection(&self) -> ConnectionOptions {
        let Self { endpoints, token, profile, ca_cert, json: _, shows_ids: _ } = self.clone();
        ConnectionOptions { endpoints, token, profile, ca_cert }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    #[command(flatten)]
    Remote(Box<Command>),
    #[command(flatten)]
    Local(LocalCommand),
}

// Commands that set up the client, and so run without an existing profile.
#[derive(Debug, Subcommand)]
pub(crate) enum LocalCommand {
    /// Keep folders in sync on all your computers, in the background
    #[command(subcommand, after_help = "Example: shoal folder add ~/Documents Documents")]
    Folder(folder::FolderCommand),
    /// Log in with a token or a password, and save a token and the endpoints as a profile
    #[command(
        after_help = "Examples:\n  shoal login https://a0.example:4780 https://a1.example:4780\n  \
                      shoal login 'https://home.local:4780/#ca=FINGERPRINT' --user ann\n  \
                      shoal login https://lab.example:4780 --profile lab --ca-cert ca.pem < token.txt\n\n\
                      With one URL, the profile also learns the other peers' endpoints, and uses them when that URL fails. \
                      A link from `shoal cluster ca --link` makes the profile trust the cluster's own CA. \
                      Without --token or SHOAL_TOKEN, the token is read from a hidden prompt or from standard input. \
                      To renew a saved login, you can give its password there instead. \
                      Profiles are stored in ~/.config/shoal/profiles.toml with mode 0600."
    )]
    Login {
        /// Addresses of one or more peers of the cluster [default: as for --endpoint]
        #[arg(value_name = "URL", value_delimiter = ',')]
        urls: Vec<String>,
        /// Read this user's password instead of a token, and create a token with it
        #[arg(long, value_name = "NAME", value_parser = value::identifier)]
        user: Option<String>,
        /// Save only the given URL, without the other peers' endpoints
        #[arg(long)]
        no_discover: bool,
    },
    /// End a password login, and delete its saved profile
    #[command(after_help = "Example: shoal logout --profile lab\n\n\
                      Keys that you made with the login stay valid. So does a token that you gave to `shoal login`.")]
    Logout,
    /// List saved profiles
    #[command(after_help = "Example: shoal profiles")]
    Profiles,
    /// Print a shell completion script
    #[command(after_help = "Examples:\n  source <(shoal completions bash)\n  \
                      shoal completions fish > ~/.config/fish/completions/shoal.fish")]
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Write man pages to a directory
    #[command(after_help = "Example: shoal man ~/.local/share/man/man1")]
    Man {
        /// Existing directory to write the pages to
        #[arg(value_name = "DIR")]
        directory: std::path::PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Store files, directory trees or standard input
    #[command(
        after_help = "Examples:\n  shoal upload photo.jpg\n  shoal upload photo.jpg --to Photos/oslo.jpg --tag place=Oslo\n  \
                      shoal upload album --to Photos/       (Photos/album/FILE)\n  \
                      shoal upload album --to Photos/2024   (Photos/2024/FILE)\n  \
                      shoal upload *.jpg --to Photos/new/   (Photos/new/FILE)\n  \
                      tar c src | shoal upload - --to Backups/src.tar\n  \
                      shoal upload album --pin              (one UnixFS directory, found by its CID)\n\n\
                      A directory or standard input needs --to or --pin. A file that --to names is replaced, but a \
                      different file in a folder only with --force. An interrupted upload of a file \
                      of 32 MiB or more resumes if you run the command again within 24 hours."
    )]
    Upload(Upload),
    /// Download an object, a folder or a CID, verifying every block
    #[command(
        after_help = "Examples:\n  shoal download Photos/oslo.jpg\n  shoal download Photos/oslo.jpg --version 17 -o old.jpg\n  \
                      shoal download Photos --to Documents    (Documents/Photos/FILE)\n  \
                      shoal download Photos/2024 album\n  shoal download ann:home-admin/Photos/2024\n  shoal download bafy... --range 0-1023 -o head.bin\n  \
                      shoal download bafy... --import Photos/oslo.jpg    (stores what another cluster published)\n\n\
                      An interrupted download resumes if you run the command again. For a folder, identical local files are \
                      left alone, and different ones are replaced only with --force."
    )]
    Download(Download),
    /// Sync a local directory and a remote folder, or two remote folders, transferring only what differs
    #[command(
        after_help = "Examples:\n  shoal sync ~/photos shoal://Backups/Photos --exclude '*.tmp'\n  \
                      shoal sync ~/photos shoal://Backups/Photos --watch --delete\n  \
                      shoal sync --two-way ~/Documents shoal://Documents\n  \
                      shoal sync shoal://. shoal://Offsite --from-profile home --to-profile away\n  \
                      shoal sync shoal://Backups/Photos restored --delete --dry-run\n\n\
                      Without --two-way, the contents of SRC become the contents of DST; trailing slashes make no difference. Files are \
                      compared by content. Empty directories, symlinks and modes are kept, and times with --preserve. A failed \
                      file does not stop the others, and running the command again resumes. --delete deletes \
                      nothing unless SRC was listed completely. It also keeps the files of a source directory that is \
                      no longer mounted, or that is empty and is not the one that was synced last time."
    )]
    Sync(sync::SyncArgs),
    /// Copy a local directory into a folder, sending only what has changed since the last time
    #[command(after_help = "Example: shoal backup ~/Photos --to Backups/\n\n\
                      This is like `shoal sync --preserve ~/Photos shoal://Backups/Photos`, which has more options. \
                      Deleted files stay in the copy, except for the outdated state of a Git repository. \
                      It refuses a copy that another computer or directory has made.")]
    Backup(shortcut::BackupArgs),
    /// Show a remote folder as a local one, fetching files when they are read (Linux)
    #[command(after_help = "Examples:\n  shoal mount Photos ~/Photos --read-only\n  \
                      shoal mount . ~/Shoal --keep Documents\n\n\
                      The command runs until it is interrupted or the folder is unmounted. A successful close or \
                      fsync means that the cluster has the file. Changes that could not be sent are kept and retried.")]
    Mount(mount::MountArgs),
    /// Write a file to standard output, verifying every block
    #[command(
        after_help = "Examples:\n  shoal cat todo.txt | less\n  shoal cat bafy... --range 100-199\n  shoal cat --text lease.pdf"
    )]
    Cat(Cat),
    /// Show the size, visibility, object lock, tags, indexing state and blocks of an object or CID
    #[command(after_help = "Example: shoal stat Photos/oslo.jpg --json\n\n\
                      Duplicate blocks are counted once. `new blocks` are those that the previous version lacks.")]
    Stat(Stat),
    /// List a folder, or the buckets
    #[command(
        after_help = "Examples:\n  shoal ls Photos/2024\n  shoal ls .\n  shoal ls\n  shoal ls . --recursive --json\n  \
                      shoal ls --owner ann\n  shoal ls . --public\n  shoal ls ann:\n  shoal ls ann:home-admin/Photos/2024/\n\n\
                      To continue after --limit, pass the JSON's `next` value to --after.\n\n\
                      On a terminal and with --public, labels say why an object is public: `published`, \
                      `public-bucket` (its bucket or folder is published), `public-read` (an S3 ACL), `public-policy` or `public-cid` (the same content is published elsewhere). \
                      `customer-key` marks an object that only an S3 client with its key can read."
    )]
    Ls(List),
    /// Create an empty folder in your home or in a bucket, unless it exists
    #[command(after_help = "Examples:\n  shoal mkdir Family\n  shoal mkdir Family/Recipes\n\n\
                      The folder is in your home, unless its path starts with `Shared` or an existing bucket.")]
    Mkdir {
        /// The new folder. Its parent folders need not exist
        #[arg(value_name = "REMOTE")]
        folder: RemotePath,
    },
    /// Show the total size of the files in a folder, without earlier versions and the trash
    #[command(after_help = "Example: shoal du Photos")]
    Du {
        /// Bucket or folder [default: your home]
        #[arg(value_name = "REMOTE")]
        place: Option<RemotePath>,
    },
    /// Compare two folders by content, and name the differences
    #[command(after_help = "Examples:\n  shoal check ~/Photos shoal://Backups/Photos\n  \
                      shoal check shoal://Photos shoal://Offsite/Photos --to-profile away\n\n\
                      The exit status is 4 if a file, symlink or empty folder differs, or if a cluster has lost a file. Modes and \
                      times are not compared. The .shoalignore files of a local A apply to both sides.")]
    Check(sync::CheckArgs),
    /// List or empty the trash; `shoal restore` brings files back
    #[command(subcommand, after_help = "Example: shoal trash ls")]
    Trash(shortcut::TrashCommand),
    /// Print the name of your home, the private bucket that the console calls "My files"
    #[command(after_help = "Example: shoal home")]
    Home {
        /// Create the home if you have none
        #[arg(long)]
        create: bool,
    },
    /// Print the keys that change in a bucket
    #[command(after_help = "Examples:\n  shoal watch Photos/2024/\n  shoal watch . --json\n\n\
                      The command runs until it is interrupted, and waits out outages. \
                      A `reset` line means that changes may have been missed.")]
    Watch(watch::WatchArgs),
    /// Search object names, tags and the text of documents
    #[command(
        after_help = "Examples:\n  shoal search holiday oslo\n  shoal search invoice --in Work\n  shoal search 'oslo -draft type:image size:>1MB'\n  \
                      shoal search 'tag:place=Oslo' --json\n\n\
                      On a terminal, the best matches in names and text come first, in any word form, then typos, and last \
                      files that lack some of the words. With piped output or --json, every term must match, only names \
                      and tags tolerate typos, and their matches come first. --best and --best=false override that.\n\n\
                      `word*` matches a prefix, `1*.csv` a whole file name, double quotes match a phrase, and `-word` excludes a term. Quote the query \
                      in the shell if it contains `>`, `*` or `&`, and put `--` before one that looks like an option.\n\n\
                      Text is searched in buckets that have --index-contents. Piped output has one line per result, \
                      and includes the matching text only with --contents or --json."
    )]
    Search(Search),
    /// List the files whose text search could not read, or try them again
    #[command(after_help = "Example: shoal unreadable . --retry")]
    Unreadable(unreadable::Unreadable),
    /// Remove objects, object versions or unnamed content
    #[command(
        after_help = "Examples:\n  shoal rm Photos/oslo.jpg\n  shoal rm Photos/oslo.jpg --version 17\n  \
                      shoal rm --recursive Photos/2024/\n  shoal rm --recursive --deleted home-admin\n  \
                      shoal rm --recursive --old-versions home-admin\n  shoal rm bafy...\n\n\
                      Without --version, the result depends on the mode that `shoal bucket show` reports. A native bucket \
                      keeps the object in its trash for the bucket's period, and one with S3 versioning enabled keeps \
                      it indefinitely; `shoal ls --deleted` lists the trash and `shoal restore` restores from it. In \
                      an unversioned bucket the removal cannot be undone, nor can that of a version written while \
                      versioning is suspended."
    )]
    Rm(Remove),
    /// Copy a file or folder. Within the cluster, no data is transferred
    #[command(
        after_help = "Examples:\n  shoal cp Photos/oslo.jpg Photos/cover.jpg\n  shoal cp Photos/oslo.jpg Backups/\n  \
                      shoal cp -r Photos/2024 Backups/old     (Backups/old/FILE)\n  \
                      shoal cp -r Photos/2024 Backups/old/    (Backups/old/2024/FILE)\n  \
                      shoal cp -r Photos/2024/ Backups/old/   (Backups/old/FILE)"
    )]
    Cp(Copy),
    /// Rename or move a file or folder
    #[command(
        after_help = "Examples:\n  shoal mv Photos/oslo.jpg Photos/2024/\n  shoal mv -r Photos/new Photos/2025\n\n\
                      An object's whole version history moves with it. If the destination cannot \
                      keep that history, the move is refused. In a bucket with S3 versioning enabled, such a history, or \
                      one with a locked version, stays under the old name instead.\n\n\
                      The cluster finishes the move of a folder even if this computer goes offline. Ctrl-C stops it."
    )]
    Mv(Move),
    /// Atomically replace an object's content, keeping its tags and media type
    #[command(after_help = "Example: shoal update photo.jpg Photos/oslo.jpg --if-match 17\n\n\
                      The object must exist. Use `shoal upload` to create one.")]
    Update(Update),
    /// Overwrite a byte range, creating a version that shares unchanged blocks
    #[command(after_help = "Example: printf 2025 | shoal write todo.txt --offset 100")]
    Write(Write),
    /// Append to an object, creating a version that shares unchanged blocks
    #[command(after_help = "Example: date | shoal append today.txt")]
    Append(Append),
    /// List the versions of an object, newest first
    #[command(after_help = "Example: shoal versions Photos/oslo.jpg")]
    Versions(Versions),
    /// Show who changed how many files in a folder, and when
    #[command(after_help = "Example: shoal activity Reports/\n\n\
                      A row holds the changes that one user made without a pause. `shoal restore --undo` undoes one.")]
    Activity(Activity),
    /// Restore an older version, deleted objects, or the state of a folder at an earlier time
    #[command(
        override_usage = "shoal restore [OPTIONS] <REMOTE> <V>          an older version\n       \
                          shoal restore [OPTIONS] <REMOTE>              a deleted file or folder\n       \
                          shoal restore [OPTIONS] -r <REMOTE>           every deleted file in a folder\n       \
                          shoal restore [OPTIONS] -r <REMOTE> --at <TIME>\n       \
                          shoal restore [OPTIONS] <REMOTE> --undo <ID>  a row of `shoal activity`",
        after_help = "Examples:\n  shoal restore old.txt\n  shoal restore Photos/oslo.jpg 17\n  shoal restore -r Photos/2024/\n  \
                      shoal restore -r . --at '2h ago' --dry-run\n\n\
                      With --at, earlier content returns as new versions and newer objects go to the trash. The exit \
                      status is 3 if a version of that time is no longer retained, and nothing is then deleted. \
                      --undo works in the same way, and exits with 4 if a file that stays may be damaged.\n\n\
                      A restored object is private until you publish it, unless its bucket or folder is published. \
                      To copy a backup to this computer, use `shoal download --preserve`."
    )]
    Restore(Restore),
    /// List, stop or undo the moves, copies and deletions of folders
    #[command(subcommand, after_help = "Example: shoal operation ls")]
    Operation(shortcut::OperationCommand),
    /// Show, set or remove an object's tags
    #[command(after_help = "Examples:\n  shoal tag Photos/oslo.jpg place=Oslo year=2024\n  \
                      shoal tag Photos/oslo.jpg --remove year\n\n\
                      Changing tags renumbers the current version, as `publish` does. Older versions are unaffected.")]
    Tag(Tags),
    /// Share files and folders with users, with groups or by link
    #[command(subcommand, after_help = "Example: shoal share create Family/ --user ann --write")]
    Share(share::ShareCommand),
    /// Let other clusters find and read a file or folder, and print its public link
    #[command(
        after_help = "Examples:\n  shoal publish Photos/2024 --audience friends\n  shoal publish Photos/oslo.jpg\n  shoal publish --recursive Photos/2024/\n\n\
                      A folder stays published with every file that is added or replaced later. A file stays public when \
                      you save, upload or move it. Deleting it, restoring an earlier version, or copying or moving \
                      another file onto its name ends that. Copies are private.\n\n\
                      The whole cluster has one audience, which an administrator chooses with its first publication."
    )]
    Publish(Publish),
    /// Make public objects private again
    #[command(
        after_help = "Examples:\n  shoal unpublish Photos/oslo.jpg\n  shoal unpublish Photos/2024\n  shoal unpublish --recursive .\n\n\
                      This also removes the S3 public-read ACL from every version of an object, and from a whole \
                      bucket. For a folder or bucket, it withdraws everything below that path. \
                      The bucket's policy is not changed; a warning says if it leaves anything public. \
                      Other clusters drop the objects from their search results at the next catalog update. \
                      Copies that were already downloaded are unaffected."
    )]
    Unpublish(PublishTargets),
    /// Store a folder as it is now as an immutable tree, and print its CID
    #[command(
        after_help = "Examples:\n  shoal freeze Survey --to Releases/survey-1.0\n  shoal freeze Survey\n\n\
                      No file is sent or stored again, and the tree stays when the folder changes. \
                      Others can read it once you publish it or the folder that holds it."
    )]
    Freeze(Freeze),
    /// Link this cluster with the clusters of friends
    #[command(subcommand, after_help = "Example: shoal friend invite --as ben")]
    Friend(friend::FriendCommand),
    /// Keep copies of other clusters' folders up to date
    #[command(subcommand, after_help = "Example: shoal follow ls")]
    Follow(friend::FollowCommand),
    /// Exchange content with IPFS tools as CAR files
    #[command(subcommand, after_help = "Example: shoal car export Photos/oslo.jpg -o oslo.car")]
    Car(CarCommand),
    /// Inspect the catalogs that other clusters publish
    #[command(subcommand, after_help = "Example: shoal catalog clusters")]
    Catalog(CatalogCommand),
    /// Run a command while holding a cluster-wide lock, or show a lock
    #[command(
        after_help = "Examples:\n  shoal lock nightly -- ./backup.sh\n  shoal lock nightly --wait 10m --ttl 60 -- make deploy\n  \
                      shoal lock nightly\n\n\
                      Locks are granted in request order. SHOAL_FENCE gives the command a fencing token that \
                      increases with every grant. Signals are forwarded, and the exit status is the command's. \
                      If the lock is lost, the command gets SIGTERM, then SIGKILL after 5 s, and the exit status is 4.\n\n\
                      If the client is killed (SIGKILL), its command keeps running and the lock expires after --ttl. \
                      Make the protected resource reject fencing tokens lower than the highest it has seen."
    )]
    Lock(Lock),
    /// Manage buckets, which applications use; `shoal mkdir` creates a folder for people
    #[command(subcommand, after_help = "Example: shoal bucket create photos")]
    Bucket(BucketCommand),
    /// Manage users
    #[command(subcommand, after_help = "Example: shoal user add ann")]
    User(UserCommand),
    /// Manage groups of users, to share with several people at once
    #[command(subcommand, after_help = "Example: shoal group create family")]
    Group(GroupCommand),
    /// List and revoke browser sessions
    #[command(subcommand, after_help = "Example: shoal session ls")]
    Session(SessionCommand),
    /// Manage single sign-on through an OpenID Connect provider
    #[command(subcommand, after_help = "Example: shoal oidc show")]
    Oidc(oidc::OidcCommand),
    /// Manage API tokens and S3 keys
    #[command(subcommand, after_help = "Example: shoal key create --user ann --label laptop")]
    Key(KeyCommand),
    /// Give a user or a group access to a bucket, revoke it, or list grants
    #[command(
        after_help = "Examples:\n  shoal grant photos --user ann --read\n  shoal grant photos --user ann --revoke\n  \
        shoal grant photos --group family --write\n  \
        shoal grant photos        (the grants on a bucket)\n  shoal grant --user ann    (the grants of a user)\n\n\
        The bucket's owner and administrators manage its grants. A new grant replaces the user's earlier one. \
        A grant covers a whole bucket; to give someone a folder, use `shoal share create`."
    )]
    Grant(GrantArgs),
    /// Get a message when a machine, a disk or your files need attention
    #[command(subcommand, after_help = "Example: shoal alert ls")]
    Alert(alert::AlertCommand),
    /// Manage the webhooks that receive bucket notifications
    #[command(subcommand, after_help = "Example: shoal webhook ls")]
    Webhook(webhook::WebhookCommand),
    /// Show recent administrative actions, newest first
    #[command(after_help = "Example: shoal audit --limit 20\n\n\
        The log covers users, groups, passwords, tokens, grants, buckets, members and cluster settings. It requires an administrator.")]
    Audit(AuditArgs),
    /// Show cluster health and manage peers
    #[command(subcommand, after_help = "Example: shoal cluster status")]
    Cluster(ClusterCommand),
    /// Watch cluster health and peer load live
    #[command(
        after_help = "Examples:\n  shoal top\n  shoal top --json --count 60 > load.jsonl\n\n\
                      The arrow keys select a peer and q quits. If an endpoint stops responding, the next one is used. \
                      When piped or with --json, one snapshot is printed; JSON takes one line per snapshot.\n\n\
                      REQ/S counts HTTP requests, and IN/S and OUT/S include traffic between peers. QUEUE is the number of \
                      unfinished jobs. CACHE (the hit rate) and STOLEN (jobs taken from other peers) count from startup."
    )]
    Top(Top),
    /// Check the cluster for problems and suggest remedies
    #[command(after_help = "Examples:\n  shoal doctor\n  shoal doctor --strict --json\n\n\
                      Checks endpoints, quorum, reachability and links between peers, replication, storage classes, zones, clock skew, disk space, \
                      file limits, versions, friends and followed folders. It changes nothing and works without quorum.\n\n\
                      Clock skew is a warning from 2 s and a failure from 60 s, disk usage from 85% and 95%, and open files \
                      from 80% and 95% of the limit. A file limit below 4096 is a warning.\n\n\
                      The exit status is 8 if a check fails and 0 otherwise. If no endpoint can be queried, it is that of \
                      the first error, usually 5 or 6.")]
    Doctor {
        /// Also exit with status 8 on warnings and on checks that lack data
        #[arg(long)]
        strict: bool,
    },
    /// Show the progress of repairing replicas and fragments
    #[command(subcommand, after_help = "Example: shoal repair status")]
    Repair(RepairCommand),
    /// Verify stored blocks and repair corrupt ones
    #[command(subcommand, after_help = "Example: shoal scrub status")]
    Scrub(ScrubCommand),
    /// List objects that have lost or under-replicated blocks
    #[command(after_help = "Example: shoal fsck home-admin\n\n\
                      Looks for the blocks of every object version and pin on every member. Needs an administrator's \
                      token. The exit status is 7 if data is lost, 6 if data may be on offline peers only, and 0 if \
                      everything is readable. Use `shoal scrub` to verify the stored bytes.\n\n\
                      --repair-from first sends the lost blocks that a copy has, whatever its files are called there. It \
                      changes no name, version or share, and lists the copy's files whose content the cluster does not have.")]
    Fsck(Fsck),
    /// Start garbage collection on every peer
    #[command(after_help = "Example: shoal gc\n\n\
                      Peers also collect garbage automatically. Deleted objects remain restorable until their \
                      bucket's trash period ends.")]
    Gc {
        /// Stop freeing blocks on all peers until --resume
        #[arg(long, conflicts_with = "resume")]
        pause: bool,
        /// Resume collection, which is paused after a disaster recovery
        #[arg(long)]
        resume: bool,
        /// Permanently give up the files that only a disk's rescue copy names. `shoal doctor` says how to export them first
        #[arg(long, requires = "resume", conflicts_with = "pause")]
        give_up_newer_names: bool,
    },
    /// Show a peer's job queue, and retry or discard failed jobs
    #[command(after_help = "Example: shoal queue --json\n\n\
                      Each peer has its own queue. Select the peer with --endpoint.")]
    Queue {
        #[command(subcommand)]
        subcommand: Option<QueueCommand>,
    },
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Action, Cli, Command};

    fn parses(line: &str) -> bool {
        Cli::try_parse_from(line.split(' ')).is_ok()
    }

    #[test]
    fn accepts_documented_command_lines() {
        for line in [
            "shoal upload a b - --to b/p/ --tag k=v --tag l=w --public --replicas 2 --chunker fastcdc",
            "shoal upload a --to b/k --if-match 7 --content-type text/plain",
            "shoal upload a --to b/k --if-none-match *",
            "shoal download b/k -o - --range 0-9 --version 7",
            "shoal cat b/k --version 7",
            "shoal stat b/k --version 7 --json",
            "shoal ls",
            "shoal ls b/p --owner ann --recursive --limit 5 --after x",
            "shoal ls --owner ann",
            "shoal rm b/k b/l",
            "shoal rm b/k --version 7",
            "shoal rm b/k --if-match 7",
            "shoal rm b/k --version 6 --if-match 7",
            "shoal rm --recursive b/p/ b",
            "shoal cp b/k c/ --version 7",
            "shoal mv b/k c/l",
            "shoal update p b/k --if-match 7",
            "shoal write b/k --offset 5 p",
            "shoal write b/k --offset 5",
            "shoal append b/k",
            "shoal append b/k -",
            "shoal versions b/k",
            "shoal restore b/k 7",
            "shoal restore -r b --at 2026-05-17T07:30:00Z --dry-run",
            "shoal rm -r --deleted b",
            "shoal bucket set b --keep-deleted 30d",
            "shoal tag b/k k=v l=w",
            "shoal tag b/k k=v --remove l --if-match 7",
            "shoal lock n --ttl 30 --wait 10 -- sh -c x --json",
            "shoal lock n",
            "shoal bucket create b --keep-versions 3 --quota 1GB",
            "shoal bucket ls",
            "shoal bucket set b --quota 0",
            "shoal bucket rm b",
            "shoal user create ann --admin",
            "shoal user ls",
            "shoal user create ann --restricted",
            "shoal user set ann --unrestricted",
            "shoal key create --expires 30d",
            "shoal grant",
            "shoal grant lab --user ann --write",
            "shoal audit --limit 5",
            "shoal user rm ann",
            "shoal key create --user ann --label l",
            "shoal key ls",
            "shoal key revoke id",
            "shoal cluster status --token t",
            "shoal repair status --json",
            "shoal scrub start",
            "shoal gc",
            "shoal scrub status --json",
            "shoal queue",
            "shoal search oslo 2024 --tag place=Oslo --local --limit 5",
            "shoal search --tag a=b --cluster home",
            "shoal download bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku --import b/k",
            "shoal publish b/k b/l",
            "shoal publish --bucket b",
            "shoal publish --recursive b/photos/",
            "shoal unpublish b/k --json",
            "shoal catalog clusters --json",
            "shoal queue --json",
            "shoal queue retry 1 2 --endpoint http://a",
            "shoal queue forget --all",
            "shoal cluster peers",
            "shoal cluster invite --label l --valid-for 1h",
            "shoal cluster drain p --wait 10m",
            "shoal cluster remove p",
            "shoal cluster set p --zone z --capacity 500GB",
        ] {
            assert!(parses(line), "{line}");
        }
    }

    #[test]
    fn rejects_invalid_command_lines() {
        for line in [
            "shoal upload",
            "shoal upload a --pin --tag k=v",
            "shoal upload a --pin --public",
            "shoal upload a --tree",
            "shoal upload a --pin --if-none-match *",
            "shoal upload a --to /b",
            "shoal upload a --to b/k --tag novalue",
            "shoal upload a --replicas 0",
            "shoal upload a --replicas 9",
            "shoal ls b --limit 0",
            "shoal ls b --pinned",
            "shoal rm b/k --recursive --version 7",
            "shoal rm b --recursive --if-match 7",
            "shoal rm",
            "shoal cp b/k",
            "shoal write b/k p",
            "shoal restore b/k --if-match 7",
            "shoal restore b/k 7 --version 8",
            "shoal restore b/k 7 --dry-run",
            "shoal restore -r b --at 2h",
            "shoal ls --deleted --pinned",
            "shoal bucket set b --keep-deleted 30",
            "shoal share create b/k --expires 7",
            "shoal tag b/k novalue",
            "shoal lock n make",
            "shoal lock n --ttl 0 -- make",
            "shoal cluster set p",
            "shoal stat ../word",
            "shoal search",
            "shoal search x --limit 0",
            "shoal download b/k --import b/l -o x",
            "shoal publish",
            "shoal publish --bucket --recursive b",
            "shoal publish --folder --recursive b/p",
            "shoal follow add ann:b --to c",
            "shoal cluster config --audience nobody",
            "shoal catalog",
            "shoal search x --local --cluster y",
            "shoal queue p",
            "shoal user create ann --restricted --admin",
            "shoal bucket lifecycle add b --expire-days 3",
            "shoal bucket lifecycle add b --prefix= --expire-days 3",
            "shoal bucket lifecycle add b --all",
            "shoal bucket lifecycle add b --all --expire-days 0",
            "shoal bucket object-lock enable b --days 3",
            "shoal bucket object-lock enable b --mode compliance",
            "shoal bucket object-lock enable b --mode compliance --days 1 --years 1",
            "shoal bucket policy allow b/p",
            "shoal bucket policy allow b/p --write",
            "shoal bucket policy allow b/p --public --write",
            "shoal bucket policy allow b/p --public --user ann",
            "shoal cluster config --require-encryption",
            "shoal user set ann",
            "shoal user set ann --restricted --unrestricted",
            "shoal key create --expires 0",
            "shoal grant lab --read",
            "shoal grant --user ann --read",
            "shoal grant lab --user ann --read --revoke",
            "shoal queue retry",
            "shoal queue retry --all 7",
            "shoal queue forget x",
        ] {
            assert!(!parses(line), "{line}");
        }
    }

    #[test]
    fn passes_arguments_after_double_dash_to_the_child() {
        let cli = Cli::try_parse_from(["shoal", "lock", "n", "--", "x", "--json", "--ttl", "9"]);
        let cli = cli.unwrap();
        let Action::Remote(command) = cli.action else { panic!("not a lock") };
        let Command::Lock(lock) = *command else { panic!("not a lock") };
        assert_eq!(lock.command, ["x", "--json", "--ttl", "9"]);
        assert!(!cli.common.json && lock.ttl.as_secs() == 30);
    }
}
