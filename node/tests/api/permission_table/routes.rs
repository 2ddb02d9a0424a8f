//! Lists the daemon's routes and operations, from its OpenAPI document and its source.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::api::daemon::{Daemon, Expect};

/// Returns each S3 operation, and each native route as "METHOD /path".
pub(super) async fn served(daemon: &Daemon) -> BTreeSet<String> {
    let mut served = BTreeSet::new();
    let document = daemon.admin("GET /openapi.json").expect(200).await.json();
    for (path, item) in document["paths"].as_object().unwrap() {
        let methods = item.as_object().unwrap().keys();
        served.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }

    // A route that is added with `.route` is not in the OpenAPI document. To find its methods, send
    // an unsupported one and read the `Allow` header of the 405 response.
    for path in sources("").iter().flat_map(|source| undocumented_paths(source)) {
        // These are the empty path of `/dav/{path}`, which has a row for it.
        if ["/dav", "/dav/"].contains(&path) {
            continue;
        }
        let example = path.replace(['{', '*', '}'], "");
        let rejected = daemon.admin(&format!("TRACE {example}")).expect(405).await;
        let methods =
            rejected.header("allow").split(',').map(str::trim).filter(|method| *method != "HEAD");
        served.extend(methods.map(|method| format!("{method} {}", path.replace('*', ""))));
    }

    // Each method of `s3s::S3` takes the input type that is named after its operation.
    let backend = sources("s3").into_iter().find(|source| source.contains("impl S3 for")).unwrap();
    let words = backend.split(|c: char| !c.is_ascii_alphanumeric());
    let operations = words.filter_map(|word| word.strip_suffix("Input"));
    served.extend(operations.filter(|name| !name.is_empty()).map(str::to_owned));
    // The S3 listener handles CORS preflights and event streams itself, so the backend does
    // not list them.
    served.extend(["Preflight", "ListenBucketNotification"].map(str::to_owned));
    served
}

/// Returns every path literal in a file that calls `.route`. One with a fragment is a link, not a route.
fn undocumented_paths(source: &str) -> Vec<&str> {
    if !source.contains(".route(") {
        return Vec::new();
    }
    let code = source.lines().filter(|line| !line.contains("utoipa::path") && !line.contains("//"));
    let literals = code.flat_map(|line| line.split('"').skip(1).step_by(2));
    literals.filter(|literal| literal.starts_with('/') && !literal.contains('#')).collect()
}

/// Returns the text of the files below a directory of `src/api`.
fn sources(directory: &str) -> Vec<String> {
    let root = Path::new("api/src").join(directory);
    let (mut pending, mut sources): (Vec<PathBuf>, _) = (vec![root], Vec::new());
    while let Some(path) = pending.pop() {
        match fs::read_dir(&path) {
            Ok(entries) => pending.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_) => sources.push(fs::read_to_string(path).unwrap()),
        }
    }
    sources
}
