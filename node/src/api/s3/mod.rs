//! The S3 API. The `s3s` crate parses requests and verifies their signatures.

mod auth;
mod backend;
mod call;
mod cross_origin;
mod describe;
mod details;
mod digest;
mod error;
mod fields;
mod host;
mod intake;
mod listener;
mod ops;
mod payload;
mod render;
mod scope;
mod screen;

use s3s::service::{S3Service, S3ServiceBuilder};

use crate::env::real::RealEnv;
use crate::node::Node;
use auth::Authenticator;
use backend::Backend;
use host::Domains;

pub(super) use listener::{OperationName, RequestId, error_document, router};

/// Returns the S3 service. Subdomains of `domains` and of `localhost` name buckets.
fn service(node: &Node<RealEnv>, domains: &[String]) -> S3Service {
    let mut builder = S3ServiceBuilder::new(Backend { node: node.clone() });
    builder.set_host(Domains::new(domains));
    builder.set_auth(Authenticator { node: node.clone() });
    builder.set_access(Authenticator { node: node.clone() });
    builder.build()
}
