//! Says when a path lacks the name of the user's home, as in `ls Pictures`, and what to run instead.
//!
//! The advice only reads. If it cannot be determined, the command's own error stands.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, SCHEME, Target, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::shared::received;
use cli_client::{home, profile};
use protocol_api::{HOME_FOLDER, SHARED_FOLDER, SharedItem};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::BucketName;

use super::place::{self, NOTICE_TIMEOUT, Place};
use super::{path_advice, suggest};
use crate::args::line::{CommandLine, RemotePath};
use crate::args::parse;

/// A command with more paths gets no advice, because each path costs several requests.
const PATHS_MAX: usize = 16;

/// A path of the command line whose first part is not a bucket.
struct Stray<'a> {
    argument: &'a RemotePath,
    typed: &'a str,
    /// The same path in the home.
    in_home: BucketPrefix,
    /// What is at `in_home`.
    place: Place,
    /// Whether the first part is a valid bucket name, so that a write would create the bucket.
    can_be_bucket: bool,
    /// Whether the first part is a folder in the home.
    starts_in_home: bool,
    /// Whether the first part is instead the name of something that is shared with the user.
    starts_in_share: bool,
}

/// Stops a person from creating a bucket, which others can read, in place of writing to the private
/// or shared folder of that name. A script still creates the bucket.
pub(super) async fn check_destination(json: bool) -> Result<(), Fault> {
    if json || !output::is_terminal() {
        return Ok(());
    }
    let line = CommandLine::typed();
    if !line.paths.iter().any(|path| path.is_destination) {
        return Ok(());
    }
    let strays = strays(&line).await.unwrap_or_default();
    let names_folder = |it: &Stray<'_>| it.starts_in_home || it.starts_in_share;
    if !strays.iter().any(|it| it.argument.is_destination && it.can_be_bucket && names_folder(it)) {
        return Ok(());
    }
    advice(&line, &strays).map_or(Ok(()), |detail| Err(Fault::new(Kind::NotFound, detail)))
}

/// Returns `failure` with the same exit status, and with advice if a path lacks the home's name.
pub(crate) async fn explain(failure: Failure) -> Failure {
    let is_invalid = failure.exit_status() == Kind::Invalid.exit_status();
    if !is_invalid && failure.exit_status() != Kind::NotFound.exit_status() {
        return failure;
    }
    let line = CommandLine::typed();
    // A failure that no path can have caused keeps its message, and costs no request.
    let can_be_cause = |argument: &RemotePath| {
        location(&line.words[argument.index]).is_some_and(|path| {
            BucketName::new(&path.bucket).is_err()
                || if is_invalid { path.prefix.is_empty() } else { !argument.is_destination }
        })
    };
    if !line.paths.iter().any(can_be_cause) {
        return failure;
    }
    let strays = strays(&line).await.unwrap_or_default();
    let Some(detail) = advice(&line, &strays).or_else(|| nowhere(&strays)) else { return failure };
    if let Failure::Error(fault) = failure {
        return Fault::new(fault.kind, detail).into();
    }
    // The command has printed its own errors.
    output::warning(&detail);
    failure
}

#[expect(clippy::disallowed_methods, reason = "the client is not simulated: it waits in real time")]
async fn strays(line: &CommandLine) -> Option<Vec<Stray<'_>>> {
    let uses_other_cluster = line.has_word("--from-profile") || line.has_word("--to-profile");
    let paths = line.paths.iter().filter_map(|it| Some((it, location(&line.words[it.index])?)));
    let paths: Vec<_> = paths.collect();
    if paths.is_empty() || paths.len() > PATHS_MAX || uses_other_cluster {
        return None;
    }
    // A line that has another mistake makes no request.
    let mut words = line.words.clone();
    for (argument, _) in &paths {
        words[argument.index] = format!("{SCHEME}bucket/key");
    }
    let endpoints = profile::endpoints(&parse::words(&words).ok()?.common.connection()).ok()?;
    let lookup = Box::pin(look_up(&endpoints, line, paths));
    tokio::time::timeout(NOTICE_TIMEOUT, lookup).await.ok()?
}

/// Parses a path, unless it is a CID, is in another cluster or is in a virtual folder.
fn location(text: &str) -> Option<BucketPrefix> {
    let path: BucketPrefix = text.parse().ok()?;
    let is_special = matches!(text.parse(), Ok(Target::Content(_)))
        || split_cluster(&path.bucket).is_some()
        || [SHARED_FOLDER, HOME_FOLDER].contains(&path.bucket.as_str());
    (!is_special).then_some(path)
}

async fn look_up<'a>(
    endpoints: &Endpoints,
    line: &'a CommandLine,
    paths: Vec<(&'a RemotePath, BucketPrefix)>,
) -> Option<Vec<Stray<'a>>> {
    let mut strays = Vec::new();
    for (argument, path) in paths {
        let can_be_bucket = BucketName::new(&path.bucket).is_ok();
        if can_be_bucket
            && !read_bucket(endpoints, &path.bucket)
                .await
                .is_err_and(|it| it.kind == Kind::NotFound)
        {
            continue;
        }
        let home = home::fetch(endpoints, false).await.ok()?.bucket?;
        let typed = line.words[argument.index].as_str();
        let prefix = typed.strip_prefix(SCHEME).unwrap_or(typed).to_owned();
        let first = BucketPrefix { bucket: home.clone(), prefix: path.bucket };
        let in_home = BucketPrefix { bucket: home, prefix };
        let place = Box::pin(place::resolve(endpoints, &in_home)).await.ok()?;
        let starts_in_home = place::is_folder(endpoints, &first).await;
        let is_named = |share: &SharedItem| share.name == first.prefix;
        let starts_in_share = !starts_in_home
            && place == Place::Nothing
            && received(endpoints).await.ok()?.iter().any(is_named);
        strays.push(Stray {
            argument,
            typed,
            in_home,
            place,
            can_be_bucket,
            starts_in_home,
            starts_in_share,
        });
    }
    Some(strays)
}

/// Returns a message with the command line in which a path is in the folder of received shares.
fn share_advice(line: &CommandLine, stray: &Stray<'_>) -> Option<String> {
    let Stray { argument, typed, in_home, .. } = stray;
    let scheme = if typed.starts_with(SCHEME) { SCHEME } else { "" };
    let mut words = line.words.clone();
    words[argument.index] = format!("{scheme}{SHARED_FOLDER}/{}", in_home.prefix);
    Some(format!("{typed} is shared with you; run `{}`", suggest::if_valid(words)?))
}

/// Returns a message with the command line in which the paths are in the home or in a share.
fn advice(line: &CommandLine, strays: &[Stray<'_>]) -> Option<String> {
    if let Some(stray) = strays.iter().find(|it| it.starts_in_share) {
        return share_advice(line, stray);
    }
    let wants_deleted = ["restore", "trash", "--deleted"].iter().any(|word| line.has_word(word));
    let is_meant = |stray: &&Stray<'_>| match stray.place {
        _ if stray.argument.is_destination => {
            stray.starts_in_home || !stray.can_be_bucket || !stray.typed.contains('/')
        }
        Place::File | Place::Folder | Place::Both => true,
        Place::DeletedFile | Place::DeletedFolder => wants_deleted,
        Place::Nothing => false,
    };
    let meant: Vec<_> = strays.iter().filter(is_meant).collect();
    let first = meant.first()?;
    if strays.iter().any(|it| !is_meant(&it) && !it.argument.is_repeatable) {
        return None;
    }
    let has_recursive = line.command.get_arguments().any(|it| it.get_id() == "recursive");
    let (mut words, mut needs_recursive) = (line.words.clone(), false);
    for Stray { argument, typed, in_home, place, .. } in &meant {
        let scheme = if typed.starts_with(SCHEME) { SCHEME } else { "" };
        let mut path = format!("{scheme}{in_home}");
        // `upload a.txt --to Letters` means a folder, whether or not that exists.
        let is_new_folder =
            argument.is_destination && argument.expects_file && !typed.contains(['.', '/']);
        let is_folder = matches!(place, Place::Folder | Place::DeletedFolder) || is_new_folder;
        if is_folder && argument.expects_file && !argument.is_destination {
            if !has_recursive {
                let command =
                    suggest::command(&["ls", &format!("{}/", path.trim_end_matches('/'))]);
                return Some(format!(
                    "{typed} is a folder in your home; to see its files, run `{command}`"
                ));
            }
            needs_recursive = !["-r", "--recursive", "--folder"].iter().any(|it| line.has_word(it));
        } else if is_folder && !path.ends_with('/') {
            path.push('/');
        }
        words[argument.index] = path;
    }
    // The command may already have acted on its other targets, as `rm` does.
    for path in line.paths.iter().rev().filter(|path| path.is_repeatable) {
        if meant.iter().all(|it| it.argument.index != path.index) {
            words.remove(path.index);
        }
    }
    if needs_recursive {
        suggest::add_recursive(&mut words);
    }
    let (typed, command) = (first.typed, suggest::if_valid(words)?);
    Some(match first.place {
        Place::Nothing => format!("{typed} names no bucket; to use your home, run `{command}`"),
        Place::DeletedFile | Place::DeletedFolder => {
            format!("{typed} was in your home; run `{command}`")
        }
        Place::File | Place::Folder | Place::Both => {
            format!("{typed} is in your home; run `{command}`")
        }
    })
}

/// Returns a message for a path that is in no bucket, and not in the home either.
fn nowhere(strays: &[Stray<'_>]) -> Option<String> {
    let Stray { typed, in_home, .. } = strays.iter().find(|it| {
        let is_meant_for_home = !it.can_be_bucket || it.starts_in_home;
        is_meant_for_home && !it.argument.is_destination && it.place == Place::Nothing
    })?;
    Some(path_advice::wildcard(in_home).unwrap_or_else(|| {
        let command = suggest::command(&["ls", &format!("{}/", in_home.bucket)]);
        format!(
            "{typed} is in neither a bucket nor your home; what others share with you is in \
             {SHARED_FOLDER}/; to see your own files, run `{command}`"
        )
    }))
}
