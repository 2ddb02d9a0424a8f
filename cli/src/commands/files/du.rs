//! `shoal du`: adds up the sizes of the current files in a folder.

use cli_base::failure::Failure;
use cli_base::target::RemotePath;
use cli_base::{human, output};
use cli_transfer::usage::{SUBFOLDERS_MAX, Usage};
use serde_json::json;

use crate::paths::{Found, Prefer, Resolver};

pub(crate) async fn run(
    paths: &Resolver<'_>,
    path: Option<&RemotePath>,
    json: bool,
) -> Result<(), Failure> {
    let found = paths.find(path.unwrap_or(&RemotePath::home()), Prefer::Folder).await?;
    let folder = found.to_folder(paths.endpoints).await?;
    let Usage { files, bytes, subfolders } = match (&folder, &found) {
        (Some(folder), _) => Usage::of(paths.endpoints, folder).await?,
        (None, Found::Node(_, node, block)) => Usage::of_file(node.describe(block)?.object.size),
        (None, _) => Usage::of_file(found.object().map_or(0, |object| object.size)),
    };
    let is_partial = folder.is_some_and(|folder| folder.is_partial);
    if json {
        return output::json(&json!({ "files": files, "bytes": bytes, "complete": !is_partial }));
    }
    if output::is_terminal() && subfolders.len() > SUBFOLDERS_MAX {
        output::warning(&format!(
            "it has over {SUBFOLDERS_MAX} folders, so only the total is shown"
        ));
    } else if output::is_terminal() && !subfolders.is_empty() {
        let row = |(name, bytes)| [output::bytes_text(bytes), format!("{name}/")];
        output::table(["SIZE", "FOLDER"], &Vec::from_iter(subfolders.into_iter().map(row)))?;
    }
    let (size, files) = (output::bytes_text(bytes), human::count(files, "file"));
    let bound = if is_partial { "at least " } else { "" };
    output::line(&output::plain(&format!("{bound}{size} in {files}  {}", found.location())))
}
