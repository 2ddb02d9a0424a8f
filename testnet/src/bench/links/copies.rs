//! Prepares a Shoal cluster for a transfer, and asks it how far its copies have come.

use anyhow::ensure;
use protocol_api::{Cluster, RepairStatus};
use reqwest::Method;
use serde_json::{Value, json};

use crate::chaos::wait::eventually;
use crate::http::Http;

/// Returns the combined repair status of these peers.
pub(super) async fn status(http: &Http, urls: &[String]) -> anyhow::Result<RepairStatus> {
    let mut together = RepairStatus::default();
    for url in urls {
        together = together.and(&http.resource(url, "repair?own=true").await?);
    }
    Ok(together)
}

/// Waits until a new cluster of these peers has all its voters. Until then, a commit needs fewer syncs.
pub(super) async fn wait_for_voters(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    let wanted = [7, 5, 3].into_iter().find(|voters| *voters <= urls.len()).unwrap_or(1);
    for url in urls {
        eventually(async || {
            let cluster: Cluster = http.resource(url, "cluster").await?;
            let voters = cluster.peers.iter().filter(|peer| peer.raft == "voter").count();
            ensure!(voters >= wanted, "{url} reports {voters} of {wanted} voters");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

pub(super) async fn set_class(
    http: &Http,
    url: &str,
    bucket: &str,
    class: &str,
) -> anyhow::Result<()> {
    let request = http.request(Method::PATCH, &format!("{url}/api/v1/buckets/{bucket}"));
    request.json(&json!({ "class": class })).send().await?.error_for_status()?;
    Ok(())
}

pub(super) async fn ensure_converted(http: &Http, url: &str, bucket: &str) -> anyhow::Result<()> {
    let shown: Value =
        serde_json::from_str(&http.get(&format!("{url}/api/v1/buckets/{bucket}")).await?)?;
    ensure!(shown["class"] != "replicated" && shown["conversion"].is_null(), "{shown}");
    Ok(())
}
