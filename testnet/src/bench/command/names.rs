//! The names and descriptions of the benchmarks, as `testnet bench --help` lists them.

use clap::ValueEnum;

/// The available benchmarks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Bench {
    /// Upload and download speed of one file, compared with raw network, hash and disk speed.
    Throughput,
    /// Availability of a file after losing any two of five peers, and peak memory use.
    Survival,
    /// Gateway uplink traffic per upload, with and without replica forwarding.
    Spread,
    /// Upload and download speed on limited links, compared with plain TCP and SeaweedFS. Runs only when named.
    Links,
    /// Time to restore lost replicas, and read latency during repair.
    Repair,
    /// Repair throughput and CPU cost without clients, for small and large blocks.
    RepairRate,
    /// Scrub, repair, reads and compaction on a model of a hard disk. Needs root, and runs only when named.
    Seeks,
    /// Writes, reads, conversion and rebuilding of a 2+1 bucket, compared with replicas.
    Erasure,
    /// Data moved by joins and drains, compared with the minimum.
    Moves,
    /// Read latency and extra requests with one slow replica.
    Slow,
    /// Time until writes resume after the leader's disk fills up or freezes. Needs root, and runs only when named.
    StuckDisk,
    /// Upload and download speed over a 100 ms link, compared with plain TCP.
    Wan,
    /// Block cache hit rates, compared with other policies and the optimum.
    Cache,
    /// Search latency on a large index, compared with SQLite.
    Search,
    /// Search inside documents: latency, memory and CPU, compared with SQLite and pdftotext. Runs only when named.
    Contents,
    /// Ranking quality on the test collection in DIR, compared with SQLite. Runs only when named.
    Relevance,
    /// Federated search over five clusters: latency, freshness, recall, partitions and traffic.
    Catalogs,
    /// CPU time, wake-ups and disk reads of a small and a large idle cluster. Runs only when named.
    Idle,
    /// Syncs to free deleted objects, and bytes to update the rescue copy. Needs root, and runs only when named.
    Deferred,
    /// Time and memory to restore and back up the metadata.
    Backup,
    /// Time and client memory to export and import a CAR file.
    Car,
    /// Time and memory of `shoald export`, compared with `cp -r`.
    Export,
    /// Traffic of a sync between two clusters after an append.
    Mirror,
    /// A daemon's memory while it streams a ZIP archive.
    Zip,
    /// CPU time of the most expensive input of each parser.
    Parsers,
    /// Metadata commit rate, compared with synced appends, and operations on a large bucket.
    Meta,
    /// CPU time and work of each Raft command in its worst case.
    Commands,
    /// Small-read throughput of a restricted user, compared with an unrestricted one.
    Permissions,
    /// Small S3 reads with a ten-statement bucket policy, compared with none.
    Policy,
    /// Small and large reads and writes over WebDAV, compared with S3.
    Webdav,
    /// Time to sync many unchanged files, and to load the console's folder pages among them.
    Folders,
    /// Cost of `sync --watch` on idle files, and its latency to a second cluster.
    Watch,
    /// Peak daemon memory during a large S3 multipart upload.
    Multipart,
    /// Upload speed, first-read speed and space with compression, compared with none.
    Compress,
    /// Upload and first-read speed with encryption at rest, compared with none.
    Encrypt,
    /// Speed, memory, disk, restart and join time as a cluster grows to millions of objects. Runs only when named.
    Growth,
    /// S3 throughput, latency, CPU and memory, compared with SeaweedFS, Garage and MinIO.
    Compare,
    /// Resident memory of an idle witness.
    Witness,
}
