//! Fetches paginated listings, one page at a time.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, segment, split_cluster};
use protocol_api::{
    AuditLog, BrowserSessions, Buckets, FileGrantList, Listing, RestorePlan, ShareList, Tokens,
    TrashList, UnreadableList, Users, Versions,
};
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::endpoint::Endpoints;
use crate::metadata::read_bucket;
use crate::request::ApiRequest;

/// The largest page that a peer returns.
const PAGE_ROWS_MAX: u64 = 1000;

/// Builds the request that lists `location`.
pub fn list_request(location: &BucketPrefix, is_delimited: bool) -> ApiRequest {
    let path = match split_cluster(&location.bucket) {
        None => format!("objects/{}", segment(&location.bucket)),
        Some((cluster, "")) => format!("remote/{}", segment(cluster)),
        Some((cluster, bucket)) => format!("remote/{}/{}", segment(cluster), segment(bucket)),
    };
    let request =
        ApiRequest::get(path, format!("list {location}")).parameter("prefix", &location.prefix);
    if is_delimited { request.parameter("delimiter", "/") } else { request }
}

/// Returns the pages of older versions in `location` that anyone can download. Returns `None` unless
/// the bucket has S3 versioning, because only then does a version keep its ACL when it is replaced.
pub async fn public_versions<'a>(
    endpoints: &'a Endpoints,
    location: &BucketPrefix,
) -> Result<Option<Pages<'a>>, Fault> {
    match read_bucket(endpoints, &location.bucket).await {
        Ok(bucket) if matches!(bucket.versioning.as_str(), "enabled" | "suspended") => {}
        Err(fault) if fault.kind != Kind::NotFound => return Err(fault),
        Ok(_) | Err(_) => return Ok(None),
    }
    let path = format!("public-versions/{}", segment(&location.bucket));
    let request = ApiRequest::get(path, format!("list the public versions in {location}"));
    Ok(Some(Pages::new(endpoints, request.parameter("prefix", &location.prefix), None, None)))
}

/// One page of a paginated response.
pub trait Page: DeserializeOwned {
    fn row_count(&self) -> usize;
    fn next(&self) -> Option<&String>;
}

/// Implements [`Page`] for responses with a `next` cursor, given the fields that hold their rows.
macro_rules! impl_page {
    ($($page:ty => $($rows:ident),+;)+) => {$(
        impl Page for $page {
            fn row_count(&self) -> usize {
                [$(self.$rows.len()),+].iter().sum()
            }

            fn next(&self) -> Option<&String> {
                self.next.as_ref()
            }
        }
    )+};
}

impl_page! {
    Users => users;
    AuditLog => entries;
    Buckets => buckets;
    FileGrantList => grants;
    Listing => objects, prefixes;
    RestorePlan => steps;
    UnreadableList => objects;
    ShareList => shares;
    BrowserSessions => sessions;
    Tokens => tokens;
    TrashList => objects, prefixes;
    Versions => versions;
}

/// Fetches the pages of a listing, up to an optional number of rows.
#[derive(Debug)]
pub struct Pages<'a> {
    endpoints: &'a Endpoints,
    request: ApiRequest,
    rows_left: Option<u64>,
    after: Option<String>,
    has_ended: bool,
}

impl<'a> Pages<'a> {
    /// Starts after the cursor `after`, and stops after `limit` rows.
    pub fn new(
        endpoints: &'a Endpoints,
        request: ApiRequest,
        limit: Option<u64>,
        after: Option<String>,
    ) -> Self {
        Self { endpoints, request, rows_left: limit, after, has_ended: false }
    }

    /// Returns the next page, or `None` at the end of the listing or the limit.
    pub async fn next<T: Page>(&mut self) -> Result<Option<T>, Fault> {
        if self.has_ended || self.rows_left == Some(0) {
            return Ok(None);
        }
        let rows = self.rows_left.map_or(PAGE_ROWS_MAX, |left| left.min(PAGE_ROWS_MAX));
        let request = self.request.clone().parameter("limit", rows);
        let request = request.parameter_if("after", self.after.as_ref());
        let page: T = request.send(self.endpoints).await?;
        let row_count = page.row_count() as u64;
        let next = page.next().cloned();
        // A page may be short or even empty, but the cursor must advance.
        if next.is_some() && next == self.after {
            let detail =
                format!("cannot {}: the peer returned the same page twice", request.operation);
            return Err(Fault::new(Kind::Internal, detail));
        }
        self.rows_left = self.rows_left.map(|left| left.saturating_sub(row_count));
        self.has_ended = next.is_none();
        self.after = next;
        Ok(Some(page))
    }

    /// Returns the cursor for continuing the listing, or null at its end.
    pub fn cursor(&self) -> Value {
        if self.has_ended { Value::Null } else { self.after.clone().into() }
    }

    /// Prints the cursor on standard error if `--limit` cut the listing short.
    pub fn print_cursor(&self) -> Result<(), Failure> {
        if let (false, Some(after)) = (self.has_ended, &self.after) {
            output::warning(&format!(
                "more results are available; continue with --after {after:?}"
            ));
        }
        Ok(())
    }
}
