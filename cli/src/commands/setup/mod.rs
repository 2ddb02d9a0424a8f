//! The commands that the help lists under "Set up this client".

pub(crate) mod completions;
pub(crate) mod profiles;
