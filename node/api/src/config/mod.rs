//! Daemon configuration. Flags override environment variables, which override the file.
//!
//! Settings are read once at startup, and all errors are reported together.

mod describe;
mod extraction;
mod https;
mod layers;
mod reader;
mod relays;
mod s3;
mod settings;
mod table;
mod website;

pub use describe::{describe, reference};
pub use https::{AcmeSettings, HttpsSettings};
pub use layers::{Layer, Source, environment, file};
pub use reader::redact;
pub use s3::{S3Address, S3Settings};
pub use settings::{Config, Settings, TlsFiles};
pub use table::{KEYS, Key, SETTINGS, SettingInfo};
