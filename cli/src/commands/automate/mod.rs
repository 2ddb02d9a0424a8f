//! The commands that the help lists under "Automate".

pub(crate) mod lock;
pub(crate) mod patch;
pub(crate) mod update;
pub(crate) mod watch;
pub(crate) mod webhook;
