//! The S3 load generator that the benchmarks share.

mod batch;
mod client;
mod payload;

use anyhow::Context;

use crate::harness::Testnet;
use crate::sigv4;
pub(super) use batch::{Batch, Target};
pub(super) use client::{PAGE_KEYS, Request};
pub(super) use payload::{Object, Payloads};
pub(super) use sigv4::Credentials;

/// Creates an S3 key in the first cluster. Returns it with the `HOST:PORT` of each peer's S3 listener.
pub(super) async fn enable(net: &mut Testnet) -> anyhow::Result<(Credentials, Vec<String>)> {
    net.create_s3_keys().await?;
    let cluster = net.state().clusters.first().context("the network has no cluster")?;
    let keys = cluster.access_key.clone().zip(cluster.secret_key.clone());
    let (access_key, secret_key) = keys.context("the cluster has no S3 key")?;
    let endpoints = cluster.nodes.iter().map(|node| {
        let endpoint = node.s3.as_deref().and_then(|url| url.strip_prefix("http://"));
        endpoint.map(str::to_owned).context("the benchmark assigns S3 ports; remove --s3")
    });
    Ok((Credentials { access_key, secret_key }, endpoints.collect::<anyhow::Result<_>>()?))
}
