//! The shipped dashboard and alert rules work against a real Prometheus that scrapes a loaded cluster.

use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::Url;
use serde_json::Value;

use super::context::Ctx;
use super::wait::{eventually, pause};
use crate::content::Content;
use crate::harness::UpOptions;

const DASHBOARD: &str = include_str!("../../../node/deploy/grafana/dashboard.json");

/// Time between rounds of requests and queries.
const ROUND: Duration = Duration::from_millis(250);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    let prometheus = Prometheus { ctx, url: cluster.net().start_prometheus().await? };
    let added = cluster.net().add(None, &[]).await?;
    let urls = cluster.urls();

    let queries = dashboard_queries()?;
    let mut seed = 0;
    eventually(async || {
        pause(ROUND).await;
        for url in &urls {
            seed += 1;
            ctx.http.put(url, &format!("load/{seed}"), Content { seed, size: 64 << 10 }).await?;
            for _ in 0..2 {
                ctx.http.get(&format!("{url}/api/v1/objects/load/{seed}")).await?;
            }
        }
        // This includes the peer that joined after Prometheus started.
        prometheus.expect_data(&format!("sum(up) == {}", urls.len())).await?;
        for query in &queries {
            prometheus.expect_data(query).await?;
        }
        Ok(())
    })
    .await?;
    ctx.note(format!("{} dashboard queries returned data", queries.len()));

    // The rule tests use made-up series, so they would not notice a renamed metric.
    let rules = prometheus.get("rules", &[]).await?;
    let rules = rules["groups"][0]["rules"].as_array().context("Prometheus loaded no rules")?;
    for rule in rules {
        let query = rule["query"].as_str().context("a rule has no query")?;
        let words = query.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        // These peers have no certificate. The daemon's TLS tests check the two names.
        let needs_tls = ["shoal_tls_expiry_time_seconds", "shoal_tls_overdue_time_seconds"];
        for metric in words.filter(|word| word.starts_with("shoal_") && !needs_tls.contains(word)) {
            prometheus.expect_data(metric).await?;
        }
    }

    // A pending alert shows that its condition holds. The rule tests cover the delay until it fires.
    cluster.net().kill(&added)?;
    prometheus.wait_for_alert(&format!(r#"alertname="ShoalPeerDown", instance="{added}""#)).await?;
    prometheus.wait_for_alert(r#"alertname="ShoalPeerDead""#).await?;
    cluster.net().kill_all(&["a1", "a2"])?;
    prometheus.wait_for_alert(r#"alertname="ShoalQuorumLost""#).await?;

    drop(cluster);
    ensure!(prometheus.get("rules", &[]).await.is_err(), "Prometheus outlived its network");
    Ok(())
}

/// Returns the queries of the dashboard's panels and variables, as Grafana would expand them.
fn dashboard_queries() -> anyhow::Result<Vec<String>> {
    let dashboard: Value = serde_json::from_str(DASHBOARD)?;
    let mut queries = Vec::new();
    let mut panels: Vec<&Value> = items(&dashboard["panels"]).collect();
    while let Some(panel) = panels.pop() {
        // A collapsed row contains its panels.
        panels.extend(items(&panel["panels"]));
        let has_query = items(&panel["targets"]).next().is_some();
        ensure!(has_query || panel["type"] == "row", "panel {} has no query", panel["title"]);
        for target in items(&panel["targets"]) {
            let query = target["expr"].as_str().context("a panel's target has no expression")?;
            queries.push(query.replace("$cluster", "a").replace("$__rate_interval", "20s"));
        }
    }
    ensure!(!queries.is_empty(), "the dashboard has no queries");
    for variable in items(&dashboard["templating"]["list"]).filter(|item| item["type"] == "query") {
        let parts = variable["query"].as_str().and_then(|query| {
            query.strip_prefix("label_values(")?.strip_suffix(')')?.rsplit_once(", ")
        });
        let (series, label) = parts.context("a variable does not use label_values")?;
        queries
            .push(format!(r#"count by ({label}) ({series}) and on ({label}) up{{{label}="a"}}"#));
    }
    Ok(queries)
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

struct Prometheus<'a> {
    ctx: &'a Ctx,
    url: String,
}

impl Prometheus<'_> {
    async fn get(&self, route: &str, parameters: &[(&str, &str)]) -> anyhow::Result<Value> {
        let url = Url::parse_with_params(&format!("{}/api/v1/{route}", self.url), parameters)?;
        let mut response: Value = serde_json::from_str(&self.ctx.http.get(url.as_str()).await?)?;
        Ok(response["data"].take())
    }

    /// Fails unless the query returns a finite number. A ratio without traffic is NaN, which draws nothing.
    async fn expect_data(&self, query: &str) -> anyhow::Result<()> {
        let data = self.get("query", &[("query", query)]).await;
        let data = data.with_context(|| format!("cannot evaluate {query}"))?;
        let has_number = items(&data["result"])
            .filter_map(|sample| sample["value"][1].as_str()?.parse().ok())
            .any(f64::is_finite);
        ensure!(has_number, "no data for {query}");
        Ok(())
    }

    async fn wait_for_alert(&self, labels: &str) -> anyhow::Result<()> {
        let query = format!("ALERTS{{{labels}}}");
        eventually(async || self.expect_data(&query).await).await
    }
}
