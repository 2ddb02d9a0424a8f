//! Links the allocator's options into the daemon, and records the directory of a prebuilt RocksDB so
//! that the binaries run without `LD_LIBRARY_PATH`.

const ALLOCATOR_OPTIONS: &str = "src/daemon/allocator.c";

fn main() {
    // An object file, not an archive: the linker would skip an archive member, because jemalloc
    // already has a weak definition of the symbol.
    println!("cargo::rerun-if-changed={ALLOCATOR_OPTIONS}");
    for object in cc::Build::new().file(ALLOCATOR_OPTIONS).compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }

    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if let Some(directory) = std::env::var_os("ROCKSDB_LIB_DIR") {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{}", directory.display());
    }
}
