//! PROPFIND. A folder's members are streamed, one metadata read for each page.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use futures::stream;
use node_runtime::env::Env;
use protocol_api::dav::{DavPath, PropertyQuery, escape};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::SourceError;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::call::{Call, DavView, Depth};
use super::error::Result;
use super::get::media_type;
use super::tree::DavEntry;
use super::{aliases, multistatus};
use crate::common::auth::GUARDED;
use crate::common::space::{self, Space};

/// The live properties that `allprop` returns.
const LIVE_PROPERTIES: [&str; 9] = [
    "resourcetype",
    "displayname",
    "getlastmodified",
    "creationdate",
    "getcontentlength",
    "getcontenttype",
    "getetag",
    "supportedlock",
    "lockdiscovery",
];

/// The quota properties. They cost a request to every peer, so they are returned only by name.
const QUOTA_PROPERTIES: [&str; 2] = ["quota-used-bytes", "quota-available-bytes"];

const EXCLUSIVE_WRITE: &str = "<D:lockentry><D:lockscope><D:exclusive/></D:lockscope>\
    <D:locktype><D:write/></D:locktype></D:lockentry>";

/// Buckets per metadata read.
const PAGE_BUCKETS: usize = 256;

/// One request's selection of properties.
struct PropertySelection {
    query: PropertyQuery,
    wants_quota: bool,
    cluster_free: Option<u64>,
    now: WallTime,
}

/// `response` elements, and where the listing continues.
#[derive(Default)]
struct PropfindPage {
    responses: String,
    next: Option<String>,
}

pub(super) async fn serve(call: &Call, body: Bytes) -> Result<Response> {
    let query = PropertyQuery::parse(&body)?;
    let depth = call.request.depth()?;
    let wants_quota = QUOTA_PROPERTIES.into_iter().any(|name| query.names_dav(name));
    let cluster_free = if wants_quota { space::cluster_free(&call.services).await } else { None };
    let now = call.api.node.env().wall();
    let selection = Arc::new(PropertySelection { query, wants_quota, cluster_free, now });
    let shared = Arc::clone(&selection);
    let read = move |view: &DavView<'_>| shared.first_page(view, depth);
    let Some(first) = call.read(GUARDED, read).await? else {
        let condition = "<D:propfind-finite-depth/>";
        return Ok(multistatus::document(StatusCode::FORBIDDEN, "error", condition));
    };
    if first.next.is_none() {
        return Ok(multistatus::whole(&first.responses));
    }
    let call = call.clone();
    let rest = stream::try_unfold(first.next, move |after| {
        next_page(call.clone(), Arc::clone(&selection), after)
    });
    Ok(multistatus::streamed(&first.responses, rest))
}

async fn next_page(
    call: Call,
    selection: Arc<PropertySelection>,
    after: Option<String>,
) -> Result<Option<(String, Option<String>)>, Fault> {
    let Some(after) = after else { return Ok(None) };
    let read = move |view: &DavView<'_>| selection.members(view, Some(&after));
    let page = call.read(GUARDED, read).await;
    let page = page.map_err(|error| Fault::new(Kind::Unavailable, error.detail()))?;
    Ok(Some((page.responses, page.next)))
}

impl PropertySelection {
    /// Describes the resource and its first members. Returns `None` for a folder at infinite depth.
    fn first_page(&self, view: &DavView<'_>, depth: Depth) -> Result<Option<PropfindPage>> {
        let path = &view.request.path;
        let free = self.cluster_free;
        let (entry, space) = if path.bucket().is_some() {
            let tree = view.tree(path)?;
            (tree.get(path)?, self.space(|| Space::of_bucket(view.state, &tree.rights, free))?)
        } else {
            (DavEntry::implicit(path.clone(), self.now), self.user_space(view)?)
        };
        view.check_conditions(Some(&entry))?;
        let mut page = match (entry.path.is_folder(), depth) {
            (false, _) | (true, Depth::Zero) => PropfindPage::default(),
            (true, Depth::One) => self.members(view, None)?,
            (true, Depth::Infinity) => return Ok(None),
        };
        page.responses.insert_str(0, &self.describe(view, &entry, space)?);
        Ok(Some(page))
    }

    fn members(&self, view: &DavView<'_>, after: Option<&str>) -> Result<PropfindPage> {
        let folder = view.request.path.as_folder();
        if aliases::is_shared_folder(&folder) {
            return self.shares(view);
        }
        if folder.bucket().is_none() {
            return self.buckets(view, after);
        }
        let tree = view.tree(&folder)?;
        let space = self.space(|| Space::of_bucket(view.state, &tree.rights, self.cluster_free))?;
        let listing = tree.page(&folder, false, after)?;
        let mut responses = String::new();
        for prefix in listing.prefixes {
            let path = folder.with_key(prefix);
            if path.has_url() {
                responses += &self.describe(view, &tree.folder(path)?, space)?;
            }
        }
        for found in listing.objects {
            let path = folder.with_key(found.name.key);
            // The only key here that ends in a slash is the folder's own marker.
            if path.has_url() && !path.is_folder() {
                responses += &self.describe(view, &tree.entry(path, Some(found.object))?, space)?;
            }
        }
        Ok(PropfindPage { responses, next: listing.next })
    }

    fn shares(&self, view: &DavView<'_>) -> Result<PropfindPage> {
        let mut responses = String::new();
        for paths in view.shared_members()?.chunk_by(|one, other| one.bucket() == other.bucket()) {
            let tree = view.tree(&paths[0])?;
            let space =
                self.space(|| Space::of_bucket(view.state, &tree.rights, self.cluster_free))?;
            for path in paths {
                if let Some(entry) = tree.find(path)? {
                    responses += &self.describe(view, &entry, space)?;
                }
            }
        }
        Ok(PropfindPage { responses, next: None })
    }

    /// Lists the user's home only as `Home`, so that a client which copies everything gets it once.
    fn buckets(&self, view: &DavView<'_>, after: Option<&str>) -> Result<PropfindPage> {
        let after = after.and_then(|name| BucketName::new(name).ok());
        let principal = &view.request.caller.principal;
        let found = principal.listed_buckets(view.state, after.as_ref(), PAGE_BUCKETS)?;
        let mut responses = String::new();
        if after.is_none()
            && let Some(shared) = view.shared_folder()?
        {
            let space = self.user_space(view)?;
            responses += &self.describe(view, &DavEntry::implicit(shared, self.now), space)?;
        }
        let home = view.home()?;
        for rights in &found {
            let bucket = rights.bucket();
            let path = DavPath::new(bucket.name.clone(), "");
            let path = home.clone().filter(|home| *home == path).unwrap_or(path);
            let entry = DavEntry::implicit(path, bucket.created);
            let space = self.space(|| Space::of_bucket(view.state, rights, self.cluster_free))?;
            responses += &self.describe(view, &entry, space)?;
        }
        let last = found.last().filter(|_| found.len() == PAGE_BUCKETS);
        Ok(PropfindPage { responses, next: last.map(|last| last.bucket().name.to_string()) })
    }

    fn user_space(&self, view: &DavView<'_>) -> Result<Space> {
        let user = &view.request.caller.user().name;
        self.space(|| Space::of_user(view.state, user, self.cluster_free))
    }

    fn space(
        &self,
        read: impl FnOnce() -> std::result::Result<Space, SourceError>,
    ) -> Result<Space> {
        Ok(if self.wants_quota { read()? } else { Space::default() })
    }

    fn describe(&self, view: &DavView<'_>, entry: &DavEntry, space: Space) -> Result<String> {
        let PropertyQuery { wants_all, omits_values, names, .. } = &self.query;
        let element = |name: &str, value: String| match *omits_values || value.is_empty() {
            true => format!("<D:{name}/>"),
            false => format!("<D:{name}>{value}</D:{name}>"),
        };
        let mut found = String::new();
        let mut missing = String::new();
        let custom = entry.properties.custom();
        if *wants_all {
            for name in LIVE_PROPERTIES.into_iter().filter(|name| !self.query.names_dav(name)) {
                found.extend(live(view, entry, space, name)?.map(|value| element(name, value)));
            }
            for (name, whole) in custom.iter().filter(|(name, _)| !names.contains(name)) {
                found += &if *omits_values { name.to_element() } else { whole.clone() };
            }
        }
        for name in names {
            let value = match name.in_dav() {
                Some(name) => live(view, entry, space, name)?.map(|value| element(name, value)),
                None => custom.iter().find(|it| it.0 == *name).map(|it| it.1.clone()),
            };
            match value {
                Some(value) => found += &value,
                None => missing += &name.to_element(),
            }
        }
        // rclone judges a resource by its first group.
        let groups = [(StatusCode::OK, found), (StatusCode::NOT_FOUND, missing)];
        Ok(multistatus::properties(&view.request.as_sent(&entry.path), &groups))
    }
}

/// Returns the XML content of a property in the `DAV:` namespace, if the entry has it.
fn live(view: &DavView<'_>, entry: &DavEntry, space: Space, name: &str) -> Result<Option<String>> {
    let path = &entry.path;
    Ok(match (name, entry.content()) {
        ("displayname", _) => Some(escape(path.name())),
        ("getlastmodified", _) => entry.validators().last_modified().map(httpdate::fmt_http_date),
        // Nothing records when a name was first used, but Windows expects a date.
        ("creationdate", _) => rfc_3339(entry.modified),
        ("lockdiscovery", _) => Some(
            view.lock(path)?
                .map(|lock| lock.describe(&view.request.as_sent(path), None))
                .unwrap_or_default(),
        ),
        ("resourcetype", Some(_)) | ("supportedlock", None) => Some(String::new()),
        ("resourcetype", None) => Some("<D:collection/>".to_owned()),
        ("supportedlock", Some(_)) => Some(EXCLUSIVE_WRITE.to_owned()),
        ("getcontentlength", Some(content)) => Some(content.size.to_string()),
        ("getcontenttype", Some(content)) => {
            Some(escape(media_type(path, &content.content_type).as_str()))
        }
        ("getetag", Some(_)) => entry.validators().etag(),
        ("quota-used-bytes", None) => Some(space.used.to_string()),
        ("quota-available-bytes", None) => space.available.map(|bytes| bytes.to_string()),
        _ => None,
    })
}

fn rfc_3339(time: WallTime) -> Option<String> {
    let seconds = i64::try_from(time.as_unix_millis() / 1000).ok()?;
    OffsetDateTime::from_unix_timestamp(seconds).ok()?.format(&Rfc3339).ok()
}
