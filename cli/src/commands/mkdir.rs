//! `shoal mkdir`: stores the marker of an empty folder, as the console does.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::Name;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::{read_bucket, read_object};
use cli_client::request::ApiRequest;
use cli_client::shared::received;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::home::NAME_PREFIX;
use reqwest::Method;
use serde_json::json;

use super::home;
use crate::args::mkdir::NewFolder;
use crate::args::parse::usage_fault;

pub(super) async fn run(endpoints: &Endpoints, new: &NewFolder, json: bool) -> Result<(), Failure> {
    let (file, place) = match new {
        // A person who types `mkdir photos/2024` does not mean a new bucket, which others may read.
        NewFolder::InBucket(name)
            if !json && output::is_terminal() && creates_bucket(endpoints, name).await? =>
        {
            let key = format!("{}/{}", name.bucket, name.key.trim_end_matches('/'));
            (Name { bucket: home::create(endpoints).await?, key }, " in your home")
        }
        NewFolder::InBucket(name) => {
            (Name { key: name.key.trim_end_matches('/').to_owned(), ..name.clone() }, "")
        }
        NewFolder::InHome(path) => {
            let bucket = home::create(endpoints).await?;
            if *path == bucket {
                let detail =
                    format!("{bucket} is your home, which exists; name a folder to create in it");
                return Err(usage_fault(&detail).into());
            }
            if path.starts_with(NAME_PREFIX) && BucketName::new(path).is_ok() {
                let detail = format!(
                    "{path} is the name of a home; to create a folder in it, use {path}/NAME, or \
                     for a folder in your own home, {bucket}/{path}"
                );
                return Err(Fault::new(Kind::Invalid, detail).into());
            }
            if BucketName::new(path).is_ok() && read_bucket(endpoints, path).await.is_ok() {
                output::warning(&format!(
                    "{path}/ names a bucket, which others may read; your own folder is {bucket}/{path}/"
                ));
            }
            (Name { bucket, key: path.clone() }, " in your home")
        }
    };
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
    output::line(&output::plain(&format!("Folder {folder} is ready{place}")))
}

/// Returns whether writing to `name` would create a bucket that is not a home.
async fn creates_bucket(endpoints: &Endpoints, name: &Name) -> Result<bool, Fault> {
    if name.bucket.starts_with(NAME_PREFIX) || BucketName::new(&name.bucket).is_err() {
        return Ok(false);
    }
    match read_bucket(endpoints, &name.bucket).await {
        // A user may have a share in a bucket that is hidden from them.
        Err(fault) if fault.kind == Kind::NotFound => {
            Ok(received(endpoints).await?.iter().all(|share| share.bucket != name.bucket))
        }
        Err(fault) if fault.kind != Kind::Denied => Err(fault),
        _ => Ok(false),
    }
}
