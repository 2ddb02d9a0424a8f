//! Compares this computer's clock with the cluster's.

use chrono::{DateTime, TimeDelta, Utc};
use protocol_base::{Fault, Kind};
use reqwest::header::DATE;

use crate::endpoint::{Endpoints, Routing};
use crate::request::ApiRequest;

/// Returns how far the clock of the first peer that responds is ahead.
///
/// The `Date` header has whole seconds, so an offset that it cannot prove is zero.
pub async fn offset(endpoints: &Endpoints) -> Result<TimeDelta, Fault> {
    let request = ApiRequest::get("whoami", "read the cluster's clock");
    let ask = async |peer: &_| {
        let sent = Utc::now();
        Ok((sent, request.send_to(endpoints, peer).await?, Utc::now()))
    };
    let (sent, response, received) = endpoints.with_failover(Routing::InOrder, ask).await?;
    let date = response.headers().get(DATE).and_then(|it| it.to_str().ok());
    let date = date.and_then(|it| DateTime::parse_from_rfc2822(it).ok()).ok_or_else(|| {
        Fault::new(Kind::Internal, "cannot read the cluster's clock: the response has no date")
    })?;
    // The peer may reuse a date for up to a second.
    let (least, most) = (date.to_utc() - received, date.to_utc() + TimeDelta::seconds(2) - sent);
    Ok(TimeDelta::zero().max(least).min(most))
}
