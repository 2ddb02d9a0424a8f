//! Released types that the internal crates have outgrown. They never change, and still parse what
//! today's daemon sends. `/openapi.json` describes their fields.

pub(crate) mod accounts;
pub(crate) mod buckets;
pub(crate) mod objects;
pub(crate) mod overlay;
pub(crate) mod scrub;
pub(crate) mod shares;
pub(crate) mod status;
