//! `/api/v1/cluster/exposure`: what is published, and the access that the audience does not close.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use protocol_api as api;
use protocol_metadata::metadata::share::query::{Index, shares};
use protocol_metadata::metadata::{BucketName, Published, Source, SourceError, query};

use super::{PAGE_MAX, info};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// Several short reads let other requests take turns.
const BUCKETS_PER_READ: usize = 100;

/// Buckets that one sentence names.
const NAMES_MAX: usize = 20;

/// Lists what is published, and what strangers can reach even if the audience is `friends`.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/cluster/exposure", responses((status = 200, body = api::Exposure)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::Exposure>, Failure> {
    caller.must_be_admin()?;
    let (mut over_s3, mut websites, mut folders) = (Vec::new(), Vec::new(), Vec::new());
    let mut after: Option<BucketName> = None;
    loop {
        let principal = caller.principal.clone();
        let read = move |state: &dyn Source| {
            let page = principal.listed_buckets(state, after.as_ref(), BUCKETS_PER_READ)?;
            let last = page.last().map(|rights| rights.bucket().name.clone());
            let buckets =
                page.iter().map(|rights| info::bucket_with_all_settings(state, rights, false));
            Ok((buckets.collect::<Result<Vec<_>, _>>()?, last))
        };
        let (buckets, last) = api.node.meta().read(GUARDED, read).await?;
        if last.is_none() {
            break;
        }
        for bucket in buckets {
            over_s3
                .extend((bucket.public_read || bucket.public_access).then(|| bucket.name.clone()));
            let whole = bucket.public.then(String::new);
            let prefixes = whole.iter().chain(&bucket.public_folders);
            folders.extend(prefixes.map(|prefix| format!("{}/{prefix}", bucket.name)));
            websites.extend(bucket.website.then_some(bucket.name));
        }
        after = last;
    }
    let count_links = |state: &dyn Source| Ok(shares(state, Index::All, None, PAGE_MAX)?.len());
    let links = match api.node.meta().read(GUARDED, count_links).await? {
        0 => "none".to_owned(),
        PAGE_MAX => format!("{PAGE_MAX} or more"),
        count => count.to_string(),
    };
    let open = vec![
        format!("Buckets with a public S3 policy or ACL: {}.", summary(&over_s3)),
        "Any file with a public S3 ACL of its own.".to_owned(),
        format!(
            "Websites, which show their bucket's published files to anyone: {}.",
            summary(&websites)
        ),
        format!("Share links: {links}."),
        "Catalogs and files that strangers have already copied, and whatever a friend passes on."
            .to_owned(),
    ];
    let mut published = api.node.meta().read(GUARDED, single_publications).await?;
    if !folders.is_empty() {
        published
            .insert(0, format!("Folders and buckets, with later files: {}.", summary(&folders)));
    }
    Ok(Json(api::Exposure { open, published }))
}

/// Describes what is published apart from whole folders and buckets.
fn single_publications(state: &dyn Source) -> Result<Vec<String>, SourceError> {
    let (rows, mut files) = (query::published(state, None, PAGE_MAX)?, Vec::new());
    for (_, Published { name, .. }) in &rows {
        if !query::is_in_publication(state, &name.bucket, name.key.as_str())? {
            files.push(format!("{}/{}", name.bucket, name.key));
        }
    }
    let mut sentences = Vec::new();
    sentences.extend((!files.is_empty()).then(|| format!("Single files: {}.", summary(&files))));
    if query::publishes_anything(state)? {
        let count = query::catalog(state)?.entries;
        sentences.push(format!(
            "Files in all: {count}, and any published pins. `shoal ls BUCKET --public` lists those of a bucket."
        ));
    }
    Ok(sentences)
}

fn summary(names: &[String]) -> String {
    match names.len() {
        0 => "none".to_owned(),
        1..=NAMES_MAX => names.join(", "),
        count => format!("{} and {} more", names[..NAMES_MAX].join(", "), count - NAMES_MAX),
    }
}
