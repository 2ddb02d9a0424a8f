//! Gives nodes their S3 ports, and clusters their S3 keys.

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use protocol_api::S3KeySecret;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::super::ports::Ports;
use super::super::state::{AltKey, NodeState};
use super::super::tokens;
use super::Testnet;

/// The restricted user who has the second key.
const ALT_USER: &str = "s3-alt";

/// The S3 port of a node that has its own network namespace.
const NAMESPACE_PORT: u16 = 4781;

/// Sets a node's S3 URL to its HTTP URL with another port, unless its flags configure S3.
pub(super) fn assign_port(node: &mut NodeState, ports: &mut Ports) -> anyhow::Result<()> {
    if node.flags.iter().any(|flag| flag == "--s3" || flag.starts_with("--s3=")) {
        return Ok(());
    }
    let port = if node.cable.is_some() { NAMESPACE_PORT } else { ports.take()? };
    let (host, _) = node.http.rsplit_once(':').context("the HTTP URL has no port")?;
    node.s3 = Some(format!("{host}:{port}"));
    Ok(())
}

impl Testnet {
    /// Creates two S3 keys in every cluster and records them in `testnet.json`: one for the
    /// administrator, and one for a new restricted user.
    pub async fn create_s3_keys(&mut self) -> anyhow::Result<()> {
        let mut alt_keys = BTreeMap::new();
        for cluster in &mut self.state.clusters {
            let (client, node) = (&self.client, cluster.nodes.first().context("no nodes")?);
            let user = json!({ "name": ALT_USER, "restricted": true });
            post::<Value>(client, node, "users", &user).await?;
            let key: S3KeySecret =
                post(client, node, "s3-keys", &json!({ "label": "testnet", "admin": true }))
                    .await?;
            let alt = json!({ "user": ALT_USER, "label": "testnet" });
            let alt: S3KeySecret = post(client, node, "s3-keys", &alt).await?;
            (cluster.access_key, cluster.secret_key) = (Some(key.access_key), Some(key.secret_key));
            let alt = AltKey {
                alt_access_key: Some(alt.access_key),
                alt_secret_key: Some(alt.secret_key),
            };
            alt_keys.insert(cluster.name.clone(), alt);
        }
        self.state.save_with(&self.dir, alt_keys)
    }
}

pub(super) async fn post<T: DeserializeOwned>(
    client: &reqwest::Client,
    node: &NodeState,
    path: &str,
    body: &Value,
) -> anyhow::Result<T> {
    let url = format!("{}/api/v1/{path}", node.http);
    let response = tokens::authorised(client.post(&url), &url).json(body).send().await?;
    let (status, text) = (response.status(), response.text().await?);
    if !status.is_success() {
        bail!("POST {url} failed: {text}");
    }
    Ok(serde_json::from_str(&text)?)
}
