//! Conditional and range requests for reads (RFC 9110, sections 13 and 14).

use std::time::{Duration, SystemTime};

use axum::http::{HeaderMap, header};
use protocol::api::RangeHeader;
use protocol::metadata::{NoTag, Tag};
use protocol::{Cid, Fault, Kind, WallTime};

use super::headers::list;

/// What preconditions are compared with.
#[derive(Clone, Copy)]
pub(crate) struct Validators {
    /// `None` for a delete marker.
    pub(crate) cid: Option<Cid>,
    pub(crate) version: Option<u64>,
    /// `None` for content addressed by CID, which never changes.
    pub(crate) modified: Option<WallTime>,
}

impl Validators {
    pub(crate) fn etag(&self) -> Option<String> {
        self.cid.map(|cid| format!("\"{cid}\""))
    }

    /// Returns the modification time in whole seconds, as HTTP dates have it.
    pub(crate) fn last_modified(&self) -> Option<SystemTime> {
        let seconds = self.modified?.as_unix_millis() / 1000;
        Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
    }

    /// Evaluates the preconditions. Returns whether the response is 304; fails with 412.
    pub(crate) fn is_not_modified(
        &self,
        headers: &HeaderMap,
        subject: &str,
    ) -> Result<bool, Fault> {
        if headers.contains_key(header::IF_MATCH) {
            if !list(headers, "if-match").any(|tag| !tag.starts_with("W/") && self.matches(tag)) {
                let detail =
                    format!("{subject} does not have the CID or version given in If-Match");
                return Err(Fault::new(Kind::Precondition, detail));
            }
        } else if headers.contains_key(header::IF_UNMODIFIED_SINCE) {
            let since = date(headers, "if-unmodified-since").ok_or_else(|| {
                Fault::new(Kind::Invalid, "If-Unmodified-Since is not an HTTP date")
            })?;
            if self.last_modified().is_some_and(|modified| modified > since) {
                let detail =
                    format!("{subject} was modified after the date in If-Unmodified-Since");
                return Err(Fault::new(Kind::Precondition, detail));
            }
        }
        if headers.contains_key(header::IF_NONE_MATCH) {
            return Ok(list(headers, "if-none-match").any(|tag| self.matches(tag)));
        }
        let dates = self.last_modified().zip(date(headers, "if-modified-since"));
        Ok(dates.is_some_and(|(modified, since)| modified <= since))
    }

    /// Returns the range to serve. Several ranges, or an `If-Range` that fails, select everything.
    ///
    /// A date in `If-Range` always fails: two versions can share a second, and the client would join
    /// parts of both.
    pub(crate) fn range(&self, headers: &HeaderMap) -> RangeHeader {
        if list(headers, "if-range").any(|tag| !tag.starts_with('"') || !self.matches(tag)) {
            return RangeHeader::All;
        }
        let mut ranges = list(headers, "range");
        let (Some(range), None) = (ranges.next(), ranges.next()) else { return RangeHeader::All };
        RangeHeader::of(range)
    }

    fn matches(&self, tag: &str) -> bool {
        match tag.parse() {
            Ok(Tag::Root(cid)) => Some(cid) == self.cid,
            Ok(Tag::Version(version)) => Some(version) == self.version,
            Err(NoTag) => tag == "*",
        }
    }
}

fn date(headers: &HeaderMap, name: &str) -> Option<SystemTime> {
    httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok()
}
