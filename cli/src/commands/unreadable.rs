//! `shoal unreadable`: lists the files whose text could not be read, or tries them again.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{RetriedPage, UnreadableFile, UnreadablePage};
use reqwest::Method;
use serde_json::json;

use crate::args::unreadable::Unreadable;

pub(super) async fn run(
    endpoints: &Endpoints,
    args: &Unreadable,
    json: bool,
) -> Result<(), Failure> {
    if args.retry { retry(endpoints, args, json).await } else { list(endpoints, args, json).await }
}

async fn list(endpoints: &Endpoints, args: &Unreadable, json: bool) -> Result<(), Failure> {
    let mut rows = JsonRows::open("files");
    let mut after = None;
    let mut is_empty = true;
    let mut is_building = false;
    loop {
        let request = ApiRequest::get("text-failures", "list the unreadable files");
        let page: UnreadablePage = select(request, args, after).send(endpoints).await?;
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

async fn retry(endpoints: &Endpoints, args: &Unreadable, json: bool) -> Result<(), Failure> {
    let mut after = None;
    let mut retried = 0;
    loop {
        let request =
            ApiRequest::write(Method::POST, "text-failures/retry", "read the files again");
        let page: RetriedPage = select(request, args, after).send(endpoints).await?;
        retried += page.retried;
        after = page.next;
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

fn select(request: ApiRequest, args: &Unreadable, after: Option<String>) -> ApiRequest {
    let target = args.target.as_ref();
    request
        .parameter_if("bucket", target.map(|it| &it.bucket))
        .parameter_if("key", target.map(|it| &it.prefix).filter(|key| !key.is_empty()))
        .parameter_if("homes", args.all_homes.then_some("all"))
        .parameter_if("after", after)
}
