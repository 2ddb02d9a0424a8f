//! `shoal unreadable`: lists the files whose text could not be read, or tries them again.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{RetriedPage, UnreadableFile, UnreadablePage};
use protocol_base::Fault;
use reqwest::Method;
use serde_json::json;

use crate::args::unreadable::Unreadable;
use crate::paths::{Place, Prefer, Resolver, Use};

/// The files that the user asks about.
struct Selection<'a> {
    endpoints: &'a Endpoints,
    target: Option<BucketPrefix>,
    all_homes: bool,
}

pub(crate) async fn run(
    paths: &Resolver<'_>,
    args: &Unreadable,
    json: bool,
) -> Result<(), Failure> {
    let mut target = None;
    if let Some(path) = &args.target {
        let place = Place::Stored(paths.stored(path, Use::List).await?);
        target = Some(paths.find_at(&place, Prefer::File).await?.location());
    }
    let selection = &Selection { endpoints: paths.endpoints, target, all_homes: args.all_homes };
    if args.retry { retry(selection, json).await } else { list(selection, json).await }
}

impl Selection<'_> {
    /// The peer selects a bucket or one file, but no folder.
    fn narrow(&self, request: ApiRequest, key: Option<&str>, after: Option<String>) -> ApiRequest {
        request
            .parameter_if("bucket", self.target.as_ref().map(|it| &it.bucket))
            .parameter_if("key", key)
            .parameter_if("homes", self.all_homes.then_some("all"))
            .parameter_if("after", after)
    }

    async fn page(&self, after: Option<String>) -> Result<UnreadablePage, Fault> {
        let key = self.target.as_ref().filter(|it| !it.is_folder()).map(|it| it.prefix.as_str());
        let request = ApiRequest::get("text-failures", "list the unreadable files");
        let mut page: UnreadablePage =
            self.narrow(request, key, after).send(self.endpoints).await?;
        page.files
            .retain(|file| self.target.as_ref().is_none_or(|it| file.key.starts_with(&it.prefix)));
        Ok(page)
    }

    async fn retry(&self, key: Option<&str>, after: Option<String>) -> Result<RetriedPage, Fault> {
        let request =
            ApiRequest::write(Method::POST, "text-failures/retry", "read the files again");
        self.narrow(request, key, after).send(self.endpoints).await
    }
}

async fn list(selection: &Selection<'_>, json: bool) -> Result<(), Failure> {
    let mut rows = JsonRows::open("files");
    let mut after = None;
    let mut is_empty = true;
    let mut is_building = false;
    loop {
        let page = selection.page(after).await?;
        if json {
            rows.rows(&page.files)?;
        } else {
            for UnreadableFile { bucket, key, message, .. } in &page.files {
                output::line(&output::plain(&format!("{bucket}/{key}: {message}")))?;
            }
        }
        is_empty &= page.files.is_empty();
        is_building |= page.building;
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if json {
        return rows.close(&[("building", json!(is_building))]);
    }
    if is_building {
        output::warning("indexing is in progress, so the list may be incomplete");
    } else if is_empty && output::is_terminal() {
        output::line("No unreadable files in the buckets that have --index-contents.")?;
    }
    Ok(())
}

async fn retry(selection: &Selection<'_>, json: bool) -> Result<(), Failure> {
    let (mut after, mut retried) = (None, 0);
    loop {
        after = if selection.target.as_ref().is_none_or(|it| it.prefix.is_empty()) {
            let page = selection.retry(None, after).await?;
            retried += page.retried;
            page.next
        } else {
            let page = selection.page(after).await?;
            for file in page.files.iter().filter(|file| file.can_retry) {
                retried += selection.retry(Some(&file.key), None).await?.retried;
            }
            page.next
        };
        if after.is_none() {
            break;
        }
    }
    match retried {
        _ if json => output::json(&json!({ "retried": retried })),
        0 => output::line("There is no file that another attempt could help."),
        1 => output::line("Reading 1 file again in the background."),
        _ => output::line(&format!("Reading {retried} files again in the background.")),
    }
}
