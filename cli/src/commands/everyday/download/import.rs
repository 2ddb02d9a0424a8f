//! `shoal download CID --import`: stores another cluster's public content as an object in this one.
//!
//! The peers copy the blocks directly, so the CID is preserved and no data passes through the
//! client.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::target::Name;
use cli_client::endpoint::Endpoints;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use protocol_api::{Imported, Object, ObjectOp, UploadBegun};
use protocol_base::{Cid, Fault};
use reqwest::Method;

use crate::render;
use crate::render::totals::Totals;

/// The timeout, which allows for a terabyte over a slow link. Ending the command cancels the
/// import.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

/// Imports content and prints the new object. On failure, the copied blocks are freed.
///
/// # Errors
/// Fails with "not found" if no known cluster has published it.
pub(crate) async fn run(
    endpoints: &Endpoints,
    cid: Cid,
    name: &Name,
    json: bool,
) -> Result<(), Failure> {
    let begin = ApiRequest::write(Method::POST, "uploads", format!("import {cid}"));
    let response: UploadBegun = begin.send(endpoints).await?;
    match import_and_commit(endpoints, cid, name, &response.upload).await {
        Ok(object) => render::object(object, Totals::to("Imported"), json),
        Err(fault) => {
            let path = format!("uploads/{}", response.upload);
            // If this fails, the upload's lease expires.
            let _best_effort =
                ApiRequest::write(Method::DELETE, path, "end the import").execute(endpoints).await;
            Err(fault.into())
        }
    }
}

async fn import_and_commit(
    endpoints: &Endpoints,
    cid: Cid,
    name: &Name,
    upload: &str,
) -> Result<Object, Fault> {
    let path = format!("content/{cid}/import");
    let request =
        ApiRequest::write(Method::POST, path, format!("import {cid}")).timeout(IMPORT_TIMEOUT);
    // The peer reuses the blocks of the object that the import replaces.
    let request = Origin::Object(name, None).apply(request);
    let imported: Imported = request.parameter("upload", upload).send(endpoints).await?;
    let op = ObjectOp::Name {
        cid: imported.cid,
        upload: upload.to_owned(),
        size: imported.size,
        tags: imported.tags,
        content_type: imported.content_type,
        public: false,
    };
    // The commit adds a reference to every block, which is slow for a large directory.
    let commit = ApiRequest::on_object(name, &op, format!("import {cid} as {name}"));
    commit.timeout(IMPORT_TIMEOUT).send(endpoints).await
}
