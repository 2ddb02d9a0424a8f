//! `testnet bench relevance DIR`: scores the ranked list against a collection's judgements, beside
//! SQLite FTS5.

mod clusters;
mod collection;
mod score;

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use rusqlite::Connection;
use serde::Serialize;

use self::clusters::Clusters;
use self::collection::{Collection, Question};
use self::score::{DEPTH, Score, keywords, words};
use super::growth::allocated;
use super::interrupt::Interrupts;
use super::report::{Table, progress};
use super::scratch::Scratch;
use crate::harness::{Testnet, UpOptions};

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options for relevance")]
pub(super) struct RelevanceArgs {
    /// A test collection: corpus.jsonl, queries.jsonl and qrels/test.tsv (BEIR), or the files of CISI, Cranfield, MED or CACM (SMART).
    #[arg(value_name = "DIR")]
    pub(super) collection: Option<PathBuf>,
    /// Numbers of clusters to deal the documents out to, with one run for each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,5", value_parser = clap::value_parser!(u8).range(1..=16))]
    relevance_clusters: Vec<u8>,
    /// Use only the first documents, and their judgements.
    #[arg(long, value_name = "N")]
    relevance_documents: Option<usize>,
}

#[derive(Debug, Serialize)]
pub(super) struct Relevance {
    documents: usize,
    questions: usize,
    engines: Vec<EngineScores>,
}

#[derive(Debug, Serialize)]
struct EngineScores {
    name: String,
    questions: Score,
    keywords: Score,
    /// The content indexes of all clusters, without the cached texts.
    index_bytes: u64,
}

impl EngineScores {
    async fn measure<F: Future<Output = anyhow::Result<Vec<usize>>>>(
        name: String,
        index_bytes: u64,
        questions: &[Question],
        mut search: impl FnMut(String) -> F,
    ) -> anyhow::Result<Self> {
        let mut whole = Vec::new();
        let mut short = Vec::new();
        for question in questions {
            whole.push(search(question.text.clone()).await?);
            short.push(search(keywords(&question.text)).await?);
        }
        let [questions, keywords] = [whole, short].map(|rankings| Score::of(questions, &rankings));
        progress(&format!("{name}: nDCG@10 {:.3} and {:.3}", questions.ndcg, keywords.ndcg));
        Ok(Self { name, questions, keywords, index_bytes })
    }
}

impl Relevance {
    pub(super) fn table(&self) -> Table {
        let title =
            format!("relevance: {} documents, {} questions", self.documents, self.questions);
        let headings =
            ["nDCG@10", "questions", "ratio", "empty", "keywords", "ratio", "empty", "index, KiB"];
        let mut table = Table::new(title, &headings);
        for (at, row) in self.engines.iter().enumerate() {
            let above = &self.engines[at.saturating_sub(1)];
            let mut cells = vec![row.name.clone()];
            for (score, above) in [(row.questions, above.questions), (row.keywords, above.keywords)]
            {
                cells.push(format!("{:.3}", score.ndcg));
                cells.push(format!("{:.3}", score.ndcg / above.ndcg));
                cells.push(format!("{:.0}%", 100.0 * score.empty));
            }
            cells.push((row.index_bytes >> 10).to_string());
            table.row(cells);
        }
        table.remark("a ratio is to the row above; keywords are a question's three longest words");
        table.remark("targets: 1.05 and 1.0 of FTS5 for one cluster, and 0.9 of that for five");
        table
    }
}

/// `flags` go to every daemon.
pub(super) async fn run(
    scratch: &Scratch,
    args: &RelevanceArgs,
    flags: &[String],
) -> anyhow::Result<Relevance> {
    let dir = args.collection.as_ref().context("name a collection: testnet bench relevance DIR")?;
    let collection = Collection::read(dir, args.relevance_documents.unwrap_or(usize::MAX))
        .with_context(|| format!("cannot read the collection in {}", dir.display()))?;
    let mut engines = vec![fts5(scratch, &collection).await?];
    let mut interrupts = Interrupts::new()?;
    for clusters in args.relevance_clusters.iter().copied().map(usize::from) {
        let options =
            UpOptions { clusters, flags: flags.to_vec(), ..UpOptions::peers(1).replicas(1) };
        let net = Testnet::up(&scratch.path().join("relevance"), &options).await?;
        let measured = interrupts.guard(Box::pin(shoal(&net, &collection))).await;
        net.down()?;
        engines.push(measured??);
    }
    let Collection { documents, questions } = collection;
    Ok(Relevance { documents: documents.len(), questions: questions.len(), engines })
}

async fn shoal(net: &Testnet, collection: &Collection) -> anyhow::Result<EngineScores> {
    let clusters = &Clusters::load(net, &collection.documents).await?;
    let name = format!("Shoal, best, clusters: {}", net.nodes().count());
    let bytes = net.nodes().map(|node| allocated(&node.data_dir.join("contents"))).sum();
    let search = |query: String| async move { clusters.search(&query).await };
    EngineScores::measure(name, bytes, &collection.questions, search).await
}

async fn fts5(scratch: &Scratch, collection: &Collection) -> anyhow::Result<EngineScores> {
    let path = scratch.path().join("relevance.sqlite");
    let connection = Connection::open(&path)?;
    connection.execute_batch(
        "CREATE VIRTUAL TABLE texts USING fts5 (body, tokenize = porter, content = ''); BEGIN;",
    )?;
    for row in (0_u32..).zip(&collection.documents) {
        connection.execute("INSERT INTO texts (rowid, body) VALUES (?, ?)", row)?;
    }
    connection.execute_batch("COMMIT")?;
    let name = "FTS5, porter, bm25, any word".to_owned();
    let search = move |query: String| std::future::ready(search_fts5(&connection, &query));
    EngineScores::measure(name, allocated(&path), &collection.questions, search).await
}

fn search_fts5(connection: &Connection, query: &str) -> anyhow::Result<Vec<usize>> {
    let any_word = format!("\"{}\"", words(query).collect::<Vec<_>>().join("\" OR \""));
    let select = format!("SELECT rowid FROM texts(?) ORDER BY bm25(texts) LIMIT {DEPTH}");
    let mut select = connection.prepare_cached(&select)?;
    let rows = select.query_map([any_word], |row| row.get::<_, u32>(0))?;
    rows.map(|row| Ok(row? as usize)).collect()
}
