//! The HTTP interfaces for clients. A handler only parses a request, calls the node and formats the
//! response.

mod console;
mod gateway;
pub mod http;
mod monitor;
mod s3;
pub mod token;
