//! Tests that run complete daemons on simulated machines.

mod batch;
mod cache;
mod catalogs;
mod compat;
mod encryption;
mod erasure;
mod faults;
mod founding;
mod full_disk;
mod growth;
mod helpers;
mod hung_disk;
mod idle;
mod late_leader;
mod late_responses;
mod loss;
mod partitioned_join;
mod paused_download;
mod recovery;
mod relay;
mod returning_peer;
mod slow_disk;
mod small_writes;
mod storage;
mod stuck_disk;
mod wan;
