//! The parts of `shoal share` that concern users and groups.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, segment};
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{CreateFileGrant, FileGrantInfo, FileGrantList, GROUP_PREFIX, GrantAccess};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

use crate::args::share::NewShare;
use crate::common::shares::access_text;
use crate::common::suggest;
use crate::render::listing;

pub(crate) async fn create(
    endpoints: &Endpoints,
    target: &BucketPrefix,
    args: &NewShare,
    json: bool,
) -> Result<(), Failure> {
    if target.prefix.is_empty() {
        let (option, name) =
            args.user.as_ref().map_or(("--group", args.group.as_ref()), |it| ("--user", Some(it)));
        let access = if args.write { "--write" } else { "--read" };
        let command = suggest::command(&[
            "grant",
            &target.bucket,
            option,
            name.map_or("", String::as_str),
            access,
        ]);
        let detail = format!(
            "a share covers a file or folder; to give access to all of {}, run `{command}`",
            target.bucket
        );
        return Err(Fault::new(Kind::Invalid, detail).into());
    }
    let body = CreateFileGrant {
        bucket: target.bucket.clone(),
        key: target.prefix.clone(),
        user: args.user.clone(),
        group: args.group.clone(),
        access: if args.write { GrantAccess::Write } else { GrantAccess::Read },
    };
    let request = ApiRequest::write(Method::POST, "file-grants", format!("share {target}"));
    let grant: FileGrantInfo =
        request.json(&body).send(endpoints).await.map_err(|fault| with_group_hint(fault, args))?;
    let FileGrantInfo { id, bucket, key, .. } = &grant;
    if grant.no_trash {
        output::warning(&format!(
            "bucket {bucket} has no trash, so what they delete or overwrite cannot be restored; \
             to keep it, run `shoal bucket versioning enable {bucket}`"
        ));
    }
    if json {
        return output::json(&grant);
    }
    let access = access_text(grant.access);
    let line = format!("gave {} {access} access to {bucket}/{key} (share {id})", recipient(&grant));
    output::line(&output::plain(&line))
}

/// Suggests `--group` if no user has the name that was given to `--user`.
fn with_group_hint(fault: Fault, args: &NewShare) -> Fault {
    let Some(user) = &args.user else { return fault };
    if fault.kind != Kind::NotFound
        || !fault.detail.contains(&format!("user {user} does not exist"))
    {
        return fault;
    }
    Fault { detail: format!("{}; for a group, use --group", fault.detail), ..fault }
}

/// Lists the shares that the user gave or manages.
pub(crate) async fn list_given(
    endpoints: &Endpoints,
    target: Option<&BucketPrefix>,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::get("file-grants", "list shares")
        .parameter_if("bucket", target.map(|it| &it.bucket))
        .parameter_if("key", target.map(|it| &it.prefix).filter(|key| !key.is_empty()));
    let mut pages = Pages::new(endpoints, request, None, None);
    let mut grants = Vec::new();
    while let Some(page) = pages.next::<FileGrantList>().await? {
        grants.extend(page.grants);
    }
    if json {
        return output::json(&json!({ "grants": grants }));
    }
    let row = |grant: FileGrantInfo| {
        let with = recipient(&grant);
        let target = format!("{}/{}", grant.bucket, grant.key);
        [grant.id, with, access_text(grant.access).to_owned(), grant.state, grant.creator, target]
    };
    let rows: Vec<_> = grants.into_iter().map(row).collect();
    let headings = ["ID", "WITH", "ACCESS", "STATE", "CREATOR", "TARGET"];
    listing::table(headings, &rows, "Nothing is shared with users or groups")
}

pub(crate) async fn hide(
    endpoints: &Endpoints,
    id: &str,
    is_hidden: bool,
    json: bool,
) -> Result<(), Failure> {
    let (method, state) =
        if is_hidden { (Method::PUT, "hidden") } else { (Method::DELETE, "shown") };
    let path = format!("shared/{}/hidden", segment(id));
    ApiRequest::write(method, path, format!("mark share {id} as {state}"))
        .execute(endpoints)
        .await?;
    if json {
        return output::json(&json!({ "id": id, "hidden": is_hidden }));
    }
    output::line(&output::plain(&format!("share {id} is {state}")))
}

fn recipient(grant: &FileGrantInfo) -> String {
    match &grant.group {
        Some(group) => format!("{GROUP_PREFIX}{group}"),
        None => grant.user.clone().unwrap_or_default(),
    }
}
