//! Checks the rules that cargo cannot: the layers inside a crate, and that production code injects
//! no bugs.
#![cfg(test)]

use std::fs;
use std::path::Path;
use std::process::Command;

const PROTOCOL_CRATES: [&str; 5] = [
    "protocol/base",
    "protocol/metadata",
    "protocol/blocks",
    "protocol/federation",
    "protocol/api",
];

const CLIENT_CRATES: [&str; 6] =
    ["cli", "cli/base", "cli/client", "cli/plan", "cli/transfer", "cli/sync"];

/// The crates below `node/api`, which group their files by subsystem.
const PEER_CRATES: [&str; 5] =
    ["node/runtime", "node/drivers", "node/extract", "node/services", "node/peer"];

/// The modules of `node/peer`, each with the modules that may import it.
const IMPORTERS: &[(&str, &[&str])] = &[
    ("node", &[]),
    ("serve", &["node"]),
    ("follow", &["node", "serve"]),
    ("search", &["node"]),
    ("texts", &["node", "search", "serve"]),
    ("repair", &["follow", "node", "serve", "texts"]),
    ("federation", &["follow", "node", "search", "serve"]),
    ("cluster", &["node", "repair"]),
    ("objects", &["node", "federation", "follow", "repair", "serve", "texts"]),
];

/// Returns the relative path and the code of each source file, without comments and tests.
fn sources(package: &str) -> Vec<(String, String)> {
    let root = Path::new("../../..").join(package).join("src");
    let (mut pending, mut sources) = (vec![root.clone()], Vec::new());
    while let Some(path) = pending.pop() {
        let name = path.strip_prefix(&root).expect("below the root").display().to_string();
        if path.is_dir() {
            let entries = fs::read_dir(&path).expect("readable directory");
            pending.extend(entries.map(|entry| entry.expect("readable entry").path()));
        } else if name.ends_with(".rs") && !name.contains("_test") && !name.contains("/tests") {
            let text = fs::read_to_string(&path).expect("readable file");
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            sources.push((name, lines.filter(|line| !line.trim().starts_with("//")).collect()));
        }
    }
    assert!(!sources.is_empty());
    sources
}

fn production_sources() -> impl Iterator<Item = (String, String)> {
    ["node", "node/api", "node/parsers"]
        .into_iter()
        .chain(CLIENT_CRATES)
        .chain(PEER_CRATES)
        .chain(PROTOCOL_CRATES)
        .flat_map(sources)
}

/// Returns the first segment of each path that starts at the crate root.
fn root_imports<'a>(file: &str, code: &'a str) -> Vec<&'a str> {
    let depth = file.trim_end_matches("/mod.rs").split('/').count();
    let relative = "super::".repeat(depth);
    let paths = code.split("crate::").skip(1).chain(code.split(&relative).skip(1));
    let paths = paths.flat_map(|rest| match rest.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap_or(group).split(',').collect(),
        None => vec![rest],
    });
    paths
        .filter_map(|path| path.trim().split(|c: char| !c.is_alphanumeric() && c != '_').next())
        .collect()
}

#[test]
fn absolute_grouped_and_relative_imports_are_recognised() {
    let code = "use crate::a::X; use crate::{b, c::Y}; use super::sibling; super::super::d::f();";
    assert_eq!(root_imports("objects/edit/mod.rs", code), ["a", "b", "c", "d"]);
}

#[test]
fn imports_point_down() {
    for (file, code) in sources("node/peer") {
        let module = file.split(['/', '.']).next().unwrap();
        let imports = root_imports(&file, &code);
        for (upper, importers) in IMPORTERS {
            let allowed = module == *upper || importers.contains(&module);
            assert!(allowed || !imports.contains(upper), "{file} must not import {upper}");
        }
    }
}

#[test]
fn api_imports_point_down() {
    // A module may import only those after it.
    let order = [
        "http", "console", "dav", "gateway", "s3", "common", "monitor", "tls", "token", "config",
        "peer",
    ];
    for (file, code) in sources("node/api").into_iter().filter(|(file, _)| file != "lib.rs") {
        let module = file.split(['/', '.']).next().unwrap();
        let rank = order.iter().position(|name| *name == module).expect("a listed module");
        for import in root_imports(&file, &code) {
            assert!(!order[..rank].contains(&import), "{file} must not import api::{import}");
        }
    }
}

#[test]
fn no_command_uses_another() {
    for (file, code) in sources("cli").into_iter().filter(|(file, _)| file != "commands/mod.rs") {
        assert!(!root_imports(&file, &code).contains(&"commands"), "{file} must not use a command");
        // A command is `commands/GROUP/NAME`, with the modules below it.
        let depth = file.trim_end_matches("/mod.rs").split('/').count();
        if file.starts_with("commands/") && !(depth == 2 && file.ends_with("/mod.rs")) {
            assert!(depth > 2, "{file} must be in the folder of its group");
            assert!(!code.contains(&"super::".repeat(depth - 2)), "{file} must not use a command");
        }
    }
}

#[test]
fn only_the_crate_roots_are_outside_a_subsystem() {
    for (file, _) in PEER_CRATES.into_iter().chain(["node"]).flat_map(sources) {
        let is_root = ["lib.rs", "main.rs"].contains(&file.as_str());
        assert!(is_root || file.contains('/'), "{file} must be in the subsystem that owns it");
    }
}

#[test]
fn production_code_injects_no_bugs() {
    for (file, code) in production_sources() {
        if file != "fault_injection.rs" {
            for enabler in ["inject(", ".with(Bug::"] {
                assert!(!code.contains(enabler), "{file} must not contain `{enabler}`");
            }
        }
    }
}

#[test]
fn the_client_makes_system_specific_calls_only_in_its_platform_module() {
    for (file, code) in CLIENT_CRATES.into_iter().flat_map(sources) {
        if !file.starts_with("platform/") {
            for api in ["rustix", "os::unix", "os::fd", "signal::unix", "os::windows"] {
                assert!(!code.contains(api), "{file} must use `platform` instead of `{api}`");
            }
        }
    }
}

#[test]
fn the_product_and_its_tests_build_without_testnet() {
    let root = Path::new("../../..");
    for top in ["protocol", "node", "cli"].map(|name| root.join(name)) {
        let nested = fs::read_dir(&top).unwrap().map(|entry| entry.unwrap().path());
        for path in nested.chain([top]).map(|it| it.join("Cargo.toml")).filter(|it| it.exists()) {
            let text = fs::read_to_string(&path).unwrap();
            let mut lines = text.lines().filter(|line| !line.starts_with('#'));
            assert!(lines.all(|line| !line.contains("testnet")), "{}", path.display());
        }
    }
}

#[test]
fn the_simulator_builds_without_drivers_or_document_parsers() {
    let arguments = "tree --frozen --package testnet-sim --edges no-dev --prefix none".split(' ');
    let tree = Command::new(env!("CARGO")).args(arguments).output().unwrap();
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    let tree = String::from_utf8(tree.stdout).unwrap();
    let has = |prefix: &str| tree.lines().any(|line| line.starts_with(prefix));
    assert!(has("node-peer ") && has("openraft "), "{tree}");
    let libraries = ["librocksdb-sys", "clang-sys", "libp2p", "lopdf", "mail-parser", "zune-jpeg"];
    for prefix in libraries.into_iter().chain(["node-drivers", "node-extract"]) {
        assert!(!has(prefix), "the simulator must not depend on {prefix}");
    }
}

#[test]
fn the_folders_of_sync_form_no_import_cycle() {
    for package in ["cli/sync", "cli/plan"] {
        let sources = sources(package);
        let top = |file: &str| file.split(['/', '.']).next().unwrap().to_owned();
        let mut imports = Vec::new();
        for (file, code) in sources.iter().filter(|(file, _)| file != "lib.rs") {
            for import in root_imports(file, code).into_iter().filter(|it| *it != top(file)) {
                assert!(!import.starts_with(char::is_uppercase), "{file} must not use a re-export");
                imports.push((top(file), import));
            }
        }
        // An import of a module that imports nothing is in no cycle.
        while let Some(leaf) =
            imports.iter().position(|(_, to)| imports.iter().all(|(from, _)| from != to))
        {
            imports.swap_remove(leaf);
        }
        assert!(imports.is_empty(), "{package} has a cycle among {imports:?}");
    }
}
