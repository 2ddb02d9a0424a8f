//! `shoal trash`: lists or empties the trash.

use cli_base::failure::Failure;
use cli_base::target::RemotePath;

use crate::args::shortcut::TrashCommand;
use crate::common::confirm::confirm;
use crate::common::removal::{Removals, purge};
use crate::common::trash_list;
use crate::common::trash_list::Selection;
use crate::paths::Resolver;

pub(crate) async fn run(
    paths: &Resolver<'_>,
    command: &TrashCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        TrashCommand::Ls { place: None } => trash_list::own(paths.endpoints, json).await,
        TrashCommand::Ls { place: Some(path) } => {
            let selection =
                Selection { is_recursive: true, groups_deletions: true, ..Selection::default() };
            trash_list::at(paths.endpoints, &paths.in_trash(path).await?, selection, json).await
        }
        TrashCommand::Empty { place, yes } => {
            let location = paths.in_trash(place.as_ref().unwrap_or(&RemotePath::home())).await?;
            if !yes {
                let subject =
                    if location.is_folder() { "all deleted files in" } else { "the deleted file" };
                confirm(&format!("this permanently removes {subject} {location}")).await?;
            }
            let mut report = Removals::new("Permanently removed", json);
            purge(paths.endpoints, &location, location.is_folder(), &mut report)
                .await
                .and(report.finish())
        }
    }
}
