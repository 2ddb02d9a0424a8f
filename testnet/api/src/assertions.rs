//! The compile-time assertions that the generated code uses.

use std::panic::{RefUnwindSafe, UnwindSafe};

/// Abbreviates the stable auto traits, because most types implement all of them.
pub(crate) trait Auto {}

impl<T: ?Sized + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe> Auto for T {}

/// Holds only for `T` itself.
pub(crate) trait Exactly<T: ?Sized> {}

impl<T: ?Sized> Exactly<T> for T {}

/// Requires a value of type `T`. A `&T` parameter would also accept types that dereference to `T`.
pub(crate) const fn is<T: ?Sized>(_: &(impl Exactly<T> + ?Sized)) {}

/// Requires a future that a multi-threaded runtime can spawn.
pub(crate) fn send<F: Future + Send>(future: F) -> F {
    future
}
