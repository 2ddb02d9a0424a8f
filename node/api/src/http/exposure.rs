//! `/api/v1/cluster/exposure`: the access by strangers that the audience does not close.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use protocol_api as api;
use protocol_metadata::metadata::share::query::{Index, shares};
use protocol_metadata::metadata::{BucketName, Source};

use super::{PAGE_MAX, info};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// Several short reads let other requests take turns.
const BUCKETS_PER_READ: usize = 100;

/// Buckets that one sentence names.
const NAMES_MAX: usize = 20;

/// Lists what strangers can reach even if the audience is `friends`.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/cluster/exposure", responses((status = 200, body = api::Exposure)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::Exposure>, Failure> {
    caller.must_be_admin()?;
    let (mut over_s3, mut websites) = (Vec::new(), Vec::new());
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
    Ok(Json(api::Exposure { open }))
}

fn summary(names: &[String]) -> String {
    match names.len() {
        0 => "none".to_owned(),
        1..=NAMES_MAX => names.join(", "),
        count => format!("{} and {} more", names[..NAMES_MAX].join(", "), count - NAMES_MAX),
    }
}
