//! Records the directory of a prebuilt RocksDB in the binaries, so that they run without
//! `LD_LIBRARY_PATH`.

pub(crate) fn main() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if let Some(directory) = std::env::var_os("ROCKSDB_LIB_DIR") {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{}", directory.display());
    }
}
