//! Runs Prometheus with the shipped alert rules, and keeps its list of peers current.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use serde_json::{Value, json};

use super::{DIRECTORY, Service, find_on_path};
use crate::harness::ports::Ports;
use crate::harness::{ClusterState, State, tls};

const ALERTS: &str = include_str!("../../../../node/deploy/prometheus/alerts.yml");

/// Short, so that a new network has graphs within seconds.
pub(super) const SCRAPE_INTERVAL: &str = "2s";

/// Starts Prometheus and returns its URL.
pub(in crate::harness) async fn start(
    net_dir: &Path,
    state: &State,
    client: &reqwest::Client,
) -> anyhow::Result<String> {
    let program = find_on_path("prometheus").context(
        "prometheus is not on PATH; install it, for example with `apt-get install prometheus`",
    )?;
    let dir = Service::create_dir(net_dir, "prometheus")?;
    update_targets(net_dir, state)?;
    let jobs: Vec<Value> =
        state.clusters.iter().map(|cluster| scrape_job(net_dir, cluster)).collect();
    // JSON is valid YAML, and takes care of quoting.
    let settings = json!({
        "global": { "scrape_interval": SCRAPE_INTERVAL, "evaluation_interval": SCRAPE_INTERVAL },
        "rule_files": ["alerts.yml"],
        "scrape_configs": jobs,
    });
    let config = dir.join("prometheus.yml");
    fs::write(&config, serde_json::to_vec_pretty(&settings)?)?;
    fs::write(dir.join("alerts.yml"), ALERTS)?;

    let port = Ports::new(None).take()?;
    let mut command = Command::new(program);
    command.arg(format!("--web.listen-address=127.0.0.1:{port}"));
    command.arg("--storage.tsdb.path").arg(dir.join("data")).arg("--config.file");
    Service::start(command, config, port, "/-/ready", client).await
}

/// Each cluster has its own job because it has its own token.
fn scrape_job(net_dir: &Path, cluster: &ClusterState) -> Value {
    let mut job = json!({
        "job_name": format!("shoal-{}", cluster.name),
        "file_sd_configs": [{ "files": [targets_file(cluster)], "refresh_interval": "5s" }],
        "authorization": { "credentials": cluster.admin_token },
    });
    if let Some(ca_cert) = tls::ca_cert(net_dir) {
        job["scheme"] = json!("https");
        job["tls_config"] = json!({ "ca_file": ca_cert.to_string_lossy() });
    }
    job
}

fn targets_file(cluster: &ClusterState) -> String {
    format!("targets-{}.json", cluster.name)
}

/// Rewrites the lists of peers that Prometheus watches. Does nothing in a network without Prometheus.
pub(in crate::harness) fn update_targets(net_dir: &Path, state: &State) -> anyhow::Result<()> {
    let dir = net_dir.join(DIRECTORY).join("prometheus");
    if !dir.exists() {
        return Ok(());
    }
    for cluster in &state.clusters {
        let groups = cluster.nodes.iter().map(|node| {
            json!({
                "targets": [node.http.rsplit('/').next()],
                "labels": { "job": "shoal", "cluster": cluster.name, "instance": node.name },
            })
        });
        let (temporary, path) = (dir.join("targets.new"), dir.join(targets_file(cluster)));
        fs::write(&temporary, groups.collect::<Value>().to_string())
            .and_then(|()| fs::rename(&temporary, &path))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}
