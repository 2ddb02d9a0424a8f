//! `shoal mkdir`: stores the marker of an empty folder, as the console does.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{Name, RemotePath};
use cli_client::metadata::read_object;
use cli_client::request::ApiRequest;
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

use crate::args::parse::usage_fault;
use crate::paths::{Resolver, Use};

pub(crate) async fn run(
    paths: &Resolver<'_>,
    path: &RemotePath,
    json: bool,
) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    if path
        .text()
        .trim_end_matches('/')
        .split('/')
        .skip(1)
        .any(|part| matches!(part, "" | "." | ".."))
    {
        return Err(usage_fault(&format!(
            "cannot create {path}: a folder's name cannot be empty, . or .."
        ))
        .into());
    }
    let location = paths.stored(path, Use::MakeFolder).await?;
    let file =
        Name { key: location.prefix.trim_end_matches('/').to_owned(), bucket: location.bucket };
    if file.key.is_empty() {
        let detail = format!(
            "{} is a bucket; name a folder in it, or start with ./ for one in your home",
            file.bucket
        );
        return Err(Fault::new(Kind::Invalid, detail).into());
    }
    match read_object(endpoints, &file, None).await {
        Ok(_) => return Err(Fault::new(Kind::Conflict, format!("{file} is a file")).into()),
        Err(fault) if fault.kind == Kind::NotFound => {}
        Err(fault) => return Err(fault.into()),
    }
    let folder = Name { key: format!("{}/", file.key), ..file };
    let request =
        ApiRequest::write(Method::PUT, folder.path("objects"), format!("create {folder}"))
            .header("content-type", "application/x-directory")
            .header("if-none-match", "*");
    match request.execute(endpoints).await {
        Err(fault) if fault.kind == Kind::Precondition => {}
        result => result?,
    }
    if json {
        return output::json(&json!({ "bucket": folder.bucket, "key": folder.key }));
    }
    output::line(&output::plain(&format!("Folder {folder} is ready")))
}
