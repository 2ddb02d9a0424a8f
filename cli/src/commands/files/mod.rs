//! The commands that the help lists under "Manage files".

pub(crate) mod activity;
pub(crate) mod bucket;
pub(crate) mod cat;
pub(crate) mod check;
pub(crate) mod copy;
pub(crate) mod du;
pub(crate) mod home;
pub(crate) mod mkdir;
pub(crate) mod operation;
pub(crate) mod restore;
pub(crate) mod rm;
pub(crate) mod stat;
pub(crate) mod tag;
pub(crate) mod trash;
pub(crate) mod unreadable;
pub(crate) mod versions;
