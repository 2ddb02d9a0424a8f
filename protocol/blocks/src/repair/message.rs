//! The requests and responses of an inventory comparison, and their encoding.
//!
//! A message is a version (1), a kind and big-endian fields. A list is a `u16` count followed by
//! strictly ascending elements, so every value has exactly one encoding. The decoder checks each
//! count before allocating.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{
    BLOCK_BYTES_MAX, INVENTORY_GROUPS, INVENTORY_GROUPS_ASKED_MAX, INVENTORY_MESSAGE_BYTES_MAX,
    INVENTORY_PARTITIONS_MAX, INVENTORY_ROWS_MAX, REPAIR_ABSENT_MAX,
};
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;
use protocol_base::{Cid, OwnerId, PeerId};

use super::desired::{Absence, Scope};
use super::row::{Row, RowKey};

/// Format version of requests and responses.
pub(super) const REPAIR_VERSION: u8 = 1;

/// Starts a request about fragments. The coding and an ordinary request follow.
const CODED_REQUEST: u8 = 2;

/// A request for part of another peer's inventory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InventoryRequest {
    /// Compares one digest of all shared partitions. The response is [`InventoryResponse::Equal`] or
    /// [`InventoryResponse::Groups`].
    All {
        /// Determines the partitions to compare.
        scope: Scope,
        /// The requester's digest.
        sum: u128,
    },
    /// Requests the partition digests of some groups. The response is [`InventoryResponse::Partitions`].
    Groups {
        /// Determines the partitions to compare.
        scope: Scope,
        /// The requested partition groups; at most [`INVENTORY_GROUPS_ASKED_MAX`].
        groups: Vec<u16>,
    },
    /// Compares the digests of specific partitions. The response is [`InventoryResponse::Differing`].
    Check {
        /// The requester's epoch.
        epoch: Epoch,
        /// The requester's digests; at most [`INVENTORY_PARTITIONS_MAX`].
        sums: Vec<(Partition, u128)>,
    },
    /// Requests a page of rows. The response is [`InventoryResponse::Rows`].
    Rows {
        /// The requester's epoch.
        epoch: Epoch,
        /// The partitions to read; at most [`INVENTORY_PARTITIONS_MAX`].
        partitions: Vec<Partition>,
        /// Start after this row.
        after: Option<RowKey>,
    },
}

/// The response to a [`InventoryRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InventoryResponse {
    /// The overall digests match.
    Equal,
    /// The responder is at this different epoch and cannot compare.
    Epoch(Epoch),
    /// The digests of all non-empty groups.
    Groups(Vec<(u16, u128)>),
    /// The digests of the non-empty partitions in the requested groups.
    Partitions(Vec<(Partition, u128)>),
    /// The partitions whose digests differ.
    Differing(Vec<Partition>),
    /// A page of rows.
    Rows(Page),
}

/// A page of rows in key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The rows of this page; at most [`INVENTORY_ROWS_MAX`].
    pub rows: Vec<Row>,
    /// Whether no more rows follow.
    pub is_last: bool,
}

/// An inventory message could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RepairFormatError {
    /// The format version is not supported.
    #[error("repair message has version {found}, expected {REPAIR_VERSION}")]
    Version { found: u8 },
    /// The message exceeds the size limit.
    #[error("repair message has {bytes} bytes, at most {INVENTORY_MESSAGE_BYTES_MAX} are allowed")]
    TooLong { bytes: usize },
    /// A field is missing or has a value that this version never writes.
    #[error("repair message has no valid {field}")]
    Field { field: &'static str },
}

impl InventoryRequest {
    /// Returns the request's scope, from which the responder computes a [`super::ReplicaAssignment`].
    #[must_use]
    pub const fn scope(&self) -> Option<&Scope> {
        match self {
            Self::All { scope, .. } | Self::Groups { scope, .. } => Some(scope),
            Self::Check { .. } | Self::Rows { .. } => None,
        }
    }

    /// Encodes the request. The caller must respect the list limits; longer lists are truncated.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![REPAIR_VERSION];
        match self {
            Self::All { scope, sum } => {
                out.push(1);
                put_scope(&mut out, scope);
                out.extend(sum.to_be_bytes());
            }
            Self::Groups { scope, groups } => {
                out.push(2);
                put_scope(&mut out, scope);
                put_list(&mut out, INVENTORY_GROUPS_ASKED_MAX, groups, |out, group| {
                    out.extend(group.to_be_bytes());
                });
            }
            Self::Check { epoch, sums } => {
                out.push(3);
                out.extend(epoch.0.to_be_bytes());
                put_sums(&mut out, sums);
            }
            Self::Rows { epoch, partitions, after } => {
                out.push(4);
                out.extend(epoch.0.to_be_bytes());
                put_list(&mut out, INVENTORY_PARTITIONS_MAX, partitions, put_partition);
                out.push(u8::from(after.is_some()));
                if let Some(after) = after {
                    put_cid(&mut out, &after.cid);
                    out.extend(after.owner.as_bytes());
                }
            }
        }
        out.into()
    }

    /// Decodes a request.
    pub fn decode(bytes: &[u8]) -> Result<Self, RepairFormatError> {
        let (mut from, kind) = InventoryReader::begin(bytes)?;
        let request = match kind {
            1 => Self::All { scope: from.scope()?, sum: from.u128("sum")? },
            2 => Self::Groups {
                scope: from.scope()?,
                groups: from.ascending(
                    "groups",
                    INVENTORY_GROUPS_ASKED_MAX,
                    InventoryReader::group,
                )?,
            },
            3 => Self::Check { epoch: from.epoch()?, sums: from.sums()? },
            4 => Self::Rows {
                epoch: from.epoch()?,
                partitions: from.partitions()?,
                after: if from.flag("after")? { Some(from.key()?) } else { None },
            },
            _ => return Err(RepairFormatError::Field { field: "kind" }),
        };
        from.end(request)
    }

    /// Encodes the request for the inventory of one class.
    #[must_use]
    pub fn encode_for(&self, class: StorageClass) -> Bytes {
        let Some(coding) = class.coding() else { return self.encode() };
        [&[CODED_REQUEST, coding.to_byte()], &self.encode()[..]].concat().into()
    }

    /// Splits the output of [`Self::encode_for`] into the class and the input of [`Self::decode`].
    #[must_use]
    pub fn split_class(body: Bytes) -> (StorageClass, Bytes) {
        match body.first_chunk() {
            Some(&[CODED_REQUEST, byte]) if let Some(coding) = Coding::from_byte(byte) => {
                (StorageClass::Coded(coding), body.slice(2..))
            }
            Some(_) | None => (StorageClass::Replicated, body),
        }
    }
}

impl InventoryResponse {
    /// Encodes the response. The caller must respect the list limits; longer lists are truncated.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![REPAIR_VERSION];
        match self {
            Self::Equal => out.push(1),
            Self::Epoch(epoch) => {
                out.push(2);
                out.extend(epoch.0.to_be_bytes());
            }
            Self::Groups(sums) => {
                out.push(3);
                put_list(&mut out, INVENTORY_GROUPS as usize, sums, |out, (group, sum)| {
                    out.extend(group.to_be_bytes());
                    out.extend(sum.to_be_bytes());
                });
            }
            Self::Partitions(sums) => {
                out.push(4);
                put_sums(&mut out, sums);
            }
            Self::Differing(partitions) => {
                out.push(5);
                put_list(&mut out, INVENTORY_PARTITIONS_MAX, partitions, put_partition);
            }
            Self::Rows(page) => {
                out.push(6);
                put_page(&mut out, page);
            }
        }
        out.into()
    }

    /// Decodes a response.
    pub fn decode(bytes: &[u8]) -> Result<Self, RepairFormatError> {
        let (mut from, kind) = InventoryReader::begin(bytes)?;
        let answer = match kind {
            1 => Self::Equal,
            2 => Self::Epoch(from.epoch()?),
            3 => Self::Groups(from.digests(
                "groups",
                INVENTORY_GROUPS as usize,
                InventoryReader::group,
            )?),
            4 => Self::Partitions(from.sums()?),
            5 => Self::Differing(from.partitions()?),
            6 => Self::Rows(from.page()?),
            _ => return Err(RepairFormatError::Field { field: "kind" }),
        };
        from.end(answer)
    }
}

fn put_list<T>(out: &mut Vec<u8>, max: usize, list: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    let list = list.get(..max).unwrap_or(list);
    out.extend(u16::try_from(list.len()).unwrap_or(u16::MAX).to_be_bytes());
    list.iter().for_each(|element| put(out, element));
}

fn put_partition(out: &mut Vec<u8>, partition: &Partition) {
    out.extend(u32::try_from(partition.index()).unwrap_or(u32::MAX).to_be_bytes());
}

fn put_sums(out: &mut Vec<u8>, sums: &[(Partition, u128)]) {
    put_list(out, INVENTORY_PARTITIONS_MAX, sums, |out, (partition, sum)| {
        put_partition(out, partition);
        out.extend(sum.to_be_bytes());
    });
}

fn put_cid(out: &mut Vec<u8>, cid: &Cid) {
    out.extend(cid.digest());
    out.push(cid.form_byte());
}

fn put_scope(out: &mut Vec<u8>, scope: &Scope) {
    out.extend(scope.epoch.0.to_be_bytes());
    let absent: Vec<_> = scope.absent.iter().collect();
    put_list(out, REPAIR_ABSENT_MAX, &absent, |out, (peer, absence)| {
        out.extend(peer.public_key());
        out.push(match absence {
            Absence::Replaced => 1,
            Absence::Brief => 2,
        });
    });
}

/// Groups the rows by block, so that a CID with many owners is written once.
fn put_page(out: &mut Vec<u8>, page: &Page) {
    let rows = page.rows.get(..INVENTORY_ROWS_MAX).unwrap_or(&page.rows);
    let blocks: Vec<&[Row]> = rows.chunk_by(|one, next| one.cid == next.cid).collect();
    put_list(out, INVENTORY_ROWS_MAX, &blocks, |out, rows| {
        let Some(first) = rows.first() else { return };
        put_cid(out, &first.cid);
        out.extend(first.bytes.to_be_bytes());
        put_list(out, INVENTORY_ROWS_MAX, rows, |out, row| {
            out.extend(row.owner.as_bytes());
            out.push(u8::from(row.root));
        });
    });
    out.push(u8::from(page.is_last));
}

/// Reads fields from the front of a message.
struct InventoryReader<'a>(&'a [u8]);

type Read<T> = Result<T, RepairFormatError>;

impl<'a> InventoryReader<'a> {
    fn begin(bytes: &'a [u8]) -> Read<(Self, u8)> {
        if bytes.len() > INVENTORY_MESSAGE_BYTES_MAX {
            return Err(RepairFormatError::TooLong { bytes: bytes.len() });
        }
        let mut from = Self(bytes);
        let found = from.byte("version")?;
        if found != REPAIR_VERSION {
            return Err(RepairFormatError::Version { found });
        }
        let kind = from.byte("kind")?;
        Ok((from, kind))
    }

    fn end<T>(self, value: T) -> Read<T> {
        if self.0.is_empty() { Ok(value) } else { Err(RepairFormatError::Field { field: "end" }) }
    }

    fn array<const N: usize>(&mut self, field: &'static str) -> Read<[u8; N]> {
        let (found, rest) = self.0.split_first_chunk().ok_or(RepairFormatError::Field { field })?;
        self.0 = rest;
        Ok(*found)
    }

    fn byte(&mut self, field: &'static str) -> Read<u8> {
        Ok(self.array::<1>(field)?[0])
    }

    fn flag(&mut self, field: &'static str) -> Read<bool> {
        match self.byte(field)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(RepairFormatError::Field { field }),
        }
    }

    fn u32(&mut self, field: &'static str) -> Read<u32> {
        Ok(u32::from_be_bytes(self.array(field)?))
    }

    fn u128(&mut self, field: &'static str) -> Read<u128> {
        Ok(u128::from_be_bytes(self.array(field)?))
    }

    fn count(&mut self, field: &'static str, max: usize) -> Read<usize> {
        let count = usize::from(u16::from_be_bytes(self.array(field)?));
        if count > max { Err(RepairFormatError::Field { field }) } else { Ok(count) }
    }

    fn list<T>(
        &mut self,
        field: &'static str,
        max: usize,
        is_ascending: impl Fn(&T, &T) -> bool,
        read: impl Fn(&mut Self) -> Read<T>,
    ) -> Read<Vec<T>> {
        let count = self.count(field, max)?;
        let mut list: Vec<T> = Vec::new();
        for _ in 0..count {
            let element = read(self)?;
            if list.last().is_some_and(|last| !is_ascending(last, &element)) {
                return Err(RepairFormatError::Field { field });
            }
            list.push(element);
        }
        Ok(list)
    }

    fn ascending<T: Ord>(
        &mut self,
        field: &'static str,
        max: usize,
        read: impl Fn(&mut Self) -> Read<T>,
    ) -> Read<Vec<T>> {
        self.list(field, max, |one, next| one < next, read)
    }

    fn digests<T: Ord>(
        &mut self,
        field: &'static str,
        max: usize,
        read: impl Fn(&mut Self) -> Read<T>,
    ) -> Read<Vec<(T, u128)>> {
        let pair = |from: &mut Self| Ok((read(from)?, from.u128(field)?));
        self.list(field, max, |one: &(T, u128), next| one.0 < next.0, pair)
    }

    fn epoch(&mut self) -> Read<Epoch> {
        Ok(Epoch(u64::from_be_bytes(self.array("epoch")?)))
    }

    fn group(&mut self) -> Read<u16> {
        let group = u16::from_be_bytes(self.array("group")?);
        let is_group = u32::from(group) < INVENTORY_GROUPS;
        if is_group { Ok(group) } else { Err(RepairFormatError::Field { field: "group" }) }
    }

    fn partition(&mut self) -> Read<Partition> {
        Partition::new(self.u32("partition")?)
            .ok_or(RepairFormatError::Field { field: "partition" })
    }

    fn partitions(&mut self) -> Read<Vec<Partition>> {
        self.ascending("partitions", INVENTORY_PARTITIONS_MAX, Self::partition)
    }

    fn sums(&mut self) -> Read<Vec<(Partition, u128)>> {
        self.digests("sums", INVENTORY_PARTITIONS_MAX, Self::partition)
    }

    fn scope(&mut self) -> Read<Scope> {
        let epoch = self.epoch()?;
        let absence = |from: &mut Self| {
            let peer = PeerId::from_public_key(from.array("absent")?);
            match from.byte("absent")? {
                1 => Ok((peer, Absence::Replaced)),
                2 => Ok((peer, Absence::Brief)),
                _ => Err(RepairFormatError::Field { field: "absent" }),
            }
        };
        let is_ascending = |one: &(PeerId, Absence), next: &(PeerId, Absence)| one.0 < next.0;
        let absent = self.list("absent", REPAIR_ABSENT_MAX, is_ascending, absence)?;
        Ok(Scope { epoch, absent: BTreeMap::from_iter(absent) })
    }

    fn cid(&mut self) -> Read<Cid> {
        let digest = self.array("block")?;
        let cid = Cid::from_form_byte(self.byte("block")?, digest);
        cid.ok_or(RepairFormatError::Field { field: "codec" })
    }

    fn owner(&mut self) -> Read<OwnerId> {
        Ok(OwnerId::from_bytes(self.array("owner")?))
    }

    fn key(&mut self) -> Read<RowKey> {
        Ok(RowKey { cid: self.cid()?, owner: self.owner()? })
    }

    fn page(&mut self) -> Read<Page> {
        let invalid = RepairFormatError::Field { field: "rows" };
        let mut rows: Vec<Row> = Vec::new();
        for _ in 0..self.count("rows", INVENTORY_ROWS_MAX)? {
            let cid = self.cid()?;
            let bytes = self.u32("rows")?;
            let room = INVENTORY_ROWS_MAX.saturating_sub(rows.len());
            let count = self.count("rows", room)?;
            let is_next = rows.last().is_none_or(|last| last.cid < cid);
            if bytes > BLOCK_BYTES_MAX || count == 0 || !is_next {
                return Err(invalid);
            }
            for _ in 0..count {
                let row = Row { cid, owner: self.owner()?, root: self.flag("root")?, bytes };
                if rows.last().is_some_and(|last| last.key() >= row.key()) {
                    return Err(invalid);
                }
                rows.push(row);
            }
        }
        Ok(Page { rows, is_last: self.flag("last")? })
    }
}

#[cfg(test)]
mod tests;
