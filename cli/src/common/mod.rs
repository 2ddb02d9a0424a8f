//! The requests, questions and messages that several commands share. Nothing here uses a command.

pub(crate) mod audience;
pub(crate) mod bucket_settings;
pub(crate) mod buckets;
pub(crate) mod confirm;
pub(crate) mod contents;
pub(crate) mod folders;
pub(crate) mod friends;
pub(crate) mod given;
pub(crate) mod home_hint;
pub(crate) mod jobs;
pub(crate) mod keys;
pub(crate) mod local_text;
pub(crate) mod lock;
pub(crate) mod logins;
pub(crate) mod members;
pub(crate) mod operation;
pub(crate) mod removal;
pub(crate) mod secret;
pub(crate) mod shares;
pub(crate) mod stream;
pub(crate) mod suggest;
pub(crate) mod tickets;
pub(crate) mod trash;
pub(crate) mod trash_list;
pub(crate) mod trust;
pub(crate) mod vacated;
