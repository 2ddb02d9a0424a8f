//! `shoal ls` and `shoal versions`: lists buckets, objects and versions.
//!
//! Each page is printed before the next is requested, so a large bucket needs little memory.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::{BucketPrefix, Name, split_cluster};
use cli_client::catalog;
use cli_client::endpoint::Endpoints;
use cli_client::home::check_spelling;
use cli_client::listing::{Page, Pages, list_request, public_versions};
use cli_client::request::ApiRequest;
use cli_client::shared::{SharedPath, is_folder, received};
use protocol_api::{Bucket, Buckets, Listing, Object, SharedItem, Versions};
use protocol_base::{Fault, Kind};

use crate::args::{self, List};
use crate::commands::{home, path_advice, share_people, trash_list};
use crate::render::files::{FileTable, VersionTable, page_text, version_text};
use crate::render::visibility;

/// Lists buckets, objects or pins.
///
/// # Errors
/// The most specific error from the endpoints. Earlier pages have already been printed.
pub(crate) async fn run(endpoints: &Endpoints, args: &List, json: bool) -> Result<(), Failure> {
    if let Some(place) = &args.place {
        if split_cluster(&place.bucket).is_none() {
            Box::pin(check_spelling(endpoints, &place.bucket)).await?;
        } else if args.deleted || args.public || args.owner.is_some() {
            let detail = "--deleted, --public and --owner do not apply to another cluster";
            return Err(Fault::new(Kind::Invalid, detail).into());
        } else {
            catalog::probe(endpoints, place).await?;
        }
    }
    let Some(path) = args.place.as_ref().and_then(SharedPath::of) else {
        return list(endpoints, args, args.place.as_ref(), None, json).await;
    };
    let has_filter = args.deleted || args.public || args.owner.is_some() || args.after.is_some();
    let needs_folder =
        || Fault::new(Kind::Invalid, "these options need a shared folder, as in Shared/NAME/");
    if path.name.is_empty() && path.relative.is_empty() {
        if has_filter || args.recursive || args.limit.is_some() {
            return Err(needs_folder().into());
        }
        return share_people::list_received(endpoints, false, json).await;
    }
    let shares = received(endpoints).await?;
    let share = path.find(&shares)?;
    if is_folder(share) {
        return list(endpoints, args, Some(&path.within(share)), Some(share), json).await;
    }
    if has_filter {
        return Err(needs_folder().into());
    }
    // A shared file allows no listing, which would also match longer names.
    let name = Name { bucket: share.bucket.clone(), key: share.key.clone() };
    let info: Object = ApiRequest::object_metadata(&name, None).send(endpoints).await?;
    let page = Listing { objects: vec![info], prefixes: Vec::new(), next: None };
    if json {
        return output::json(&page);
    }
    let page = as_shared(page, Some(share));
    if !output::is_terminal() {
        return output::text(&page_text(&page, true, false));
    }
    let mut table = FileTable::new(Some(""));
    table.add(&page)?;
    table.finish()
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
    if args.deleted {
        return Box::pin(trash_list::run(endpoints, place, args, json)).await;
    }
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
    let has_bucket = place.is_some();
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
        None => output::text(&page_text(&as_shared(page, share), has_bucket, args.public)),
    };
    let mut is_empty = args.after.is_none();
    while let Some(mut page) = pages.next::<Listing>().await? {
        is_empty &= page.row_count() == 0;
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
    if let Some(advice) = place.filter(|_| is_empty).and_then(path_advice::wildcard) {
        output::warning(&advice);
    }
    match rows {
        Some(rows) => rows.close(&[("prefixes", prefixes.into()), ("next", pages.cursor())]),
        None => pages.print_cursor(),
    }
}

/// Lists the buckets. Errors as [`run()`].
pub(crate) async fn buckets(
    endpoints: &Endpoints,
    limit: Option<u64>,
    after: Option<String>,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::get("buckets", "list buckets");
    let mut pages = Pages::new(endpoints, request, limit, after);
    let mut rows = json.then(|| JsonRows::open("buckets"));
    let mut table = Vec::new();
    while let Some(page) = pages.next::<Buckets>().await? {
        match &mut rows {
            Some(rows) => rows.rows(&page.buckets)?,
            None => table.extend(page.buckets),
        }
    }
    match rows {
        Some(rows) => rows.close(&[("next", pages.cursor())]),
        None => {
            bucket_table(&table)?;
            home::print_hint(endpoints).await?;
            pages.print_cursor()
        }
    }
}

/// The columns after `CREATED` appear only when needed, so that other output keeps its columns.
fn bucket_table(buckets: &[Bucket]) -> Result<(), Failure> {
    const HEADINGS: [&str; 10] = [
        "BUCKET",
        "OWNER",
        "OBJECTS",
        "VERSIONS",
        "SIZE",
        "CREATED",
        "PUBLIC",
        "VERSIONING",
        "CLASS",
        "TO-CONVERT",
    ];
    let any = |test: fn(&Bucket) -> bool| buckets.iter().any(test);
    let is_coded = any(|info| !matches!(info.class.as_str(), "" | "replicated"));
    let columns = if is_coded || any(|info| info.conversion.is_some()) {
        10
    } else if any(|info| !matches!(info.versioning.as_str(), "" | "native")) {
        8
    } else if any(|info| visibility::bucket_label(info) != "no") {
        7
    } else {
        6
    };
    let shows_contents = buckets.iter().any(|bucket| bucket.index_contents);
    let mut headings = HEADINGS[..columns].to_vec();
    headings.extend(shows_contents.then_some("CONTENTS"));
    let row = |bucket: &Bucket| {
        let contents = if bucket.index_contents { "indexed" } else { "-" };
        let mut cells = bucket_row(bucket)[..columns].to_vec();
        cells.extend(shows_contents.then(|| contents.to_owned()));
        cells
    };
    let rows: Vec<_> = buckets.iter().map(row).collect();
    output::narrowing_table(&headings, &rows, &["CREATED", "VERSIONS", "VERSIONING", "OWNER"])
}

fn bucket_row(info: &Bucket) -> [String; 10] {
    let Bucket { name, owner, objects, versions, bytes, created, .. } = info.clone();
    let (objects, versions) = (objects.to_string(), versions.to_string());
    let (size, public) = (output::bytes_text(bytes), visibility::bucket_label(info));
    let left = info.conversion.as_ref().map_or("-".to_owned(), |conversion| {
        let state = match (&conversion.waiting_for, conversion.scanning) {
            (Some(_), _) => " (waiting)",
            (None, true) => " (scanning)",
            (None, false) => "",
        };
        output::bytes_text(conversion.pending_bytes) + state
    });
    let (versioning, class) = (info.versioning.clone(), info.class.clone());
    [
        name,
        owner,
        objects,
        versions,
        size,
        output::time_text(&created),
        public,
        versioning,
        class,
        left,
    ]
}

/// Lists the versions of an object. Errors as [`run()`].
pub(crate) async fn versions(
    endpoints: &Endpoints,
    args: &args::Versions,
    json: bool,
) -> Result<(), Failure> {
    let operation = format!("list the versions of {}", args.name);
    let request = ApiRequest::get(args.name.path("versions"), operation);
    let mut pages = Pages::new(endpoints, request, args.limit, args.after.clone());
    let mut rows = json.then(|| JsonRows::open("versions"));
    let (is_for_person, mut table) = (!json && output::is_terminal(), VersionTable::new());
    while let Some(page) = pages.next::<Versions>().await? {
        match &mut rows {
            Some(rows) => rows.rows(&page.versions)?,
            None if is_for_person => page.versions.iter().try_for_each(|it| table.add(it))?,
            None => output::text(&page.versions.iter().map(version_text).collect::<String>())?,
        }
    }
    if is_for_person {
        table.finish(&args.name)?;
    }
    match rows {
        Some(rows) => rows.close(&[("next", pages.cursor())]),
        None => pages.print_cursor(),
    }
}
