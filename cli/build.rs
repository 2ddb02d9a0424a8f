//! Links the allocator's options into the client on Linux.

const ALLOCATOR_OPTIONS: &str = "src/allocator.c";

fn main() {
    println!("cargo::rerun-if-changed={ALLOCATOR_OPTIONS}");
    if std::env::var_os("CARGO_CFG_TARGET_OS").is_some_and(|system| system == "linux") {
        // Only an object file overrides jemalloc's weak definition. An archive member would be skipped.
        for object in cc::Build::new().file(ALLOCATOR_OPTIONS).compile_intermediates() {
            println!("cargo::rustc-link-arg-bins={}", object.display());
        }
    }
}
