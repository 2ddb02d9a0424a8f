//! The options of `testnet bench links`, and the clusters and workloads that they select.

use std::fmt;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::Serialize;

use super::between::Case;
use super::sharing::System;

pub(super) const MIB: usize = 1 << 20;

/// The host to which the client sends every request.
pub(super) const GATEWAY: usize = 0;

/// The host behind the slow link. The harness assigns two zones in turn, so the second of three is alone in its zone.
pub(super) const DISTANT: usize = 1;
pub(super) const SITES_PEERS: u8 = 3;

/// How many times faster the home links are than the slow link.
pub(super) const SLOWDOWN: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Layout {
    /// All links have the same rate.
    Equal,
    /// Two peers and the client at home, and one peer behind a slow, distant link.
    Sites,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Storage {
    /// Shoal with three replicas.
    Replicated,
    /// Shoal with a 2+1 bucket. Only in the equal layout, because a cluster with two zones refuses this class.
    Coded,
    /// SeaweedFS with three replicas, through S3.
    Seaweedfs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ClientKind {
    /// The `shoal` command with its defaults.
    Cli,
    /// One S3 request per file, ten at a time.
    S3,
    /// S3 parts and ranges of 8 MiB, ten at a time.
    Multipart,
    /// One WebDAV request per file, four at a time.
    Webdav,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Part {
    /// Small writes, one at a time.
    Latency,
    /// Uploads of files.
    Upload,
    /// Uploads of files, and then their downloads.
    Download,
}

#[derive(Clone, Debug, Args)]
pub(in crate::bench) struct LinksArgs {
    /// Network layouts.
    #[arg(
        long,
        value_name = "LIST",
        value_enum,
        value_delimiter = ',',
        default_value = "equal,sites"
    )]
    links_layouts: Vec<Layout>,
    /// Cluster sizes in the equal layout.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "3,5", value_parser = clap::value_parser!(u8).range(3..=16))]
    links_peers: Vec<u8>,
    /// Systems and storage classes.
    #[arg(
        long,
        value_name = "LIST",
        value_enum,
        value_delimiter = ',',
        default_value = "replicated,coded,seaweedfs"
    )]
    links_storage: Vec<Storage>,
    /// Clients (default: all; in the sites layout, cli for Shoal and s3 for SeaweedFS).
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',')]
    links_clients: Vec<ClientKind>,
    /// File sizes in MiB. Each row transfers --size bytes, rounded up to whole files.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "4,256", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    pub(super) links_file_mib: Vec<u16>,
    /// What to measure.
    #[arg(
        long,
        value_name = "LIST",
        value_enum,
        value_delimiter = ',',
        default_value = "latency,upload,download"
    )]
    links_parts: Vec<Part>,
    /// Runs of each transfer. The tables show the slowest.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub(super) links_runs: u8,
    /// The share of the time for which the gateway's processes may run, to model a slower processor.
    #[arg(long, value_name = "PERCENT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(10..=100))]
    pub(super) links_gateway_cpu: u32,
    /// The rate of each link in each direction, in Mbit/s. The slow link has a tenth of it.
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u64).range(20..=10_000))]
    pub(super) links_mbit: u64,
    /// The round trip over the slow link, in milliseconds.
    #[arg(long, value_name = "N", default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..=300))]
    pub(super) links_rtt_ms: u64,
    /// Whether Shoal's uploads wait for the slow site. A cluster's own default is true.
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    pub(super) links_wait_for_zones: bool,
    /// The CLI to measure (default: the `shoal` next to this program).
    #[arg(long, value_name = "FILE")]
    pub(super) links_shoal: Option<PathBuf>,
    /// Measures transfers between clusters instead of within one (default list: all).
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',', num_args = 0..=1, default_missing_value = "uplink,sources,append,tree")]
    pub(in crate::bench) links_between: Vec<Case>,
    /// The systems for --links-between.
    #[arg(
        long,
        value_name = "LIST",
        value_enum,
        value_delimiter = ',',
        default_value = "shoal,kubo,libtorrent"
    )]
    pub(super) links_systems: Vec<System>,
    /// The source's uplinks for --links-between, in Mbit/s.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,3,100", value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pub(super) links_uplinks: Vec<u64>,
    /// The files of --links-between fill the uplinks for this many seconds.
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=300))]
    pub(super) links_seconds: u64,
}

/// One cluster and its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Setup {
    pub(super) layout: Layout,
    pub(super) peers: u8,
    pub(super) storage: Storage,
}

impl LinksArgs {
    pub(super) fn wants(&self, part: Part) -> bool {
        self.links_parts.contains(&part)
    }

    /// Returns the selected clusters that have something to measure.
    pub(super) fn setups(&self) -> Vec<Setup> {
        let mut setups = Vec::new();
        for &layout in &self.links_layouts {
            let sizes = match layout {
                Layout::Equal => self.links_peers.clone(),
                Layout::Sites => vec![SITES_PEERS],
            };
            for peers in sizes {
                setups.extend(self.links_storage.iter().map(|&storage| Setup {
                    layout,
                    peers,
                    storage,
                }));
            }
        }
        setups.retain(|setup| setup.layout == Layout::Equal || setup.storage != Storage::Coded);
        setups.retain(|setup| self.wants(Part::Latency) || !self.clients(*setup).is_empty());
        setups
    }

    /// Returns the clients that transfer files in this cluster.
    pub(super) fn clients(&self, setup: Setup) -> Vec<ClientKind> {
        if !self.wants(Part::Upload) && !self.wants(Part::Download) {
            return Vec::new();
        }
        let mut clients = match setup.storage {
            Storage::Replicated | Storage::Coded => ClientKind::value_variants().to_vec(),
            Storage::Seaweedfs => vec![ClientKind::S3, ClientKind::Multipart],
        };
        if !self.links_clients.is_empty() {
            clients.retain(|client| self.links_clients.contains(client));
        } else if setup.layout == Layout::Sites {
            // Every upload takes minutes to cross the slow link.
            clients.truncate(1);
        }
        clients
    }
}

impl ClientKind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Cli => "CLI",
            Self::S3 => "S3",
            Self::Multipart => "S3 multipart",
            Self::Webdav => "WebDAV",
        }
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let storage = match self.storage {
            Storage::Replicated => "Replicated",
            Storage::Coded => "2+1",
            Storage::Seaweedfs => "SeaweedFS",
        };
        match self.layout {
            Layout::Equal => write!(f, "{storage}, {} peers", self.peers),
            Layout::Sites => write!(f, "{storage}, two sites"),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::LinksArgs;

    #[derive(Debug, Parser)]
    struct Command {
        #[command(flatten)]
        links: LinksArgs,
    }

    fn selected(arguments: &str) -> Vec<String> {
        let args = Command::parse_from(arguments.split(' ')).links;
        let setups = args.setups().into_iter();
        setups.map(|setup| format!("{setup}: {:?}", args.clients(setup))).collect()
    }

    #[test]
    fn the_default_covers_every_cluster() {
        let all = selected("links");
        assert_eq!(all.len(), 8);
        assert_eq!(all[4], "2+1, 5 peers: [Cli, S3, Multipart, Webdav]");
        assert_eq!(all[7], "SeaweedFS, two sites: [S3]");
    }

    #[test]
    fn a_cluster_with_nothing_to_measure_is_not_started() {
        assert_eq!(
            selected("links --links-layouts sites --links-clients webdav --links-parts upload"),
            ["Replicated, two sites: [Webdav]"]
        );
    }
}
