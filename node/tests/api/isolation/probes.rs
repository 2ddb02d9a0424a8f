//! Builds requests for a route from its OpenAPI description.

use serde_json::{Value, json};

use crate::api::permission_table::sample_setting;
use crate::api::policy_documents::allow;

#[derive(Clone, Debug)]
pub(super) struct Probe {
    pub(super) route: String,
    /// "METHOD /path?query".
    pub(super) line: String,
    pub(super) header: Option<(String, &'static str)>,
    pub(super) body: Option<Value>,
}

fn values(route: &str, name: &str) -> Vec<&'static str> {
    match name {
        "bucket" | "X-Shoal-Bucket" => vec!["$bucket"],
        "prefix" if route.contains("/renamed") => vec!["$key/"],
        "edit_of" => vec!["$version/$key"],
        "root" => vec!["$root"],
        "key" | "prefix" | "target" => vec!["$key"],
        "cid" => vec!["$root", "$leaf", "$pin"],
        "below" => vec!["$root", "$own_root", "$own_root,$root"],
        "version" | "X-Shoal-Version" => vec!["$version"],
        "name" if route.contains("/zip") => vec!["$key", "$key/"],
        "check" | "device" => vec!["true"],
        "name" if route.contains("/locks") => vec!["$bucket/$lock", "$lock"],
        "name" if route.contains("/buckets") => vec!["$bucket"],
        "name" | "user" | "owner" => vec!["$user"],
        "id" if route.contains("/peers") => vec!["$peer"],
        "id" if route.contains("/tokens") => vec!["$token"],
        // Ending an upload that does not exist succeeds, so only the leak check applies.
        "id" if route.contains("/uploads") => vec!["$their_upload"],
        "upload" => vec!["$own_upload", "$upload"],
        "q" => vec!["$key", "bucket:$bucket", "owner:$user", "tag:$tag", "q*", "-mine", "report"],
        "X-Shoal-Object" => vec!["$bucket/$key", "mine/report"],
        "If-Match" | "If-None-Match" | "If-Range" => vec!["\"$root\"", "*"],
        "Range" => vec!["bytes=0-99", "bytes=99999999-"],
        "member" => vec!["$version/$key"],
        "size" => vec!["$size"],
        "id" | "number" | "limit" | "offset" | "replicas" | "X-Shoal-CSRF" => vec!["1"],
        "meta" | "metadata" | "append" | "local" | "own" | "force" | "public" | "dry_run" => {
            vec!["true"]
        }
        "path" => vec!["$key"],
        "in" => vec!["$bucket", "$bucket/$key"],
        "format" => vec!["raw", "car"],
        "delimiter" => vec!["/"],
        "text" => vec!["auto"],
        "at" => vec!["2025-01-01T00:00:00Z"],
        "month" => vec!["2024-07"],
        "cluster" if route.contains("/remote") => vec!["$user"],
        "large" | "contents" | "fold" | "give_up_newer_names" | "whole_home" | "ask_strangers" => {
            vec!["true"]
        }
        "mode" => vec!["best"],
        "reused" => vec!["true"],
        "files" => vec!["0"],
        "homes" => vec!["all"],
        "peer" => vec!["$peer"],
        "download" => vec![""],
        // These cannot select another user's data.
        "after"
        | "car-dups"
        | "chunker"
        | "dag-scope"
        | "disk"
        | "entity-bytes"
        | "filename"
        | "cluster"
        | "cursor"
        | "tag"
        | "ttl_ms"
        | "type"
        | "utc_offset"
        | "wait_ms"
        | "If-Modified-Since"
        | "If-Unmodified-Since"
        | "X-OC-Mtime"
        | "X-Shoal-Request" => vec![],
        _ => panic!("add values for the parameter {name:?} of {route} to this test"),
    }
}

fn bodies(route: &str) -> Vec<Value> {
    let from = json!({ "bucket": "$bucket", "key": "$key" });
    let name = |cid, upload| json!({ "op": "name", "cid": cid, "upload": upload, "size": 1 });
    match route.replace("/api/v1/", "").as_str() {
        "POST objects/{bucket}/{key}" => vec![
            json!({ "op": "copy", "from": from }),
            json!({ "op": "copy", "from": { "bucket": "$bucket", "key": "$key", "version": "$version" } }),
            json!({ "op": "copy", "from": { "bucket": "mine", "key": "report" } }),
            json!({ "op": "move", "from": from }),
            json!({ "op": "restore", "version": "$version" }),
            json!({ "op": "set", "public": true }),
            name("$root", "$own_upload"),
            name("$leaf", "$own_upload"),
            name("$pin", "$own_upload"),
            name("$root", "$upload"),
        ],
        "PUT buckets/{name}" | "PATCH buckets/{name}" => {
            let class = |class| json!({ "class": class, "keep_versions": 1 });
            vec![json!({ "keep_versions": 1 }), class("replicated"), class("2+1")]
        }
        "POST trash/{bucket}" => vec![
            json!({ "op": "restore", "key": "$key", "version": "$version" }),
            json!({ "op": "purge", "key": "$key", "marker": "$version" }),
            json!({ "op": "revert", "key": "$key", "at": "2025-01-01T00:00:00Z" }),
        ],
        "POST restore-check/{bucket}" => {
            let changes = bodies("POST trash/{bucket}").into_iter();
            changes.map(|change| json!({ "changes": [change] })).collect()
        }
        "POST undo-plan/{bucket}" => vec![
            json!({ "id": "$version" }),
            json!({ "prefix": "$key/", "id": "$version" }),
            json!({ "held": ["$key"] }),
            json!({ "prefix": "$key", "held": ["$key"] }),
        ],
        "POST freeze" => {
            let theirs = json!({ "bucket": "$bucket", "prefix": "$key/" });
            let mine = json!({ "bucket": "mine", "prefix": "" });
            vec![json!({ "folder": theirs }), json!({ "folder": mine, "to": "$bucket/$key" })]
        }
        "POST operations" => {
            let theirs = json!({ "bucket": "$bucket", "prefix": "$key/" });
            let mine = json!({ "bucket": "mine", "prefix": "" });
            let alone =
                ["delete", "restore", "purge"].map(|op| json!({ "op": op, "folder": theirs }));
            let pairs =
                [("move", &theirs, &mine), ("copy", &theirs, &mine), ("copy", &mine, &theirs)];
            let pairs = pairs.map(|(op, from, to)| json!({ "op": op, "folder": from, "to": to }));
            alone
                .into_iter()
                .chain(pairs)
                .chain([json!({ "op": "undo", "id": "$version" })])
                .collect()
        }
        "POST moves/{bucket}" => {
            vec![json!({ "moves": [{ "from": "$key", "version": "$version", "to": "moved" }] })]
        }
        "POST shares/end" => vec![json!({ "bucket": "$bucket", "key": "$key" })],
        "POST shares/restore" => {
            vec![json!({ "bucket": "$bucket", "prefix": "$key", "at": "2025-01-01T00:00:00Z" })]
        }
        "POST shares/follow" => {
            vec![json!({ "bucket": "$bucket", "from": "$key/", "to": "moved/" })]
        }
        "PUT cluster/encryption" => vec![json!({ "required": false })],
        "PUT buckets/{name}/policy" => {
            vec![json!({ "Statement": allow("$user", "*", "$bucket/*") })]
        }
        route if route.starts_with("PUT buckets/{name}/") => {
            vec![sample_setting(route.rsplit('/').next().unwrap())]
        }
        "POST block-lookup" => vec![json!({ "cids": ["$root", "$leaf", "$pin"] })],
        "POST uploads/{id}/join" => vec![json!({ "parts": [{ "cid": "$root", "size": 1 }] })],
        "PATCH content/{cid}" => vec![json!({ "public": true })],
        "POST locks/{name}" | "POST file-locks/{bucket}/{key}" => ["acquire", "renew", "release"]
            .map(|op| json!({ "op": op, "owner": "me", "fence": 1 }))
            .into(),
        "PUT grants/{bucket}/{user}" => vec![json!({ "access": "read" })],
        "PUT users/{name}/password" => vec![json!({ "password": "long enough" })],
        "POST users/{name}/invitation" => vec![json!({})],
        "POST invitation/check" => vec![json!({ "secret": "none" })],
        "POST invitation/accept" => vec![json!({ "secret": "none", "password": "long enough" })],
        "POST oidc/start" | "PATCH oidc/provider" => vec![json!({})],
        "PUT users/{name}/oidc" => vec![json!({}), json!({ "from": "$user" })],
        "POST oidc/finish" => vec![json!({ "code": "none", "state": "none" })],
        "POST login" => vec![json!({ "user": "$user", "password": "none" })],
        "POST alerts" => vec![json!({ "url": "none" })],
        "POST webhooks" => vec![json!({ "name": "$user", "url": "https://receiver.invalid" })],
        "PATCH webhooks/{name}" => vec![json!({ "rotate_secret": true })],
        "POST friends" => vec![json!({ "name": "$user", "ticket": "none" })],
        "POST follows" => {
            vec![json!({ "cluster": "$user", "from": "far", "to": "$bucket/$key", "max_bytes": 1 })]
        }
        "PATCH follows/{id}" => vec![json!({ "max_bytes": 1 })],
        "POST groups" | "POST friend-invites" | "PATCH friends/{name}" => {
            vec![json!({ "name": "$user" })]
        }
        "POST shares" => vec![
            json!({ "bucket": "$bucket", "key": "$key" }),
            json!({ "bucket": "$bucket", "key": "$key/" }),
            json!({ "bucket": "$bucket", "key": "$key/", "upload": {} }),
        ],
        "POST file-grants" => ["$key", "$key/"]
            .map(
                |key| json!({ "bucket": "$bucket", "key": key, "user": "admin", "access": "read" }),
            )
            .into(),
        "PUT users/{name}/display-name" => vec![json!({ "display_name": "Eve" })],
        "POST users/{name}/handover" => vec![json!({ "to": "$user" })],
        "POST users" => vec![json!({ "name": "$user" })],
        "PATCH users/{name}" => vec![json!({ "restricted": false })],
        "PATCH users/{name}/quota" => vec![json!({ "quota_bytes": null })],
        "POST tokens" | "POST s3-keys" => vec![json!({ "user": "$user" })],
        "POST session" => vec![json!({ "token": "none" })],
        "PATCH cluster/options" => vec![json!({ "degraded_writes": true })],
        "PUT cluster/gc" => vec![json!({ "paused": true })],
        "PATCH cluster/settings" => vec![json!({ "replicas": 1 })],
        "POST cluster/invites" | "POST cluster/peers" | "PATCH cluster/peers/{id}" => {
            vec![json!({})]
        }
        _ => panic!("add request bodies for {route} to this test"),
    }
}

/// Returns every combination of the required parameters, alone and with each optional one.
pub(super) fn probes(method: &str, path: &str, operation: &Value) -> Vec<Probe> {
    let route = format!("{} {path}", method.to_uppercase());
    let base = Probe { line: format!("{route}?"), route: route.clone(), header: None, body: None };
    let mut probes = vec![base.clone()];
    if path.contains("{bucket}/{key}") {
        // Also try to copy or link the hidden content into the caller's own bucket.
        let line = base.line.replace("{bucket}/{key}", "mine/stolen");
        probes.extend((method == "post").then_some(Probe { line, ..base }));
    }
    if operation["requestBody"]["content"]["application/json"].is_object() {
        let with_body = |probe: Probe| {
            bodies(&route).into_iter().map(move |body| Probe { body: Some(body), ..probe.clone() })
        };
        probes = probes.into_iter().flat_map(with_body).collect();
    }
    let mut parameters: Vec<&Value> = operation["parameters"].as_array().unwrap().iter().collect();
    parameters.sort_by_key(|parameter| parameter["required"] != true);
    let mut optional = Vec::new();
    for parameter in parameters {
        let name = parameter["name"].as_str().unwrap();
        let mut extended = Vec::new();
        // `X-Shoal-Object` matters only with a block path, and `mode` with a query, so combine
        // them with the optional parameters too.
        let with_path = optional.iter().filter(|_| matches!(name, "X-Shoal-Object" | "mode"));
        for mut probe in probes.iter().chain(with_path).cloned() {
            let line = probe.line.clone();
            for value in values(&route, name) {
                match parameter["in"].as_str().unwrap() {
                    "path" => probe.line = line.replace(&format!("{{{name}}}"), value),
                    "query" => probe.line = format!("{line}&{name}={value}"),
                    _ => probe.header = Some((name.to_owned(), value)),
                }
                extended.push(probe.clone());
            }
        }
        if parameter["required"] == true {
            probes = extended;
        } else {
            optional.extend(extended);
        }
    }
    assert!(!probes.is_empty(), "{route} is not exercised");
    probes.into_iter().chain(optional).collect()
}
