//! A client that sends random object and lock operations to any peer, and records their outcomes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use protocol_api::{Deleted, Listing, Lock, LockAnswer, LockOp, LockRequest, LockState};
use protocol_base::{Cid, Codec, Prng};
use reqwest::Method;

use super::super::outcome::{Outcome, Response, call};
use super::super::requests::object;
use super::directory::{Contents, KEYS, Operation, Value};
use super::lock::{self, AcquireResult};
use super::pool::{LockHistory, Pool, Prefix};
use super::record::Clock;
use crate::http::Http;

pub(super) const BUCKET: &str = "histories";

/// Prefixes and locks in use at a time. Small numbers force contention.
const PREFIXES: u64 = 5;
const LOCKS: u64 = 2;

/// Longer than any run, so that no lease expires.
const TTL_MS: u64 = 12 * 3600 * 1000;

/// State shared by all clients.
#[derive(Debug)]
pub(super) struct World {
    http: Http,
    peers: Vec<String>,
    clock: Clock,
    left: AtomicU64,
    done: AtomicU64,
    unknown: AtomicU64,
    unexpected_responses: Mutex<Vec<String>>,
    pub(super) prefixes: Pool<Prefix>,
    pub(super) locks: Pool<LockHistory>,
}

/// Whether an operation counts towards the total.
enum Progress {
    Counted,
    NotSent,
}

impl World {
    pub(super) fn new(http: &Http, peers: Vec<String>, operations: u64) -> Self {
        Self {
            http: http.clone(),
            peers,
            clock: Clock::default(),
            left: AtomicU64::new(operations),
            done: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            unexpected_responses: Mutex::default(),
            prefixes: Pool::new(PREFIXES),
            locks: Pool::new(LOCKS),
        }
    }

    /// Returns the number of operations not yet started.
    pub(super) fn left(&self) -> u64 {
        self.left.load(Ordering::Relaxed)
    }

    /// Returns the number of finished operations, and how many of them have an unknown outcome.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.done.load(Ordering::Relaxed), self.unknown.load(Ordering::Relaxed))
    }

    /// Returns the responses that are invalid for their operation.
    pub(super) fn unexpected_responses(&self) -> Vec<String> {
        self.unexpected_responses.lock().clone()
    }

    fn record_unexpected(&self, what: String) -> Progress {
        self.unexpected_responses.lock().push(what);
        Progress::Counted
    }

    fn unknown(&self) -> Progress {
        self.unknown.fetch_add(1, Ordering::Relaxed);
        Progress::Counted
    }
}

#[derive(Debug)]
pub(super) struct Client {
    world: Arc<World>,
    number: u64,
    prng: Prng,
    /// Index of the peer that it currently uses.
    peer: usize,
    /// The last acquire result for each lock.
    result: BTreeMap<u64, AcquireResult>,
}

impl Client {
    pub(super) fn new(world: Arc<World>, number: u64) -> Self {
        let peer = usize::try_from(number).unwrap_or(0);
        Self { world, number, prng: Prng::new(number), peer, result: BTreeMap::new() }
    }

    /// Runs operations until none remain.
    pub(super) async fn run(mut self) {
        let take = |left: u64| left.checked_sub(1);
        while self.world.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
            if self.prng.chance(1, 20) {
                self.peer = self.prng.index(self.world.peers.len()).unwrap_or(0);
            }
            let fate = match self.prng.chance(1, 5) {
                true => {
                    let place = self.world.locks.pick(&mut self.prng);
                    self.use_lock(&place).await
                }
                false => {
                    let place = self.world.prefixes.pick(&mut self.prng);
                    self.use_object(&place).await
                }
            };
            self.count(&fate);
        }
    }

    /// Reads every prefix and lock once more, after the other clients have finished.
    pub(super) async fn read_all(mut self) {
        for place in self.world.prefixes.all() {
            self.peer += 1;
            let fate = self.list(&place).await;
            self.count(&fate);
        }
        for place in self.world.locks.all() {
            self.peer += 1;
            let fate = self.show(&place).await;
            self.count(&fate);
        }
    }

    fn count(&mut self, fate: &Progress) {
        match fate {
            Progress::Counted => drop(self.world.done.fetch_add(1, Ordering::Relaxed)),
            Progress::NotSent => {
                self.world.left.fetch_add(1, Ordering::Relaxed);
                self.peer += 1;
            }
        }
    }

    fn url(&self) -> String {
        let peers = &self.world.peers;
        peers.get(self.peer % peers.len().max(1)).cloned().unwrap_or_default()
    }

    async fn use_object(&mut self, place: &Prefix) -> Progress {
        let key = self.prng.index(KEYS).unwrap_or(0);
        let guess = place.guess(key);
        match (self.prng.below(20), guess) {
            (0..6, _) => self.read(place, key).await,
            (6..8, _) => self.list(place).await,
            (8..10, _) => self.delete(place, key).await,
            // Sometimes try to create an object that probably exists.
            (10.., None) | (10..12, _) => self.create(place, key).await,
            (12.., Some(expected)) => self.replace(place, key, expected).await,
        }
    }

    async fn read(&self, place: &Prefix, key: usize) -> Progress {
        let request = object(&self.world.http, Method::GET, &self.url(), &name(place, key));
        let begin = place.record.begin(&self.world.clock);
        let response = match call(request).await {
            Outcome::Answered(response) => response,
            Outcome::NotSent => return Progress::NotSent,
            // A read without a response does not constrain the history.
            Outcome::Unknown(_) => return self.world.unknown(),
        };
        let found = match (response.status, &response.tag) {
            (404, _) => None,
            (200, Some(tag)) => {
                let value = place.value_of(tag);
                let is_whole = Cid::of(Codec::Raw, &response.body).to_string() == *tag;
                if value.is_none() || !is_whole {
                    return self.world.record_unexpected(format!("{} was {tag}", name(place, key)));
                }
                value
            }
            _ => return self.unexpected("read", &response),
        };
        place.saw(key, found);
        place.record.answered(&self.world.clock, begin, Operation::Read { key, found });
        Progress::Counted
    }

    async fn list(&self, place: &Prefix) -> Progress {
        let url = format!(
            "{}/api/v1/objects/{BUCKET}?prefix={}/&limit={}",
            self.url(),
            place.number,
            KEYS + 1
        );
        let begin = place.record.begin(&self.world.clock);
        let response = match call(self.world.http.request(Method::GET, &url)).await {
            Outcome::Answered(response) if response.status == 200 => response,
            Outcome::Answered(response) => return self.unexpected("list", &response),
            Outcome::NotSent => return Progress::NotSent,
            Outcome::Unknown(_) => return self.world.unknown(),
        };
        let Some(found) = contents(place, &response) else {
            return self.unexpected("unexpected listing", &response);
        };
        place.record.answered(&self.world.clock, begin, Operation::List { found });
        Progress::Counted
    }

    async fn create(&self, place: &Prefix, key: usize) -> Progress {
        let value = new_value(place);
        let request = object(&self.world.http, Method::PUT, &self.url(), &name(place, key))
            .header("if-none-match", "*")
            .body(bytes(place.number, value));
        let operation = |is_done| Operation::Create { key, value, is_done };
        self.write(place, key, request, Some(value), operation).await
    }

    async fn replace(&self, place: &Prefix, key: usize, expected: Value) -> Progress {
        let Some(root) = place.root_of(expected) else { return Progress::NotSent };
        let value = new_value(place);
        let request = object(&self.world.http, Method::PUT, &self.url(), &name(place, key))
            .header("if-match", format!("\"{root}\""))
            .body(bytes(place.number, value));
        let operation = |is_done| Operation::Replace { key, expected, value, is_done };
        self.write(place, key, request, Some(value), operation).await
    }

    async fn delete(&self, place: &Prefix, key: usize) -> Progress {
        let request = object(&self.world.http, Method::DELETE, &self.url(), &name(place, key));
        let operation = |existed| Operation::Delete { key, existed };
        self.write(place, key, request, None, operation).await
    }

    /// Sends a request that sets the key to `value`, or deletes it, and records the outcome.
    async fn write(
        &self,
        place: &Prefix,
        key: usize,
        request: reqwest::RequestBuilder,
        value: Option<Value>,
        operation: impl Fn(Option<bool>) -> Operation,
    ) -> Progress {
        let begin = place.record.begin(&self.world.clock);
        let response = match call(request).await {
            Outcome::Answered(response) => response,
            Outcome::NotSent => return Progress::NotSent,
            Outcome::Unknown(_) => {
                place.record.unknown(begin, operation(None));
                return self.world.unknown();
            }
        };
        let is_done = match (response.status, value) {
            (200, None) => match serde_json::from_slice::<Deleted>(&response.body) {
                Ok(deleted) => deleted.existed,
                Err(_) => return self.unexpected("delete", &response),
            },
            (200 | 201, Some(_)) => true,
            (412, Some(_)) => false,
            _ => return self.unexpected("write", &response),
        };
        if is_done {
            place.saw(key, value);
        }
        place.record.answered(&self.world.clock, begin, operation(Some(is_done)));
        Progress::Counted
    }

    async fn use_lock(&mut self, place: &LockHistory) -> Progress {
        match (self.result.get(&place.number).copied(), self.prng.below(8)) {
            (_, 0) => self.show(place).await,
            (Some(AcquireResult::Granted(fence)), 1..6) => self.release(place, fence).await,
            (Some(AcquireResult::Queued(_)), 1) => self.withdraw(place).await,
            _ => self.acquire(place).await,
        }
    }

    async fn show(&self, place: &LockHistory) -> Progress {
        let begin = place.record.begin(&self.world.clock);
        let response = match call(self.world.http.request(Method::GET, &self.lock_url(place))).await
        {
            Outcome::Answered(response) => response,
            Outcome::NotSent => return Progress::NotSent,
            Outcome::Unknown(_) => return self.world.unknown(),
        };
        let Ok(Lock { owner, fence, waiting, .. }) = serde_json::from_slice(&response.body) else {
            return self.unexpected("look at a lock", &response);
        };
        let owner = owner.map(|owner| owner.parse().unwrap_or(u64::MAX));
        let operation = lock::Operation::Show { holder: owner.zip(fence), waiting };
        place.record.answered(&self.world.clock, begin, operation);
        Progress::Counted
    }

    async fn acquire(&mut self, place: &LockHistory) -> Progress {
        let (owner, begin) = (self.number, place.record.begin(&self.world.clock));
        let operation = |result| lock::Operation::Acquire { owner, result };
        let response = match self.call_lock(place, LockOp::Acquire, None).await {
            Outcome::Answered(response) => response,
            Outcome::NotSent => return Progress::NotSent,
            Outcome::Unknown(_) => {
                place.record.unknown(begin, operation(None));
                return self.world.unknown();
            }
        };
        let result = match serde_json::from_slice(&response.body) {
            Ok(LockAnswer { state: LockState::Granted, fence: Some(fence), .. }) => {
                AcquireResult::Granted(fence)
            }
            Ok(LockAnswer { state: LockState::Queued, position: Some(place), .. }) => {
                AcquireResult::Queued(place)
            }
            _ => return self.unexpected("acquire", &response),
        };
        place.record.answered(&self.world.clock, begin, operation(Some(result)));
        self.result.insert(place.number, result);
        Progress::Counted
    }

    async fn release(&mut self, place: &LockHistory, fence: u64) -> Progress {
        let (owner, begin) = (self.number, place.record.begin(&self.world.clock));
        let operation = |is_done| lock::Operation::Release { owner, fence, is_done };
        let is_done = match self.call_lock(place, LockOp::Release, Some(fence)).await {
            Outcome::Answered(response) if response.status == 200 => true,
            Outcome::Answered(response) if response.status == 409 => false,
            Outcome::Answered(response) => return self.unexpected("release", &response),
            Outcome::NotSent => return Progress::NotSent,
            Outcome::Unknown(_) => {
                place.record.unknown(begin, operation(None));
                return self.world.unknown();
            }
        };
        self.result.remove(&place.number);
        place.record.answered(&self.world.clock, begin, operation(Some(is_done)));
        Progress::Counted
    }

    async fn withdraw(&mut self, place: &LockHistory) -> Progress {
        let (owner, begin) = (self.number, place.record.begin(&self.world.clock));
        let operation = |is_holder| lock::Operation::Withdraw { owner, is_holder };
        match self.call_lock(place, LockOp::Release, None).await {
            Outcome::Answered(response) if matches!(response.status, 200 | 400) => {
                self.result.remove(&place.number);
                let is_holder = response.status == 400;
                place.record.answered(&self.world.clock, begin, operation(is_holder));
                Progress::Counted
            }
            Outcome::Answered(response) => self.unexpected("withdraw", &response),
            Outcome::NotSent => Progress::NotSent,
            Outcome::Unknown(_) => {
                place.record.unknown(begin, operation(false));
                self.world.unknown()
            }
        }
    }

    async fn call_lock(&self, place: &LockHistory, op: LockOp, fence: Option<u64>) -> Outcome {
        let owner = self.number.to_string();
        let body = LockRequest { op, owner, ttl_ms: Some(TTL_MS), wait_ms: None, fence };
        call(self.world.http.request(Method::POST, &self.lock_url(place)).json(&body)).await
    }

    fn lock_url(&self, place: &LockHistory) -> String {
        format!("{}/api/v1/locks/{BUCKET}-{}", self.url(), place.number)
    }

    fn unexpected(&self, what: &str, response: &Response) -> Progress {
        self.world.record_unexpected(format!("{what}: {}", response.problem()))
    }
}

fn name(place: &Prefix, key: usize) -> String {
    format!("{BUCKET}/{}/{key}", place.number)
}

/// Returns an object body that is unique to the prefix and value.
fn bytes(prefix: u64, value: Value) -> String {
    format!("{prefix} {value}")
}

fn new_value(place: &Prefix) -> Value {
    let root = |value| Cid::of(Codec::Raw, bytes(place.number, value).as_bytes()).to_string();
    place.new_value(root)
}

/// Parses a listing. Returns `None` if it contains something that no client wrote.
fn contents(place: &Prefix, response: &Response) -> Option<Contents> {
    let listing: Listing = serde_json::from_slice(&response.body).ok()?;
    let mut contents = [None; KEYS];
    for row in listing.objects {
        let (prefix, key) = row.key.as_deref()?.split_once('/')?;
        let slot = contents.get_mut(key.parse::<usize>().ok()?)?;
        *slot = Some(place.value_of(row.cid.as_deref()?)?);
        if prefix != place.number.to_string() {
            return None;
        }
    }
    Some(contents)
}
