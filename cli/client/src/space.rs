//! Asks how much room a bucket has.

use cli_base::target::segment;
pub use protocol_api::Space;
use protocol_base::Fault;

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

/// Returns `None` if the peer is too old to tell.
pub async fn space(endpoints: &Endpoints, bucket: &str) -> Result<Option<Space>, Fault> {
    let path = format!("space/{}", segment(bucket));
    let request = ApiRequest::get(path, format!("read the free space of {bucket}"));
    request.no_unavailable_retries().send_if_routed(endpoints).await
}
