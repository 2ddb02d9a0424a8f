//! Asks the cluster how to undo changes to a folder.

use std::time::Duration;

use cli_base::target::segment;
use protocol_api::{UndoPlan, UndoRequest};
use protocol_base::Fault;
use reqwest::Method;

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

/// The timeout of a request for which the peer reads the history of a whole folder.
pub const HISTORY_TIMEOUT: Duration = Duration::from_secs(600);

pub async fn plan(
    endpoints: &Endpoints,
    bucket: &str,
    body: &UndoRequest,
) -> Result<UndoPlan, Fault> {
    let operation = format!("plan the undo in {bucket}/{}", body.prefix);
    let request =
        ApiRequest::write(Method::POST, format!("undo-plan/{}", segment(bucket)), operation);
    request.json(body).timeout(HISTORY_TIMEOUT).send(endpoints).await
}
