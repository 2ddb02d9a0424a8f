//! Limits the transfers of signed-in users to what the machine's memory holds, and gives each user a share.
//!
//! A client that stalls keeps its buffers until it is disconnected, so a claim lasts as long as its body.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Method, header};
use axum::response::Response;
use futures::StreamExt as _;
use protocol_base::Fault;
use protocol_metadata::metadata::UserName;

use super::allowance::{Allowance, Claim, Holder};

/// A smaller response fits the connection's own buffer.
const BUFFERED_BYTES_MAX: u64 = 256 << 10;

pub(crate) struct Transfers(Arc<Allowance>);

/// One request of a user. It holds a claim while the request's body may still arrive.
pub(crate) struct UserRequest {
    allowance: Arc<Allowance>,
    user: Holder,
    is_get: bool,
    _upload: Option<Claim>,
}

fn length(headers: &HeaderMap) -> u64 {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse().ok());
    length.unwrap_or(0)
}

fn claim(allowance: &Arc<Allowance>, user: &Holder) -> Result<Claim, Fault> {
    allowance.try_claim(std::slice::from_ref(user), 1).ok_or_else(|| {
        let detail = "too many transfers are in progress for this user; retry later";
        Fault::busy(detail, Duration::from_secs(1))
    })
}

impl Transfers {
    pub(crate) fn new(transfers_max: usize) -> Self {
        Self(Allowance::new(transfers_max))
    }

    /// # Errors
    /// `busy` if the request uploads content, and its user has their share.
    pub(crate) fn admit(
        &self,
        user: &UserName,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<UserRequest, Fault> {
        // A command is no transfer, although it may wait for long, as for a lock.
        let is_command = method == Method::POST
            && headers.get(header::CONTENT_TYPE).is_some_and(|it| it == "application/json");
        let has_body = length(headers) > 0 || headers.contains_key(header::TRANSFER_ENCODING);
        let (allowance, user) = (Arc::clone(&self.0), Holder::Transfers(user.clone()));
        let _upload = (has_body && !is_command).then(|| claim(&allowance, &user)).transpose()?;
        Ok(UserRequest { allowance, user, is_get: method == Method::GET, _upload })
    }
}

impl UserRequest {
    /// # Errors
    /// `busy` if the response is a download, and its user has their share.
    pub(crate) fn respond(self, response: Response) -> Result<Response, Fault> {
        if !self.is_get || length(response.headers()) <= BUFFERED_BYTES_MAX {
            return Ok(response);
        }
        let claim = claim(&self.allowance, &self.user)?;
        Ok(response.map(|body| {
            Body::from_stream(body.into_data_stream().inspect(move |_| {
                let _held = &claim;
            }))
        }))
    }
}
