//! The requests for the rows of shares and archives.

use serde_json::{Value, json};

use super::requests::Template;
use super::table::Row;
use super::world::CONTENT_MARKER;

/// Returns the body that creates a link fixture.
pub(super) fn link_document(fixture: &str, bucket: &str, label: &str) -> Value {
    let mut document = json!({ "bucket": bucket, "key": "", "label": label });
    match fixture {
        "file_link" => document["key"] = "seed".into(),
        "locked_link" => document["password"] = "open sesame".into(),
        "drop_link" => document["upload"] = json!({}),
        _ => {}
    }
    document
}

pub(super) fn request(row: &Row) -> Option<Template> {
    let send = |line: &str, shows| Template { line: line.to_owned(), shows, ..Template::default() };
    let with_body = |line: &str, content_type, body: &str, shows| Template {
        headers: vec![("content-type", content_type)],
        body: body.to_owned(),
        ..send(line, shows)
    };
    let create =
        |body: Value| with_body(row.operation, "application/json", &body.to_string(), "/s/");
    let form = "--edge\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{new}\"\r\n\r\n\
        {new}\r\n--edge--\r\n";
    let post_file = |line| with_body(line, "multipart/form-data; boundary=edge", form, "was sent");
    Some(match (row.operation, row.variant) {
        ("GET /api/v1/zip/{bucket}", "selection") => {
            send("GET /api/v1/zip/{bucket}?name={key}", CONTENT_MARKER)
        }
        ("GET /api/v1/zip/{bucket}", _) => send(row.operation, CONTENT_MARKER),
        ("POST /api/v1/zip/{bucket}", _) => with_body(
            row.operation,
            "application/x-www-form-urlencoded",
            "name={key}",
            CONTENT_MARKER,
        ),
        ("GET /api/v1/shares", "URL") => send(row.operation, "{folder_link}"),
        ("GET /api/v1/shares", _) => {
            send("GET /api/v1/shares?bucket={bucket}", "{folder_link.label}")
        }
        ("POST /api/v1/shares", "file") => create(json!({ "bucket": "{bucket}", "key": "{key}" })),
        ("POST /api/v1/shares", "drop box") => {
            create(json!({ "bucket": "{bucket}", "key": "{new}/", "upload": {} }))
        }
        ("POST /api/v1/shares", _) => create(json!({ "bucket": "{bucket}", "key": "" })),
        ("POST /api/v1/shares/follow", _) => {
            let body = json!({ "bucket": "{bucket}", "from": "{new}/a/", "to": "{new}/b/" });
            with_body(row.operation, "application/json", &body.to_string(), "")
        }
        ("POST /api/v1/shares/end", _) => {
            let body = json!({ "bucket": "{bucket}", "key": "{new}/a/" });
            with_body(row.operation, "application/json", &body.to_string(), "")
        }
        ("POST /api/v1/shares/restore", _) => {
            let at = "2025-01-01T00:00:00Z";
            let body = json!({ "bucket": "{bucket}", "prefix": "{new}/a/", "at": at });
            with_body(row.operation, "application/json", &body.to_string(), "")
        }
        ("GET /api/v1/renamed/{bucket}", _) => {
            send("GET /api/v1/renamed/{bucket}?prefix=seed/", "")
        }
        ("DELETE /api/v1/shares/{id}", _) => send("DELETE /api/v1/shares/{folder_link.id}", ""),
        ("POST /api/v1/file-grants", access) => {
            let body =
                json!({ "bucket": "{bucket}", "key": "{key}", "user": "{user}", "access": access });
            with_body(row.operation, "application/json", &body.to_string(), "{user}")
        }
        ("GET /api/v1/file-grants", _) => {
            send("GET /api/v1/file-grants?bucket={bucket}", "{file_grant.user}")
        }
        ("DELETE /api/v1/file-grants/{id}", _) => {
            send("DELETE /api/v1/file-grants/{file_grant}", "")
        }
        ("PUT /api/v1/shared/{id}/hidden" | "DELETE /api/v1/shared/{id}/hidden", _) => {
            send(&row.operation.replace("{id}", "{file_grant}"), "")
        }
        ("GET /api/v1/users/{name}/shares", _) => send("GET /api/v1/users/owner/shares", ""),
        ("POST /api/v1/users/{name}/handover", _) => with_body(
            "POST /api/v1/users/{user}/handover",
            "application/json",
            r#"{ "to": "owner" }"#,
            "",
        ),
        ("GET /api/v1/shared", _) => send(row.operation, "{bucket}"),
        ("GET /api/v1/people", "whole name") => send("GET /api/v1/people?prefix={user}", "{user}"),
        ("GET /api/v1/people", _) => send("GET /api/v1/people?prefix=insid", "inside"),
        ("GET /s/{secret}", "unknown") => send("GET /s/{new}?download", ""),
        ("GET /s/{secret}", "password") => send("GET {locked_link}?download", ""),
        ("GET /s/{secret}", "ZIP") => send("GET {folder_link}?download", CONTENT_MARKER),
        ("GET /s/{secret}", _) => send("GET {file_link}?download", CONTENT_MARKER),
        ("GET /s/{secret}/", "drop box") => send("GET {drop_link}/", "seed"),
        ("GET /s/{secret}/", _) => send("GET {folder_link}/", "seed"),
        ("GET /s/{secret}/{path}", "drop box") => send("GET {drop_link}/seed?download", ""),
        ("GET /s/{secret}/{path}", "file link") => send("GET {file_link}/{key}?download", ""),
        ("GET /s/{secret}/{path}", "thumbnail") => {
            send("GET {folder_link}/{photo}?thumbnail", "WEBP")
        }
        ("GET /s/{secret}/{path}", "thumbnail, password") => {
            send("GET {locked_link}/{photo}?thumbnail", "")
        }
        ("GET /s/{secret}/{path}", "thumbnail, file link") => {
            send("GET {file_link}/{photo}?thumbnail", "")
        }
        ("GET /s/{secret}/{path}", "thumbnail, drop box") => {
            send("GET {drop_link}/{photo}?thumbnail", "")
        }
        ("GET /s/{secret}/{path}", _) => send("GET {folder_link}/seed?download", CONTENT_MARKER),
        ("PUT /s/{secret}/{path}", "drop box") => {
            with_body("PUT {drop_link}/{new}", "text/plain", "{new}", "")
        }
        ("PUT /s/{secret}/{path}", _) => with_body("PUT {folder_link}/seed", "text/plain", "x", ""),
        ("POST /s/{secret}", "drop box") => post_file("POST {drop_link}"),
        ("POST /s/{secret}", _) => post_file("POST {folder_link}"),
        _ => return None,
    })
}
