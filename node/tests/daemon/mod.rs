//! Tests of the `shoald` process as an operator runs it.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

mod adoption;
mod automatic_tls;
mod blocks_dir;
mod container;
mod content_search;
mod damage;
mod defaults;
mod disks;
mod encryption;
mod encryption_keys;
mod export;
mod extraction;
mod file_limit;
mod folders;
mod friends;
mod https_settings;
mod login;
mod memory;
mod paths;
pub(crate) mod process;
mod remedies;
mod removed;
mod replace;
mod rollback;
mod s3;
mod search;
mod secrets;
mod settings;
mod setup;
mod tls;
mod upgrade;
