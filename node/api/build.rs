//! Rebuilds the crate when the console gains or loses a file.

#[path = "../drivers/build.rs"]
mod rocksdb_path;

fn main() {
    rocksdb_path::main();
    println!("cargo::rerun-if-changed=../console");
}
