//! Evaluates the `If` header and HTTP preconditions on a snapshot, and turns them into the
//! precondition under which the command commits.

use axum::http::header::{IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use protocol_api::dav::{DavPath, ResourceState};
use protocol_base::Kind;
use protocol_metadata::metadata::{Match, Precondition, Tag};

use super::call::DavView;
use super::error::{DavError, Result};
use super::tree::DavEntry;

impl DavView<'_> {
    /// Checks all conditions of a request other than GET. `entry` is what its path names.
    pub(super) fn check_conditions(&self, entry: Option<&DavEntry>) -> Result<Precondition> {
        let headers = &self.request.headers;
        let path = &self.request.path;
        let holds = match entry {
            Some(entry) => {
                let is_unwanted = entry.validators().is_not_modified(headers, &path.to_string())?;
                // `If-Modified-Since` applies only to GET.
                !(is_unwanted && headers.contains_key(IF_NONE_MATCH))
            }
            None => !headers.contains_key(IF_MATCH),
        };
        if !holds {
            let detail = format!("{path} does not satisfy If-Match or If-None-Match");
            return Err(DavError::new(Kind::Precondition, detail));
        }
        self.check_if_header(entry)?;
        let names_etag = [IF_MATCH, IF_NONE_MATCH]
            .iter()
            .any(|name| headers.get_all(name).iter().any(|value| value != "*"));
        if names_etag
            || self.request.if_header.tests_etag()
            || headers.contains_key(IF_UNMODIFIED_SINCE)
        {
            return Ok(unchanged(entry));
        }
        let any = |name| headers.contains_key(name).then_some(Match::Any);
        Ok(Precondition { if_match: any(IF_MATCH), if_none_match: any(IF_NONE_MATCH) })
    }

    pub(super) fn check_if_header(&self, entry: Option<&DavEntry>) -> Result<()> {
        let request = self.request;
        let state_of = |url: Option<&str>| -> Result<ResourceState> {
            let Some(url) = url else {
                let mut state = self.state_of(&request.path, entry)?;
                // Some clients send the token of a MOVE's destination without its URL.
                if let Some(url) = request.header("destination")?
                    && let Some(target) = self.try_resolve(url)?
                {
                    state.tokens.extend(self.state_of(&target, None)?.tokens);
                }
                return Ok(state);
            };
            let Some(path) = self.try_resolve(url)? else { return Ok(ResourceState::default()) };
            let found = match self.tree(&path) {
                Ok(tree) => tree.find(&path)?,
                Err(error @ DavError::Unreadable(_)) => return Err(error),
                Err(_) => None,
            };
            self.state_of(&path, found.as_ref())
        };
        if request.if_header.holds(state_of)? {
            return Ok(());
        }
        let detail = "the If header does not hold: the file has changed, or the lock has ended";
        Err(DavError::new(Kind::Precondition, detail))
    }

    fn state_of(&self, path: &DavPath, entry: Option<&DavEntry>) -> Result<ResourceState> {
        let mut state = ResourceState {
            etag: entry.and_then(|entry| entry.validators().etag()),
            ..ResourceState::default()
        };
        state.tokens.extend(self.lock(path)?.map(|lock| lock.holder.token()));
        Ok(state)
    }
}

/// Requires that a file still has its content, or that there is still no file.
pub(super) fn unchanged(entry: Option<&DavEntry>) -> Precondition {
    let root = entry.and_then(DavEntry::content).map(|content| content.root);
    root.map_or_else(Precondition::absent, |root| Precondition::is(Tag::Root(root)))
}
