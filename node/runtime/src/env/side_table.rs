//! Local tables that share one map, each under its own key prefix.

use bytes::Bytes;

use super::Map;

/// A table in [`Self::MAP`]. Every build opens the same maps, so a new local table is a variant here. The
/// discriminant is the first byte of the table's keys.
///
/// Values are encrypted at rest, and keys are not. An index rebuild empties every table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum SideTable {
    /// One row with the ledger of alerts, and one with the failed deliveries.
    Alerts = b'a',
    /// The signed form of other clusters' catalogs: the digest by cluster id, and each entry by
    /// cluster id and sequence number.
    CatalogCopies = b'c',
    /// One row, which is empty once this cluster has published to everyone, and holds the closing
    /// head once it has stopped doing so.
    ClosingHead = b'e',
    /// The queued jobs, by job number.
    Jobs = b'j',
    /// The last working address and clock offset of each friend, by cluster id.
    LinkRecords = b'l',
    /// One row with the limit of the reserved job numbers.
    JobNumbers = b'n',
    /// One row with addresses of other clusters' peers, one on each line.
    OverlayContacts = b'o',
    /// The state and size of each row of [`Self::Texts`], under the same key.
    TextHeaders = b's',
    /// The compressed texts of documents, by extractor version and root.
    Texts = b't',
    /// The size and upload of each row of [`Self::Thumbnails`], under the same key.
    ThumbnailHeaders = b'u',
    /// WebP images, by renderer version, root and size.
    Thumbnails = b'v',
}

impl SideTable {
    /// Released builds read this map only by prefix, so they ignore tables that they do not know.
    pub const MAP: Map = Map::Jobs;

    /// Returns the key in [`Self::MAP`] of one of this table's rows.
    #[must_use]
    pub fn key(self, row: &[u8]) -> Bytes {
        [&[self as u8], row].concat().into()
    }

    /// Returns the first key after this table's rows.
    #[must_use]
    pub fn end(self) -> Bytes {
        vec![self as u8 + 1].into()
    }
}

#[cfg(test)]
mod tests {
    use super::SideTable;

    #[test]
    fn keys_keep_their_stored_form() {
        assert_eq!(SideTable::Alerts.key(&[]), "a");
        assert_eq!(SideTable::CatalogCopies.key(&[]), "c");
        assert_eq!(SideTable::ClosingHead.key(&[]), "e");
        assert_eq!(SideTable::Jobs.key(&[0, 7]), b"j\0\x07"[..]);
        assert_eq!(SideTable::Jobs.end(), "k");
        assert_eq!(SideTable::LinkRecords.key(&[]), "l");
        assert_eq!(SideTable::JobNumbers.key(&[]), "n");
        assert_eq!(SideTable::OverlayContacts.key(&[]), "o");
        assert_eq!(SideTable::TextHeaders.key(&[]), "s");
        assert_eq!(SideTable::Texts.key(&[]), "t");
        assert_eq!(SideTable::ThumbnailHeaders.key(&[]), "u");
        assert_eq!(SideTable::Thumbnails.key(&[]), "v");
    }
}
