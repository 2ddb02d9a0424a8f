/*
 * jemalloc's options for shoald. build.rs links this file into the daemon, so they apply however it
 * is built. The environment variable MALLOC_CONF overrides them.
 *
 * This is C because exporting an unmangled symbol from Rust counts as unsafe code.
 * Write one option per line, each but the last followed by a comma.
 */
const char *malloc_conf =
    /* One arena per CPU instead of four: memory that is free in one arena cannot serve another. */
    "narenas_ratio:1,"
    /* Zero reused buffers with memset. By default their pages are unmapped and fault in again. */
    "calloc_madvise_threshold:4194304,"
    /* No page of padding for each large allocation. The caches do not count it. */
    "cache_oblivious:false";
