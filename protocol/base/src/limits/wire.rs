//! Limits for frames and requests between peers.

use core::time::Duration;

use super::{BLOCK_BYTES_MAX, CLUSTER_PEERS_MAX, NAME_BYTES_MAX};

/// Size of the frame header: version, reserved, head length and body length.
pub const FRAME_HEADER_BYTES: usize = 8;

/// Largest frame head, which is all of a message except block data. It fits [`GOSSIP_ENTRIES_MAX`]
/// gossip entries of maximum size.
pub const FRAME_HEAD_BYTES_MAX: u32 = (64 << 10) - 1;

/// Largest frame body: one block.
pub const FRAME_BODY_BYTES_MAX: u32 = BLOCK_BYTES_MAX;

/// CIDs per block-presence request. At 36 bytes each, they fit in a frame head.
pub const HAS_CIDS_MAX: usize = 1024;
const _: () = assert!(HAS_CIDS_MAX * 40 <= FRAME_HEAD_BYTES_MAX as usize);

/// Request and expected response bytes in flight from one peer to another, per traffic class. This
/// sustains 1 GB/s at a 16 ms round trip and bounds the memory a hostile peer can hold.
pub const CREDIT_BYTES: u32 = 16 << 20;
const _: () = assert!(CREDIT_BYTES >= 2 * (FRAME_BODY_BYTES_MAX + FRAME_HEAD_BYTES_MAX));

/// Requests in flight from one peer to another, per traffic class. Each costs memory and a task,
/// which the byte limit does not account for.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 256;

/// Requests served concurrently across all peers, per traffic class that carries blocks. Most hold
/// a block, for up to 512 MiB of leaves. The peer or its link saturates before this limit, so a
/// rejected client loses nothing by trying another peer.
pub const REQUESTS_SERVED_MAX: usize = 512;
const _: () = assert!(REQUESTS_SERVED_MAX >= 2 * REQUESTS_IN_FLIGHT_MAX);

/// Frames queued for one peer, per traffic class. A longer queue would mask a slow peer.
pub const OUTBOX_FRAMES_MAX: usize = 16;

/// Received frames awaiting dispatch, per traffic class, across all peers.
pub const INBOX_FRAMES_MAX: usize = 32;

/// Addresses stored per peer.
pub const PEER_ADDRESSES_MAX: usize = 6;

/// Longest peer address.
pub const ADDRESS_BYTES_MAX: usize = 200;

/// Addresses in a join ticket: enough to reach one live peer, few enough to copy and paste.
pub const TICKET_ADDRESSES_MAX: usize = 8;

/// Entries per gossip message.
pub const GOSSIP_ENTRIES_MAX: usize = 40;
const _: () = assert!(
    GOSSIP_ENTRIES_MAX * (PEER_ADDRESSES_MAX * (ADDRESS_BYTES_MAX + 3) + 2 * NAME_BYTES_MAX + 100)
        <= FRAME_HEAD_BYTES_MAX as usize
);

/// Largest join request from a non-member: a ticket and the peer's description.
pub const JOIN_REQUEST_BYTES_MAX: usize = 16 << 10;

/// Largest join response: 100 bytes for each member of the largest cluster.
pub const JOIN_RESPONSE_BYTES_MAX: usize = 1 << 20;
const _: () = assert!(JOIN_RESPONSE_BYTES_MAX >= 100 * CLUSTER_PEERS_MAX);

/// Timeout for a non-member's request, including connection setup. The server keeps the request for
/// the same time.
pub const NON_MEMBER_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Owners listed per response. Callers only check for any owner or for their own, so a widely
/// shared block does not need a complete list.
pub const OWNERS_MAX: usize = 64;

/// Longest error message on the wire. The sender truncates longer ones.
pub const DETAIL_BYTES_MAX: usize = 512;

/// Owners in one `Referenced` request. They share the frame head with the CIDs.
pub const REFERENCED_OWNERS_MAX: usize = 1024;
const _: () =
    assert!(HAS_CIDS_MAX * 40 + REFERENCED_OWNERS_MAX * 20 <= FRAME_HEAD_BYTES_MAX as usize);
