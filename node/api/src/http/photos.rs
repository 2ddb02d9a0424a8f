//! `/api/v1/photos`: photos and videos by the date on which they were taken.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use node_services::index::{Id, TimelineEntry, TimelineFilter, TimelinePosition, Visible};
use protocol_api as api;
use protocol_federation::media::{MediaKind, Month};
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{BucketName, ObjectKey, Source};
use utoipa_axum::router::OpenApiRouter;

use super::{PAGE_MAX, access, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

/// The default page size.
const PAGE_DEFAULT: usize = 200;

const MINUTES_PER_DAY: u16 = 24 * 60;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(list_photos)).routes(routes!(list_photo_months))
}

/// Lists photos and videos by the date taken, newest first.
///
/// Without `bucket`, it covers what the caller owns or was given, even if their role lets them read
/// more. With `bucket`, it covers everything there that a search would show them.
#[utoipa::path(get, path = "/api/v1/photos",
    params(("bucket" = Option<String>, Query),
        ("prefix" = Option<String>, Query, description = "A folder of the bucket, ending with a slash"),
        ("utc_offset" = Option<i16>, Query, description = "The minutes by which the viewer's clock is ahead of UTC, for files that are dated by their file time"),
        ("month" = Option<String>, Query, description = "A month such as 2024-07"),
        ("limit" = Option<usize>, Query), ("after" = Option<String>, Query)),
    responses((status = 200, body = api::PhotoList), (status = 404, body = api::Problem)))]
async fn list_photos(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::PhotoList>, Failure> {
    let mut params = Params::new(query);
    let month = params.parse::<Month>("month", "a month such as 2024-07")?;
    let after =
        params.parse::<TimelinePosition>("after", "the `next` value of the previous page")?;
    let limit = params.parse::<usize>("limit", "a number of photos")?.unwrap_or(PAGE_DEFAULT);
    if limit == 0 {
        return Err(Failure::invalid("limit must be at least 1"));
    }
    let filter = filter_of(&api, caller, params, month).await?;
    let page = api.node.timeline_page(filter, after, limit.min(PAGE_MAX)).await?;
    Ok(Json(api::PhotoList {
        photos: page.entries.into_iter().map(photo_of).collect(),
        next: page.next.map(|position| position.to_string()),
    }))
}

/// Counts the photos and videos of each month. It covers the same files as `GET photos`.
#[utoipa::path(get, path = "/api/v1/photos/months",
    params(("bucket" = Option<String>, Query),
        ("prefix" = Option<String>, Query, description = "A folder of the bucket, ending with a slash"),
        ("utc_offset" = Option<i16>, Query, description = "The minutes by which the viewer's clock is ahead of UTC, for files that are dated by their file time")),
    responses((status = 200, body = api::PhotoMonths), (status = 404, body = api::Problem)))]
async fn list_photo_months(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::PhotoMonths>, Failure> {
    let filter = filter_of(&api, caller, Params::new(query), None).await?;
    let building = api.node.is_timeline_building();
    let counts = api.node.timeline_counts(filter).await?;
    let months = counts.months.into_iter().rev();
    let months = months.map(|(month, count)| api::PhotoMonth { month: month.to_string(), count });
    Ok(Json(api::PhotoMonths { months: months.collect(), pending: counts.pending, building }))
}

/// Selects files by the caller's rights and the parameters that both routes have.
async fn filter_of(
    api: &Api,
    caller: Caller,
    mut params: Params,
    month: Option<Month>,
) -> Result<TimelineFilter, Failure> {
    let bucket = params.take("bucket")?.map(|text| named(BucketName::new(&text))).transpose()?;
    let prefix = params.take("prefix")?.unwrap_or_default();
    if !prefix.is_empty() {
        named(ObjectKey::new(&prefix))?;
        if bucket.is_none() || !prefix.ends_with('/') {
            return Err(Failure::invalid("prefix needs a bucket, and must end with a slash"));
        }
    }
    let utc_offset = params.parse::<i16>("utc_offset", "a number of minutes")?.unwrap_or(0);
    if utc_offset.unsigned_abs() >= MINUTES_PER_DAY {
        return Err(Failure::invalid("utc_offset must be less than a day"));
    }
    let principal = match &bucket {
        Some(bucket) => {
            // A misspelt name must not look like a bucket without photos.
            let exists = |_: &dyn Source, _: &Rights| Ok(());
            access::in_bucket(api, &caller, bucket, GUARDED, exists).await?;
            caller.principal
        }
        None => caller.principal.without_privileges(),
    };
    let find_visible = move |state: &dyn Source| Visible::to(state, &principal);
    let visible = api.node.meta().read(GUARDED, find_visible).await?;
    let folder = bucket.map(|bucket| Id::of(bucket.as_str(), &prefix));
    Ok(TimelineFilter { visible, folder, month, utc_offset })
}

fn photo_of(TimelineEntry { document, taken }: TimelineEntry) -> api::Photo {
    let kind = match MediaKind::of(&document.key, &document.content_type, document.size) {
        Some(MediaKind::Video) => "video",
        Some(MediaKind::Photo) | None => "photo",
    };
    api::Photo {
        bucket: document.bucket,
        key: document.key,
        cid: document.cid,
        size: document.size,
        content_type: document.content_type,
        kind: kind.to_owned(),
        taken: taken.to_string(),
    }
}
