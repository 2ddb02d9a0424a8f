//! What clients may ask: HTTP, translated into flows. Never: logic; a handler parses, calls and formats.

mod console;
mod gateway;
pub mod http;
mod monitor;
mod s3;
