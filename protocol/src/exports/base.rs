//! The public items of `protocol-base`. A hidden alias is the earlier name of a renamed item.

/// Classifies peer addresses, and chooses the ones that go into a join ticket.
pub mod address {
    pub use protocol_base::address::{for_ticket, is_public_ip, is_relayed};
}

/// Parses and formats byte sizes such as `500GB` and `1.5 TiB`.
pub mod byte_count {
    pub use protocol_base::byte_count::{format, parse};
}

/// CARv1 (content-addressable archive): a header that lists root CIDs, followed by blocks.
pub mod car {
    pub use protocol_base::car::{
        CarDecoder, CarError, CarInventory, CarItem, CarRoot, CarSummary, block_prefix, header,
        probe,
    };
}

/// Content identifiers (CIDs), which name a block by its hash.
pub mod cid {
    pub use protocol_base::cid::{Cid, CidError, Codec, VersionedCid};
}

/// Compresses blocks for storage with zstd.
pub mod compression {
    pub use protocol_base::compression::{compress, decompress, looks_compressible};
}

/// UnixFS DAGs: how files and directories become blocks, and which blocks a read needs.
pub mod dag {
    pub use protocol_base::dag::{
        Audit, AuditError, AuditResult, AuditStep, Block, BlockPaths, BlockRequest, ByteRange,
        Chunker, Content, DagError, FileBuilder, Leaf, LeafStep, Leaves, Reader, Root, Selection,
        Splitter, Traversal, child_blocks,
    };
    #[doc(hidden)]
    pub use protocol_base::dag::{
        AuditResult as Audited, BlockPaths as Ways, BlockRequest as Wanted,
    };

    /// Builds, lists and searches UnixFS directories.
    pub mod directory {
        pub use protocol_base::dag::directory::{
            DirNode, Entry, Listing, Lookup, LookupStep, build, parse_node,
        };
    }

    /// The dag-pb codec, which encodes a node as links and data.
    pub mod pb {
        pub use protocol_base::dag::pb::{Link, Node, versioned_links};
    }

    /// UnixFS symlink nodes: one dag-pb block that holds the link's target.
    pub mod symlink {
        pub use protocol_base::dag::symlink::{build, target};
    }
}

/// Parses and formats durations such as `90s` and `10 minutes`.
pub mod duration {
    pub use protocol_base::duration::{format, parse};
}

/// Erasure coding: storage classes, the fragment format and the rules for where a class fits.
pub mod erasure {
    pub use protocol_base::erasure::{
        Coding, Fragment, InvalidClass, Layout, Point, StorageClass, Tolerance, UnmetClass,
        decodings,
    };
}

/// The error type that peers, clients and protocols share.
pub mod error {
    pub use protocol_base::error::{Fault, Kind};
}

/// Deliberate bugs, used to prove that the tests and the simulator detect real ones.
pub mod fault_injection {
    pub use protocol_base::fault_injection::{Bug, Bugs, InjectionGuard, inject};
}

/// The versioned binary encoding for values on disk and between peers: one version byte, then postcard.
pub mod format {
    pub use protocol_base::format::{Blob, FORMAT_VERSION, FormatError, decode, encode};
}

/// The fixed-size identifiers of peers, clusters and block owners.
pub mod id {
    pub use protocol_base::id::{ClusterId, IdError, OwnerId, PeerId};
}

/// The key and value formats of a peer's block index.
pub mod index {
    pub use protocol_base::index::{
        BlockEntry, BlockLocation, COMPLETE_KEY, LOST_KEYS, OWNERS, REFERENCES, SAVED_BYTES_KEY,
        SCRUB_KEY, SEGMENT_KEYS, Segment, TOTALS_KEY, Totals, WEIGHT_KEY, block_in, block_key,
        decode_number, encode_number, footprint, key_after, offset_in, owned_by,
        owner_before_block, owner_in, range_of, record_key, records_of, reference_in,
        reference_keys, references_from, references_of, references_within, root_keys, rooted_by,
        roots_of, segment_in, segment_key, small_checksum, verified_checksum, verified_record,
    };
    #[doc(hidden)]
    pub use protocol_base::index::{BlockLocation as Place, key_after as behind};
}

/// The join ticket, and the request and response with which a peer joins a cluster.
pub mod invite {
    pub use protocol_base::invite::{
        JOIN_ENCRYPTED, JoinOptions, JoinRequest, Ticket, TicketError, WELCOME_PEERS_MAX, Welcome,
        decode_answer, encode_answer, secret_hash,
    };
}

/// Limits that peers must agree on or that bound a peer's resources, grouped by subsystem.
pub mod limits {
    pub use protocol_base::limits::{
        ADDRESS_BYTES_MAX, ANSWER_BYTES_MAX, AUDIT_DEPTH_MAX, AUDIT_LEAVES_REMEMBERED,
        AUDIT_LINKS_MAX, AUDIT_LOG_ENTRIES, AUDIT_NODES_AHEAD, AUDIT_NODES_MAX, BLOCK_BYTES_MAX,
        BLOCK_PATH_LENGTH_MAX, BLOCK_PATHS_MAX, BLOCK_REQUEST_TIMEOUT, BUCKET_GROUPS_MAX,
        BUCKET_NAME_BYTES_MAX, BUCKET_NAME_BYTES_MIN, BUCKET_SCAN_STEP, BUCKET_SHARES_MAX,
        BUCKETS_MAX, BUSY_PAUSE, BUSY_RETRIES_MAX, CACHE_BYTES, CANDIDATES_MAX, CAR_BLOCKS_MAX,
        CAR_HEADER_BYTES_MAX, CAR_LINKS_MAX, CATALOG_ASK_PAUSE, CATALOG_BAN, CATALOG_CHANGE_PAUSE,
        CATALOG_CHANGES_FREE, CATALOG_CLOCK_SKEW_MAX, CATALOG_CONTACTS_MAX, CATALOG_ENTRIES_MAX,
        CATALOG_ENTRY_BYTES_MAX, CATALOG_EXPIRY, CATALOG_FAULTS_MAX, CATALOG_FORWARD_INTERVAL,
        CATALOG_GROWTH, CATALOG_HEAD_BYTES_MAX, CATALOG_HEAD_PAUSE, CATALOG_KEPT,
        CATALOG_NEW_BURST, CATALOG_NEW_FORWARD_INTERVAL, CATALOG_NEW_PAUSE,
        CATALOG_PULL_PENALTIES_MAX, CATALOG_PULL_PENALTY, CATALOG_QUOTA, CATALOG_REFRESH,
        CATALOG_REFRESH_MAX, CATALOG_RESIDENCY_MIN, CATALOG_RETRY, CATALOG_RETRY_HEARD,
        CATALOG_RETRY_MAX, CATALOG_RUNS_MAX, CATALOG_RUNS_OF_ONE, CATALOG_SLOW, CATALOG_SLOW_ENTRY,
        CATALOG_TAGS_BYTES_MAX, CATALOG_TRIAL, CATALOG_TRIAL_SHARE, CATALOG_TYPE_BYTES_MAX,
        CATALOG_UNPROVEN_MAX, CATALOG_UNUSED_MAX, CATALOGS_QUOTA, CDC_BYTES_AVERAGE, CDC_BYTES_MAX,
        CDC_BYTES_MIN, CHUNK_BYTES, CLASS_SCAN_STEP, CLOCK_TICK_MS, CLUSTER_PEERS_MAX,
        CODED_BYTES_MIN, CODINGS_MAX, COMMAND_BYTES_MAX, CONTENT_SOURCES_MAX,
        CONTENT_TYPE_BYTES_MAX, CREDIT_BYTES, DAG_DEPTH_MAX, DETAIL_BYTES_MAX, DIRECTORY_BYTES_MAX,
        DISK_GROUP_BYTES_MAX, DISK_LANE_CALLS_MAX, DISK_METADATA_READ_THREADS, DISK_READ_THREADS,
        DISK_RESERVE_BYTES_MAX, DISK_RESERVE_BYTES_MIN, DISK_VIEWS_MAX, DOWNLOAD_BLOCKS_MAX,
        DOWNLOAD_WINDOW_BYTES, DROP_BYTES_DEFAULT, DROP_FILES_DEFAULT, DROP_FILES_MAX,
        DROP_NAME_BYTES_MAX, DROP_PREFIX_BYTES_MAX, FRAGMENT_BYTES_MIN, FRAME_BODY_BYTES_MAX,
        FRAME_HEAD_BYTES_MAX, FRAME_HEADER_BYTES, FULL_SCAN_INTERVAL, GATEWAY_INDEX_BLOCKS_MAX,
        GATEWAY_INDEX_ROOTS_MAX, GATEWAY_LINKS_MAX, GC_PENDING_MAX, GOSSIP_ENTRIES_MAX,
        GRACE_MS_MAX, GRANTS_MAX, GROUP_MEMBERS_MAX, GROUPS_MAX, GUEST_RATE, HAMT_FANOUT,
        HAMT_FANOUT_MAX, HAS_CIDS_MAX, HEAD_BUDGET_BYTES, HEAD_COST_BYTES,
        HEADS_COMPARED_BYTES_MAX, HEADS_PER_RESPONSE_MAX, HEDGE_AFTER_MAX, HEDGE_AFTER_MIN,
        HEDGE_PRICE, HEDGES_SAVED_MAX, HISTORY_FORWARDS_MAX, HISTORY_MS_MIN, HOLDER_ROUND_PAUSE,
        HOLDER_ROUNDS_MAX, INBOX_FRAMES_MAX, INVENTORY_GROUPS, INVENTORY_GROUPS_ASKED_MAX,
        INVENTORY_MESSAGE_BYTES_MAX, INVENTORY_PARTITIONS_MAX, INVENTORY_ROWS_MAX,
        INVITATION_TTL_MS, JOB_BYTES_MAX, JOB_MOVES_BYTES_MAX, JOB_PAYLOAD_BYTES_MAX,
        JOB_ROW_BYTES_MAX, JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX, KEEP_DELETED_MS_MAX,
        KEEP_DELETED_MS_MIN, KEEP_VERSIONS_MAX, KEY_BYTES_MAX, LABEL_BYTES_MAX, LATE_COPY_GRACE,
        LATE_REPLICA_WAIT_MIN, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN, LEASES_MAX, LIST_ROWS_MAX,
        LOCK_NAME_BYTES_MAX, LOCK_WAITERS_MAX, LOGIN_TTL_MS_MAX, MATCH_TAGS_MAX,
        MEMBER_SESSIONS_MAX, META_EFFECTS_MAX, META_ENTRIES_MAX, META_MARKS_MAX, META_PAGE_BYTES,
        META_PROPOSALS_MAX, MIXED_UPLOADS_MAX, MOVE_VERSIONS_MAX, NAME_BYTES_MAX, NODE_AHEAD_BYTES,
        NODE_LINKS_MAX, NODES_AHEAD_MAX, NON_MEMBER_REQUEST_TIMEOUT, OUTBOX_FRAMES_MAX,
        OVERLAY_ENTRIES_BYTES_MAX, OVERLAY_IDS_MAX, OVERLAY_REQUEST_BYTES_MAX,
        OVERLAY_RESPONSE_BYTES_MAX, OWNERS_MAX, PACE_HALF_LIFE, PACE_HOLDERS_MAX, PARTITIONS,
        PASSWORD_BYTES_MAX, PASSWORD_CHARS_MIN, PEER_ADDRESSES_MAX, POLICY_BYTES_MAX,
        POLICY_HEADER_BYTES_MAX, PROVIDE_EVERY, PROVIDE_PAUSE, PROVIDER_KEPT,
        PROVIDER_LOOKUP_TIMEOUT, PROVIDER_RECORDS_MAX, PROVIDER_RECORDS_OF_NAME_MAX,
        PROVIDER_RECORDS_OF_PEER_MAX, PROVIDER_SEARCHES_MAX, PROVIDERS_OF_ROOT, PROVIDING_MAX,
        PURGE_ENTRIES_MAX, PURGE_STEP, PUT_ATTEMPTS_MAX, PUT_RETRY_PAUSE, READ_LINKS_AHEAD_MAX,
        READ_LINKS_MAX, RECONCILE_ANSWER_BYTES_MAX, RECONCILE_ROUNDS_MAX, REFERENCED_OWNERS_MAX,
        REMOTE_SEARCH_TIMEOUT, REPAIR_ABSENT_MAX, REPAIR_AWAY, REPAIR_BATCH_BLOCKS_MAX,
        REPAIR_BATCH_BYTES_MAX, REPAIR_CONFIRMED_FOR, REPAIR_CONFIRMED_MAX, REPAIR_INTERVAL,
        REPAIR_RATE, REPAIR_ROWS_MAX, REPAIR_SETTLE, REPAIR_SMALL_BLOCK_BYTES, REPAIR_SURVEYED_MAX,
        REPAIRS_IN_FLIGHT_MAX, REPLICAS_MAX, REQUESTS_IN_FLIGHT_MAX, REQUESTS_REMEMBERED,
        REQUESTS_SERVED_MAX, ROUTE_TOP_HITS, S3_BUFFER_BYTES_MAX, S3_FORM_FIELDS_BYTES_MAX,
        S3_HEADERS_BYTES_MAX, S3_PART_BYTES_MIN, S3_PARTS_MAX, S3_PUT_BYTES_MAX, S3_RULES_MAX,
        S3_UPLOAD_IDLE_MS, S3_UPLOADS_MAX, S3_XML_BYTES_MAX, S3_XML_DEPTH_MAX, SCAN_ROWS,
        SCRUB_PASS, SEARCH_BACKLOG_MAX, SEARCH_CLAUSES_MAX, SEARCH_CLUSTERS_MAX, SEARCH_DEPTH_MAX,
        SEARCH_HIGHLIGHTS_MAX, SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX, SESSION_PURGE_STEP,
        SHARE_MEMORY_MS, SHARE_PURGE_STEP, SHARE_TTL_MS_MAX, STORE_DROP_ROWS_MAX, STORE_DROP_STEP,
        STORE_FALSE_RECORDS_MAX, STORE_FILES_OPEN_MAX, STORE_GROUP_BYTES_MAX, STORE_OWNERS_MAX,
        STORE_QUEUE_BYTES_MAX, STORE_QUEUE_COMMANDS_MAX, STORE_RECLAIM_STEP_BYTES,
        STORE_RELEASE_STEP, STORE_STALL_MAX, STORE_STEP_RECORDS, SUMMARIES_BYTES_MAX,
        SUMMARY_BYTES_MAX, SUMMARY_CROWDED_PAUSE, SUMMARY_NAMES_MAX, SUMMARY_PART_BYTES,
        SUMMARY_PAUSE, SUMMARY_RATE_BYTES, SUMMARY_WORD_BYTES_MAX, SUMMARY_WORDS_MAX,
        SUPPORTED_PEERS_MAX, TAG_NAME_BYTES_MAX, TAG_VALUE_BYTES_MAX, TAGS_MAX,
        TICKET_ADDRESSES_MAX, TICKET_MEMORY_MS, TICKETS_MAX, TOKEN_TTL_MS_MAX, TOPOLOGIES_KEPT,
        TOPOLOGY_CHANGES_MAX, TRANSFER_BYTES_MAX, TRANSFER_LATE_BYTES_MAX, TRANSFERS_LATE_MAX,
        TRANSFERS_MAX, TRASH_SCAN_KEYS, TRAVERSAL_AHEAD_BLOCKS, TRAVERSAL_PARKED_BYTES_MAX,
        TRAVERSAL_SEEN_MAX, TRIM_VERSIONS_STEP, UNREAD_MAX, UPLOAD_BLOCKS_MAX,
        UPLOAD_RECENT_BLOCKS_MAX, UPLOAD_WINDOW_BYTES, USAGE_COUNT_STEP, USER_GROUPS_MAX,
        USER_METADATA_BYTES_MAX, USER_NAME_BYTES_MAX, USER_SESSIONS_MAX, USER_SHARES_MAX,
        USER_TOKENS_MAX, USERS_MAX, VOTER_AWAY, VOTER_LAG_MAX, WORK_ATTEMPTS_FOUND_MAX,
        WORK_ATTEMPTS_MAX, WORK_BUSY_PAUSE, WORK_DEAD_MAX, WORK_GRANT_JOBS_MAX, WORK_HINT,
        WORK_HOLDER_BYTES, WORK_JOBS_MAX, WORK_LEASE, WORK_LENT_BYTES, WORK_MESSAGE_SPARE,
        WORK_NUMBERS_RESERVED, WORK_REASON_BYTES_MAX, WORK_REPORT_JOBS_MAX, WORK_REQUESTS_MAX,
        WORK_RETRY_PAUSE, WORK_RETRY_PAUSE_MAX, WORK_SEEK_PEERS_MAX, WORK_SLOTS_MAX,
        WORK_STOLEN_MAX, WORK_WAIT, WORK_WAITER_GRANTS_MAX, WORK_WAITER_LINGER, WORK_WAITERS_MAX,
    };
    #[doc(hidden)]
    pub use protocol_base::limits::{
        BLOCK_PATH_LENGTH_MAX as WAY_BLOCKS_MAX, BLOCK_PATHS_MAX as WAYS_MAX,
        CATALOG_BAN as CATALOG_CUT_OFF, CATALOG_CLOCK_SKEW_MAX as CATALOG_CLOCKS_APART,
        CATALOG_FORWARD_INTERVAL as CATALOG_TELL_PAUSE,
        CATALOG_NEW_FORWARD_INTERVAL as CATALOG_NEW_TOLD_PAUSE,
        CATALOG_PULL_PENALTIES_MAX as CATALOG_WAITS_MAX, CATALOG_PULL_PENALTY as CATALOG_NEW_WAITS,
        CATALOG_RESIDENCY_MIN as CATALOG_PLACE_KEPT,
        HEADS_PER_RESPONSE_MAX as CATALOG_CLUSTERS_TOLD_MAX,
        JOIN_REQUEST_BYTES_MAX as GUEST_QUESTION_BYTES_MAX,
        JOIN_RESPONSE_BYTES_MAX as GUEST_ANSWER_BYTES_MAX,
        NON_MEMBER_REQUEST_TIMEOUT as GUEST_PATIENCE,
        OVERLAY_REQUEST_BYTES_MAX as OVERLAY_QUESTION_BYTES_MAX,
        OVERLAY_RESPONSE_BYTES_MAX as OVERLAY_ANSWER_BYTES_MAX,
        PROVIDER_LOOKUP_TIMEOUT as PROVIDER_PATIENCE, REMOTE_SEARCH_TIMEOUT as ROUTE_PATIENCE,
        REPAIRS_IN_FLIGHT_MAX as REPAIRS_UNDER_WAY_MAX, ROUTE_TOP_HITS as ROUTE_PLACES,
        SEARCH_HIGHLIGHTS_MAX as SEARCH_MARKS_MAX, WORK_REQUESTS_MAX as WORK_ASKS_MAX,
        WORK_STOLEN_MAX as WORK_TAKEN_MAX, WORK_WAITER_GRANTS_MAX as WORK_ANSWERS_MAX,
        WORK_WAITER_LINGER as WORK_FADE,
    };
}

/// Classifies the end of a RocksDB write-ahead log as a torn write or corruption.
pub mod log_end {
    pub use protocol_base::log_end::{
        LogEnd, WalPosition, log_end, log_end_after_sync, valid_length,
    };
}

/// A gossip-based failure detector and peer table.
pub mod membership {
    pub use protocol_base::membership::{
        Config, Input, Liveness, MemberFacts, Membership, Output, PeerInfo,
    };
}

/// Slows a long background scan down, so that it leaves most of the CPU and disk to clients.
pub mod pacing {
    pub use protocol_base::pacing::ScanPacer;
}

/// Maps blocks to the peers that should hold them.
pub mod placement {
    pub use protocol_base::placement::{Move, Movement, Partition, Placement, moved};
}

/// The seeded pseudo-random generator behind every random choice in Shoal.
pub mod prng {
    pub use protocol_base::prng::Prng;
}

/// The record format in which segment files store blocks.
pub mod record {
    pub use protocol_base::record::{
        RECORD_HEADER_BYTES, RECORD_MAGIC, RECORD_VERSION, RecordError, RecordHeader,
        SEALED_HEADER_BYTES, StoredHeader, checksum, codec_byte, codec_of,
    };
}

/// Encryption at rest: the formats of a peer's data key, records, database values and backups.
pub mod sealing {
    pub use protocol_base::sealing::{
        BACKUP_MAGIC, BackupDecryptor, BackupEncryptor, Cipher, DataKey, DecryptError, KeyError,
        SALT_BYTES, SEAL_BYTES, Seal, Secret,
    };
}

/// Monotonic and wall-clock timestamps as plain values.
pub mod time {
    pub use protocol_base::time::{Instant, WallTime};
}

/// The cluster's timeout preset, and deadlines that grow with the size of a transfer.
pub mod timeouts {
    pub use protocol_base::timeouts::{
        LAN_ROUND_TRIP_MAX, QUEUED_REQUEST_TIMEOUT, TimeoutPreset, UnknownPreset, transfer_time,
    };
}

/// The committed list of a cluster's peers, zones and capacities, from which placement is computed.
pub mod topology {
    pub use protocol_base::topology::{Epoch, ReplicaCount, Topology, TopologyPeer, Weight, Zone};
}

/// The wire protocol between cluster members: frames, messages and traffic classes.
pub mod wire {
    pub use protocol_base::wire::{
        BlockOutcome, Class, Frame, FrameError, FrameHeader, GossipEntry, GossipState, Message,
        Notice, OwnedBlock, Reply, Request, VERSION, WireError, is_address, protocol_name,
    };
}
