//! Reads and describes the peers' background work.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Queue, ScrubProgress};

/// Timeout for one page, which covers at least one object of any size.
pub(crate) const PAGE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Returns the queue of the first peer that responds.
pub(crate) async fn queue(endpoints: &Endpoints) -> Result<Queue, Failure> {
    Ok(ApiRequest::get("queue", "read the queue").send(endpoints).await?)
}

/// Formats milliseconds as whole seconds, rounded up: `90 s`.
pub(crate) fn seconds(millis: u64) -> String {
    format!("{} s", millis.div_ceil(1000))
}

pub(crate) fn scrub_state(progress: &ScrubProgress) -> String {
    let left = output::duration_text(progress.left_ms);
    match progress.rate_bytes_per_s {
        0 => format!("idle, next pass in {left}"),
        rate => {
            let percent = progress.done_millionths / 10_000;
            format!("{percent}% at {}/s, {left} remaining", output::bytes_text(rate))
        }
    }
}
