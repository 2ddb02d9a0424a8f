//! The keys of follows and of the records of their copies.

use crate::metadata::command::ObjectName;
use crate::metadata::keys::Key;
use crate::metadata::keys::table::FOLLOW;

pub(in crate::metadata) const FOLLOWS: &[u8] = &[FOLLOW, 0];

pub(in crate::metadata) fn follow(id: u64) -> Vec<u8> {
    [FOLLOWS, &id.to_be_bytes()].concat()
}

pub(in crate::metadata) fn record(name: &ObjectName) -> Vec<u8> {
    Key::of(FOLLOW).bytes(&[1]).terminated(name.bucket.as_str()).text(name.key.as_str()).end()
}
