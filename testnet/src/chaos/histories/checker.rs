//! Checks a history for linearizability with `todc-utils`.
//!
//! That checker needs a response to every call. An operation with an unknown outcome gets one at
//! the end of time, and the specifications accept it in any state. If it is linearized last,
//! nothing observes it, which is equivalent to it never happening.

use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

use super::record::Event;

/// Returns whether some order of the operations, each within its interval, explains all results.
///
/// The cost is usually quadratic. At worst it is exponential in the number of concurrent
/// operations, including those with unknown outcomes.
pub(super) fn is_linearizable<S: Specification>(events: &[Event<S::Operation>]) -> bool {
    if events.is_empty() {
        return true;
    }
    // Each operation is its own process, because one with an unknown outcome overlaps its client's
    // next.
    let mut points: Vec<(u64, usize, Action<S::Operation>)> = Vec::new();
    for (number, event) in events.iter().enumerate() {
        let end = event.end.unwrap_or(u64::MAX);
        points.push((event.begin, number, Action::Call(event.operation.clone())));
        points.push((end, number, Action::Response(event.operation.clone())));
    }
    points.sort_by_key(|(moment, number, _)| (*moment, *number));
    let actions = points.into_iter().map(|(_, number, action)| (number, action)).collect();
    WGLChecker::<S>::is_linearizable(History::from_actions(actions))
}
