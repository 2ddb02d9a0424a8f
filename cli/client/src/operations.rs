//! Begins an operation on a whole folder, and follows it.

use std::time::Duration;

use cli_base::target::BucketPrefix;
use protocol_api::{FolderName, FolderOperation, OperationRequest};
use protocol_base::Fault;
use reqwest::Method;

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

/// How long a request waits for the operation's end before it reports progress.
const WAIT_MS: u64 = 500;

/// The peer checks every file before it responds, and below feature level 8 it also does the work.
const BEGIN_TIMEOUT: Duration = Duration::from_mins(10);

pub fn folder_name(location: &BucketPrefix) -> FolderName {
    let BucketPrefix { bucket, prefix } = location.to_folder();
    FolderName { bucket, prefix }
}

/// Returns the request that begins an operation. Sending it again returns the same operation.
pub fn begin_request(body: &OperationRequest, what: &str) -> ApiRequest {
    let request = ApiRequest::write(Method::POST, "operations", what).json(body);
    request.parameter("wait_ms", WAIT_MS).parameter("files", 0).timeout(BEGIN_TIMEOUT)
}

/// Returns the request for an operation's next report and files, unless `report` was its last.
pub fn progress_request(report: &FolderOperation, what: &str) -> Option<ApiRequest> {
    let request = ApiRequest::get(format!("operations/{}", report.id.as_ref()?), what);
    Some(request.parameter("wait_ms", WAIT_MS).parameter("files", report.next.as_ref()?))
}

/// Stops an operation before its next file.
pub async fn stop(endpoints: &Endpoints, id: &str) -> Result<FolderOperation, Fault> {
    let what = format!("stop operation {id}");
    ApiRequest::write(Method::DELETE, format!("operations/{id}"), what).send(endpoints).await
}
