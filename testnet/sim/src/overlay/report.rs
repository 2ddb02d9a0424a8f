//! Prints the results of the overlay model, with one row per network size.

use std::io::Write;

use super::row::{FOUND_MIN, LOOKUP_TIMEOUT_MS, Plan, Quantiles, Row, STALE_MIN, measure};

/// The network sizes to measure, in peers remaining after the departures.
const PEERS: [u32; 3] = [1_000, 10_000, 100_000];

/// Lookups per network. This is enough to measure a failure rate of 1% to within a seventh of its
/// value.
const LOOKUPS: u32 = 5_000;

const SEED: u64 = 1;

/// The legend and assumptions printed below the table.
const NOTES: &[&str] = &[
    "entries: mean routing table size; stale: share of entries for departed peers",
    "hops: longest request chain per lookup; requests: total per lookup; gone: requests to departed peers",
    "seconds: lookup time, with 0.1 s per response and a 10 s timeout for a departed peer",
    "closest: lookups that found the closest live peer; all 20: lookups that found the 20 closest",
    "record: lookups that reached a peer on which the record was stored before the departures",
    "in 10 s: lookups that found the closest peer, and a record, before the daemon's timeout",
    "pessimistic assumptions:",
    "  stale entries are never evicted; a real daemon refreshes its table every five minutes and replaces silent peers",
    "  departed peers are silent; the host of a stopped daemon would refuse the dial at once",
    "optimistic assumptions:",
    "  peers depart together, uniformly at random; membership and tables do not change during lookups",
    "  all peers are honest and reachable, no message is lost, and all round trips are equal",
    "  a refresh finds the closest peers without a lookup; each peer refreshes once, after all have joined",
    "  peers respond at once regardless of connection limits; all addresses are known",
    "other simplifications: IDs are random 64-bit values instead of 256-bit hashes",
    "a record models a DHT provider record; a real daemon stores a bounded number of them",
];

/// Prints the results for every size. Returns whether all targets are met.
pub fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    print(&PEERS, LOOKUPS, out)
}

fn print(sizes: &[u32], lookups: u32, out: &mut dyn Write) -> anyhow::Result<bool> {
    writeln!(
        out,
        "overlay: {lookups} lookups at each size, after 26% of peers departed; median/p99/max"
    )?;
    writeln!(
        out,
        "targets: closest >= {0} %, record >= {0} %, with stale >= {1} %",
        FOUND_MIN * 100.0,
        STALE_MIN * 100.0
    )?;
    writeln!(
        out,
        "{:>7} {:>7} {:>6} | {:>8} {:>8} | {:>12} {:>10} {:>16} | {:>8} {:>8} {:>8} | {:>15} |",
        "peers",
        "entries",
        "stale",
        "hops",
        "log2",
        "requests",
        "gone",
        "seconds",
        "closest",
        "all 20",
        "record",
        format!("in {} s", LOOKUP_TIMEOUT_MS / 1_000)
    )?;
    let mut all_met = true;
    for live in sizes {
        let row = measure(&Plan::with_stale_quarter(*live, lookups, SEED));
        all_met &= row.meets_targets();
        print_row(&row, out)?;
        out.flush()?;
    }
    for note in NOTES {
        writeln!(out, "{note}")?;
    }
    writeln!(out, "{}", if all_met { "all targets met" } else { "a target was missed" })?;
    Ok(all_met)
}

fn print_row(row: &Row, out: &mut dyn Write) -> anyhow::Result<()> {
    let counts =
        |quantiles: Quantiles| format!("{}/{}/{}", quantiles.median, quantiles.p99, quantiles.max);
    let seconds = |millis: u64| millis as f64 / 1e3;
    let took = row.took_ms;
    let took = format!("{}/{}/{}", seconds(took.median), seconds(took.p99), seconds(took.max));
    let percent = |share: f64| format!("{:.2} %", share * 100.0);
    writeln!(
        out,
        "{:>7} {:>7.1} {:>4.1} % | {:>8} {:>8.1} | {:>12} {:>10} {:>16} | {:>8} {:>8} {:>8} | {:>15} | {}",
        row.live,
        row.entries,
        row.stale * 100.0,
        counts(row.hops),
        f64::from(row.live).log2(),
        counts(row.requests),
        counts(row.timeouts),
        took,
        percent(row.closest),
        percent(row.all),
        percent(row.record),
        format!("{} {}", percent(row.closest_in_time), percent(row.record_in_time)),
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
            let is_met = print(&[100, 300], 200, &mut out).unwrap();
            (is_met, String::from_utf8(out).unwrap())
        };
        let (is_met, text) = run();
        assert!(is_met, "{text}");
        assert_eq!(text.lines().filter(|line| line.ends_with("| ok")).count(), 2, "{text}");
        assert_eq!(run(), (is_met, text));
    }

    #[test]
    fn tiny_networks_are_not_an_error() {
        let mut out = Vec::new();
        assert!(print(&[1, 2], 10, &mut out).is_ok());
    }
}
