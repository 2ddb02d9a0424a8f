//! `shoal download CID --import`: stores another cluster's public content as an object in this one.
//!
//! The peers copy the blocks directly, so the CID is preserved and no data passes through the
//! client.

use std::time::Duration;

use protocol::api::{Imported, Object, ObjectOp, UploadBegun};
use protocol::{Cid, Fault, Kind};
use reqwest::Method;

use crate::args::target::{Name, Target};
use crate::client::endpoint::Endpoints;
use crate::client::request::Question;
use crate::failure::Failure;
use crate::output;

/// The timeout, which allows for a terabyte over a slow link. Ending the command cancels the
/// import.
const WITHIN: Duration = Duration::from_secs(30 * 24 * 3600);

/// Imports content and prints the new object. On failure, the copied blocks are freed.
///
/// # Errors
/// [`Kind::NotFound`] if no known cluster has published it, or [`Kind::Invalid`] if the target is
/// not a CID.
pub(crate) async fn run(
    endpoints: &Endpoints,
    target: &Target,
    name: &Name,
    json: bool,
) -> Result<(), Failure> {
    let Target::Content(cid) = target else {
        let detail = format!(
            "cannot import {target}: --import requires a CID; use `shoal cp` within a cluster"
        );
        return Err(Fault::new(Kind::Invalid, detail).into());
    };
    let begin = Question::change(Method::POST, "uploads", format!("import {cid}"));
    let begun: UploadBegun = begin.ask(endpoints).await?;
    match bring(endpoints, *cid, name, &begun.upload).await {
        Ok(object) => output::object(object, json),
        Err(fault) => {
            let path = format!("uploads/{}", begun.upload);
            // If this fails, the upload's lease expires.
            let _ends_later =
                Question::change(Method::DELETE, path, "end the import").tell(endpoints).await;
            Err(fault.into())
        }
    }
}

async fn bring(
    endpoints: &Endpoints,
    cid: Cid,
    name: &Name,
    upload: &str,
) -> Result<Object, Fault> {
    let path = format!("content/{cid}/import");
    let question = Question::change(Method::POST, path, format!("import {cid}")).within(WITHIN);
    let imported: Imported = question.parameter("upload", upload).ask(endpoints).await?;
    let op = ObjectOp::Name {
        cid: imported.cid,
        upload: upload.to_owned(),
        size: imported.size,
        tags: imported.tags,
        content_type: imported.content_type,
        public: false,
    };
    // The commit claims every block, and a directory can have very many.
    let commit = Question::on_object(name, &op, format!("import {cid} as {name}"));
    commit.within(WITHIN).ask(endpoints).await
}
