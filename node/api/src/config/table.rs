//! The table of settings, from which the flags, `shoald config` and the reference page are generated.

/// The name and documentation of a setting.
#[derive(Clone, Copy, Debug)]
pub struct SettingInfo {
    /// The key in the configuration file, and the name of the flag.
    pub name: &'static str,
    /// The placeholder for its value, such as `BYTES`.
    pub value_name: &'static str,
    /// A one-sentence summary, any details, and `Default: ...`.
    pub help: &'static str,
}

impl SettingInfo {
    /// Returns the name of its environment variable.
    #[must_use]
    pub fn variable(&self) -> String {
        format!("SHOAL_{}", self.name.to_uppercase().replace('-', "_"))
    }

    /// Returns the first sentence of its help.
    #[must_use]
    pub fn summary(&self) -> &'static str {
        self.help.split_once(". ").map_or(self.help, |(summary, _)| summary)
    }

    /// Whether it takes several values.
    #[must_use]
    pub fn is_list(&self) -> bool {
        matches!(self.value_name, "ADDRESS" | "DOMAIN" | "ID" | "MULTIADDR" | "NETWORK")
            || matches!(self.name, "blocks-dir" | "drain-dir")
    }
}

/// Every setting, in display order. Append new ones: [`KEYS`] is a prefix of this table.
pub const SETTINGS: &[SettingInfo] = &[
    SettingInfo {
        name: "data-dir",
        value_name: "DIR",
        help: "Directory for this peer's data and identity. Default: `$XDG_DATA_HOME/shoal` or `~/.local/share/shoal`.",
    },
    SettingInfo {
        name: "cluster",
        value_name: "NAME",
        help: "Name of a new cluster. Applies only when this peer creates the cluster. Default: a random name.",
    },
    SettingInfo {
        name: "join",
        value_name: "TICKET",
        help: "Join a cluster with a ticket from `shoal cluster invite`. Ignored once the peer is a member. Without a ticket, an empty data directory creates a new cluster. Default: none.",
    },
    SettingInfo {
        name: "name",
        value_name: "NAME",
        help: "Display name of this peer. Default: the host name.",
    },
    SettingInfo {
        name: "zone",
        value_name: "NAME",
        help: "Failure domain, such as a rack or site. Replicas are spread across zones. Applies when the peer creates or joins a cluster; change it later with `shoal cluster set PEER --zone`. Default: none.",
    },
    SettingInfo {
        name: "capacity",
        value_name: "BYTES",
        help: "Maximum size of stored blocks, such as 500GB. With 0, the peer is a gateway that stores no blocks. The value at join time also sets the peer's share of the data; change that with `shoal cluster set PEER --capacity`. Default: 90% of the disks that hold the blocks.",
    },
    SettingInfo {
        name: "cache",
        value_name: "BYTES",
        help: "Memory for the block read cache, such as 512MiB. 0 disables the cache. This replaces the cache's share of `memory` and leaves the other shares unchanged. Default: a share of `memory`, 32MiB of 256MiB.",
    },
    SettingInfo {
        name: "replicas",
        value_name: "N",
        help: "Replication factor, from 1 to 8. Applies when this peer creates the cluster; change it later with `shoal cluster config`. Default: 3.",
    },
    SettingInfo {
        name: "grace",
        value_name: "TIME",
        help: "How long deleted data can be restored before its space is reclaimed, unless its bucket has its own trash period. Applies when this peer creates the cluster; change it later with `shoal cluster config`. Default: 1h.",
    },
    SettingInfo {
        name: "away",
        value_name: "TIME",
        help: "How long a peer may be offline before its blocks are replicated elsewhere. At least 1s. Allow enough time for a restart, and use the same value on all peers. Default: 10m.",
    },
    SettingInfo {
        name: "scrub-within",
        value_name: "TIME",
        help: "Target time for verifying all stored blocks once. At least 1s. Scrubbing reads in bursts of at most 256 MiB/s and slows down under client load. Default: 30d.",
    },
    SettingInfo {
        name: "repair-rate",
        value_name: "BYTES",
        help: "Maximum bytes per second that this peer copies for repair and rebalancing. Repair slows down under client load. Transfers started by other peers do not count. Default: 512MiB.",
    },
    SettingInfo {
        name: "steal",
        value_name: "BOOL",
        help: "Take background jobs from busy peers when idle. Default: true.",
    },
    SettingInfo {
        name: "federate",
        value_name: "BOOL",
        help: "Exchange catalogs of public objects with other clusters. Default: true.",
    },
    SettingInfo {
        name: "catalog-quota",
        value_name: "N",
        help: "Maximum catalog entries stored for one remote cluster. An entry takes about 400 bytes. Larger catalogs are not copied. Default: 200000.",
    },
    SettingInfo {
        name: "catalogs-quota",
        value_name: "N",
        help: "Maximum catalog entries stored for all remote clusters together. Default: 2000000.",
    },
    SettingInfo {
        name: "catalog-budget",
        value_name: "BYTES",
        help: "Maximum bytes per day for passing on other clusters' public catalogs. 0 passes on none. Default: 32MiB.",
    },
    SettingInfo {
        name: "allow-clusters",
        value_name: "ID",
        help: "Store catalogs only from these clusters. An empty list allows all. This does not restrict who can read public objects. Default: all clusters.",
    },
    SettingInfo {
        name: "block-clusters",
        value_name: "ID",
        help: "Do not store catalogs from these clusters. They can still read public objects. Default: none.",
    },
    SettingInfo {
        name: "guest-rate",
        value_name: "BYTES",
        help: "Maximum bytes per second of public content served to other clusters and anonymous clients. One remote peer may use half of it. Default: 32MiB.",
    },
    SettingInfo {
        name: "listen",
        value_name: "MULTIADDR",
        help: "Addresses to listen on for peer connections. Default: TCP and QUIC port 4779 on all interfaces.",
    },
    SettingInfo {
        name: "bootstrap",
        value_name: "MULTIADDR",
        help: "Addresses of peers to contact for discovery. Needed only once, because discovered addresses are saved. Default: none.",
    },
    SettingInfo {
        name: "mdns",
        value_name: "BOOL",
        help: "Discover peers on the local network with multicast DNS. Default: true, unless listening only on loopback.",
    },
    SettingInfo {
        name: "http",
        value_name: "ADDR",
        help: "IP address and port of the HTTP API. Default: 127.0.0.1:4780.",
    },
    SettingInfo {
        name: "private-metrics",
        value_name: "BOOL",
        help: "Require a token for /metrics, such as one from `shoal key create --metrics`. /healthz and /readyz never need one. Default: true.",
    },
    SettingInfo {
        name: "log",
        value_name: "FILTER",
        help: "Log level: error, warn, info, debug, trace or off. Set levels per module with a filter such as `info,node::net=debug`. Default: info.",
    },
    SettingInfo {
        name: "log-format",
        value_name: "FORMAT",
        help: "Log format: text or json. Default: text.",
    },
    SettingInfo {
        name: "tls-cert",
        value_name: "FILE",
        help: "Serve HTTPS with this PEM certificate chain. Requires `tls-key`. The server certificate comes first in the file. Renewed files are picked up without a restart. Default: none (plain HTTP).",
    },
    SettingInfo {
        name: "tls-key",
        value_name: "FILE",
        help: "Unencrypted PEM private key for `tls-cert`. Default: none.",
    },
    SettingInfo {
        name: "print-admin-token",
        value_name: "BOOL",
        help: "Print the admin token to standard output when creating a cluster. The token is always saved as `admin-token` in the data directory. Default: false.",
    },
    SettingInfo {
        name: "timeouts",
        value_name: "PRESET",
        help: "Timeout preset of the cluster, `lan` or `wan`. Use `wan` if peers are more than 100 ms apart or their links are slower than 50 Mbit/s. Applies when this peer creates the cluster; change it later with `shoal cluster config`. Default: lan.",
    },
    SettingInfo {
        name: "stale-reads",
        value_name: "BOOL",
        help: "Serve reads from this peer's copy of the metadata when there is no quorum. Such responses carry `X-Shoal-Stale: true`. They can miss recent writes, and recently revoked tokens and grants still work. Default: false.",
    },
    SettingInfo {
        name: "change-feed-size",
        value_name: "BYTES",
        help: "Memory for the recent changes that this peer's change feed serves. A client that falls further behind must list again. Default: 16MiB.",
    },
    SettingInfo {
        name: "snapshot-interval",
        value_name: "TIME",
        help: "Minimum time between automatic metadata snapshots. The last three are kept in `snapshots/` in the data directory. At least 1s. Default: 1h.",
    },
    SettingInfo {
        name: "s3",
        value_name: "ADDR",
        help: "IP address and port of the S3 API, or `off`. It uses HTTPS if the HTTP API does. Default: 127.0.0.1:4781, if that port is free.",
    },
    SettingInfo {
        name: "s3-domain",
        value_name: "DOMAIN",
        help: "Domains for virtual-host S3 addressing, as in BUCKET.DOMAIN. Path-style addressing and BUCKET.localhost always work. Default: none.",
    },
    SettingInfo {
        name: "memory",
        value_name: "BYTES",
        help: "Memory to divide among caches and buffers, such as 1GiB. At least 128MiB. This is a target for a busy daemon, not a hard limit. Default: 256MiB, or 128MiB on a witness.",
    },
    SettingInfo {
        name: "blocks-dir",
        value_name: "DIR",
        help: "Directories for blocks of 64 KiB or more, one per disk. A new directory must exist and be empty. If the peer's blocks are in the data directory, first run `shoald move-blocks`. Default: the data directory.",
    },
    SettingInfo {
        name: "announce",
        value_name: "ADDRESS",
        help: "Up to four addresses at which other peers can reach this one. A host name or IP address, such as home.example.net, gets the listening port, or the router's under UPnP. For another port, give a multiaddress, such as /dns4/home.example.net/tcp/443. They are advertised ahead of the listening addresses. Default: none.",
    },
    SettingInfo {
        name: "health-socket",
        value_name: "FILE",
        help: "Also serve /readyz on a Unix socket at this path, without TLS or a token, for local health checks. Only the daemon's user can connect. Default: none.",
    },
    SettingInfo {
        name: "drain-dir",
        value_name: "DIR",
        help: "Entries of `blocks-dir` to empty. Their blocks move to the other directories while the peer runs. Afterwards, run `shoald remove-disk`. Default: none.",
    },
    SettingInfo {
        name: "compress",
        value_name: "BOOL",
        help: "Compress new blocks of 64 KiB or more with zstd, where that saves at least an eighth. CIDs do not change, and stored blocks stay as they are. Default: false.",
    },
    SettingInfo {
        name: "encryption-key-file",
        value_name: "FILE",
        help: "Encrypt this peer's data with the key in this file. The key is a random secret of 32 bytes or more, such as the output of `openssl rand -hex 32`. Only a new peer can start to encrypt, and it then needs the key at every start. Default: none.",
    },
    SettingInfo {
        name: "website",
        value_name: "ADDR",
        help: "IP address and port on which to serve buckets as websites, or `off`. It uses HTTPS if the HTTP API does. Default: off.",
    },
    SettingInfo {
        name: "website-domain",
        value_name: "DOMAIN",
        help: "Domains under which BUCKET.DOMAIN names a bucket's website. A domain itself names the bucket of the same name. BUCKET.localhost always works. Default: none.",
    },
    SettingInfo {
        name: "trusted-proxy",
        value_name: "NETWORK",
        help: "Proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are trusted. Bucket policies and SSE-C use them for the client's address and for whether it used HTTPS. Default: none.",
    },
    SettingInfo {
        name: "tls",
        value_name: "MODE",
        help: "Source of the HTTPS certificate, `auto` or `manual`. With `auto`, the peer gets and renews one from the cluster's own CA. With `manual`, it uses `tls-cert` if that is set. Unless `http` is a loopback address or `trusted-proxy` is set, a founder uses `auto`, and a joining peer does so if its cluster has a CA; the data directory records that choice. Default: chosen in that way, or auto with `acme-domain`.",
    },
    SettingInfo {
        name: "tls-name",
        value_name: "DOMAIN",
        help: "Further host names or public IP addresses for this peer's automatic certificate. The CA covers only the names that it was created with; `shoal cluster ca --replace` adds others. Default: none.",
    },
    SettingInfo {
        name: "tls-lifetime",
        value_name: "TIME",
        help: "Lifetime of this peer's automatic certificate, from 10s to 365d. The peer renews it when a third remains. Default: 90d.",
    },
    SettingInfo {
        name: "acme-domain",
        value_name: "NAME",
        help: "Get one certificate for this public name from an ACME server, for all peers. Setting it accepts that server's terms of service. Port 443 of the name must lead to a peer, unless `acme-dns-command` is set. Default: none.",
    },
    SettingInfo {
        name: "acme-directory",
        value_name: "URL",
        help: "Directory URL of the ACME server. Default: Let's Encrypt.",
    },
    SettingInfo {
        name: "acme-ca-cert",
        value_name: "FILE",
        help: "PEM root certificates for verifying a private ACME server. Default: the system's.",
    },
    SettingInfo {
        name: "acme-dns-command",
        value_name: "FILE",
        help: "Program that proves control of `acme-domain` through DNS. Its arguments are `present` or `cleanup`, and the name and value of a TXT record. Default: none.",
    },
    SettingInfo {
        name: "client-url",
        value_name: "URL",
        help: "URL at which clients reach this peer, which `shoal login` and the console learn. Default: this machine's address with the port of `http`.",
    },
    SettingInfo {
        name: "local-name",
        value_name: "BOOL",
        help: "Answer multicast DNS queries for CLUSTER.local with the address of a ready peer. Default: true if `tls` is auto and `mdns` is on.",
    },
    SettingInfo {
        name: "witness",
        value_name: "BOOL",
        help: "Vote, but hold no blocks or search index. A witness lets two storage peers fail over. It still holds all metadata and secrets. Default: false.",
    },
    SettingInfo {
        name: "part-time",
        value_name: "BOOL",
        help: "Join as a machine that is regularly off, such as a desktop. After joining, `shoal cluster set` changes this. Default: false.",
    },
    SettingInfo {
        name: "ocr",
        value_name: "LANGUAGES",
        help: "Recognise text in scans and pictures in these languages, such as `eng+deu`, or `off`. Applies to buckets whose contents are indexed. Needs `tesseract` with those languages, `pdftotext` and `pdftoppm`. Default: off.",
    },
    SettingInfo {
        name: "extract-timeout",
        value_name: "TIME",
        help: "CPU time for extracting the text of one file, from 1s to 2m. A file that needs more is skipped. Text recognition may take ten times as long. Default: 30s.",
    },
    SettingInfo {
        name: "upnp",
        value_name: "BOOL",
        help: "Ask the router to forward the peer port, so that friends and other sites can connect. Default: false.",
    },
    SettingInfo {
        name: "relay",
        value_name: "MULTIADDR",
        help: "Up to two relays through which friends can reach this peer, such as `/dns4/relay.example.net/tcp/4779/p2p/PEER_ID`. A relay runs Shoal or any circuit relay v2, and has only a non-member's rights. Default: none.",
    },
    SettingInfo {
        name: "relay-for",
        value_name: "ID",
        help: "Peers of other clusters that may use this peer as their relay, besides those of friends. They get no other right. Setup adds to this list. Default: none.",
    },
];

/// The name and help of a setting in [`KEYS`].
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// See [`SettingInfo::name`].
    pub name: &'static str,
    /// See [`SettingInfo::help`].
    pub help: &'static str,
}

/// The settings that [`Settings`](super::Settings) holds. [`SETTINGS`] lists all of them.
pub const KEYS: [Key; 26] = {
    let mut keys = [Key { name: "", help: "" }; 26];
    let mut index = 0;
    while index < keys.len() {
        keys[index] = Key { name: SETTINGS[index].name, help: SETTINGS[index].help };
        index += 1;
    }
    keys
};
