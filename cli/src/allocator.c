/* jemalloc's options for the client. Exporting this symbol from Rust would need unsafe code. */
const char *malloc_conf =
    /* Buffers pass between threads, and memory that is free in one arena cannot serve another. */
    "narenas:1,"
    /* An idle watch allocates too rarely to trigger the release of free pages. */
    "background_thread:true,"
    "dirty_decay_ms:2000,"
    /* Zero a reused block buffer in place, instead of faulting its pages in again. */
    "calloc_madvise_threshold:4194304";
