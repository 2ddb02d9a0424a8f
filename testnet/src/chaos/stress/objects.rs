//! The model that decides which results a stress client may see for each object.
//!
//! Each object goes through numbered writes, one at a time. The key and number determine a write's
//! content, so the model stores only counters. A read may return any write from the last one
//! acknowledged before the read started to the last one started before it ended.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::Prng;

use crate::content::Content;

pub(super) const BUCKET: &str = "stress";

/// Keys per folder. A listing covers one folder.
pub(super) const FOLDER: u32 = 50;

/// One in this many writes is a deletion.
const WRITES_PER_DELETION: u64 = 4;

/// Size classes, from common to rare. They cover blocks in the index, blocks in segments and
/// multi-block objects.
const SIZES: [(u64, u64); 4] =
    [(0, 4 << 10), (4 << 10, 24 << 10), (24 << 10, 256 << 10), (256 << 10, 2 << 20)];

#[derive(Debug)]
pub(super) struct Objects(Vec<Mutex<Numbers>>);

/// The numbers of an object's last started and last acknowledged writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Numbers {
    begun: u32,
    done: u32,
}

/// The inclusive range of writes that a read may return. Write 0 means that the object does not
/// exist yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ValidRange {
    pub(super) from: u32,
    pub(super) until: u32,
}

/// An object's state after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectState {
    Nothing,
    Content(Content),
}

impl Objects {
    pub(super) fn new(count: u32) -> Self {
        Self((0..count).map(|_| Mutex::default()).collect())
    }

    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    fn numbers(&self, key: u32) -> MutexGuard<'_, Numbers> {
        // The data stays valid even if another thread panicked.
        self.0[key as usize].lock()
    }

    /// Reserves the next write number, or returns `None` if a write is in flight.
    pub(super) fn begin(&self, key: u32) -> Option<u32> {
        let mut numbers = self.numbers(key);
        (numbers.begun == numbers.done).then(|| {
            numbers.begun += 1;
            numbers.begun
        })
    }

    /// Records that the write in flight was acknowledged.
    pub(super) fn end(&self, key: u32) {
        let mut numbers = self.numbers(key);
        numbers.done = numbers.begun;
    }

    /// Returns the number of the last acknowledged write.
    pub(super) fn done(&self, key: u32) -> u32 {
        self.numbers(key).done
    }

    /// Returns the valid range for a read that ends now. `from` is [`Self::done`] at its start.
    pub(super) fn seen(&self, key: u32, from: u32) -> ValidRange {
        ValidRange { from, until: self.numbers(key).begun }
    }
}

/// Returns an object's key within the bucket.
pub(super) fn name(key: u32) -> String {
    format!("{}{:06}", folder(key / FOLDER), key % FOLDER)
}

/// Returns the key prefix of a folder.
pub(super) fn folder(number: u32) -> String {
    format!("{number:06}/")
}

/// Returns an object's state after write `number`.
pub(super) fn left(key: u32, number: u32) -> ObjectState {
    if number == 0 {
        return ObjectState::Nothing;
    }
    let seed = key.wrapping_mul(0x9E37_79B9) ^ number.wrapping_mul(0x85EB_CA6B);
    let mut prng = Prng::new(seed.into());
    // The first write always creates the object.
    if number > 1 && prng.below(WRITES_PER_DELETION) == 0 {
        return ObjectState::Nothing;
    }
    let class = match prng.below(1_000) {
        0..500 => 0,
        500..900 => 1,
        900..995 => 2,
        _ => 3,
    };
    let (least, most) = SIZES[class];
    ObjectState::Content(Content { seed, size: least + prng.below(most - least) })
}

impl ValidRange {
    fn changes(self, key: u32) -> impl Iterator<Item = ObjectState> {
        (self.from..=self.until).map(move |number| left(key, number))
    }

    /// Validates a download. `found` is `None` if the object did not exist.
    pub(super) fn check(self, key: u32, found: Option<&Bytes>) -> Result<(), String> {
        let is_so = |left: ObjectState| match (left, found) {
            (ObjectState::Nothing, None) => true,
            (ObjectState::Content(content), Some(bytes)) => {
                bytes.len() as u64 == content.size && *bytes == content.slice(0, content.size)
            }
            (ObjectState::Nothing, Some(_)) | (ObjectState::Content(_), None) => false,
        };
        match self.changes(key).any(is_so) {
            true => Ok(()),
            false => Err(self.mismatch(key, found.map(|bytes| bytes.len() as u64))),
        }
    }

    /// Validates an object's size in a listing, or its absence.
    pub(super) fn check_listed(self, key: u32, size: Option<u64>) -> Result<(), String> {
        let is_so = |left: ObjectState| match left {
            ObjectState::Nothing => size.is_none(),
            ObjectState::Content(content) => size == Some(content.size),
        };
        match self.changes(key).any(is_so) {
            true => Ok(()),
            false => Err(self.mismatch(key, size)),
        }
    }

    fn mismatch(self, key: u32, size: Option<u64>) -> String {
        let found = size.map_or_else(|| "nothing".to_owned(), |size| format!("{size} bytes"));
        let might: Vec<String> =
            self.changes(key).take(5).map(|left| format!("{left:?}")).collect();
        format!("{}: {found} where changes {self:?} leave {}", name(key), might.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::{ObjectState, Objects, ValidRange, left, name};

    #[test]
    fn a_read_may_return_any_overlapping_write() {
        let objects = Objects::new(3);
        let key = 2;
        assert_eq!((objects.count(), name(key).as_str()), (3, "000000/000002"));
        let before = objects.done(key);
        assert_eq!(objects.begin(key), Some(1));
        assert_eq!(objects.begin(key), None, "one at a time");
        let ObjectState::Content(content) = left(key, 1) else {
            panic!("the first write creates the object")
        };
        let whole = content.slice(0, content.size);
        let during = objects.seen(key, before);
        assert_eq!(during, ValidRange { from: 0, until: 1 });
        assert_eq!(during.check(key, None), Ok(()));
        assert_eq!(during.check(key, Some(&whole)), Ok(()));
        assert_eq!(during.check_listed(key, Some(content.size)), Ok(()));
        objects.end(key);
        let after = objects.seen(key, objects.done(key));
        assert_eq!(after.check(key, Some(&whole)), Ok(()));
        assert!(after.check(key, None).is_err(), "an object that was lost");
        assert!(after.check_listed(key, None).is_err());
        assert!(after.check_listed(key, Some(content.size + 1)).is_err());
        let mut wrong = whole.to_vec();
        if let Some(byte) = wrong.last_mut() {
            *byte ^= 1;
        }
        assert!(after.check(key, Some(&wrong.into())).is_err(), "a wrong byte");
    }

    #[test]
    fn changes_upload_and_delete() {
        let deletions =
            (2..1_000).filter(|number| left(7, *number) == ObjectState::Nothing).count();
        assert!((200..300).contains(&deletions), "{deletions}");
    }
}
