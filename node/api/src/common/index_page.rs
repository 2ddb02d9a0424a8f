//! The HTML page that lists a public folder or a directory of a tree.

use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_base::Cid;
use quick_xml::escape::escape;

/// A page may load styles, fonts and media from this peer. It has an opaque origin and no scripts.
pub(crate) const PAGE_SANDBOX: &str = "sandbox; default-src 'none'; img-src 'self' data:; \
    style-src 'self' 'unsafe-inline'; font-src 'self'; media-src 'self'";

pub(crate) const HEADERS: [(&str, &str); 2] =
    [("content-type", "text/html; charset=utf-8"), ("content-security-policy", PAGE_SANDBOX)];

pub(crate) const TAIL: &str = "</table>\n</html>\n";

/// Everything but the unreserved characters of RFC 3986, and the slash that ends a folder's name.
const URL_ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

const STYLE: &str = ":root{color-scheme:light dark;font:15px system-ui}h1{font-size:1.1em;\
    overflow-wrap:anywhere}th,td{padding:.2em 2em .2em 0;text-align:left}";

pub(crate) fn head(title: &str, size_label: &str, has_parent: bool) -> String {
    let title = escape(title);
    let parent = if has_parent { "<tr><td><a href=\"../\">..</a></tr>\n" } else { "" };
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n\
         <style>{STYLE}</style>\n<h1>{title}</h1>\n\
         <table>\n<tr><th>Name<th>{size_label}<th>CID</tr>\n{parent}"
    )
}

/// A subfolder of a public folder has no `content`.
pub(crate) fn row(name: &str, content: Option<(u64, Cid)>) -> String {
    let cells = content.map(|(size, cid)| format!("<td>{size}<td><code>{cid}</code>"));
    let (link, name, cells) = (encoded(name), escape(name), cells.unwrap_or_default());
    format!("<tr><td><a href=\"./{link}\"><bdi>{name}</bdi></a>{cells}</tr>\n")
}

/// Returns the row that leads to the names after `last`.
pub(crate) fn next_page(last: &str) -> String {
    format!("<tr><td><a rel=\"next\" href=\"./?after={}\">Next page</a></tr>\n", encoded(last))
}

/// Redirects to the path with the final slash that relative links need.
pub(crate) fn add_slash(uri: &Uri) -> Response {
    // A relative redirect also works behind a proxy.
    let name = uri.path().rsplit('/').next().unwrap_or_default();
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    (StatusCode::MOVED_PERMANENTLY, [("location", format!("./{name}/{query}"))]).into_response()
}

fn encoded(name: &str) -> impl std::fmt::Display {
    utf8_percent_encode(name, URL_ESCAPED)
}
