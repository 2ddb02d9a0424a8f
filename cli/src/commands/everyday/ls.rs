//! `shoal ls`: lists buckets, folders and files.
//!
//! Each page is printed before the next is requested, so a large bucket needs little memory.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request, public_versions};
use cli_client::request::ApiRequest;
use cli_client::shared::is_folder;
use protocol_api::{Listing, Object, SHARED_FOLDER, SharedItem, Versions};
use protocol_base::{Fault, Kind};

use crate::args::List;
use crate::common::buckets::buckets;
use crate::common::trash_list::Selection;
use crate::common::{shares, trash_list};
use crate::paths::{Found, Place, Prefer, Resolver, Use};
use crate::render::files::{FileTable, page_text};
use crate::render::visibility;

/// Lists buckets, objects or pins.
///
/// # Errors
/// The most specific error from the endpoints. Earlier pages have already been printed.
pub(crate) async fn run(paths: &Resolver<'_>, args: &List, json: bool) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let invalid = |detail: &str| Err(Fault::new(Kind::Invalid, detail).into());
    let is_paged = args.limit.is_some() || args.after.is_some();
    let path = match &args.place {
        None if args.deleted && is_paged => {
            return invalid("with --deleted, --limit and --after need a folder");
        }
        None if args.deleted => return Box::pin(trash_list::own(endpoints, json)).await,
        None => return list(endpoints, args, None, None, json).await,
        Some(path) => path,
    };
    if args.deleted {
        let location = if args.prefix {
            paths.stored(path, Use::List).await?
        } else {
            paths.in_trash(path).await?
        };
        let selection = Selection {
            is_recursive: args.recursive,
            is_prefix: args.prefix,
            groups_deletions: false,
            limit: args.limit,
            after: args.after.clone(),
        };
        return Box::pin(trash_list::at(endpoints, &location, selection, json)).await;
    }
    let place = paths.place(path, Use::List).await?;
    let has_filter = args.public || args.owner.is_some();
    let (location, share) = match &place {
        Place::Published(_) | Place::Content(..) if has_filter => {
            return invalid("--public and --owner apply only to this cluster's files");
        }
        Place::Shared(path) if path.name.is_empty() && path.relative.is_empty() => {
            if has_filter || is_paged || args.recursive {
                return invalid("these options need a shared folder, as in Shared/NAME/");
            }
            return shares::list_received(endpoints, false, json).await;
        }
        Place::Shared(path) => {
            paths.share(path).await.map(|share| (Some(path.within(share)), Some(share)))?
        }
        Place::Stored(location) | Place::Published(location) => (Some(location.clone()), None),
        Place::Content(..) => (None, None),
    };
    if let Some(location) = location.filter(|_| args.prefix) {
        return list(endpoints, args, Some(&location), share, json).await;
    }
    let found = paths.find_at(&place, Prefer::Folder).await.map_err(|mut fault| {
        if fault.kind == Kind::NotFound && !path.text().ends_with('/') {
            fault.detail += "; --prefix lists the names that start like this";
        }
        fault
    })?;
    let mut location = found.location();
    let mut page = Listing { objects: Vec::new(), prefixes: Vec::new(), next: None };
    let named = |key: String, object: Object| Object {
        bucket: Some(location.bucket.clone()),
        key: Some(key),
        ..object
    };
    match &found {
        Found::Folder(_) => return list(endpoints, args, Some(&location), share, json).await,
        _ if found.is_tree() && !has_filter => {
            let (node, block) = found.open(endpoints).await?;
            let prefix = location.to_folder().prefix;
            let listed = node.list(endpoints, block, args.recursive).await?.into_iter();
            let mut rows = listed
                .map(|(key, entry)| (format!("{prefix}{key}"), entry.object))
                .filter(|(key, _)| Some(key) > args.after.as_ref());
            let mut last = None;
            for (key, object) in rows
                .by_ref()
                .take(args.limit.and_then(|it| it.try_into().ok()).unwrap_or(usize::MAX))
            {
                last = Some(key.clone());
                if key.ends_with('/') {
                    page.prefixes.push(key)
                } else {
                    page.objects.push(named(key, object))
                }
            }
            page.next = last.filter(|_| rows.next().is_some());
            location.prefix = prefix;
        }
        Found::Object(name, object) => {
            page.objects.push(named(name.key.clone(), (**object).clone()))
        }
        Found::Node(_, node, block) => {
            page.objects.push(named(location.prefix.clone(), node.describe(block)?.object))
        }
    }
    page.objects.retain(|it| args.owner.as_ref().is_none_or(|owner| it.owner == *owner));
    page.objects.retain(|it| !args.public || !visibility::public_labels(it).is_empty());
    if json {
        return output::json(&page);
    }
    if let Some(after) = &page.next {
        output::warning(&format!("more results are available; continue with --after {after:?}"));
    }
    if !output::is_terminal() {
        return output::text(&piped(page, Some(&location), share, args));
    }
    // A shared file has its own name in `Shared`.
    let share = share.filter(|share| !is_folder(share));
    let mut table = FileTable::new(Some(if share.is_some() { "" } else { &location.prefix }));
    table.add(&as_shared(page, share))?;
    table.finish()
}

fn piped(
    page: Listing,
    place: Option<&BucketPrefix>,
    share: Option<&SharedItem>,
    args: &List,
) -> String {
    let root = share.map(|_| SHARED_FOLDER).or(place.map(|place| place.bucket.as_str()));
    page_text(&as_shared(page, share), root, args.public)
}

/// Replaces the keys of a page with their paths in `Shared`, if the page is from a share.
fn as_shared(mut page: Listing, share: Option<&SharedItem>) -> Listing {
    let Some(share) = share else { return page };
    let root = share.key.strip_suffix('/').unwrap_or(&share.key);
    let keys = page.objects.iter_mut().filter_map(|info| info.key.as_mut());
    for key in keys.chain(&mut page.prefixes).filter(|key| key.starts_with(root)) {
        key.replace_range(..root.len(), &share.name);
    }
    page
}

/// `place` is the real location of `args.place`, and `share` the share that it is in.
async fn list(
    endpoints: &Endpoints,
    args: &List,
    place: Option<&BucketPrefix>,
    share: Option<&SharedItem>,
    json: bool,
) -> Result<(), Failure> {
    let request = match (place, &args.owner) {
        (Some(location), owner) => list_request(location, !args.recursive && !args.public)
            .parameter_if("owner", owner.as_ref()),
        (None, Some(owner)) => ApiRequest::get("objects", format!("list the objects of {owner}"))
            .parameter("owner", owner),
        (None, None) if args.pinned => {
            // The CID is a pin's only name.
            output::set_shows_ids(true);
            ApiRequest::get("content", "list content")
        }
        (None, None) => {
            if args.public {
                let detail = "--public needs a bucket, --owner or --pinned; `shoal ls` shows which buckets are public";
                return Err(Fault::new(Kind::Invalid, detail).into());
            }
            if args.recursive {
                output::warning("--recursive has no effect without a bucket; listing buckets");
            }
            return buckets(endpoints, args.limit, args.after.clone(), json).await;
        }
    };
    let mut pages = Pages::new(endpoints, request, args.limit, args.after.clone());
    let mut prefixes = Vec::new();
    let mut rows = json.then(|| JsonRows::open("objects"));
    let is_for_person = !json && output::is_terminal();
    let mut table = FileTable::new(place.map(|place| place.prefix.as_str()));
    let mut print = |page: Listing| match &mut rows {
        Some(rows) => {
            prefixes.extend(page.prefixes);
            rows.rows(&page.objects)
        }
        None if is_for_person => table.add(&page),
        None => output::text(&piped(page, place, share, args)),
    };
    while let Some(mut page) = pages.next::<Listing>().await? {
        page.objects.retain(|info| !args.public || !visibility::public_labels(info).is_empty());
        print(page)?;
    }
    // Older versions follow the last page of current ones.
    if let Some(location) = place.filter(|_| args.public && pages.cursor().is_null())
        && let Some(mut older) = public_versions(endpoints, location).await?
    {
        while let Some(Versions { versions: mut objects, .. }) = older.next().await? {
            let owner = args.owner.as_ref();
            objects.retain(|info| owner.is_none_or(|owner| info.owner == *owner));
            print(Listing { objects, prefixes: Vec::new(), next: None })?;
        }
    }
    if is_for_person {
        table.finish()?;
    }
    match rows {
        Some(rows) => rows.close(&[("prefixes", prefixes.into()), ("next", pages.cursor())]),
        None => pages.print_cursor(),
    }
}
