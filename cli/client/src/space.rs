//! Asks how much room a bucket has.

use cli_base::target::segment;
pub use protocol_api::Space;
use protocol_base::Fault;

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

pub async fn space(endpoints: &Endpoints, bucket: &str) -> Result<Space, Fault> {
    let path = format!("space/{}", segment(bucket));
    let request = ApiRequest::get(path, format!("read the free space of {bucket}"));
    Box::pin(request.no_unavailable_retries().send(endpoints)).await
}
