//! The tag that names the clusters through which a copy has passed. Without it, clusters that follow
//! each other's parent folders would copy the same files forever.

use std::collections::BTreeMap;

use protocol_base::ClusterId;
use protocol_base::limits::{CATALOG_TAGS_BYTES_MAX, TAGS_MAX};
use protocol_metadata::metadata::{ObjectKey, Tags};

const TAG: &str = "shoal-origin";

/// The most recent clusters that the tag names.
const CLUSTERS_MAX: usize = 8;

fn clusters(tags: &BTreeMap<String, String>) -> impl Iterator<Item = ClusterId> {
    tags.get(TAG).into_iter().flat_map(|it| it.split(' ')).filter_map(|id| id.parse().ok())
}

pub(super) fn came_from(tags: &BTreeMap<String, String>, cluster: ClusterId) -> bool {
    clusters(tags).any(|it| it == cluster)
}

/// Returns the tags for a copy at `key`. It omits those of the origin that could displace the trail
/// in [`crate::catalog::Entry::clipped`].
pub(super) fn extend(tags: BTreeMap<String, String>, origin: ClusterId, key: &ObjectKey) -> Tags {
    let trail = [origin].into_iter().chain(clusters(&tags)).take(CLUSTERS_MAX);
    let trail = trail.map(|cluster| cluster.to_string()).collect::<Vec<_>>().join(" ");
    let mut bytes = key.as_str().len() / 2 + TAG.len() + trail.len();
    let others = tags.into_iter().filter(|(name, _)| name != TAG).take(TAGS_MAX - 1);
    let others = others.take_while(|(name, value)| {
        bytes += name.len() + value.len();
        bytes <= CATALOG_TAGS_BYTES_MAX
    });
    // Cannot fail: the origin's tags were validated with its entry.
    Tags::new(others.chain([(TAG.to_owned(), trail)]).collect()).unwrap_or_default()
}
