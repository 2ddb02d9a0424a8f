//! Finds the user's home, and recognises bucket names that were meant as the home or as `Shared`.

use protocol_api::{HOME_FOLDER, Home};
use protocol_base::{Fault, Kind};
use reqwest::Method;

use crate::catalog::check_local;
use crate::endpoint::Endpoints;
use crate::metadata::read_bucket;
use crate::request::ApiRequest;
use crate::shared::received;

pub async fn fetch(endpoints: &Endpoints, create: bool) -> Result<Home, Fault> {
    let request = match create {
        true => ApiRequest::write(Method::POST, "home", "create your home"),
        false => ApiRequest::get("home", "find your home"),
    };
    Box::pin(request.send(endpoints)).await
}

/// Refuses another cluster's bucket, `Home`, and a missing bucket `home` or `shared`, which an
/// upload would create.
///
/// A user with neither a home nor shares can only mean a bucket. A failed request refuses nothing,
/// because a watch may start during an outage.
pub async fn check_spelling(endpoints: &Endpoints, bucket: &str) -> Result<(), Fault> {
    check_local(bucket)?;
    if bucket == HOME_FOLDER {
        let detail = "Home exists only on a network drive; `shoal home` prints the name to use";
        return Err(Fault::new(Kind::Invalid, detail));
    }
    if !matches!(bucket, "home" | "shared") {
        return Ok(());
    }
    let found = Box::pin(read_bucket(endpoints, bucket)).await;
    if !found.is_err_and(|fault| fault.kind == Kind::NotFound) {
        return Ok(());
    }
    let hint = if let Ok(Home { bucket: Some(home) }) = fetch(endpoints, false).await {
        format!("your files are in {home}/, and those shared with you in Shared/")
    } else if received(endpoints).await.is_ok_and(|shares| !shares.is_empty()) {
        "files shared with you are in Shared/".to_owned()
    } else {
        return Ok(());
    };
    let detail = format!(
        "you have no bucket {bucket}; {hint}; for a new bucket, run `shoal bucket create {bucket}`"
    );
    Err(Fault::new(Kind::NotFound, detail))
}
