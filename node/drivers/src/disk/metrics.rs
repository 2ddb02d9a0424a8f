//! Exports RocksDB's memory use as Prometheus metrics.

use std::fmt;
use std::sync::Weak;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::gauge::ConstGauge;

use super::driver::Inner;

/// Reads the memory use of both databases at scrape time. The weak reference does not keep them
/// open.
pub(super) struct IndexMemory(pub(super) Weak<Inner>);

impl fmt::Debug for IndexMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IndexMemory").finish_non_exhaustive()
    }
}

impl Collector for IndexMemory {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(disk) = self.0.upgrade() else { return Ok(()) };
        let Some((buffers, cache)) = disk.index_memory() else { return Ok(()) };
        for (name, help, bytes) in [
            ("disk_write_buffers_bytes", "Memory used by RocksDB write buffers", buffers),
            ("disk_cache_bytes", "Memory used by the RocksDB block cache", cache),
        ] {
            let gauge = ConstGauge::new(i64::try_from(bytes).unwrap_or(i64::MAX));
            let metric = encoder.encode_descriptor(name, help, None, gauge.metric_type())?;
            gauge.encode(metric)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use node_runtime::env::{Batch, Disk as _, Durability, Map};
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use crate::disk::RealDisk;

    #[tokio::test]
    async fn reports_write_buffer_memory_until_closed() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path(), &Default::default()).unwrap();
        let mut registry = Registry::default();
        disk.register_metrics(&mut registry);
        let buffers = || {
            let mut text = String::new();
            encode(&mut text, &registry).unwrap();
            let line = text.lines().find_map(|line| line.strip_prefix("disk_write_buffers_bytes "));
            line.map(|bytes| bytes.parse::<u64>().unwrap())
        };
        let before = buffers().unwrap();
        let mut batch = Batch::default();
        batch.put(Map::Small, vec![1], vec![1; 1 << 20]);
        disk.write(batch, Durability::Buffered).await.unwrap();
        assert!(buffers().unwrap() >= before + (1 << 20));
        disk.close().await;
        assert_eq!(buffers(), None);
    }
}
