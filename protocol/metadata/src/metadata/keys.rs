//! The key layout of the metadata tables.
//!
//! A key is one byte for the table, followed by its parts. Numbers are big-endian, and a string
//! ends with NUL if another part follows. Names cannot contain NUL, so a table's keys sort by their
//! parts.

use protocol_base::topology::Epoch;
use protocol_base::{Cid, OwnerId, PeerId, WallTime};

use super::lease::LeaseId;
use super::name::{BucketName, LockName, ObjectKey, UserName};
use super::value::Due;

/// The audit log keeps each class separately, so that users cannot push out what administrators did.
#[derive(Clone, Copy, Debug)]
pub(super) enum AuditClass {
    Admin = 0,
    User = 1,
}

/// Settings of the cluster.
pub(super) const SETTINGS: &[u8] = b"c";
/// The counts of resources that have a limit.
pub(super) const TOTALS: &[u8] = b"n";
/// Epoch of the current topology.
pub(super) const EPOCH: &[u8] = b"E";

/// The key that the cluster signs its catalog with.
pub(super) const CATALOG_KEY: &[u8] = b"K";
/// The catalog's epoch, sequence number and size.
pub(super) const CATALOG: &[u8] = b"C";

/// The feature level, absent at level 1.
pub(super) const LEVEL: &[u8] = b"L";
/// Present while garbage collection is paused.
pub(super) const GC_PAUSED: &[u8] = b"G";
/// The most recent disaster recovery.
pub(super) const RECOVERY: &[u8] = b"H";
/// The timeout preset, absent until it is first set.
pub(super) const TIMEOUTS: &[u8] = b"N";

/// Present while every member must encrypt.
pub(super) const ENCRYPTION_REQUIRED: &[u8] = &[table::ENCRYPTION];

/// Present if a member encrypts.
pub(super) fn encrypts(raft_id: u64) -> Vec<u8> {
    Key::of(table::ENCRYPTION).number(raft_id).end()
}

/// The base URL of links, absent unless it is set.
pub(super) const CLUSTER_URL: &[u8] = &[table::OPTION, 0];
/// Present while uploads may continue with one copy.
pub(super) const DEGRADED_WRITES: &[u8] = &[table::OPTION, 1];
/// The cluster's certificate authority.
pub(super) const AUTHORITY: &[u8] = &[table::OPTION, 2];
/// The peers that hold the only copy of a degraded write.
pub(super) const SINGLE_COPIES: &[u8] = &[table::OPTION, 4];
/// Present while uploads do not wait for a slow zone.
pub(super) const SKIP_SLOW_ZONES: &[u8] = &[table::OPTION, 5];
/// The audience of published content, absent until it is first set.
pub(super) const AUDIENCE: &[u8] = &[table::OPTION, 6];
/// Present while users can list each other.
pub(super) const LIST_PEOPLE: &[u8] = &[table::OPTION, 7];
/// A flag from feature level 8: no alert or webhook is sent. A recovery sets it.
pub(super) const HOLD_DELIVERIES: &[u8] = &[table::OPTION, 21];
/// A flag from feature level 8: nothing can be published, because nobody has chosen the audience.
pub(super) const AUDIENCE_PENDING: &[u8] = &[table::OPTION, 20];

/// The prefix of the members' records of attendance.
pub(super) const ATTENDANCE: &[u8] = &[table::OPTION, 32];

pub(super) fn attendance(peer: PeerId) -> Vec<u8> {
    [ATTENDANCE, peer.public_key()].concat()
}

/// The part-time peers of a topology, absent if it has none.
pub(super) fn part_time_peers(epoch: Epoch) -> Vec<u8> {
    Key::of(table::OPTION).bytes(&[33]).number(epoch.0).end()
}

/// The certificates with which earlier roots vouch for their successors.
pub(super) const CROSS_CERTIFICATES: &[u8] = &[table::OPTION, 16];
/// The prefix of the ACME keys that await revocation.
pub(super) const RETIRED_ACME: &[u8] = &[table::OPTION, 17];

/// The ACME keys that a root's revision retired, newest first.
pub(super) fn retired_acme(revision: u64, domain: &str) -> Vec<u8> {
    Key::of(table::OPTION).bytes(&RETIRED_ACME[1..]).number(!revision).text(domain).end()
}

/// The delay that a domain's ACME server has asked for.
pub(super) fn acme_pause(domain: &str) -> Vec<u8> {
    Key::of(table::OPTION).bytes(&[18]).text(domain).end()
}

/// The ACME record of a domain.
pub(super) fn acme(domain: &str) -> Vec<u8> {
    Key::of(table::OPTION).bytes(&[3]).text(domain).end()
}

/// The first byte of each table's keys.
pub(super) mod table {
    pub(crate) const BUCKET: u8 = b'b';
    pub(crate) const OBJECT: u8 = b'o';
    pub(crate) const VERSION: u8 = b'v';
    pub(crate) const OWNED: u8 = b'w';
    pub(crate) const PUBLIC: u8 = b'f';
    pub(crate) const PUBLIC_ROOT: u8 = b'F';
    pub(crate) const PUBLIC_BUCKET: u8 = b'h';
    pub(crate) const BUCKET_SCAN: u8 = b'1';
    pub(crate) const CLOCK: u8 = b'@';
    pub(crate) const MANIFEST: u8 = b'#';
    pub(crate) const UPLOAD: u8 = b'p';
    pub(crate) const TOMBSTONE: u8 = b'z';
    pub(crate) const PIN: u8 = b'k';
    pub(crate) const DUE: u8 = b'd';
    pub(crate) const DUE_AT: u8 = b'D';
    pub(crate) const USER: u8 = b'u';
    pub(crate) const USER_CREATED: u8 = b'g';
    pub(crate) const TOKEN: u8 = b't';
    pub(crate) const TOKEN_ID: u8 = b'T';
    pub(crate) const USER_TOKEN: u8 = b'U';
    pub(crate) const LEASE: u8 = b'l';
    pub(crate) const SESSION: u8 = b's';
    pub(crate) const MEMBER_SESSIONS: u8 = b'S';
    pub(crate) const LOCK: u8 = b'x';
    pub(crate) const WAITER: u8 = b'y';
    pub(crate) const WAITER_OF: u8 = b'Y';
    pub(crate) const MEMBER: u8 = b'm';
    pub(crate) const MEMBER_PEER: u8 = b'M';
    pub(crate) const REMOVED: u8 = b'R';
    pub(crate) const TICKET: u8 = b'i';
    pub(crate) const TICKET_ID: u8 = b'I';
    pub(crate) const TOPOLOGY: u8 = b'e';
    pub(crate) const S3_BUCKET: u8 = b'B';
    pub(crate) const ATTRIBUTES: u8 = b'O';
    pub(crate) const VERSION_ALIAS: u8 = b'V';
    pub(crate) const MULTIPART: u8 = b'W';
    pub(crate) const PART: u8 = b'Z';
    pub(crate) const REQUEST: u8 = b'q';
    pub(crate) const REQUEST_SLOT: u8 = b'Q';
    pub(crate) const ACCOUNT: u8 = b'r';
    pub(crate) const ACCOUNT_PIN: u8 = b'P';
    pub(crate) const GRANT: u8 = b'a';
    pub(crate) const USER_GRANT: u8 = b'A';
    pub(crate) const TOKEN_EXPIRY: u8 = b'X';
    pub(crate) const AUDIT: u8 = b'j';
    pub(crate) const AUDIT_RING: u8 = b'J';
    pub(crate) const S3_KEY: u8 = b'3';
    pub(crate) const QUOTA: u8 = b'8';
    pub(crate) const CLASS: u8 = b'%';
    pub(crate) const SHARE: u8 = b'~';
    pub(crate) const FILE: u8 = b'*';
    pub(crate) const ENCRYPTION: u8 = b'&';
    pub(crate) const IDENTITY: u8 = b'$';
    pub(crate) const TRASH: u8 = b'^';
    pub(crate) const NOTIFICATION: u8 = b'!';
    pub(crate) const OPTION: u8 = b'+';
    pub(crate) const PATH_GRANT: u8 = b'=';
    pub(crate) const HOME: u8 = b'(';
    pub(crate) const FRIEND: u8 = b')';
    pub(crate) const FOLLOW: u8 = b'>';
    pub(crate) const FOLDER_OPERATION: u8 = b'[';
    pub(crate) const PUBLIC_FOLDER: u8 = b'/';
}

/// Room for most keys, so that adding their parts does not reallocate.
const TYPICAL_KEY_BYTES: usize = 64;

/// Builds one key, part by part.
pub(super) struct Key(Vec<u8>);

impl Key {
    pub(super) fn of(table: u8) -> Self {
        let mut key = Vec::with_capacity(TYPICAL_KEY_BYTES);
        key.push(table);
        Self(key)
    }

    pub(super) fn bytes(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(super) fn number(self, number: u64) -> Self {
        self.bytes(&number.to_be_bytes())
    }

    /// Appends a string without a terminator, for the last part of a key or prefix.
    pub(super) fn text(self, text: &str) -> Self {
        self.bytes(text.as_bytes())
    }

    /// Appends a string and its NUL terminator.
    pub(super) fn terminated(self, text: &str) -> Self {
        self.text(text).bytes(&[0])
    }

    pub(super) fn end(self) -> Vec<u8> {
        self.0
    }
}

/// Returns the exclusive upper bound of the keys that start with `prefix`. The prefix must contain
/// a byte other than 0xFF.
pub(super) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut bound = prefix.to_vec();
    while let Some(last) = bound.pop() {
        if last < u8::MAX {
            bound.push(last + 1);
            break;
        }
    }
    bound
}

/// Returns the smallest key greater than `key`.
pub(super) fn next(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}

pub(super) fn bucket(name: &BucketName) -> Vec<u8> {
    Key::of(table::BUCKET).text(name.as_str()).end()
}

pub(super) fn object(bucket: &BucketName, key: &ObjectKey) -> Vec<u8> {
    objects(bucket).text(key.as_str()).end()
}

/// Current objects of a bucket.
pub(super) fn objects(bucket: &BucketName) -> Key {
    Key::of(table::OBJECT).terminated(bucket.as_str())
}

/// Versions of an object, newest first.
pub(super) fn versions(bucket: &BucketName, key: &ObjectKey) -> Vec<u8> {
    Key::of(table::VERSION).terminated(bucket.as_str()).terminated(key.as_str()).end()
}

pub(super) fn version(bucket: &BucketName, key: &ObjectKey, version: u64) -> Vec<u8> {
    Key(versions(bucket, key)).number(!version).end()
}

/// Current objects of a user.
pub(super) fn owned_by(user: &UserName) -> Key {
    Key::of(table::OWNED).terminated(user.as_str())
}

pub(super) fn owned(user: &UserName, bucket: &BucketName, key: &ObjectKey) -> Vec<u8> {
    owned_by(user).terminated(bucket.as_str()).text(key.as_str()).end()
}

/// The catalog row of a public object, keyed by its current version.
pub(super) fn public(version: u64) -> Vec<u8> {
    Key::of(table::PUBLIC).number(version).end()
}

/// The prefix of the rows that make a root public. Objects are keyed by their current version. Pins
/// are keyed by version 0, which no object has, and then by user.
pub(super) fn public_roots(root: &Cid) -> Key {
    Key::of(table::PUBLIC_ROOT).bytes(&root.to_bytes())
}

pub(super) fn public_root(root: &Cid, version: u64) -> Vec<u8> {
    public_roots(root).number(version).end()
}

pub(super) fn public_pin(root: &Cid, user: &UserName) -> Vec<u8> {
    public_roots(root).number(0).text(user.as_str()).end()
}

/// The objects with this root that a bucket lists because it or their folder is public. They sort
/// after all other rows of the root, grouped by bucket, so that a reader can skip a bucket with one
/// seek.
pub(super) fn bucket_roots(root: &Cid, bucket: &BucketName) -> Key {
    public_roots(root).number(u64::MAX).terminated(bucket.as_str())
}

pub(super) fn bucket_root(root: &Cid, bucket: &BucketName, version: u64) -> Vec<u8> {
    bucket_roots(root, bucket).number(version).end()
}

/// Present while a bucket is public.
pub(super) fn public_bucket(bucket: &BucketName) -> Vec<u8> {
    Key::of(table::PUBLIC_BUCKET).text(bucket.as_str()).end()
}

/// Present until a bucket's catalog rows match its visibility.
pub(super) fn bucket_scan(bucket: &BucketName) -> Vec<u8> {
    Key::of(table::BUCKET_SCAN).text(bucket.as_str()).end()
}

/// The number of a bucket's published folders, absent at zero.
pub(super) fn public_folder_count(bucket: &BucketName) -> Vec<u8> {
    Key::of(table::PUBLIC_FOLDER).bytes(&[0]).text(bucket.as_str()).end()
}

/// Present while a folder is published. It is also the prefix of the keys of the folders below it.
pub(super) fn public_folder(bucket: &BucketName, prefix: &str) -> Vec<u8> {
    Key::of(table::PUBLIC_FOLDER).bytes(&[1]).terminated(bucket.as_str()).text(prefix).end()
}

/// Present while a public version passes its publication on to the file's next save.
pub(super) fn lasting(version: u64) -> Vec<u8> {
    Key::of(table::PUBLIC_FOLDER).bytes(&[3]).number(version).end()
}

/// The prefix to which a bucket's scan is limited, absent if it covers the whole bucket.
pub(super) fn scan_prefix(bucket: &BucketName) -> Vec<u8> {
    Key::of(table::PUBLIC_FOLDER).bytes(&[2]).text(bucket.as_str()).end()
}

pub(super) fn upload(upload: OwnerId) -> Vec<u8> {
    Key::of(table::UPLOAD).bytes(upload.as_bytes()).end()
}

/// The part list of an upload that a multipart upload produced.
pub(super) fn manifest(upload: OwnerId) -> Vec<u8> {
    Key::of(table::MANIFEST).bytes(upload.as_bytes()).end()
}

/// The prefix of the tombstones of a session's dead uploads.
pub(super) fn tombstones_of(session: u64) -> Key {
    Key::of(table::TOMBSTONE).number(session)
}

pub(super) fn tombstone(upload: OwnerId) -> Vec<u8> {
    Key::of(table::TOMBSTONE).bytes(upload.as_bytes()).end()
}

/// Pins of one root.
pub(super) fn pins_of(root: &Cid) -> Key {
    Key::of(table::PIN).bytes(&root.to_bytes())
}

pub(super) fn pin(root: &Cid, user: &UserName) -> Vec<u8> {
    pins_of(root).text(user.as_str()).end()
}

fn due_part(key: Key, due: &Due) -> Vec<u8> {
    match due {
        Due::Upload(upload) => key.bytes(&[0]).bytes(upload.as_bytes()),
        Due::Object { bucket, key: object } => {
            key.bytes(&[1]).terminated(bucket.as_str()).text(object.as_str())
        }
        Due::Ticket(hash) => key.bytes(&[2]).bytes(hash),
        Due::Session(session) => key.bytes(&[3]).number(*session),
        Due::Multipart { id, .. } => key.bytes(&[4]).number(*id),
    }
    .end()
}

/// An entry of the due list, which is sorted by cluster time.
pub(super) fn due(at: WallTime, due: &Due) -> Vec<u8> {
    due_part(Key::of(table::DUE).number(at.as_unix_millis()), due)
}

/// The exclusive upper bound of the entries that are due by `now`.
pub(super) fn due_until(now: WallTime) -> Vec<u8> {
    prefix_end(&Key::of(table::DUE).number(now.as_unix_millis()).end())
}

/// The reverse index of the due list, whose value is the entry's time.
pub(super) fn due_at(due: &Due) -> Vec<u8> {
    due_part(Key::of(table::DUE_AT), due)
}

/// The prefix of the [`due_at`] rows of a bucket's deleted objects, which end in the object's key.
pub(super) fn deleted_objects(bucket: &BucketName) -> Vec<u8> {
    Key::of(table::DUE_AT).bytes(&[1]).terminated(bucket.as_str()).end()
}

/// The log index at which a user was created.
pub(super) fn user_created(name: &UserName) -> Vec<u8> {
    Key::of(table::USER_CREATED).text(name.as_str()).end()
}

pub(super) fn user(name: &UserName) -> Vec<u8> {
    Key::of(table::USER).text(name.as_str()).end()
}

pub(super) fn token(hash: &[u8; 32]) -> Vec<u8> {
    Key::of(table::TOKEN).bytes(hash).end()
}

pub(super) fn token_id(id: u64) -> Vec<u8> {
    Key::of(table::TOKEN_ID).number(id).end()
}

/// Tokens of one user.
pub(super) fn tokens_of(user: &UserName) -> Key {
    Key::of(table::USER_TOKEN).terminated(user.as_str())
}

pub(super) fn lease(id: &LeaseId) -> Vec<u8> {
    let key = Key::of(table::LEASE);
    match id {
        LeaseId::Session(session) => key.bytes(&[0]).number(*session),
        LeaseId::Upload(upload) => key.bytes(&[1]).bytes(upload.as_bytes()),
        LeaseId::LockHolder { name, fence } => {
            key.bytes(&[2]).terminated(name.as_str()).number(*fence)
        }
        LeaseId::LockWaiter { name, place } => {
            key.bytes(&[3]).terminated(name.as_str()).number(*place)
        }
    }
    .end()
}

/// The prefix of the leases of uploads.
pub(super) fn upload_leases() -> Vec<u8> {
    vec![table::LEASE, 1]
}

pub(super) fn session(session: u64) -> Vec<u8> {
    Key::of(table::SESSION).number(session).end()
}

pub(super) fn member_sessions(raft_id: u64) -> Vec<u8> {
    Key::of(table::MEMBER_SESSIONS).number(raft_id).end()
}

pub(super) fn lock(name: &LockName) -> Vec<u8> {
    Key::of(table::LOCK).text(name.as_str()).end()
}

/// The prefix of a lock's waiters, in queue order.
pub(super) fn waiters(name: &LockName) -> Key {
    Key::of(table::WAITER).terminated(name.as_str())
}

pub(super) fn waiter(name: &LockName, place: u64) -> Vec<u8> {
    waiters(name).number(place).end()
}

/// The reverse index of a lock's queue, whose value is the owner's `place`.
pub(super) fn waiter_of(name: &LockName, owner: &LockName) -> Vec<u8> {
    Key::of(table::WAITER_OF).terminated(name.as_str()).text(owner.as_str()).end()
}

pub(super) fn member(raft_id: u64) -> Vec<u8> {
    Key::of(table::MEMBER).number(raft_id).end()
}

pub(super) fn member_peer(peer: PeerId) -> Vec<u8> {
    Key::of(table::MEMBER_PEER).bytes(peer.public_key()).end()
}

pub(super) fn removed(raft_id: u64) -> Vec<u8> {
    Key::of(table::REMOVED).number(raft_id).end()
}

pub(super) fn ticket(hash: &[u8; 32]) -> Vec<u8> {
    Key::of(table::TICKET).bytes(hash).end()
}

pub(super) fn ticket_id(id: u64) -> Vec<u8> {
    Key::of(table::TICKET_ID).number(id).end()
}

pub(super) fn topology(epoch: Epoch) -> Vec<u8> {
    Key::of(table::TOPOLOGY).number(epoch.0).end()
}

pub(super) fn request(id: &[u8; 16]) -> Vec<u8> {
    Key::of(table::REQUEST).bytes(id).end()
}

pub(super) fn request_slot(slot: u64) -> Vec<u8> {
    Key::of(table::REQUEST_SLOT).number(slot).end()
}

pub(super) fn account(user: &UserName) -> Vec<u8> {
    Key::of(table::ACCOUNT).text(user.as_str()).end()
}

/// Pins of the user who was created at this log index.
pub(super) fn account_pins(since: u64) -> Key {
    Key::of(table::ACCOUNT_PIN).number(since)
}

pub(super) fn account_pin(since: u64, root: &Cid) -> Vec<u8> {
    account_pins(since).bytes(&root.to_bytes()).end()
}

pub(super) fn grants_on(bucket: &BucketName) -> Key {
    Key::of(table::GRANT).terminated(bucket.as_str())
}

pub(super) fn grant(bucket: &BucketName, user: &UserName) -> Vec<u8> {
    grants_on(bucket).text(user.as_str()).end()
}

pub(super) fn grants_of(user: &UserName) -> Key {
    Key::of(table::USER_GRANT).terminated(user.as_str())
}

pub(super) fn user_grant(user: &UserName, bucket: &BucketName) -> Vec<u8> {
    grants_of(user).text(bucket.as_str()).end()
}

pub(super) fn token_expiry(id: u64) -> Vec<u8> {
    Key::of(table::TOKEN_EXPIRY).number(id).end()
}

/// The credentials of the S3 key whose token has this id.
pub(super) fn s3_key(token: u64) -> Vec<u8> {
    Key::of(table::S3_KEY).number(token).end()
}

/// Audit entries of one class, newest first.
pub(super) fn audits(class: AuditClass) -> Key {
    Key::of(table::AUDIT).bytes(&[class as u8])
}

pub(super) fn audit(class: AuditClass, index: u64) -> Vec<u8> {
    audits(class).number(!index).end()
}

/// How many entries of a class were ever recorded.
pub(super) fn audit_count(class: AuditClass) -> Vec<u8> {
    Key::of(table::AUDIT_RING).bytes(&[class as u8]).end()
}

/// The log index of the entry that is dropped when this slot is reused.
pub(super) fn audit_slot(class: AuditClass, slot: u64) -> Vec<u8> {
    Key(audit_count(class)).number(slot).end()
}
