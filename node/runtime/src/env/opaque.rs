//! A shared pointer that shortens compilation.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

/// An [`Arc`] whose contents are checked for `Send` and `Sync` only where it is created.
///
/// To prove that a future is `Send`, rustc visits every type behind each handle that the future
/// holds, and it repeats that for every route and task. A trait object ends the visit. Use this for
/// the state behind widely shared handles. Each access costs one indirect call.
pub struct Opaque<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    #[must_use]
    pub fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        Borrow::<T>::borrow(&*self.0)
    }
}

impl<T: fmt::Debug> fmt::Debug for Opaque<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

impl<T: RefUnwindSafe> RefUnwindSafe for Opaque<T> {}
impl<T: RefUnwindSafe> UnwindSafe for Opaque<T> {}
