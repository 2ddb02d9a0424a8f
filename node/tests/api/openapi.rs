//! Checks that `/openapi.json` still has everything that the last release described.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::daemon::{Daemon, Expect};

fn recorded() -> Value {
    serde_json::from_slice(&fs::read("tests/fixtures/openapi-10feefb3.json").unwrap()).unwrap()
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Lists what a document promises, such as `get /api/v1/users response 200 application/json .users[].name`.
/// No line has the name of a schema, so schemas can be renamed, split and merged.
struct Promises<'a> {
    document: &'a Value,
    lines: BTreeSet<String>,
    /// The references that are being expanded, at which a recursive schema ends.
    references: Vec<&'a str>,
}

impl<'a> Promises<'a> {
    fn of(document: &'a Value) -> BTreeSet<String> {
        let mut promises = Self { document, lines: BTreeSet::new(), references: Vec::new() };
        for (path, methods) in entries(&document["paths"]) {
            for (method, operation) in entries(methods) {
                promises.add_operation(&format!("{method} {path}"), operation);
            }
        }
        promises.lines
    }

    fn add_operation(&mut self, route: &str, operation: &'a Value) {
        self.lines.insert(route.to_owned());
        for parameter in items(&operation["parameters"]) {
            let [place, name] = ["in", "name"].map(|key| parameter[key].as_str().unwrap());
            self.add_schema(&format!("{route} {place} {name}"), &parameter["schema"]);
        }
        self.add_body(&format!("{route} request"), &operation["requestBody"]);
        for (status, response) in entries(&operation["responses"]) {
            let line = format!("{route} response {status}");
            self.add_body(&line, response);
            self.lines.insert(line);
        }
    }

    fn add_body(&mut self, line: &str, body: &'a Value) {
        for (media_type, content) in entries(&body["content"]) {
            self.add_schema(&format!("{line} {media_type} "), &content["schema"]);
        }
    }

    fn add_schema(&mut self, line: &str, schema: &'a Value) {
        self.lines.insert(line.to_owned());
        if let Some(reference) = schema["$ref"].as_str()
            && !self.references.contains(&reference)
        {
            let target = self.document.pointer(reference.trim_start_matches('#'));
            self.references.push(reference);
            self.add_schema(line, target.unwrap_or_else(|| panic!("{reference} is not defined")));
            self.references.pop();
        }
        self.lines.extend(items(&schema["enum"]).map(|value| format!("{line}={value}")));
        for (name, field) in entries(&schema["properties"]) {
            self.add_schema(&format!("{line}.{name}"), field);
        }
        for (keyword, mark) in [("items", "[]"), ("additionalProperties", ".*")] {
            if schema[keyword].is_object() {
                self.add_schema(&format!("{line}{mark}"), &schema[keyword]);
            }
        }
        for part in items(&schema["allOf"]) {
            self.add_schema(line, part);
        }
        for variant in items(&schema["oneOf"]).chain(items(&schema["anyOf"])) {
            // The tag keeps a field of one variant from standing in for that of another.
            let tag = entries(&variant["properties"]).find_map(|(name, field)| {
                let [value] = field["enum"].as_array()?.as_slice() else { return None };
                Some(format!("({name}={value})"))
            });
            self.add_schema(&format!("{line}{}", tag.unwrap_or_default()), variant);
        }
    }
}

/// Returns the promises of the recorded document that `document` lacks.
fn missing_from(document: &Value) -> Vec<String> {
    Promises::of(&recorded()).difference(&Promises::of(document)).cloned().collect()
}

#[tokio::test]
async fn no_recorded_route_or_field_has_disappeared() {
    let daemon = Daemon::start(&[]).await;
    let missing = missing_from(&daemon.admin("GET /openapi.json").expect(200).await.json());
    assert!(missing.is_empty(), "these have disappeared:\n{}", missing.join("\n"));
}

#[test]
fn each_kind_of_removal_is_noticed() {
    for (parent, child, expected) in [
        ("/paths", "/api/v1/people", "get /api/v1/people"),
        ("/paths/~1api~1v1~1cluster~1settings", "patch", "patch /api/v1/cluster/settings"),
        ("/paths/~1api~1v1~1renamed~1{bucket}/get/parameters", "1", "query member"),
        ("/components/schemas/MoveResult/properties", "modified", ".results[].modified"),
        ("/components/schemas/Source/properties", "version", r#"(op="move").from.version"#),
        ("/components/schemas/ObjectOp/oneOf/4/properties", "tags", r#"(op="set").tags"#),
        ("/components/schemas/PeerStatus/allOf/1/properties", "rtt_ms", ".peers[].rtt_ms"),
        ("/components/schemas/PeerDetails/properties", "newer_names", ".*.newer_names"),
        ("/components/schemas/Audience/enum", "1", r#".audience="friends""#),
    ] {
        let mut document = recorded();
        let parent = document.pointer_mut(parent).unwrap();
        match parent.as_array_mut() {
            Some(array) => array.remove(child.parse().unwrap()),
            None => parent.as_object_mut().unwrap().remove(child).unwrap(),
        };
        let missing = missing_from(&document);
        assert!(missing.iter().any(|line| line.ends_with(expected)), "{expected}: {missing:?}");
    }
}

#[test]
fn a_renamed_schema_is_no_removal() {
    let renamed = recorded().to_string().replace("MoveResult\"", "MoveOutcome\"");
    assert!(renamed.contains("schemas/MoveOutcome"));
    assert_eq!(missing_from(&serde_json::from_str(&renamed).unwrap()), [""; 0]);
}
