//! Checks that a new clone reuses the build of unchanged sources, and never that of other sources.
#![cfg(test)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Checkouts of one small program, which share a target directory.
struct Checkouts(PathBuf);

impl Checkouts {
    fn new(name: &str) -> Self {
        let root =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
        fs::create_dir_all(&root).unwrap();
        Self(root)
    }

    /// Creates a checkout whose program prints `word`, and runs a script in it. Returns the output.
    fn run(&self, checkout: &str, word: &str, script: &str) -> String {
        let dir = self.0.join(checkout);
        fs::create_dir_all(dir.join("src")).unwrap();
        fs::write(dir.join("Cargo.toml"), "[package]\nname = 'p'\nedition = '2024'\n[workspace]")
            .unwrap();
        fs::write(dir.join("src/main.rs"), format!("fn main() {{ println!(\"is {word}\") }}"))
            .unwrap();
        let output = Command::new("sh")
            .args(["-ec", &format!("exec 2>&1; git init -q; git add .; {script}")])
            .arg(fs::canonicalize("../../tools/source-times").unwrap())
            .env("CARGO_TARGET_DIR", self.0.join("target"))
            .current_dir(dir)
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && text.contains(&format!("is {word}")), "{text}");
        text
    }
}

impl Drop for Checkouts {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).unwrap();
    }
}

const CI: &str = r#""$0" restore ../target/debug; cargo run; "$0" save ../target/debug"#;

#[test]
#[ignore = "needs git"]
fn a_clone_compiles_only_changed_sources() {
    let checkouts = Checkouts::new("changed-sources");
    assert!(checkouts.run("first", "old", CI).contains("Compiling"));
    assert!(!checkouts.run("same", "old", CI).contains("Compiling"));
    assert!(checkouts.run("changed", "new", CI).contains("Compiling"));
    assert!(checkouts.run("reverted", "old", CI).contains("Compiling"));
}

#[test]
#[ignore = "needs git"]
fn a_clone_ignores_the_record_after_an_unrecorded_build() {
    let checkouts = Checkouts::new("unrecorded-build");
    checkouts.run("first", "old", CI);
    checkouts.run("edited", "new", "cargo run");
    assert!(checkouts.run("same", "old", CI).contains("Compiling"));
}

#[test]
fn no_source_compiles_in_the_path_of_its_checkout() {
    let forbidden = concat!("env!(\"CARGO_MANIFEST", "_DIR\")");
    let mut pending =
        Vec::from(["protocol", "node", "cli", "testnet"].map(|it| Path::new("../../..").join(it)));
    while let Some(path) = pending.pop() {
        if path.is_dir() && !path.ends_with("target") && !path.ends_with("node_modules") {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "rs") {
            let code = fs::read_to_string(&path).unwrap();
            assert!(!code.contains(forbidden), "{} must use a relative path", path.display());
        }
    }
}
