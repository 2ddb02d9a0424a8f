//! Records what the cluster acknowledged to clients, and collects property violations.
//!
//! The oracle is passive: clients and checks report to it, and it never queries a node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use protocol_base::dag::{Chunker, FileBuilder, Splitter};
use protocol_base::{Cid, Codec, Kind};

use super::history::{ObservedVersion, Operation, Request, Response};
use super::properties::log_consistency::Log;
use super::properties::{Property, Violation, linearizability};
use super::world::World;

/// Virtual nanoseconds after which later uploads have synced any data that an upload left unsynced.
const SYNC_WINDOW_NANOS: u64 = 2_000_000_000;

/// Pinned content whose upload was acknowledged.
#[derive(Clone, Debug)]
pub struct Object {
    /// Its root.
    pub cid: Cid,
    /// Its bytes.
    pub bytes: Bytes,
    /// The number of the machine that acknowledged it.
    pub gateway: usize,
}

/// The counters of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Acknowledged uploads, both objects and pins.
    pub acknowledged: u64,
    /// Object requests that got a definite response, including rejections.
    pub named: u64,
    /// Pins removed.
    pub deleted: u64,
    /// Failed uploads and object changes, by error kind. `None` means that there was no response.
    pub refused: BTreeMap<Option<Kind>, u64>,
    /// Completed downloads.
    pub delivered: u64,
    /// Failed downloads, by error kind. `None` means that there was no response.
    pub failed: BTreeMap<Option<Kind>, u64>,
    /// Faults injected, by name.
    pub faults: BTreeMap<&'static str, u64>,
}

impl Stats {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        fn add_all<K: Ord + Copy>(to: &mut BTreeMap<K, u64>, from: &BTreeMap<K, u64>) {
            for (key, count) in from {
                *to.entry(*key).or_default() += count;
            }
        }
        self.acknowledged += other.acknowledged;
        self.delivered += other.delivered;
        self.named += other.named;
        self.deleted += other.deleted;
        add_all(&mut self.refused, &other.refused);
        add_all(&mut self.failed, &other.failed);
        add_all(&mut self.faults, &other.faults);
    }
}

/// The record of a run's client requests and violations. Clones share it.
#[derive(Clone, Debug)]
pub struct Oracle {
    world: World,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    objects: Vec<Object>,
    violations: Vec<Violation>,
    stats: Stats,
    /// Deletions that are in progress or have an unknown outcome.
    deleting: BTreeMap<Cid, u64>,
    /// When the last deletion of each object ended, in virtual nanoseconds.
    deleted: BTreeMap<Cid, u64>,
    /// Object requests, in start order.
    history: Vec<Request>,
    /// Bytes that clients uploaded, or tried to.
    contents: BTreeMap<Cid, Bytes>,
    /// Acknowledged roots, with the start and end of each upload in virtual nanoseconds.
    uploads: Vec<(Cid, u64, u64)>,
    /// The times of power cuts on any machine, in virtual nanoseconds.
    power_failures: Vec<u64>,
    log: Log,
}

/// Identifies a request in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestNumber(usize);

impl Oracle {
    /// Creates an empty oracle.
    #[must_use]
    pub fn new(world: &World) -> Self {
        Self { world: world.clone(), shared: Arc::default() }
    }

    /// Records an acknowledged pin whose upload started at `began`, in virtual nanoseconds. Returns
    /// the number of acknowledgements so far.
    ///
    /// The content need not stay readable if a deletion of it overlapped the upload.
    pub fn acknowledged(&self, object: Object, began: u64) -> u64 {
        let Object { cid, gateway, .. } = object;
        self.world.record(format_args!("acknowledged {cid} by {gateway}"), &[]);
        let mut shared = self.shared.lock();
        let overlaps = shared.deleting.contains_key(&cid)
            || shared.deleted.get(&cid).is_some_and(|ended| *ended >= began);
        if !overlaps {
            shared.objects.push(object);
        }
        drop(shared);
        self.uploaded(cid, began)
    }

    /// Records an acknowledged upload that started at `began`. Returns the number of
    /// acknowledgements so far.
    pub fn uploaded(&self, root: Cid, began: u64) -> u64 {
        let now = self.world.clock().nanos();
        let mut shared = self.shared.lock();
        shared.uploads.push((root, began, now));
        shared.stats.acknowledged += 1;
        shared.stats.acknowledged
    }

    /// Records a power cut on any machine.
    pub fn power_failed(&self) {
        let now = self.world.clock().nanos();
        self.shared.lock().power_failures.push(now);
    }

    /// Returns whether a power cut happened during an upload of `root`, or soon enough afterwards
    /// to lose unsynced data.
    #[must_use]
    pub fn may_be_unsynced(&self, root: &Cid) -> bool {
        let shared = self.shared.lock();
        let mut uploads = shared.uploads.iter().filter(|(uploaded, _, _)| uploaded == root);
        uploads.any(|(_, began, ended)| {
            let soon = *began..=ended + SYNC_WINDOW_NANOS;
            shared.power_failures.iter().any(|at| soon.contains(at))
        })
    }

    /// Records the start of an object request.
    pub fn begin(&self, key: &str, operation: Operation) -> RequestNumber {
        let request = Request::begin(key.to_owned(), self.world.clock().nanos(), operation);
        let mut shared = self.shared.lock();
        shared.history.push(request);
        RequestNumber(shared.history.len() - 1)
    }

    /// Records a response. `Response::Nothing` leaves the request open, because it may still take
    /// effect.
    pub fn end(&self, RequestNumber(number): RequestNumber, response: Response) {
        let now = self.world.clock().nanos();
        self.world.record(format_args!("request {number} {response:?}"), &[]);
        let mut shared = self.shared.lock();
        if let Some(request) = shared.history.get_mut(number)
            && response != Response::Nothing
        {
            request.ended = now;
            request.told = response;
            shared.stats.named += 1;
        }
    }

    /// Returns the newest version of a key that any client observed.
    #[must_use]
    pub fn newest(&self, key: &str) -> Option<ObservedVersion> {
        let shared = self.shared.lock();
        let requests = shared.history.iter().filter(|request| request.key == key);
        let observed = requests.filter_map(|request| match request.told {
            Response::Written { now, .. } | Response::Found(Some(now)) => Some(now),
            Response::Nothing
            | Response::Refused(_)
            | Response::Deleted(_)
            | Response::Found(None) => None,
        });
        observed.max_by_key(|observed| observed.version)
    }

    /// Returns the content root of a version, if any client observed it.
    #[must_use]
    pub fn root_of(&self, key: &str, version: u64) -> Option<Cid> {
        let shared = self.shared.lock();
        let mut requests = shared.history.iter().filter(|request| request.key == key);
        requests.find_map(|request| match request.told {
            Response::Written { now, .. } | Response::Found(Some(now)) => {
                (now.version == version).then_some(now.root)
            }
            Response::Nothing
            | Response::Refused(_)
            | Response::Deleted(_)
            | Response::Found(None) => None,
        })
    }

    /// Returns the keys that clients used, sorted.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        let shared = self.shared.lock();
        let mut keys: Vec<_> = shared.history.iter().map(|request| request.key.clone()).collect();
        keys.sort();
        keys.dedup();
        keys
    }

    /// Checks the history of a key. `listed` holds its final versions, or `None` if the listing
    /// failed.
    pub fn check_key(&self, key: &str, listed: Option<&[u64]>) {
        let requests: Vec<Request> = {
            let shared = self.shared.lock();
            shared.history.iter().filter(|request| request.key == key).cloned().collect()
        };
        let mut violations = linearizability::check(&requests);
        violations.extend(
            listed
                .into_iter()
                .flat_map(|listed| linearizability::check_versions(&requests, listed)),
        );
        for detail in violations {
            self.record_violation(Property::Named, format!("name {key}: {detail}"));
        }
    }

    /// Remembers bytes that a client is about to upload, and returns their root.
    #[must_use]
    pub fn record_content(&self, bytes: &Bytes) -> Cid {
        let root = root_of(bytes);
        self.shared.lock().contents.insert(root, bytes.clone());
        root
    }

    /// Returns the bytes of a root, if a client uploaded them.
    #[must_use]
    pub fn content(&self, root: &Cid) -> Option<Bytes> {
        self.shared.lock().contents.get(root).cloned()
    }

    /// Records the entry that a peer applied at a log index, and checks it against other peers.
    pub fn applied(&self, index: u64, bytes: &[u8]) {
        let violations = self.shared.lock().log.applied(index, bytes);
        if let Some(detail) = violations {
            self.record_violation(Property::Agreed, detail);
        }
    }

    /// Counts a failed upload or object change.
    pub fn refused(&self, kind: Option<Kind>) {
        *self.shared.lock().stats.refused.entry(kind).or_default() += 1;
    }

    /// Records the start of a deletion. The content need not be readable from now on.
    pub fn deleting(&self, cid: Cid) {
        self.world.record(format_args!("deleting {cid}"), &[]);
        let mut shared = self.shared.lock();
        shared.objects.retain(|object| object.cid != cid);
        *shared.deleting.entry(cid).or_default() += 1;
    }

    /// Records that a deletion has definitely ended. Later uploads of the content must be readable
    /// again.
    pub fn deleted(&self, cid: Cid) {
        let now = self.world.clock().nanos();
        let mut shared = self.shared.lock();
        shared.deleted.insert(cid, now);
        shared.stats.deleted += 1;
        if let Some(count) = shared.deleting.get_mut(&cid) {
            *count -= 1;
            if *count == 0 {
                shared.deleting.remove(&cid);
            }
        }
    }

    /// Counts a complete download.
    pub fn delivered(&self) {
        self.shared.lock().stats.delivered += 1;
    }

    /// Counts a failed download.
    pub fn failed(&self, kind: Option<Kind>) {
        *self.shared.lock().stats.failed.entry(kind).or_default() += 1;
    }

    /// Counts an injected fault.
    pub fn fault(&self, name: &'static str) {
        *self.shared.lock().stats.faults.entry(name).or_default() += 1;
    }

    /// Records a property violation.
    pub fn record_violation(&self, property: Property, detail: String) {
        self.world.record(format_args!("violation {} {detail}", property.name()), &[]);
        let at_millis = self.world.clock().nanos() / 1_000_000;
        self.shared.lock().violations.push(Violation { property, at_millis, detail });
    }

    /// Returns the acknowledged objects, in the order of their acknowledgements.
    #[must_use]
    pub fn objects(&self) -> Vec<Object> {
        self.shared.lock().objects.clone()
    }

    /// Returns the violations so far.
    #[must_use]
    pub fn violations(&self) -> Vec<Violation> {
        self.shared.lock().violations.clone()
    }

    /// Returns the counts.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.shared.lock().stats.clone()
    }
}

/// Computes the root CID of a file with the default chunker.
fn root_of(bytes: &Bytes) -> Cid {
    let mut splitter = Splitter::new(Chunker::default());
    let mut chunks = Vec::new();
    splitter.push(bytes.clone(), &mut chunks);
    splitter.finish(&mut chunks);
    let mut builder = FileBuilder::new();
    let mut nodes = Vec::new();
    for chunk in &chunks {
        let len = u32::try_from(chunk.len()).unwrap_or(u32::MAX);
        builder.leaf(Cid::of(Codec::Raw, chunk), len, &mut nodes);
    }
    builder.finish(&mut nodes).cid
}
