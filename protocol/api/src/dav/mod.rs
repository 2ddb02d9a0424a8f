//! Parsers for WebDAV (RFC 4918), and the forms in which its properties and locks are stored.
//!
//! WebDAV has no tables of its own. Properties are user metadata, and locks are ordinary replicated
//! locks with reserved names.

mod if_header;
mod lock;
mod path;
mod properties;
mod request;
mod url;
mod xml;
mod xml_cost;

pub use if_header::{IfHeader, ResourceState};
pub use lock::{Holder, is_lock_name, lock_name, lock_seconds};
pub use path::DavPath;
pub use properties::Properties;
pub use request::{LockRequest, PropertyQuery, PropertyUpdate};
pub use url::DavUrl;
pub use xml::{BODY_BYTES_MAX, PropertyName, escape};

use protocol_base::{Fault, Kind};

fn invalid(detail: impl Into<String>) -> Fault {
    Fault::new(Kind::Invalid, detail)
}
