//! Finds or creates the user's home.

use protocol_api::{Home, User};
use protocol_base::{Fault, Kind};
use reqwest::Method;

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

pub async fn fetch(endpoints: &Endpoints, create: bool) -> Result<Home, Fault> {
    let request = match create {
        true => ApiRequest::write(Method::POST, "home", "create your home"),
        false => ApiRequest::get("home", "find your home"),
    };
    Box::pin(request.send(endpoints)).await
}

/// Returns the name of the home, after creating it if the user has none.
pub async fn create(endpoints: &Endpoints) -> Result<String, Fault> {
    let detail = "cannot create your home: an administrator must first run `shoal cluster upgrade`";
    fetch(endpoints, true).await?.bucket.ok_or_else(|| Fault::new(Kind::NotFound, detail))
}

pub async fn whoami(endpoints: &Endpoints) -> Result<User, Fault> {
    Box::pin(ApiRequest::get("whoami", "identify the current user").send(endpoints)).await
}
