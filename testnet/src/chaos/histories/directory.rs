//! The sequential specification of the objects under one key prefix.

use todc_utils::specifications::Specification;

use super::record::Event;

/// Objects under one prefix.
pub(super) const KEYS: usize = 3;

/// Identifies a value within one history. Only one operation writes each value.
pub(super) type Value = usize;

/// The value of each key, or `None` if the object does not exist.
pub(super) type Contents = [Option<Value>; KEYS];

/// An operation and its result. A write's result is `None` if the outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// Reads one key.
    Read { key: usize, found: Option<Value> },
    /// Reads all keys atomically.
    List { found: Contents },
    /// Writes only if the object does not exist.
    Create { key: usize, value: Value, is_done: Option<bool> },
    /// Writes only if the object has the expected value.
    Replace { key: usize, expected: Value, value: Value, is_done: Option<bool> },
    /// Deletes a key and reports whether it existed.
    Delete { key: usize, existed: Option<bool> },
}

/// The sequential specification.
#[derive(Clone, Copy, Debug)]
pub(super) struct Directory;

impl Specification for Directory {
    type State = Contents;
    type Operation = Operation;

    fn init() -> Contents {
        [None; KEYS]
    }

    fn apply(operation: &Operation, state: &Contents) -> (bool, Contents) {
        let at = |key: usize| state.get(key).copied().flatten();
        let put = |key: usize, value: Option<Value>| {
            let mut next = *state;
            if let Some(slot) = next.get_mut(key) {
                *slot = value;
            }
            next
        };
        let (would_be_done, result, next) = match *operation {
            Operation::Read { key, found } => return (at(key) == found, *state),
            Operation::List { found } => return (found == *state, *state),
            Operation::Create { key, value, is_done } => {
                (at(key).is_none(), is_done, put(key, Some(value)))
            }
            Operation::Replace { key, expected, value, is_done } => {
                (at(key) == Some(expected), is_done, put(key, Some(value)))
            }
            Operation::Delete { key, existed } => (at(key).is_some(), existed, put(key, None)),
        };
        let is_valid = result.is_none_or(|result| result == would_be_done);
        (is_valid, if is_valid && would_be_done { next } else { *state })
    }
}

/// Injects a stale read, which returns a value that was replaced before the read began. Returns
/// `None` if the history has no suitable read.
pub(super) fn falsified(events: &[Event<Operation>]) -> Option<Vec<Event<Operation>>> {
    let overwritten = |key: usize, old: Value, before: u64| {
        events.iter().any(|event| {
            let has_ended = event.end.is_some_and(|end| end < before);
            has_ended
                && matches!(event.operation, Operation::Replace { key: k, expected, is_done: Some(true), .. }
                    if k == key && expected == old)
        })
    };
    events.iter().enumerate().rev().find_map(|(at, event)| {
        let Operation::Read { key, found } = event.operation else { return None };
        let stale = events.iter().find_map(|earlier| match earlier.operation {
            Operation::Create { key: k, value, is_done: Some(true) }
            | Operation::Replace { key: k, value, is_done: Some(true), .. }
                if k == key && found != Some(value) && overwritten(key, value, event.begin) =>
            {
                Some(value)
            }
            Operation::Create { .. }
            | Operation::Replace { .. }
            | Operation::Delete { .. }
            | Operation::Read { .. }
            | Operation::List { .. } => None,
        })?;
        let mut changed = events.to_vec();
        changed.get_mut(at)?.operation = Operation::Read { key, found: Some(stale) };
        Some(changed)
    })
}

#[cfg(test)]
mod tests {
    use super::super::checker::is_linearizable;
    use super::super::record::Event;
    use super::{Directory, Operation, falsified};

    fn event(begin: u64, end: u64, operation: Operation) -> Event<Operation> {
        Event { begin, end: Some(end), operation }
    }

    fn create(value: usize, is_done: Option<bool>) -> Operation {
        Operation::Create { key: 0, value, is_done }
    }

    fn replace(expected: usize, value: usize, is_done: Option<bool>) -> Operation {
        Operation::Replace { key: 0, expected, value, is_done }
    }

    fn read(found: Option<usize>) -> Operation {
        Operation::Read { key: 0, found }
    }

    fn check(events: &[Event<Operation>]) -> bool {
        is_linearizable::<Directory>(events)
    }

    #[test]
    fn accepts_sequential_history_and_detects_stale_read() {
        let events = [
            event(0, 1, create(1, Some(true))),
            event(2, 3, replace(1, 2, Some(true))),
            event(4, 5, read(Some(2))),
        ];
        assert!(check(&events));
        let stale = falsified(&events).unwrap();
        assert_eq!(stale[2].operation, read(Some(1)));
        assert!(!check(&stale));
    }

    #[test]
    fn detects_lost_writes_double_creates_and_ignored_preconditions() {
        let lost = [event(0, 1, create(1, Some(true))), event(2, 3, read(None))];
        assert!(!check(&lost));
        let twice = [event(0, 1, create(1, Some(true))), event(2, 3, create(2, Some(true)))];
        assert!(!check(&twice));
        let ignored = [
            event(0, 1, create(1, Some(true))),
            event(2, 3, replace(1, 2, Some(true))),
            event(4, 5, replace(1, 3, Some(true))),
        ];
        assert!(!check(&ignored));
        let refused = [event(0, 1, create(1, Some(true))), event(2, 3, replace(1, 2, Some(false)))];
        assert!(!check(&refused));
        let gone = Operation::Delete { key: 0, existed: Some(false) };
        assert!(!check(&[event(0, 1, create(1, Some(true))), event(2, 3, gone)]));
    }

    #[test]
    fn concurrent_operations_may_take_either_order() {
        let write = event(0, 9, create(1, Some(true)));
        for found in [None, Some(1)] {
            assert!(check(&[write.clone(), event(1, 2, read(found))]));
        }
        // A write that has been observed must stay visible.
        let events = [write, event(1, 2, read(Some(1))), event(3, 4, read(None))];
        assert!(!check(&events));
    }

    #[test]
    fn an_unknown_outcome_applies_at_most_once() {
        let open = Event { begin: 0, end: None, operation: create(1, None) };
        let before = event(1, 2, read(None));
        assert!(check(&[open.clone(), before.clone(), event(3, 4, read(None))]));
        assert!(check(&[open.clone(), before.clone(), event(3, 4, read(Some(1)))]));
        let delete = |begin| {
            let operation = Operation::Delete { key: 0, existed: Some(true) };
            event(begin, begin + 1, operation)
        };
        let events = [open.clone(), delete(1), event(3, 4, read(None)), delete(5)];
        assert!(!check(&events));
        // The write cannot take effect before it starts.
        let early = Event { begin: 5, ..open };
        assert!(!check(&[event(1, 2, read(Some(1))), early]));
    }

    #[test]
    fn a_listing_is_atomic() {
        let other = Operation::Create { key: 1, value: 2, is_done: Some(true) };
        let list = |found| Operation::List { found };
        let events = [
            event(0, 1, create(1, Some(true))),
            event(2, 9, other),
            event(3, 8, list([Some(1), Some(2), None])),
        ];
        assert!(check(&events));
        let [first, second, _] = events;
        assert!(!check(&[first, second, event(3, 8, list([None, Some(2), None]))]));
    }
}
