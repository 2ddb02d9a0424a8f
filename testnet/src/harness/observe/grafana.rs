//! Runs an installed Grafana with the shipped dashboard, read-only and without sign-in.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use super::prometheus::SCRAPE_INTERVAL;
use super::{Service, find_on_path};
use crate::harness::ports::Ports;

const DASHBOARD: &str = include_str!("../../../../node/deploy/grafana/dashboard.json");
const DATA_SOURCE: &str =
    include_str!("../../../../node/deploy/grafana/provisioning/datasources/shoal.yml");
const PROVIDER: &str =
    include_str!("../../../../node/deploy/grafana/provisioning/dashboards/shoal.yml");

/// Where Grafana's own packages install it.
const PACKAGE_HOME: &str = "/usr/share/grafana";

/// Starts Grafana and returns its URL, or `None` if it is not installed.
pub(in crate::harness) async fn start(
    net_dir: &Path,
    prometheus_url: &str,
    client: &reqwest::Client,
) -> anyhow::Result<Option<String>> {
    let packaged = Path::new(PACKAGE_HOME).join("bin/grafana");
    let Some(program) = find_on_path("grafana").or_else(|| packaged.is_file().then_some(packaged))
    else {
        return Ok(None);
    };
    let home = home_of(&program)?;
    let dir = Service::create_dir(net_dir, "grafana")?;
    let port = Ports::new(None).take()?;
    let data_source = DATA_SOURCE
        .replace("http://127.0.0.1:9090", prometheus_url)
        .replace("15s", SCRAPE_INTERVAL);
    let dashboards = serde_json::to_string(&dir.join("dashboards"))?;
    let provider = PROVIDER.replace("\"/var/lib/grafana/dashboards/shoal\"", &dashboards);
    for (name, content) in [
        ("grafana.ini", settings(&dir, port).as_str()),
        ("dashboards/dashboard.json", DASHBOARD),
        ("provisioning/datasources/shoal.yml", &data_source),
        ("provisioning/dashboards/shoal.yml", &provider),
    ] {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap_or(&dir))?;
        fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
    }

    // On PATH, the packages have a wrapper that adds the system service's settings.
    let unwrapped = home.join("bin/grafana");
    let mut command = Command::new(if unwrapped.is_file() { unwrapped } else { program });
    command.arg("server").arg("--homepath").arg(home).arg("--config");
    // These variables would override the configuration file.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("GF_") {
            command.env_remove(name);
        }
    }
    Service::start(command, dir.join("grafana.ini"), port, "/api/health", client).await.map(Some)
}

/// Finds the directory with Grafana's defaults and web assets.
fn home_of(program: &Path) -> anyhow::Result<PathBuf> {
    let program = program.canonicalize()?;
    let prefix = program.ancestors().nth(2).unwrap_or(&program);
    [prefix.to_owned(), prefix.join("share/grafana"), PACKAGE_HOME.into()]
        .into_iter()
        .find(|home| home.join("conf/defaults.ini").is_file())
        .with_context(|| format!("cannot find conf/defaults.ini for {}", program.display()))
}

fn settings(dir: &Path, port: u16) -> String {
    let dir = dir.display();
    format!(
        "[server]
http_addr = 127.0.0.1
http_port = {port}
[paths]
data = {dir}/data
logs = {dir}/data/log
plugins = {dir}/data/plugins
provisioning = {dir}/provisioning
[log]
mode = console
[dashboards]
default_home_dashboard_path = {dir}/dashboards/dashboard.json
[auth]
disable_login_form = true
[auth.basic]
enabled = false
[auth.anonymous]
enabled = true
org_role = Viewer
[security]
disable_gravatar = true
[analytics]
enabled = false
reporting_enabled = false
check_for_updates = false
check_for_plugin_updates = false
[news]
news_feed_enabled = false
[plugins]
preinstall_disabled = true
public_key_retrieval_disabled = true
"
    )
}
