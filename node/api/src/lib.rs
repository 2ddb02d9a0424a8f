//! The daemon's HTTP interfaces and settings.
//!
//! A handler only parses a request, calls the node and formats the response.
//!
//! [`http`] mounts `dav`, `gateway`, `s3` and `console`. What the front ends share is in `common`, which
//! imports only `monitor` and [`token`].

mod common;
pub mod config;
mod console;
mod dav;
mod gateway;
pub mod http;
mod monitor;
pub mod peer;
mod s3;
pub mod tls;
pub mod token;
