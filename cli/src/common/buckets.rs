//! Lists the buckets.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::output::JsonRows;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{Bucket, Buckets};

use super::home_hint;
use crate::render::visibility;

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
            home_hint::print_hint(endpoints).await?;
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
