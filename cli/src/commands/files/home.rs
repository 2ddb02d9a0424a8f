//! `shoal home`: shows or creates the user's private bucket.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::home::{create, fetch};
use protocol_api::Home;
use protocol_base::{Fault, Kind};

const NO_HOME: &str = "you have no home; `shoal home --create` creates one";

pub(crate) async fn run(endpoints: &Endpoints, creates: bool, json: bool) -> Result<(), Failure> {
    let bucket = if creates {
        create(endpoints).await?
    } else {
        fetch(endpoints, false).await?.bucket.ok_or_else(|| Fault::new(Kind::NotFound, NO_HOME))?
    };
    if json {
        return output::json(&Home { bucket: Some(bucket) });
    }
    output::whole_line(&output::plain(&bucket))
}
