//! `shoal freeze`: stores a folder as an immutable tree, whose CID can be cited.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::{human, output};
use cli_client::request::ApiRequest;
use protocol_api::{FolderName, FreezeRequest, Frozen};
use reqwest::Method;

use crate::args::Freeze;
use crate::paths::{Resolver, Use};

/// The peer adds a reference to every block before it responds.
const TIMEOUT: Duration = Duration::from_secs(6 * 3600);

pub(crate) async fn run(paths: &Resolver<'_>, args: &Freeze, json: bool) -> Result<(), Failure> {
    let folder = paths.stored(&args.folder, Use::List).await?.to_folder();
    let to = match &args.to {
        Some(path) => Some(paths.file(path, Use::WriteFile).await?),
        None => None,
    };
    let body = FreezeRequest {
        folder: FolderName { bucket: folder.bucket.clone(), prefix: folder.prefix.clone() },
        to: to.as_ref().map(|name| format!("{}/{}", name.bucket, name.key)),
    };
    let request = ApiRequest::write(Method::POST, "freeze", format!("freeze {folder}"));
    let frozen: Frozen = request.json(&body).timeout(TIMEOUT).send(paths.endpoints).await?;
    if json {
        return output::json(&frozen);
    }
    let kept = to.map_or_else(|| "a pin".to_owned(), |name| name.to_string());
    output::warning(&format!("froze {} of {folder} as {kept}", human::count(frozen.files, "file")));
    output::whole_line(&frozen.cid)
}
