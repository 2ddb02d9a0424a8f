//! Erases the types of a call that runs on another thread, so that the channel or task that carries
//! it is compiled once instead of for each of several hundred callers.

use std::any::Any;

pub(crate) type Output = Box<dyn Any + Send>;
pub(crate) type Call = Box<dyn FnOnce() -> Output + Send>;

pub(crate) fn call<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Call {
    Box::new(move || Box::new(call()))
}

/// `T` must be the return type of the closure that was passed to [`call`].
pub(crate) fn output<T: 'static>(output: Output) -> T {
    *output.downcast().expect("the call returns this type")
}
