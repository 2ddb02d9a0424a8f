//! Reads list-valued request headers and sets response headers.

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;

/// Returns the comma-separated items on all lines of a header. A line that is not ASCII yields one
/// item that matches nothing.
pub(crate) fn list<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
) -> impl Iterator<Item = &'a str> {
    let lines = headers.get_all(name).into_iter().map(|line| line.to_str().unwrap_or("?"));
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|item| !item.is_empty())
}

pub(crate) fn insert(response: &mut Response, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        response.headers_mut().insert(name, value);
    }
}
