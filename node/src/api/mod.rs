//! What clients may ask: HTTP, translated into flows. Never: logic; a handler parses, calls and formats.

mod console;
pub mod http;
mod monitor;
mod s3;
