//! The sequential specification of a lock: one holder, a FIFO queue and increasing fencing tokens.

use std::collections::VecDeque;

use todc_utils::specifications::Specification;

use super::record::Event;

/// A client number.
pub(super) type Owner = u64;

/// The result of an acquire request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AcquireResult {
    /// Holds the fencing token.
    Granted(u64),
    /// Holds the position in the queue, starting at 1.
    Queued(u64),
}

/// An operation and its result, which is `None` if the outcome is unknown. Leases never expire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// Takes the lock or joins its queue.
    Acquire { owner: Owner, result: Option<AcquireResult> },
    /// Releases the lock. Fails unless the owner holds it with this fencing token.
    Release { owner: Owner, fence: u64, is_done: Option<bool> },
    /// Leaves the queue. Fails if the owner already holds the lock.
    Withdraw { owner: Owner, is_holder: bool },
    /// Reads the holder, its fencing token and the queue length.
    Show { holder: Option<(Owner, u64)>, waiting: u64 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    /// The holder and its fencing token, which is `None` until a client has observed it.
    holder: Option<(Owner, Option<u64>)>,
    waiting: VecDeque<Owner>,
    /// The highest fencing token observed for an earlier holder.
    fence_last: u64,
}

impl State {
    fn grant_next(&mut self) {
        if let Some((_, Some(fence))) = self.holder {
            self.fence_last = self.fence_last.max(fence);
        }
        self.holder = self.waiting.pop_front().map(|next| (next, None));
    }

    /// Returns whether `owner` can be holding the lock with this token. If so, records the token.
    fn is_held_with(&mut self, owner: Owner, fence: u64) -> bool {
        match &mut self.holder {
            Some((holder, known)) if *holder == owner => match known {
                Some(known) => *known == fence,
                None if fence > self.fence_last => {
                    *known = Some(fence);
                    true
                }
                None => false,
            },
            Some(_) | None => false,
        }
    }

    /// Applies an acquire request and returns the owner's queue position, or 0 for the holder.
    fn acquire(&mut self, owner: Owner) -> u64 {
        match self.holder {
            None => self.holder = Some((owner, None)),
            Some((holder, _)) if holder == owner => {}
            Some(_) if self.waiting.contains(&owner) => {}
            Some(_) => self.waiting.push_back(owner),
        }
        let place = self.waiting.iter().position(|waiting| *waiting == owner);
        place.map_or(0, |place| place as u64 + 1)
    }

    /// Applies an operation and returns whether its recorded result is possible.
    fn apply(&mut self, operation: &Operation) -> bool {
        match *operation {
            Operation::Acquire { owner, result } => match (self.acquire(owner), result) {
                (_, None) => true,
                (0, Some(AcquireResult::Granted(fence))) => self.is_held_with(owner, fence),
                (place, Some(AcquireResult::Queued(result))) => place > 0 && place == result,
                (_, Some(AcquireResult::Granted(_))) => false,
            },
            Operation::Release { owner, fence, is_done } => {
                let is_held = self.clone().is_held_with(owner, fence);
                if is_held {
                    self.is_held_with(owner, fence);
                    self.grant_next();
                }
                is_done.is_none_or(|is_done| is_done == is_held)
            }
            Operation::Withdraw { owner, is_holder: true } => {
                self.holder.is_some_and(|(holder, _)| holder == owner)
            }
            // An owner that was granted the lock in the meantime keeps it.
            Operation::Withdraw { owner, is_holder: false } => {
                self.waiting.retain(|waiting| *waiting != owner);
                true
            }
            Operation::Show { holder, waiting } => {
                let is_holder = match holder {
                    None => self.holder.is_none(),
                    Some((owner, fence)) => self.is_held_with(owner, fence),
                };
                is_holder && waiting == self.waiting.len() as u64
            }
        }
    }
}

/// The sequential specification.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lock;

impl Specification for Lock {
    type State = State;
    type Operation = Operation;

    fn init() -> State {
        State::default()
    }

    fn apply(operation: &Operation, state: &State) -> (bool, State) {
        let mut next = state.clone();
        match next.apply(operation) {
            true => (true, next),
            false => (false, state.clone()),
        }
    }
}

/// Injects a violation by swapping the fencing tokens of two grants that did not overlap. Returns
/// `None` if there is no such pair.
pub(super) fn falsified(events: &[Event<Operation>]) -> Option<Vec<Event<Operation>>> {
    let fence_of = |event: &Event<Operation>| match event.operation {
        Operation::Acquire { result: Some(AcquireResult::Granted(fence)), .. } => Some(fence),
        Operation::Acquire { .. }
        | Operation::Release { .. }
        | Operation::Withdraw { .. }
        | Operation::Show { .. } => None,
    };
    let grants = || events.iter().enumerate().filter_map(|(at, e)| Some((at, e, fence_of(e)?)));
    let (first, low, last, high) = grants().find_map(|(first, early, low)| {
        let (last, _, high) = grants()
            .find(|(_, late, high)| *high > low && early.end.is_some_and(|end| end < late.begin))?;
        Some((first, low, last, high))
    })?;
    let mut changed = events.to_vec();
    for (at, fence) in [(first, high), (last, low)] {
        if let Operation::Acquire { result, .. } = &mut changed.get_mut(at)?.operation {
            *result = Some(AcquireResult::Granted(fence));
        }
    }
    Some(changed)
}

#[cfg(test)]
mod tests {
    use super::super::checker::is_linearizable;
    use super::super::record::Event;
    use super::{AcquireResult, Lock, Operation, falsified};

    fn acquire(owner: u64, result: AcquireResult) -> Operation {
        Operation::Acquire { owner, result: Some(result) }
    }

    fn release(owner: u64, fence: u64, is_done: bool) -> Operation {
        Operation::Release { owner, fence, is_done: Some(is_done) }
    }

    /// Checks a sequential history.
    fn check(operations: &[Operation]) -> bool {
        is_linearizable::<Lock>(&events(operations))
    }

    fn events(operations: &[Operation]) -> Vec<Event<Operation>> {
        let event = |(at, operation): (u64, &Operation)| Event {
            begin: 2 * at,
            end: Some(2 * at + 1),
            operation: operation.clone(),
        };
        (0..).zip(operations).map(event).collect()
    }

    #[test]
    fn a_lock_is_granted_in_fifo_order() {
        let all = [
            acquire(1, AcquireResult::Granted(5)),
            acquire(2, AcquireResult::Queued(1)),
            acquire(3, AcquireResult::Queued(2)),
            acquire(2, AcquireResult::Queued(1)),
            Operation::Show { holder: Some((1, 5)), waiting: 2 },
            release(1, 5, true),
            acquire(3, AcquireResult::Queued(1)),
            acquire(2, AcquireResult::Granted(9)),
            release(1, 5, false),
            Operation::Withdraw { owner: 2, is_holder: true },
            Operation::Withdraw { owner: 3, is_holder: false },
            release(2, 9, true),
            Operation::Show { holder: None, waiting: 0 },
        ];
        assert!(check(&all));
        assert!(!is_linearizable::<Lock>(&falsified(&events(&all)).unwrap()));
    }

    #[test]
    fn detects_two_holders_reordered_waiters_and_decreasing_tokens() {
        assert!(!check(&[
            acquire(1, AcquireResult::Granted(5)),
            acquire(2, AcquireResult::Granted(6))
        ]));
        let withdrawn = Operation::Withdraw { owner: 2, is_holder: true };
        assert!(!check(&[
            acquire(1, AcquireResult::Granted(5)),
            acquire(2, AcquireResult::Queued(1)),
            withdrawn
        ]));
        let overtaken = [
            acquire(1, AcquireResult::Granted(5)),
            acquire(2, AcquireResult::Queued(1)),
            acquire(3, AcquireResult::Queued(2)),
            release(1, 5, true),
            acquire(3, AcquireResult::Granted(9)),
        ];
        assert!(!check(&overtaken));
        let falling = [
            acquire(1, AcquireResult::Granted(5)),
            release(1, 5, true),
            acquire(2, AcquireResult::Granted(4)),
        ];
        assert!(!check(&falling));
        assert!(!check(&[acquire(1, AcquireResult::Granted(5)), release(1, 5, false)]));
    }

    #[test]
    fn an_unknown_release_may_have_passed_the_lock_on_or_not() {
        let mut all = events(&[
            acquire(1, AcquireResult::Granted(5)),
            acquire(2, AcquireResult::Queued(1)),
            Operation::Release { owner: 1, fence: 5, is_done: None },
            acquire(2, AcquireResult::Granted(7)),
        ]);
        all[2].end = None;
        assert!(is_linearizable::<Lock>(&all));
        all[3].operation = acquire(2, AcquireResult::Queued(1));
        assert!(is_linearizable::<Lock>(&all));
        all.remove(2);
        assert!(is_linearizable::<Lock>(&all));
        all[2].operation = acquire(2, AcquireResult::Granted(7));
        assert!(!is_linearizable::<Lock>(&all));
    }
}
