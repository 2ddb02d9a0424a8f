//! `shoal versions`: lists the versions of a file.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::output::JsonRows;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::Versions;

use crate::args;
use crate::paths::{Resolver, Use};
use crate::render::files::{VersionTable, version_text};

/// Lists the versions of an object. Errors as [`run()`].
pub(crate) async fn run(
    paths: &Resolver<'_>,
    args: &args::Versions,
    json: bool,
) -> Result<(), Failure> {
    let (endpoints, name) = (paths.endpoints, &paths.file(&args.name, Use::Read).await?);
    let request = ApiRequest::get(name.path("versions"), format!("list the versions of {name}"));
    let mut pages = Pages::new(endpoints, request, args.limit, args.after.clone());
    let mut rows = json.then(|| JsonRows::open("versions"));
    let (is_for_person, mut table) = (!json && output::is_terminal(), VersionTable::new());
    while let Some(page) = pages.next::<Versions>().await? {
        match &mut rows {
            Some(rows) => rows.rows(&page.versions)?,
            None if is_for_person => page.versions.iter().try_for_each(|it| table.add(it))?,
            None => output::text(&page.versions.iter().map(version_text).collect::<String>())?,
        }
    }
    if is_for_person {
        table.finish(name)?;
    }
    match rows {
        Some(rows) => rows.close(&[("next", pages.cursor())]),
        None => pages.print_cursor(),
    }
}
