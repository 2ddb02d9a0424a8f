//! The commands that the help lists under "Control access".

pub(crate) mod audit;
pub(crate) mod grant;
pub(crate) mod group;
pub(crate) mod key;
pub(crate) mod oidc;
pub(crate) mod session;
pub(crate) mod user;
