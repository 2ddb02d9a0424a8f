//! `shoal activity`: shows who changed how many files in a folder, and when.

use cli_base::failure::Failure;
use cli_base::target::{RemotePath, segment};
use cli_base::{human, output};
use cli_client::request::ApiRequest;
use cli_client::undo::HISTORY_TIMEOUT;
use protocol_api::{ActivityList, ActivityRow};
use protocol_base::{Fault, Kind};

use crate::args::Activity;
use crate::common::suggest;
use crate::paths::presence::{self, Presence};
use crate::paths::{Resolver, Use};

pub(crate) async fn run(paths: &Resolver<'_>, args: &Activity, json: bool) -> Result<(), Failure> {
    let location =
        paths.stored(args.folder.as_ref().unwrap_or(&RemotePath::home()), Use::List).await?;
    let folder = location.to_folder();
    let path = format!("activity/{}", segment(&folder.bucket));
    let request = ApiRequest::get(path, format!("read the activity of {folder}"))
        .parameter("prefix", &folder.prefix)
        .parameter("limit", args.limit);
    let list: ActivityList = request.timeout(HISTORY_TIMEOUT).send(paths.endpoints).await?;
    if list.rows.is_empty() && !location.prefix.is_empty() {
        match Box::pin(presence::of(paths.endpoints, &location)).await? {
            Presence::File | Presence::DeletedFile => {
                let command = suggest::command(&["versions", &suggest::path(&location)]);
                let detail = format!("{location} is a file; `{command}` shows who changed it");
                return Err(Fault::new(Kind::Invalid, detail).into());
            }
            Presence::Nothing => {
                return Err(Fault::new(Kind::NotFound, format!("{folder} does not exist")).into());
            }
            Presence::Folder | Presence::Both | Presence::DeletedFolder => {}
        }
    }
    if json {
        return output::json(&list);
    }
    let Some(newest) = list.rows.first() else {
        return output::line(&output::plain(&format!("no changes to {folder} are on record")));
    };
    let rows = Vec::from_iter(list.rows.iter().map(|row| cells(row, &folder.prefix)));
    output::table(["ID", "BEGAN", "BY", "FILES", "FIRST FILE"], &rows)?;
    if list.has_older {
        output::warning("there is older activity; raise --limit, or choose a subfolder");
    }
    if !output::is_terminal() {
        return Ok(());
    }
    let words = ["restore", &suggest::path(&folder), "--undo", &newest.id, "--dry-run"];
    output::suggestion("To see what undoing the first row would do:", &suggest::command(&words))
}

fn cells(row: &ActivityRow, prefix: &str) -> [String; 5] {
    let counts = [
        (row.changed, "changed"),
        (row.renamed, "renamed"),
        (row.deleted, "deleted"),
        (row.added, "added"),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts = Vec::from_iter(counts.map(|(count, verb)| format!("{count} {verb}")));
    [
        row.id.clone(),
        if output::is_terminal() { human::time(&row.started) } else { row.started.clone() },
        row.user.clone().unwrap_or_else(|| "unknown".to_owned()),
        if counts.is_empty() { "only folders".to_owned() } else { counts.join(", ") },
        row.example.strip_prefix(prefix).unwrap_or(&row.example).to_owned(),
    ]
}
