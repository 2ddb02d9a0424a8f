//! Formats the results of the catalog benchmark next to their targets.

use super::super::report::Table;
use super::{CLUSTERS, Catalogs, PEERS, PROPAGATION_TARGET};

/// Target p99 search latency.
const SEARCH_MS: f64 = 50.0;
/// Target p99 delay until a new object is searchable everywhere.
const FRESH_MS: f64 = 10_000.0;
/// Target ratio of bytes pulled after a partition to bytes missing.
const PULLED: f64 = 1.5;
/// Target idle traffic from one peer to other clusters, in bytes per second.
const REST_BYTES: f64 = 2_000.0;

pub(super) fn tables(of: &Catalogs) -> Vec<Table> {
    let title = format!(
        "catalogs: {CLUSTERS} clusters of {PEERS} peers, {} public names each",
        of.names / CLUSTERS as u64
    );
    let mut table = Table::new(title, &["", "measured", "target", ""]);
    let mut row = |what: &str, figure: String, wanted: String, holds: bool| {
        let verdict = if holds { "pass" } else { "FAIL" };
        table.row([what.to_owned(), figure, wanted, verdict.to_owned()]);
    };
    let ms = |took: f64| format!("{took:.1} ms");
    let (cut, fresh) = (&of.cut, &of.fresh);
    for (what, took) in [
        ("search within 30 s of a bulk publish, p99", of.searches_early.all.p99_ms),
        ("search in steady state, p99", of.searches.all.p99_ms),
        ("search with one cluster partitioned, p99", cut.searches.all.p99_ms),
        ("search inside the partitioned cluster, p99", cut.searches_inside.all.p99_ms),
    ] {
        row(what, ms(took), format!("< {SEARCH_MS:.0} ms"), took < SEARCH_MS);
    }
    let percent = |part: u64, all: u64| format!("{:.2} %", 100.0 * part as f64 / all as f64);
    row(
        "names on the slowest peer 10 s after publishing",
        percent(of.known_after_10_s, of.names),
        "100 %".to_owned(),
        of.known_after_10_s == of.names,
    );
    row(
        "recall of exact-name queries",
        percent(of.recall_found, of.recall_asked),
        "100 %".to_owned(),
        of.recall_found == of.recall_asked,
    );
    row(
        "time until a new name is searchable everywhere, p99",
        ms(fresh.everywhere.p99_ms),
        format!("<= {FRESH_MS:.0} ms"),
        fresh.everywhere.p99_ms <= FRESH_MS && fresh.missed == 0,
    );
    row(
        "peers that report the age of the partitioned catalog",
        format!("{} of {}", cut.marked, cut.peers),
        "all".to_owned(),
        cut.marked == cut.peers,
    );
    let pulled = cut.pulled_bytes_max as f64 / cut.lacking_bytes as f64;
    row(
        "bytes pulled after the partition / bytes missing",
        format!("{pulled:.2}"),
        format!("<= {PULLED:.2}"),
        pulled <= PULLED,
    );
    let rest = &of.rest;
    row(
        "idle traffic to other clusters, busiest peer",
        format!("{:.0} B/s", rest.sent_per_s_max),
        format!("<= {REST_BYTES:.0} B/s"),
        rest.sent_per_s_max <= REST_BYTES,
    );
    remarks(of, &mut table);
    vec![table]
}

fn remarks(of: &Catalogs, table: &mut Table) {
    let (cut, fresh, rest) = (&of.cut, &of.fresh, &of.rest);
    let (all, slowest) = (&of.searches.all, &of.searches.slowest);
    table.remark(format!(
        "searches: {} by one client, p50 {:.1} ms, max {:.1}; slowest kind: {}, p99 {:.1} ms",
        all.reads, all.p50_ms, all.max_ms, of.searches.slowest_kind, slowest.p99_ms
    ));
    table.remark(format!(
        "initial names: published in {:.0} s; on every peer {:.0} s after the restart that connected the clusters",
        of.published_alone_s, of.met_after_s
    ));
    table.remark(format!(
        "remaining names: published in {:.0} s; on every peer {:.1} s after the last one (target: {} s)",
        of.published_live_s,
        of.complete_after_s,
        PROPAGATION_TARGET.as_secs()
    ));
    table.remark(format!(
        "new names: searchable everywhere p50 {:.0} ms, max {:.0}; per peer p50 {:.0}; {} missed; concurrent searches p99 {:.1} ms",
        fresh.everywhere.p50_ms,
        fresh.everywhere.max_ms,
        fresh.each.p50_ms,
        fresh.missed,
        fresh.searches.p99_ms
    ));
    table.remark(format!(
        "partition: reported unreachable by all other peers after {:.0} s; caught up {:.1} s after healing",
        cut.unreachable_after_s, cut.caught_up_after_s
    ));
    table.remark(format!(
        "during the partition: {} names published, {} unpublished, {} changed ({} bytes); bytes pulled per peer: {} (max {}), request bytes: {}",
        cut.added,
        cut.withdrawn,
        cut.changed,
        cut.lacking_bytes,
        cut.pulled_bytes,
        cut.pulled_bytes_max,
        cut.asked_bytes
    ));
    table.remark(format!(
        "idle gossip and DHT traffic per peer: {:.0} B/s sent, {:.0} received (max {:.0}); up to {:.0} B/s during a routing table refresh; {:.0} B/s within the cluster",
        rest.sent_per_s, rest.received_per_s, rest.received_per_s_max, rest.sent_per_s_busiest, rest.own_sent_per_s
    ));
}
