//! The key and value formats of a peer's block index. The store in `node` reads and writes it.
//!
//! A *segment* is a file of block records (see [`crate::record`]). An *owner* is an upload, and a *reference* records
//! that an owner uses a block.
//!
//! A key consists of the prefix letter in code font, if any, and the named fields. Each reference
//! has two keys, so that it can be found by block and by owner.
//!
//! | Map | Key | Value |
//! |---|---|---|
//! | `Blocks` | block | [`BlockEntry`] |
//! | `Small` | block | The block's bytes |
//! | `References` | `c` block owner, and `o` owner block | Empty; a reference |
//! | `References` | `r` block owner, and `s` owner block | Empty; a reference to a root |
//! | `Segments` | `s` number | [`Segment`] |
//! | `Segments` | `p` number offset | The block in that record, or a [`verified_record`] |
//! | `Segments` | `q` block | The [`BlockEntry`] of a suspect block |
//! | `Segments` | `g` number offset | [`Gap`] |
//! | `Segments` | `t` | [`Totals`] |
//! | `Segments` | `z` | The bytes that compression saves |
//! | `Segments` | `d` | Empty; the index knows the segments of every disk |
//! | `Segments` | `w` | The placement weight last derived from the disks |
//! | `Segments` | `v` | The scrub cursor |
//! | `Segments` | `l` root | A lost block of that root |
//!
//! Adding a reference is idempotent, so it needs no read. The `p` keys list a segment's blocks
//! without reading its file.

mod key;
mod row_key;
mod unreadable;
mod value;

pub use key::{
    LOST_KEYS, OWNERS, REFERENCES, SCRUB_KEY, SEGMENT_KEYS, TOTALS_KEY, block_in, block_key,
    key_after, offset_in, owned_by, owner_before_block, owner_in, range_of, record_key, records_of,
    reference_in, reference_keys, references_from, references_of, references_within, root_keys,
    rooted_by, roots_of, segment_in, segment_key,
};
pub use row_key::RowKey;
pub use unreadable::{GAP_KEYS, Gap, SUSPECT_KEYS, gaps_of, suspect_key};
pub use value::{
    BlockEntry, BlockLocation, COMPLETE_KEY, SAVED_BYTES_KEY, Segment, Totals, WEIGHT_KEY,
    decode_number, encode_number, footprint, small_checksum, verified_checksum, verified_record,
};

#[cfg(test)]
mod tests;
