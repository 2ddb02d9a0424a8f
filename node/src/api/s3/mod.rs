//! The S3 API. The `s3s` crate parses requests and verifies their signatures.

mod auth;
mod host;
mod listener;

use s3s::S3;
use s3s::service::{S3Service, S3ServiceBuilder};

use crate::env::real::RealEnv;
use crate::node::Node;
use auth::Authenticator;
use host::Domains;

pub(super) use listener::{OperationName, error_document, router};

/// Implements the S3 operations. Any other operation returns `NotImplemented`.
struct Backend;

impl S3 for Backend {}

/// Returns the S3 service. Subdomains of `domains` and of `localhost` name buckets.
fn service(node: &Node<RealEnv>, domains: &[String]) -> S3Service {
    let mut builder = S3ServiceBuilder::new(Backend);
    builder.set_host(Domains::new(domains));
    builder.set_auth(Authenticator { node: node.clone() });
    builder.set_access(Authenticator { node: node.clone() });
    builder.build()
}
