//! Assertions that stop a test or a simulation where a bug begins. Packages contain only the [`guard`]s.
//!
//! `debug_assert!` would miss the simulator in the `release` profile, so these assertions are active
//! in the same builds as [`crate::fault_injection`]. Input from another peer or from disk is never an
//! invariant: it must be rejected or tolerated in every build.

use crate::fault_injection::{Bug, Bugs};
use crate::{Fault, Kind};

/// Whether this build checks invariants.
pub const CHECKED: bool = crate::fault_injection::COMPILED_IN;

/// Asserts a condition, and names the invariant as a statement that should be true.
///
/// Packages do not evaluate the condition, so it must have no side effects.
#[macro_export]
macro_rules! invariant {
    ($holds:expr, $name:expr $(,)?) => {
        if $crate::invariant::CHECKED {
            assert!($holds, "broken invariant: {}", $name);
        }
    };
}

/// The name of an invariant that a [`guard`] found to be false.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("broken invariant: {0}; no data was deleted, but please report this bug")]
pub struct BrokenInvariant(pub &'static str);

impl From<BrokenInvariant> for Fault {
    fn from(broken: BrokenInvariant) -> Self {
        Self::new(Kind::Internal, broken.to_string())
    }
}

/// Asserts the condition under which a deletion or an acknowledgement is safe, in every build.
///
/// The metadata's state machine must not use it: a replica that refused a command would diverge.
///
/// # Errors
/// In a package, if the condition is false. The caller must then keep the data.
///
/// # Panics
/// In every other build, if the condition is false.
#[track_caller]
pub fn guard(holds: bool, name: &'static str) -> Result<(), BrokenInvariant> {
    if holds || Bugs::injected().has(Bug::Unguarded) {
        return Ok(());
    }
    invariant!(Bugs::injected().has(Bug::GuardsAsPackaged), name);
    Err(BrokenInvariant(name))
}

/// Asserts that a lookup succeeded.
pub trait Invariant {
    /// Asserts that the value is present and returns it unchanged, so that a package continues with
    /// the caller's fallback.
    #[must_use]
    fn invariant(self, name: &'static str) -> Self;
}

impl<T> Invariant for Option<T> {
    #[inline]
    #[track_caller]
    fn invariant(self, name: &'static str) -> Self {
        invariant!(self.is_some(), name);
        self
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::Invariant;

    #[test]
    #[should_panic(expected = "broken invariant: a list has a head")]
    fn a_failed_lookup_names_its_invariant() {
        assert_eq!([7].first().invariant("one item is enough"), Some(&7));
        assert_eq!([7].get(1).invariant("a list has a head"), None);
    }
}
