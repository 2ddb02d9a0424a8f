//! The S3 API.
//!
//! `protocol_api::s3` parses and authenticates a request. The `s3s` crate then gets an unsigned,
//! canonical copy, from which it selects the operation and deserializes its input.

mod auth;
mod backend;
mod call;
mod content;
mod cross_origin;
mod describe;
mod details;
mod digest;
mod encryption;
mod error;
mod events;
mod fields;
mod form;
mod handoff;
mod intake;
mod listener;
mod ops;
mod payload;
mod render;
mod scope;
mod screen;
mod wanted;
pub(crate) mod website;

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use s3s::service::{S3Service, S3ServiceBuilder};

use auth::Gate;
use backend::Backend;

pub(crate) use error::error_document;
pub(crate) use listener::{OperationName, RequestId, router};

fn service(node: &Node<RealEnv>) -> S3Service {
    let mut builder = S3ServiceBuilder::new(Backend { node: node.clone() });
    builder.set_auth(Gate { node: node.clone() });
    builder.set_access(Gate { node: node.clone() });
    builder.build()
}
