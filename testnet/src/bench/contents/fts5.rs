//! The baseline: SQLite FTS5 counts the matches, ranks them, and returns the best with snippets.
//!
//! It runs in this process, so its times include no HTTP request.

use std::path::Path;

use rusqlite::{Connection, params};
use tokio::task::yield_now;

use super::ContentsArgs;
use super::figures::{ContentFigures, mib, p99_ms};
use super::queries::{QuerySample, WARM_UP_QUERIES, latencies};
use super::workload::{self, Mode, PAGE_HITS};
use crate::bench::report::progress;
use crate::chaos::wait::Stopwatch;

/// Runs the queries that gave Shoal's samples. It yields often, so that an interrupt can end it.
pub(super) async fn compare(
    path: &Path,
    args: &ContentsArgs,
    mode: Mode,
    shoal: &[QuerySample],
    figures: &mut ContentFigures,
) -> anyhow::Result<()> {
    let mut connection = Connection::open(path)?;
    // A negative cache size is in KiB.
    connection.pragma_update(None, "cache_size", -1024 * i64::from(args.memory_mib))?;
    if !connection.table_exists(None, "documents")? {
        progress("building the SQLite index");
        let watch = Stopwatch::start();
        connection = build(connection, args).await?;
        figures.record("SQLite: generating and indexing, s", watch.elapsed().as_secs_f64());
        figures.record("SQLite: index and texts, MiB", mib(path.metadata()?.len()));
    }

    let label = mode.label();
    let mut all = Vec::new();
    for kind in mode.kinds() {
        let mut samples = Vec::new();
        for number in 0..WARM_UP_QUERIES + args.queries {
            samples.push(search(
                &connection,
                &kind.query(mode, number, args.distinct_texts()).sqlite,
            )?);
            yield_now().await;
        }
        let timed = &samples[WARM_UP_QUERIES as usize..];
        figures.latencies(&format!("{label}SQLite, {}", kind.name()), &latencies(timed), None);
        all.extend_from_slice(timed);
    }
    figures.latencies(&format!("{label}SQLite, all queries"), &latencies(&all), None);
    let ratio = p99_ms(&latencies(shoal)) / p99_ms(&latencies(&all));
    if mode == Mode::Best {
        figures.check("best: p99 of Shoal / p99 of SQLite", ratio, 0.5);
        return Ok(());
    }
    figures.check("p99 of Shoal / p99 of SQLite", ratio, 1.0);
    let differing = shoal.iter().zip(&all).filter(|(ours, theirs)| ours.matches != theirs.matches);
    figures.check("queries whose match counts differ", differing.count() as f64, 0.0);
    Ok(())
}

/// Builds the table in one transaction, so that an interrupted run leaves none.
async fn build(connection: Connection, args: &ContentsArgs) -> rusqlite::Result<Connection> {
    // A write buffer of 64 MiB saves most merges.
    connection.execute_batch(
        "BEGIN;
         CREATE VIRTUAL TABLE documents USING fts5 (name, year, body, tokenize = porter);
         INSERT INTO documents (documents, rank) VALUES ('hashsize', 67108864);",
    )?;
    for number in 0..args.documents {
        connection.prepare_cached("INSERT INTO documents VALUES (?, ?, ?)")?.execute(params![
            workload::key(number),
            workload::year(number),
            workload::body(number % args.distinct_texts())
        ])?;
        yield_now().await;
    }
    connection.execute_batch("COMMIT")?;
    Ok(connection)
}

fn search(connection: &Connection, query: &str) -> rusqlite::Result<QuerySample> {
    let mut count =
        connection.prepare_cached("SELECT count(*) FROM documents WHERE documents MATCH ?")?;
    // Ordering by `rank` makes FTS5 compute snippets only for the rows that it returns.
    let mut best = connection.prepare_cached(
        "SELECT name, snippet(documents, 2, '[', ']', '', 40) FROM documents
         WHERE documents MATCH ? ORDER BY rank LIMIT ?",
    )?;
    let watch = Stopwatch::start();
    let matches: u32 = count.query_row([query], |row| row.get(0))?;
    for snippet in best.query_map(params![query, PAGE_HITS], |row| row.get::<_, String>(1))? {
        snippet?;
    }
    Ok(QuerySample { latency: watch.elapsed(), matches })
}
