//! The HTTP client: requests, authentication, retries and failover between peers.

pub(crate) mod address;
pub(crate) mod changes;
pub(crate) mod discovery;
pub(crate) mod endpoint;
pub(crate) mod error;
pub(crate) mod home;
pub(crate) mod learned;
pub(crate) mod listing;
pub(crate) mod metadata;
pub(crate) mod origin;
pub(crate) mod profile;
pub(crate) mod request;
pub(crate) mod response;
pub(crate) mod shared;
pub(crate) mod sides;
pub(crate) mod status;
mod tls;
pub(crate) mod token;
pub(crate) mod trust;

use reqwest::Url;
