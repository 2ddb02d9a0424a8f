//! Pools of key prefixes and locks. Each is replaced by a fresh one when its history is full.

use std::sync::Arc;

use parking_lot::Mutex;
use protocol_base::Prng;

use super::directory::{self, Contents, Value};
use super::lock;
use super::record::Record;

/// A prefix or lock with its own history.
pub(super) trait PoolEntry {
    /// Creates one with a number that has not been used before.
    fn new(number: u64) -> Self;

    fn is_full(&self) -> bool;
}

/// A key prefix that holds a few objects, and the history of operations on them.
#[derive(Debug)]
pub(super) struct Prefix {
    pub(super) number: u64,
    pub(super) record: Record<directory::Operation>,
    /// The root CID of every value that a client has tried to write, indexed by value.
    roots: Mutex<Vec<String>>,
    /// The last observed values. Clients use them so that conditional writes often succeed.
    guess: Mutex<Contents>,
}

impl PoolEntry for Prefix {
    fn new(number: u64) -> Self {
        let (roots, guess) = (Mutex::default(), Mutex::default());
        Self { number, record: Record::default(), roots, guess }
    }

    fn is_full(&self) -> bool {
        self.record.is_full()
    }
}

impl Prefix {
    /// Allocates a value and records its root CID.
    pub(super) fn new_value(&self, root_of: impl FnOnce(Value) -> String) -> Value {
        let mut roots = self.roots.lock();
        let value = roots.len();
        roots.push(root_of(value));
        value
    }

    /// Returns the value with this root CID, or `None` if no client tried to write it.
    pub(super) fn value_of(&self, root: &str) -> Option<Value> {
        self.roots.lock().iter().position(|known| known == root)
    }

    pub(super) fn root_of(&self, value: Value) -> Option<String> {
        self.roots.lock().get(value).cloned()
    }

    /// Returns the last observed value of a key.
    pub(super) fn guess(&self, key: usize) -> Option<Value> {
        self.guess.lock().get(key).copied().flatten()
    }

    /// Records an observed value.
    pub(super) fn saw(&self, key: usize, value: Option<Value>) {
        if let Some(slot) = self.guess.lock().get_mut(key) {
            *slot = value;
        }
    }
}

#[derive(Debug)]
pub(super) struct LockHistory {
    pub(super) number: u64,
    pub(super) record: Record<lock::Operation>,
}

impl PoolEntry for LockHistory {
    fn new(number: u64) -> Self {
        Self { number, record: Record::default() }
    }

    fn is_full(&self) -> bool {
        self.record.is_full()
    }
}

/// The active prefixes or locks, and the retired ones.
#[derive(Debug)]
pub(super) struct Pool<P>(Mutex<PoolState<P>>);

#[derive(Debug)]
struct PoolState<P> {
    open: Vec<Arc<P>>,
    closed: Vec<Arc<P>>,
}

impl<P: PoolEntry> Pool<P> {
    /// Creates a pool with `open` active entries.
    pub(super) fn new(open: u64) -> Self {
        let open = (0..open).map(|number| Arc::new(P::new(number))).collect();
        Self(Mutex::new(PoolState { open, closed: Vec::new() }))
    }

    /// Picks a random active entry, first replacing it if its history is full.
    pub(super) fn pick(&self, prng: &mut Prng) -> Arc<P> {
        let mut state = self.0.lock();
        let PoolState { open, closed } = &mut *state;
        let next = (open.len() + closed.len()) as u64;
        let at = prng.index(open.len()).unwrap_or(0);
        let place = open.get_mut(at).expect("the pool is never empty");
        if place.is_full() {
            closed.push(std::mem::replace(place, Arc::new(P::new(next))));
        }
        Arc::clone(place)
    }

    /// Returns the active and the retired entries.
    pub(super) fn all(&self) -> Vec<Arc<P>> {
        let state = self.0.lock();
        state.closed.iter().chain(&state.open).map(Arc::clone).collect()
    }
}
