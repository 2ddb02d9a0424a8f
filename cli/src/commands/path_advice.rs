//! Says when a path is a folder, is deleted or has a wildcard, and which command to run instead.
//!
//! Advice never changes an exit status. If the path cannot be resolved, the first error stands.

use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::path::Path;

use cli_base::output;
use cli_base::target::{BucketPrefix, Name, Target, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::listing::list_request;
use cli_client::shared::{SharedPath, received};
use protocol_api::Listing;
use protocol_base::{Fault, Kind};

use super::place::{self, Place};
use super::suggest;
use crate::args::share::ShareCommand;
use crate::args::{CarCommand, Command, List};

/// A path that a command could not use.
pub(super) struct Argument {
    pub(super) verb: &'static str,
    pub(super) path: String,
    pub(super) if_folder: IfFolder,
    /// Whether the command also acts on deleted files, so that a deletion explains nothing.
    pub(super) accepts_deleted: bool,
}

pub(super) enum IfFolder {
    /// The command accepts a folder, so it failed for another reason.
    Accepted,
    /// This command does the same for a folder.
    Run(String),
    /// No command does, so the user has to choose a file.
    List,
}

impl Argument {
    /// Returns `fault`, with a better message if the path is a folder or is deleted.
    pub(super) async fn explain(self, endpoints: &Endpoints, fault: Fault) -> Fault {
        let Self { verb, path: text, if_folder, accepts_deleted } = self;
        let is_cid = matches!(text.parse(), Ok(Target::Content(_)));
        let Some(path) = text.parse::<BucketPrefix>().ok().filter(|_| !is_cid) else {
            return fault;
        };
        let is_refused_folder = fault.kind == Kind::Invalid
            && text.ends_with('/')
            && !matches!(if_folder, IfFolder::Accepted);
        // A download fails first on a local directory that has the folder's name.
        let may_clash = fault.kind == Kind::Conflict && matches!(if_folder, IfFolder::Run(_));
        if fault.kind != Kind::NotFound && !is_refused_folder && !may_clash {
            return fault;
        }
        let place = match Box::pin(place::resolve(endpoints, &path)).await {
            Ok(Place::DeletedFolder) if accepts_deleted => Place::Folder,
            Ok(Place::DeletedFile) if accepts_deleted => return fault,
            Ok(place) => place,
            Err(_) => return fault,
        };
        let folder = format!("{}/", text.strip_suffix('/').unwrap_or(&text));
        let (reason, command) = match (place, if_folder) {
            (Place::Folder, IfFolder::Run(command)) => {
                ("it is a folder; for the whole folder", command)
            }
            (Place::Folder, IfFolder::List) => {
                ("it is a folder; to see its files", suggest::command(&["ls", &folder]))
            }
            (Place::DeletedFile, _) => {
                ("it was deleted; to bring it back", suggest::command(&["restore", &text]))
            }
            (Place::DeletedFolder, _) => (
                "the folder was deleted; to bring it back",
                suggest::command(&["restore", "-r", &folder]),
            ),
            (Place::Nothing, _) => {
                return Fault { detail: wildcard(&path).unwrap_or(fault.detail), ..fault };
            }
            (Place::Folder | Place::File | Place::Both, _) => return fault,
        };
        Fault::new(fault.kind, format!("cannot {verb} {text}: {reason}, run `{command}`"))
    }
}

/// Returns advice for a path that names nothing, if it has a wildcard, as in `Photos/*.jpg`.
pub(super) fn wildcard(path: &BucketPrefix) -> Option<String> {
    let (start, rest) = path.prefix.split_once(['*', '?'])?;
    let (folder, name_start) = start.split_at(start.rfind('/').map_or(0, |slash| slash + 1));
    // Punctuation at the ends of a word would be search syntax.
    let words = rest.split(['*', '?', '/']).chain([name_start]);
    let words = words.map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()));
    let query = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    let command = if rest.is_empty() || query.is_empty() || split_cluster(&path.bucket).is_some() {
        suggest::command(&["ls", &format!("{}/{start}", path.bucket)])
    } else {
        let folder = format!("{}/{folder}", path.bucket);
        suggest::command(&["search", &query, "--names-only", "--in", &folder])
    };
    Some(format!(
        "nothing is named {path}, and paths have no wildcards; to find the files, run `{command}`"
    ))
}

/// Returns the path that a command reads. `rm` and `publish` take several, and explain their own.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands read no single path")]
pub(super) fn argument(command: &Command) -> Option<Argument> {
    let file = |verb, path: &dyn Display, version: &Option<String>| Argument {
        verb,
        path: path.to_string(),
        if_folder: IfFolder::List,
        accepts_deleted: version.is_some(),
    };
    let with_r = |argument: Argument, is_recursive: bool| {
        let if_folder = match is_recursive {
            true => IfFolder::Accepted,
            false => suggest::recursive().map_or(IfFolder::List, IfFolder::Run),
        };
        Argument { if_folder, ..argument }
    };
    Some(match command {
        Command::Cat(args) => file("read", &args.target, &args.version),
        Command::Stat(args) => file("describe", &args.target, &args.version),
        Command::Versions(args) => file("list the versions of", &args.name, &None),
        Command::Tag(args) => file("tag", &args.name, &None),
        Command::Update(args) => file("update", &args.name, &None),
        Command::Write(args) => file("write to", &args.name, &None),
        Command::Append(args) => file("append to", &args.name, &None),
        Command::Car(CarCommand::Export { target, version, .. }) => file("export", target, version),
        Command::Download(args) if args.output.as_deref() == Some(Path::new("-")) => {
            file("read", &args.target, &args.version)
        }
        Command::Download(args) => {
            with_r(file("download", &args.target, &args.version), args.takes_folder())
        }
        Command::Cp(args) => with_r(file("copy", &args.from, &args.version), args.recursive),
        Command::Mv(args) => with_r(file("move", &args.from, &None), args.recursive),
        Command::Restore(args) if args.at.is_some() || args.version().is_some() => {
            let argument = with_r(file("restore", &args.target, &None), args.recursive);
            Argument { accepts_deleted: true, ..argument }
        }
        Command::Share(ShareCommand::Create(args)) => {
            let if_folder = if args.target.to_string().ends_with('/') {
                IfFolder::Accepted
            } else {
                with_slash(&args.target).map_or(IfFolder::List, IfFolder::Run)
            };
            Argument { if_folder, ..file("share", &args.target, &None) }
        }
        _ => return None,
    })
}

/// Returns the running command with a slash after `path`.
fn with_slash(path: &BucketPrefix) -> Option<String> {
    suggest::edited(|words| {
        let is_path = |word: &&mut String| word.parse::<BucketPrefix>().as_ref() == Ok(path);
        words.iter_mut().filter(is_path).for_each(|word| word.push('/'));
    })
}

/// Warns if `file`, which was just written from `source`, has the name of a folder.
pub(super) async fn check_destination(endpoints: &Endpoints, file: &Name, source: &Path) {
    // A name that keeps the source's extension is meant as a file, so scripts are spared a request.
    let keeps_extension =
        source.extension().is_some_and(|it| Path::new(&file.key).extension() == Some(it));
    let path = BucketPrefix { bucket: file.bucket.clone(), prefix: file.key.clone() };
    let Some(own_name) = file.file_name() else { return };
    if (keeps_extension && !io::stderr().is_terminal()) || !place::is_folder(endpoints, &path).await
    {
        return;
    }
    let name = source.file_name().and_then(|it| it.to_str()).filter(|it| *it != "-");
    let inside =
        BucketPrefix { prefix: format!("{}/{}", file.key, name.unwrap_or(own_name)), ..path };
    let effect = match place::resolve(endpoints, &inside).await {
        Ok(Place::File | Place::Both) => format!("{inside} exists already; to replace it"),
        Ok(_) => "to move the file there".to_owned(),
        Err(_) => "to move the file there, replacing any file of its name".to_owned(),
    };
    output::warning(&format!(
        "{file} is now a file beside the folder of that name; a destination in the folder needs \
         the slash, as in {file}/; {effect}, run `{}`",
        suggest::command(&["mv", &file.to_string(), &inside.to_string()])
    ));
}

/// Warns if `name` is a folder's marker, whose files a command without `-r` has left as they were.
pub(super) async fn check_marker(endpoints: &Endpoints, name: &Name, command: &str) {
    let path = BucketPrefix { bucket: name.bucket.clone(), prefix: name.key.clone() };
    if name.key.ends_with('/') && place::is_folder(endpoints, &path).await {
        let command = suggest::command(&[command, "-r", &name.to_string()]);
        output::warning(&format!("{name} is a folder; to include its files, run `{command}`"));
    }
}

/// On a terminal, adds the slash to a path that names a folder and no file.
pub(super) async fn complete_folder(endpoints: &Endpoints, path: &mut BucketPrefix) {
    if output::is_terminal()
        && !path.to_string().ends_with('/')
        && matches!(place::resolve(endpoints, path).await, Ok(Place::Folder))
    {
        path.prefix.push('/');
    }
}

/// On a terminal, opens the folder if it would be the only row of `ls BUCKET/FOLDER`. If other names
/// start the same way, they are all listed, as in a pipe, and a notice says how to open it.
pub(super) async fn open_folder(endpoints: &Endpoints, args: &mut List) -> Option<()> {
    let is_filtered = args.deleted || args.public || args.owner.is_some() || args.after.is_some();
    let typed = args.place.as_mut().filter(|it| !it.to_string().ends_with('/'))?;
    if !output::is_terminal() || args.recursive || is_filtered {
        return None;
    }
    let path = match SharedPath::of(typed) {
        Some(path) if path.relative.is_empty() => return None,
        Some(path) => path.within(path.find(&received(endpoints).await.ok()?).ok()?),
        None => typed.clone(),
    };
    let request = list_request(&path, true).parameter("limit", 2).no_unavailable_retries();
    let page: Listing = request.send(endpoints).await.ok()?;
    let folder = format!("{}/", path.prefix);
    if page.objects.is_empty() && page.prefixes == [folder] {
        typed.prefix.push('/');
    } else if place::is_folder(endpoints, &path).await {
        let command = with_slash(typed)?;
        output::warning(&format!("{typed} is a folder; to see its files, run `{command}`"));
    }
    Some(())
}
