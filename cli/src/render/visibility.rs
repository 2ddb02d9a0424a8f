//! Labels for the public access and object lock of versions and buckets.

use cli_base::output::time_text;
use protocol_api::{Bucket, Object};

/// Returns a short label for each way in which a version is public.
pub(crate) fn public_labels(object: &Object) -> Vec<&'static str> {
    let status = &object.status;
    // An older version keeps its `public` field, but is no longer served.
    let is_published = object.public && object.current;
    let labels = [
        (is_published, "published"),
        (status.public_bucket, "public-bucket"),
        (status.public_read, "public-read"),
        (status.public_policy, "public-policy"),
        (status.public_cid && !is_published && !status.public_bucket, "public-cid"),
    ];
    labels.into_iter().filter_map(|(applies, label)| applies.then_some(label)).collect()
}

/// Returns the labels of a version's visibility, object lock and encryption.
pub(crate) fn labels(info: &Object) -> Vec<String> {
    let mut labels: Vec<_> = public_labels(info).into_iter().map(str::to_owned).collect();
    let retention = info.status.retention.as_ref();
    labels.extend(retention.map(|it| format!("{}-until={}", it.mode, time_text(&it.until))));
    labels.extend(info.status.legal_hold.then(|| "legal-hold".to_owned()));
    labels.extend(info.status.customer_key.then(|| "customer-key".to_owned()));
    labels
}

/// Returns the `PUBLIC` column of a bucket.
pub(crate) fn bucket_label(info: &Bucket) -> String {
    let published = if info.scanning { "scanning" } else { "yes" };
    let labels = [
        (info.public, published),
        (!info.public_folders.is_empty(), "folders"),
        (info.public_read, "listing"),
        (info.public_access, "access"),
    ];
    let labels: Vec<_> =
        labels.into_iter().filter_map(|(applies, it)| applies.then_some(it)).collect();
    if labels.is_empty() { "no".to_owned() } else { labels.join(",") }
}
