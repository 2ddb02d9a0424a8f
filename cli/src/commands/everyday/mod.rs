//! The commands that the help lists under "Everyday".

pub(crate) mod backup;
pub(crate) mod download;
pub(crate) mod folder;
pub(crate) mod login;
pub(crate) mod ls;
pub(crate) mod mount;
pub(crate) mod search;
pub(crate) mod share;
pub(crate) mod sync;
pub(crate) mod upload;
