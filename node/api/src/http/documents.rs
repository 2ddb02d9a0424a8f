//! Converts metadata records to the JSON types of the API.

use node_peer::objects::Description;
use protocol_api as api;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::DisabledBy;
use protocol_metadata::metadata::{
    ObjectName, ObjectVersion, Pin, Principal, Role, Ticket, User, Written,
};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Formats a time as RFC 3339, in UTC with millisecond precision.
pub(super) fn time_text(at: WallTime) -> String {
    let nanos = i128::from(at.as_unix_millis()) * 1_000_000;
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanos).ok();
    time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default()
}

/// Percent-encodes text for use in a header value.
pub(super) fn percent_encoded(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~=:/@ ".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}

/// Describes an object version. `current` says whether it is the current one.
pub(super) fn object(name: &ObjectName, version: &ObjectVersion, current: bool) -> api::Object {
    let content = version.content.as_ref();
    api::Object {
        bucket: Some(name.bucket.to_string()),
        key: Some(name.key.to_string()),
        cid: content.map(|content| content.root.to_string()),
        size: version.size(),
        version: Some(version.version.to_string()),
        content_type: content.map(|content| content.content_type.to_string()).unwrap_or_default(),
        owner: version.owner.to_string(),
        tags: version.tags.as_map().clone(),
        modified: time_text(version.modified),
        public: version.public,
        current,
        deleted: version.is_delete_marker(),
        ..api::Object::default()
    }
}

/// Describes a new version from the request that wrote it, without reading the metadata.
pub(super) fn written(
    name: &ObjectName,
    written: &Written,
    description: &Description,
    owner: &User,
) -> api::Object {
    api::Object {
        bucket: Some(name.bucket.to_string()),
        key: Some(name.key.to_string()),
        cid: Some(written.root.to_string()),
        size: written.size,
        version: Some(written.version.to_string()),
        content_type: description.content_type.to_string(),
        owner: owner.name.to_string(),
        tags: description.tags.as_map().clone(),
        modified: time_text(written.modified),
        public: description.public,
        current: true,
        ..api::Object::default()
    }
}

/// Describes a pin.
pub(super) fn pin((pin, is_public): &(Pin, bool)) -> api::Object {
    api::Object {
        cid: Some(pin.root.to_string()),
        size: pin.size,
        content_type: "application/octet-stream".to_owned(),
        owner: pin.user.to_string(),
        modified: time_text(pin.created),
        public: *is_public,
        current: true,
        ..api::Object::default()
    }
}

pub(super) fn user(principal: &Principal) -> api::User {
    let User { name, role, created, .. } = principal.user();
    let role = match role {
        Role::Admin => "admin",
        Role::User => "user",
    };
    let disabled_by = principal.disabled_by().map(|by| match by {
        DisabledBy::Admin => "administrator",
        DisabledBy::Provider => "provider",
    });
    api::User {
        name: name.to_string(),
        role: role.to_owned(),
        created: time_text(*created),
        restricted: principal.is_restricted(),
        display_name: principal.display_name().map(ToString::to_string),
        disabled_by: disabled_by.map(str::to_owned),
    }
}

/// Returns a ticket without its secret.
pub(super) fn invite(ticket: &Ticket) -> api::Invite {
    api::Invite {
        id: ticket.id.to_string(),
        label: ticket.label.to_string(),
        expires: time_text(ticket.expires),
    }
}

/// Returns the error for a command outcome of the wrong type.
pub(super) fn unexpected_outcome() -> Fault {
    Fault::new(Kind::Internal, "internal error: the command returned an unexpected result")
}
