//! Models how catalog heads spread by gossip among thousands of clusters.
//!
//! It measures delivery just after 30% of the peers crash, and the background traffic before the
//! crash. The gossipsub model is deterministic and uses the daemon's settings and message sizes,
//! but not its networking code.

mod mesh;
mod model;
mod network;
mod sizes;

use std::io::Write;

use node_runtime::env::GOSSIP_CONFIG;
use protocol_base::limits::{HEAD_BUDGET_BYTES, HEAD_COST_BYTES};

use model::{DEADLINE_MS, DELIVERED_MIN, Plan, Row, measure};
use network::MEMBERS;
use sizes::MessageSizes;

/// The network sizes to measure, in clusters.
const CLUSTERS: [u32; 3] = [100, 1_000, 5_000];

/// Connections per peer: a low count, and the daemon's limit.
const CONNECTIONS: [u32; 2] = [50, 512];

const SEED: u64 = 1;

/// The legend and assumptions printed below the table.
const NOTES: &[&str] = &[
    "conns: connections per peer; mesh: those on which it forwards catalog heads",
    "heads: announced since the crash at the daemon's rate, plus one change per second for a minute",
    "in time, in 1 s: live peers of other clusters that received a head within a minute, and within a second",
    "bytes sent per peer per second before the crash: heads; hints (gossip announcements); asked (polls, twice a minute)",
    "(1/4): hint traffic with gossipsub's default of announcing to a quarter of the peers",
    "per head: bytes per peer for one head, with duplicates and hints, against the daemon's budget",
    "heads that reached every peer before the crash are not counted as delivered",
    "pessimistic assumptions:",
    "  dead peers are silent and detected after 20 to 35 s; a stopped daemon would close its connections at once",
    "  closed connections are not replaced; a cluster that lost most of its peers stops announcing",
    "optimistic assumptions:",
    "  latency is 5 to 105 ms regardless of load, with 0.1% loss; all peers have the same number of connections",
    "  about 90 bytes of framing per message, keep-alives and connections for polls are not counted",
    "  another member takes over at once when a cluster's announcing peer dies",
];

/// Prints the results for every size. Returns whether all targets are met.
pub(crate) fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    print(&CLUSTERS, &CONNECTIONS, out)
}

fn print(clusters: &[u32], connections: &[u32], out: &mut dyn Write) -> anyhow::Result<bool> {
    let config = GOSSIP_CONFIG;
    writeln!(out, "heads: clusters of {MEMBERS} peers, 30 % of which die at once")?;
    writeln!(
        out,
        "targets: {} % receive a head within {} s; at most {HEAD_BUDGET_BYTES} bytes per peer per second",
        DELIVERED_MIN * 100.0,
        DEADLINE_MS / 1_000
    )?;
    writeln!(
        out,
        "{:>8} {:>6} {:>5} {:>4} | {:>5} {:>10} {:>10} | {:>6} {:>6} {:>6} {:>6} {:>6} | {:>14} |",
        "clusters",
        "peers",
        "conns",
        "mesh",
        "heads",
        "in time",
        "in 1 s",
        "heads",
        "hints",
        "asked",
        "sum",
        "(1/4)",
        "per head"
    )?;
    let mut all_met = true;
    for clusters in clusters {
        let sizes = MessageSizes::measure(*clusters)?;
        for connections in connections {
            let plan = Plan { clusters: *clusters, connections: *connections, seed: SEED };
            let row = measure(plan, config, &sizes);
            all_met &= row.meets_targets();
            print_row(*clusters, &row, out)?;
            out.flush()?;
        }
    }
    for note in NOTES {
        writeln!(out, "{note}")?;
    }
    writeln!(out, "{}", if all_met { "all targets met" } else { "a target was missed" })?;
    Ok(all_met)
}

fn print_row(clusters: u32, row: &Row, out: &mut dyn Write) -> anyhow::Result<()> {
    let percent = |share: f64| format!("{:.4} %", share * 100.0);
    let traffic = row.traffic;
    writeln!(
        out,
        "{clusters:>8} {:>6} {:>5.0} {:>4.1} | {:>5} {:>10} {:>10} | {:>6.0} {:>6.0} {:>6.0} {:>6.0} {:>6.0} | {:>14} | {}",
        row.peers,
        row.connections,
        row.partners,
        row.heads,
        percent(row.delivered),
        percent(row.in_a_second),
        traffic.heads,
        traffic.hints,
        traffic.polls,
        traffic.sum(),
        traffic.hints_to_quarter,
        format!("{:.0} of {HEAD_COST_BYTES}", row.bytes_per_head),
        if row.meets_targets() { "ok" } else { "MISSED" }
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::print;

    #[test]
    fn output_is_deterministic_with_one_row_per_size() {
        let run = || {
            let mut out = Vec::new();
            let is_met = print(&[30, 100], &[40], &mut out).unwrap();
            (is_met, String::from_utf8(out).unwrap())
        };
        let (is_met, text) = run();
        assert!(is_met, "{text}");
        assert_eq!(text.lines().filter(|line| line.ends_with("| ok")).count(), 2, "{text}");
        assert_eq!(run(), (is_met, text));
    }
}
