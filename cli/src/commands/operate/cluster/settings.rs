//! `shoal cluster config` and `shoal cluster upgrade`: change cluster settings and raise the
//! feature level. Also pauses and resumes garbage collection.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::discovery;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{
    Audience, Cluster, ClusterEncryption, ClusterOptions, ClusterSettings, Exposure,
    SetClusterOptions, SetClusterSettings, SetEncryption, SetGc,
};
use protocol_base::Fault;
use reqwest::Method;
use serde::Serialize;
use serde_json::{Value, json};

use crate::common::audience;

/// Longer than a peer waits for the other members' versions.
const VERSIONS_TIMEOUT: Duration = Duration::from_secs(5);

/// The JSON output of `shoal cluster config`.
#[derive(Serialize)]
struct Config<'a> {
    #[serde(flatten)]
    settings: &'a ClusterSettings,
    encryption: &'a ClusterEncryption,
    #[serde(flatten)]
    options: &'a ClusterOptions,
}

/// Applies a change, if there is one, and prints the settings.
pub(crate) async fn config(
    endpoints: &Endpoints,
    change: &SetClusterSettings,
    options_change: &SetClusterOptions,
    require_encryption: Option<bool>,
    json: bool,
) -> Result<(), Failure> {
    // First, because it is the part that the cluster is most likely to refuse.
    let encryption = encryption(endpoints, require_encryption).await?;
    let options = options(endpoints, options_change).await?;
    let replicas_before = match change.replicas {
        Some(_) => Some(read().send::<ClusterSettings>(endpoints).await?.replicas),
        None => None,
    };
    let request = if *change == SetClusterSettings::default() {
        read()
    } else {
        ApiRequest::write(Method::PATCH, "cluster/settings", "change the settings").json(change)
    };
    let settings: ClusterSettings = request.send(endpoints).await?;
    if let Some(before) = replicas_before.filter(|before| *before > settings.replicas) {
        output::warning(&format!(
            "warning: existing data goes from {before} copies to {}, and peers will delete the \
             others; to undo this, run `shoal cluster config --replicas {before}`",
            settings.replicas
        ));
    }
    if usize::from(settings.replicas) > settings.members.len() && change.replicas.is_some() {
        output::warning(&format!(
            "warning: blocks get only {} replicas until more peers join",
            settings.members.len()
        ));
    }
    print(&settings, &encryption, &options, json)?;
    if options_change.audience == Some(Audience::Friends) {
        let Exposure { open, .. } = audience::exposure(endpoints).await?;
        output::warning("only friends can search and fetch what you publish; these remain open:");
        open.iter().for_each(|sentence| output::warning(&format!("- {sentence}")));
    }
    Ok(())
}

/// Applies a change to the options, if there is one, and returns them.
async fn options(
    endpoints: &Endpoints,
    change: &SetClusterOptions,
) -> Result<ClusterOptions, Fault> {
    if *change == SetClusterOptions::default() {
        return discovery::options(endpoints).await;
    }
    let request = ApiRequest::write(Method::PATCH, "cluster/options", "change the settings");
    request.json(change).send(endpoints).await
}

/// Sets whether encryption is required, if `required` is given.
pub(crate) async fn encryption(
    endpoints: &Endpoints,
    required: Option<bool>,
) -> Result<ClusterEncryption, Fault> {
    const PATH: &str = "cluster/encryption";
    let request = match required {
        Some(required) => ApiRequest::write(Method::PUT, PATH, "change the encryption setting")
            .json(&SetEncryption { required }),
        None => ApiRequest::get(PATH, "read the settings"),
    };
    request.send(endpoints).await
}

fn encryption_text(ClusterEncryption { required, members }: &ClusterEncryption) -> String {
    let plain: Vec<_> = members.iter().filter(|it| !it.encrypts).map(|it| &*it.name).collect();
    match plain.len() {
        _ if *required => "required".to_owned(),
        0 => "not required; every member encrypts".to_owned(),
        count if count == members.len() => "not required; no member encrypts".to_owned(),
        _ => format!("not required; not encrypting: {}", plain.join(", ")),
    }
}

/// Raises the feature level.
pub(crate) async fn upgrade(endpoints: &Endpoints, json: bool) -> Result<(), Failure> {
    let request = ApiRequest::write(Method::POST, "cluster/upgrade", "upgrade the cluster");
    let settings: ClusterSettings = request.send(endpoints).await?;
    if json {
        return output::json(&settings);
    }
    output::line(&format!("the cluster is at feature level {}", settings.feature_level))
}

/// Pauses or resumes garbage collection.
pub(crate) async fn pause_gc(
    endpoints: &Endpoints,
    paused: bool,
    gives_up_names: bool,
    json: bool,
) -> Result<(), Failure> {
    let operation = format!("{} garbage collection", if paused { "pause" } else { "resume" });
    let request = ApiRequest::write(Method::PUT, "cluster/gc", operation).json(&SetGc { paused });
    let request = request.parameter_if("give_up_newer_names", gives_up_names.then_some(true));
    let settings: ClusterSettings = request.send(endpoints).await?;
    if json {
        return output::json(&settings);
    }
    output::line(&format!("garbage collection is {}", gc_state(&settings)))
}

/// Returns the cluster as JSON, with versions and the feature level if the endpoint reports them.
pub(crate) async fn with_versions(endpoints: &Endpoints, cluster: &Cluster) -> Value {
    let mut document = json!(cluster);
    let request = read().timeout(VERSIONS_TIMEOUT).no_unavailable_retries();
    if let Ok(settings) = request.send::<ClusterSettings>(endpoints).await {
        document["feature_level"] = settings.feature_level.into();
        for (at, peer) in cluster.peers.iter().enumerate() {
            let member = settings.members.iter().find(|member| member.peer_id == peer.peer_id);
            document["peers"][at]["version"] =
                json!(member.and_then(|member| member.version.as_ref()));
        }
    }
    document
}

fn read() -> ApiRequest {
    ApiRequest::get("cluster/settings", "read the settings")
}

const fn gc_state(settings: &ClusterSettings) -> &'static str {
    if settings.gc_paused { "paused" } else { "running" }
}

fn print(
    settings: &ClusterSettings,
    encryption: &ClusterEncryption,
    options: &ClusterOptions,
    json: bool,
) -> Result<(), Failure> {
    if json {
        return output::json(&Config { settings, encryption, options });
    }
    let versions = settings.members.iter().map(|member| {
        format!("{} {}", member.name, member.version.as_deref().unwrap_or("offline"))
    });
    let mut fields = vec![
        ("Replicas", settings.replicas.to_string()),
        ("Grace period", protocol_base::duration::format(Duration::from_millis(settings.grace_ms))),
        ("Timeouts", settings.timeouts.to_string()),
        ("Garbage collection", gc_state(settings).to_owned()),
        ("Feature level", settings.feature_level.to_string()),
        ("Versions", versions.collect::<Vec<_>>().join(", ")),
        ("Encryption", encryption_text(encryption)),
        ("URL", options.url.as_deref().unwrap_or("none").to_owned()),
        ("Degraded writes", options.degraded_writes.to_string()),
    ];
    fields.extend(options.wait_for_zones.map(|waits| ("Wait for zones", waits.to_string())));
    fields.extend(options.audience.map(|audience| match audience {
        _ if options.audience_pending => ("Audience", "not chosen yet".to_owned()),
        Audience::Everyone => ("Audience", "everyone".to_owned()),
        Audience::Friends => ("Audience", "friends".to_owned()),
    }));
    fields.extend(options.list_people.map(|is_on| ("List people", is_on.to_string())));
    fields.extend(options.hold_deliveries.then(|| ("Hold deliveries", "true".to_owned())));
    output::fields(&fields)
}
