//! Conditional and range requests for reads (RFC 9110, sections 13 and 14), for every front end.

use std::time::{Duration, SystemTime};

use axum::http::{HeaderMap, header};
use protocol_api::RangeHeader;
use protocol_api::s3::parse_date;
use protocol_base::{Cid, Fault, Kind, WallTime};
use protocol_metadata::metadata::s3::{EtagMatch, ReadCondition, ReadVerdict};
use protocol_metadata::metadata::{NoTag, Tag};

use super::headers::list;

/// Returns the preconditions of a read. An invalid date is ignored.
pub(crate) fn of_read(headers: &HeaderMap) -> ReadCondition {
    let tags = |name: &'static str, allow_weak| {
        let text = list(headers, name).collect::<Vec<_>>().join(",");
        (!text.is_empty()).then(|| EtagMatch::parse(&text, allow_weak))
    };
    let seconds =
        |name: &str| Some(parse_date(headers.get(name)?.to_str().ok()?)?.as_unix_millis() / 1000);
    ReadCondition {
        if_match: tags("if-match", false),
        if_none_match: tags("if-none-match", true),
        modified_since_s: seconds("if-modified-since"),
        unmodified_since_s: seconds("if-unmodified-since"),
    }
}

/// Evaluates the preconditions for a resource that has only a quoted ETag.
pub(crate) fn evaluate_etag(headers: &HeaderMap, etag: &str) -> ReadVerdict {
    of_read(headers).evaluate_with(|tag| tag == etag.trim_matches('"'), None)
}

/// Returns whether `If-Range` allows a partial response. `is_current` gets a quoted, strong ETag.
///
/// A date never allows one: two versions can share a second, and the client would join parts of both.
pub(crate) fn allows_range(headers: &HeaderMap, is_current: impl Fn(&str) -> bool) -> bool {
    list(headers, "if-range").all(|tag| tag.starts_with('"') && is_current(tag))
}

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
        let mut condition = of_read(headers);
        // WebDAV writes use this too, so a malformed precondition must not be ignored.
        if headers.contains_key(header::IF_MATCH) {
            condition.if_match.get_or_insert(EtagMatch::OneOf(Vec::new()));
        } else if headers.contains_key(header::IF_UNMODIFIED_SINCE)
            && condition.unmodified_since_s.is_none()
        {
            return Err(Fault::new(Kind::Invalid, "If-Unmodified-Since is not an HTTP date"));
        }
        let modified_s = self.modified.map(|time| time.as_unix_millis() / 1000);
        let verdict = condition.evaluate_with(|tag| self.matches(tag), modified_s);
        if verdict != ReadVerdict::Failed {
            return Ok(verdict == ReadVerdict::NotModified);
        }
        let reason = match condition.if_match {
            Some(_) => "does not have the CID or version given in If-Match",
            None => "was modified after the date in If-Unmodified-Since",
        };
        Err(Fault::new(Kind::Precondition, format!("{subject} {reason}")))
    }

    /// Returns the range to serve. Several ranges, or an `If-Range` that fails, select everything.
    pub(crate) fn range(&self, headers: &HeaderMap) -> RangeHeader {
        if !allows_range(headers, |tag| self.matches(tag)) {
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
            Err(NoTag) => false,
        }
    }
}
