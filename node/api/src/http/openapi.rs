//! `/openapi.json`: the OpenAPI description, generated from the routes.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde_json::{Value, json};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{ComponentsBuilder, InfoBuilder, OpenApi, SecurityRequirement};

use super::headers::ENTITY_ROUTES;

/// Descriptions of parameters that mean the same on every route.
const COMMON_PARAMETERS: &[(&str, &str)] = &[
    ("after", "The `next` value of the previous page"),
    ("append", "Append the body to the object"),
    ("chunker", "`fixed` (default) or `fastcdc`"),
    ("car-dups", "`y` repeats a block each time it occurs; `n` (default) does not"),
    ("dag-scope", "Blocks in a CAR: `block`, `entity` or `all` (default)"),
    ("delimiter", "Group keys into folders at this separator, usually `/`"),
    ("download", "Serve as an attachment with this file name; empty for the default name"),
    ("entity-bytes", "Limits a CAR to the inclusive byte range `FROM:TO` of a file"),
    ("filename", "File name for the media type and for downloads"),
    ("format", "`raw` or `car`; overrides `Accept`"),
    ("limit", "Maximum number of results on the page"),
    ("offset", "Byte offset at which to write the body"),
    ("owner", "List only objects written by this user"),
    ("prefix", "List only keys that start with this text"),
    ("replicas", "Number of replicas; defaults to the cluster's replication factor"),
    ("tag", "A tag as `NAME=VALUE`; can be repeated"),
    (
        "text",
        "Serve the first 128 KiB as UTF-8, decoded from this encoding or from `auto`. `X-Shoal-Encoding` names it. Binary data gives 204",
    ),
    ("type", "Serve as this media type: image, audio, video, `application/pdf` or `text/plain`"),
    ("upload", "Upload id from `POST /api/v1/uploads`"),
    ("X-OC-Mtime", "The date of an uploaded file, in Unix seconds"),
    ("X-Shoal-Request", "Idempotency key of 32 hexadecimal digits; a retry is applied only once"),
];

/// Name of the bearer token security scheme.
const TOKEN_SCHEME: &str = "token";

/// Completes the routes' description and serializes it.
pub(super) fn document(mut description: OpenApi) -> Bytes {
    description.info = InfoBuilder::new()
        .title("Shoal")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(
            "The HTTP API of a Shoal storage cluster. Every peer serves the same API.",
        ))
        .build();
    let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build();
    let mut components =
        description.components.take().unwrap_or_else(|| ComponentsBuilder::new().build());
    components.add_security_scheme(TOKEN_SCHEME, SecurityScheme::Http(bearer));
    description.components = Some(components);
    let none: [&str; 0] = [];
    description.security = Some(vec![SecurityRequirement::new(TOKEN_SCHEME, none)]);
    let mut document = serde_json::to_value(&description).unwrap_or_default();
    complete(&mut document);
    document.to_string().into()
}

/// Adds what the route annotations leave out: path parameters, operation ids, status descriptions,
/// and the health and metrics routes.
fn complete(document: &mut Value) {
    let Some(paths) = document.get_mut("paths").and_then(Value::as_object_mut) else { return };
    for (path, summary) in [
        ("/healthz", "Liveness probe: succeeds while the process is running."),
        (
            "/readyz",
            "Readiness probe: fails while the peer is joining, stopping or without quorum.",
        ),
        ("/metrics", "Returns metrics in the OpenMetrics text format."),
    ] {
        let text = json!({ "text/plain": { "schema": { "type": "string" } } });
        let mut responses = json!({ "200": { "description": "OK", "content": text } });
        if path == "/readyz" {
            let schema = json!({ "$ref": "#/components/schemas/Problem" });
            let content = json!({ "application/problem+json": { "schema": schema } });
            responses["503"] =
                json!({ "description": "The peer is not ready", "content": content });
        }
        paths.insert(
            path.to_owned(),
            json!({ "get": { "summary": summary, "responses": responses, "security": [] } }),
        );
    }
    let described = std::mem::take(paths);
    for (path, mut item) in described {
        // OpenAPI has no equivalent of the wildcard in `{*key}`.
        let path = path.replace("{*", "{");
        for (method, operation) in item.as_object_mut().into_iter().flatten() {
            complete_operation(&path, method, operation);
        }
        if is_entity(&path) {
            item["head"] = head_of(item["get"].clone());
        }
        paths.insert(path, item);
    }
}

fn is_entity(path: &str) -> bool {
    ENTITY_ROUTES.iter().any(|route| route.replace("{*", "{") == path)
}

fn complete_operation(path: &str, method: &str, operation: &mut Value) {
    let Some(operation) = operation.as_object_mut() else { return };
    let words = path.trim_start_matches("/api/v1").split(|c: char| !c.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    operation.insert("operationId".to_owned(), format!("{method}_{}", words.join("_")).into());
    let parameters = operation.entry("parameters").or_insert_with(|| json!([]));
    if let Some(parameters) = parameters.as_array_mut() {
        let in_path = path.split('{').skip(1).filter_map(|rest| rest.split('}').next());
        for name in in_path {
            if !parameters.iter().any(|known| known["name"] == name && known["in"] == "path") {
                parameters.push(parameter(name, "path"));
            }
        }
        let headers: &[&str] = match (path, method) {
            (path, "get") if is_entity(path) => &[
                "If-Match",
                "If-None-Match",
                "If-Modified-Since",
                "If-Unmodified-Since",
                "Range",
                "If-Range",
            ],
            ("/api/v1/objects/{bucket}/{key}", "put" | "post") => {
                &["If-Match", "If-None-Match", "X-Shoal-Request", "X-OC-Mtime"]
            }
            ("/api/v1/objects/{bucket}/{key}", _) => {
                &["If-Match", "If-None-Match", "X-Shoal-Request"]
            }
            (_, "get") => &[],
            (path, _) if is_repeatable(path) => &["X-Shoal-Request"],
            _ => &[],
        };
        parameters.extend(headers.iter().map(|name| parameter(name, "header")));
        for parameter in parameters {
            if let Some((_, text)) =
                COMMON_PARAMETERS.iter().find(|(name, _)| parameter["name"] == *name)
                && parameter["description"].is_null()
            {
                parameter["description"] = (*text).into();
            }
            if parameter["name"] == "limit" {
                parameter["schema"]["minimum"] = 1.into();
            }
        }
    }
    if let Some(body) = operation.get_mut("requestBody") {
        mark_binary(body);
    }
    let mut responses = operation.get_mut("responses").and_then(Value::as_object_mut);
    if let Some(responses) = &mut responses
        && path.starts_with("/api/")
    {
        // Every error is a problem document, whatever its status.
        let schema = json!({ "$ref": "#/components/schemas/Problem" });
        let content = json!({ "application/problem+json": { "schema": schema } });
        let refused = json!({ "description": "The request failed", "content": content });
        responses.entry("default").or_insert(refused);
    }
    for (status, response) in responses.into_iter().flatten() {
        mark_binary(response);
        let meaning = status.parse().ok().and_then(|status| StatusCode::from_u16(status).ok());
        let meaning = meaning.and_then(|status| status.canonical_reason()).unwrap_or("Response");
        if response.get("description").is_none_or(|text| text == "") {
            response["description"] = meaning.into();
        }
    }
}

/// Marks an octet-stream body as binary. The annotations can only describe it as an array.
fn mark_binary(body: &mut Value) {
    let contents = body.get_mut("content").and_then(Value::as_object_mut);
    for (kind, content) in contents.into_iter().flatten() {
        if kind == "application/octet-stream" {
            content["schema"] = json!({ "type": "string", "format": "binary" });
        }
    }
}

/// Returns whether writes to this path accept `X-Shoal-Request`. Routes that create a secret do
/// not, because a retry could not return the same secret.
fn is_repeatable(path: &str) -> bool {
    let rest = path.strip_prefix("/api/v1/").unwrap_or_default();
    let is_kind = [
        "buckets",
        "grants",
        "file-grants",
        "follows",
        "home",
        "users",
        "content",
        "trash",
        "operations",
        "freeze",
        "locks",
        "cluster/peers",
        "cluster/encryption",
        "cluster/options",
        "cluster/ca",
    ];
    is_kind.iter().any(|kind| rest.starts_with(kind)) && !rest.ends_with("tokens")
}

/// Derives the `HEAD` operation from a `GET` operation.
fn head_of(mut get: Value) -> Value {
    let name = get["operationId"].as_str().unwrap_or_default().replacen("get", "head", 1);
    get["operationId"] = name.into();
    for response in get["responses"].as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        if let Some(response) = response.as_object_mut() {
            response.remove("content");
        }
    }
    get
}

fn parameter(name: &str, location: &str) -> Value {
    json!({ "name": name, "in": location, "required": location == "path", "schema": { "type": "string" } })
}

pub(super) fn respond(document: Bytes) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], document).into_response()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::complete;

    #[test]
    fn operations_have_unique_ids_and_all_path_parameters() {
        let bare = json!({ "responses": { "200": {}, "404": { "description": "" } } });
        let mut document = json!({ "paths": {
            "/api/v1/objects/{bucket}/{*key}": { "get": bare, "put": bare },
            "/api/v1/objects/{bucket}": { "get": bare },
        } });
        complete(&mut document);
        let paths = document["paths"].as_object().unwrap();
        let object = &paths["/api/v1/objects/{bucket}/{key}"];
        let named = |operation: &Value, location: &str| -> BTreeSet<String> {
            let all = operation["parameters"].as_array().unwrap().iter();
            all.filter(|one| one["in"] == location)
                .map(|one| one["name"].as_str().unwrap().into())
                .collect()
        };
        assert_eq!(named(&object["put"], "path"), ["bucket".into(), "key".into()].into());
        assert!(named(&object["get"], "header").contains("Range"));
        assert_eq!(object["get"]["responses"]["404"]["description"], "Not Found");
        let operations = paths.values().flat_map(|item| item.as_object().unwrap().values());
        let ids: Vec<&str> = operations.map(|one| one["operationId"].as_str().unwrap()).collect();
        assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len(), "{ids:?}");
        assert_eq!(
            ids.len(),
            7,
            "with those that watch the daemon, and one for the head of what has bytes"
        );
        assert_eq!(object["head"]["operationId"], "head_objects_bucket_key");
        assert_eq!(named(&object["head"], "header"), named(&object["get"], "header"));
        assert!(object["get"]["responses"]["default"]["content"].is_object());
        assert!(object["head"]["responses"]["default"]["content"].is_null());
    }
}
