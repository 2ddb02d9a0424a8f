//! Measures search recall when a query goes to only a few clusters, and prints the results.
//!
//! Routing by catalog summary is compared with other strategies. Each may query the same number of
//! clusters.

use std::io::Write;

use anyhow::Context as _;
use protocol_base::Prng;
use protocol_base::limits::ROUTE_TOP_HITS;
use protocol_federation::search::{
    Estimate, Query, Statistics, Summary, SummaryBuilder, SummaryQuery, route,
};

use super::names::{Name, Vocabulary};
use super::queries::{TestQuery, draw_query};
use super::reference::{Reference, Score, TopHits};

/// For each row: the number of clusters, the number queried and the recall target.
const SIZES: [(u64, usize, f64); 3] = [(100, 8, 0.99), (1_000, 12, 0.98), (5_000, 20, 0.95)];

/// Queries per size. This is enough to measure a miss rate of 2% to within half of its value.
const QUERIES: usize = 300;

/// Number of clusters whose names are combined to measure the summary of one large catalog.
const LARGE: u64 = 500;

const SEED: u64 = 1;

/// A strategy for selecting the clusters to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strategy {
    /// By catalog summary, as in the daemon.
    Summary,
    /// By the number of query terms that the catalog contains.
    Words,
    /// By the number of names that contain each term.
    Counts,
    /// By catalog size.
    Largest,
    /// By the actual results, which gives an upper bound.
    Reference,
}

impl Strategy {
    const ALL: [Self; 5] =
        [Self::Summary, Self::Words, Self::Counts, Self::Largest, Self::Reference];

    const fn name(self) -> &'static str {
        match self {
            Self::Summary => "summary",
            Self::Words => "words",
            Self::Counts => "counts",
            Self::Largest => "largest",
            Self::Reference => "truth",
        }
    }
}

/// The legend and assumptions printed below the table.
const NOTES: &[&str] = &[
    "recall: share of the global top ten matched by equally scored hits when only the given number of clusters",
    "  is queried; queries without hits are excluded; whole: queries with full recall",
    "cluster selection: summary: by catalog summary, as in the daemon; words: by query words present, as with Bloom filters;",
    "  counts: by names per word; largest: by catalog size; truth: by the actual results, an upper bound",
    "bits: summary bits per name; the figure for one combined catalog of 500 clusters is below",
    "optimistic assumptions: every queried cluster responds and ranks by global statistics; no summary is stale;",
    "  object age is ignored; names have no accents, compound words or scripts without spaces",
];

/// One cluster's statistics for one query.
struct Row {
    names: u32,
    /// Query terms that occur in the catalog.
    words: usize,
    /// Expected number of matching names if the terms were independent.
    expected: f64,
    /// The scores of its best hits.
    scores: Vec<Score>,
    estimate: Estimate,
}

/// The result of one strategy.
#[derive(Clone, Copy, Debug, Default)]
struct Recall {
    /// Mean share of the global top hits that were found.
    top_hits: f64,
    /// Share of queries for which all top hits were found.
    complete: f64,
}

/// See [`super::run`].
pub(super) fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    print(&SIZES, QUERIES, LARGE, out)
}

fn print(
    sizes: &[(u64, usize, f64)],
    queries: usize,
    large: u64,
    out: &mut dyn Write,
) -> anyhow::Result<bool> {
    writeln!(
        out,
        "federation: recall of searches routed to a few clusters, {queries} queries at each size"
    )?;
    write!(
        out,
        "{:>8} {:>6} {:>9} {:>6} | {:>7} |",
        "clusters", "asked", "names", "bits", "target"
    )?;
    Strategy::ALL.iter().try_for_each(|strategy| write!(out, " {:>8}", strategy.name()))?;
    writeln!(out, " | {:>8} |", "whole")?;
    let vocabulary = Vocabulary::new();
    let mut all_met = true;
    for (clusters, fan_out, target) in sizes {
        let results = Results::new(&vocabulary, *clusters, queries)?;
        let recalls = Strategy::ALL.map(|strategy| results.recall(strategy, *fan_out));
        let [by_summary, ..] = recalls;
        let is_met = by_summary.top_hits >= *target;
        all_met &= is_met;
        write!(
            out,
            "{clusters:>8} {fan_out:>6} {:>9} {:>6.1} | {:>5.1} % |",
            results.names,
            results.bits as f64 / results.names as f64,
            target * 100.0
        )?;
        recalls.iter().try_for_each(|recall| write!(out, " {:>6.2} %", recall.top_hits * 100.0))?;
        let status = if is_met { "ok" } else { "MISSED" };
        writeln!(out, " | {:>6.2} % | {status}", by_summary.complete * 100.0)?;
        out.flush()?;
    }
    for note in NOTES {
        writeln!(out, "{note}")?;
    }
    let names: Vec<Name> = (0..large).flat_map(|cluster| vocabulary.names_of(cluster)).collect();
    let summary = summary_of(&vocabulary, &names)?;
    writeln!(
        out,
        "one catalog of {} names: {:.1} bits per name, and {:.1} in memory",
        names.len(),
        summary.0 as f64 * 8.0 / names.len() as f64,
        summary.1.memory() as f64 * 8.0 / names.len() as f64
    )?;
    writeln!(out, "{}", if all_met { "all targets met" } else { "a target was missed" })?;
    Ok(all_met)
}

/// Encodes and decodes the summary of `names`. Returns its encoded size and the decoded summary.
fn summary_of(vocabulary: &Vocabulary, names: &[Name]) -> anyhow::Result<(usize, Summary)> {
    let mut builder = SummaryBuilder::default();
    for Name { name, rest } in names {
        let text = |word: &u32| vocabulary.text(*word).to_owned();
        builder.add(name.iter().map(text), rest.iter().map(text));
    }
    let bytes = builder.encode()?;
    Ok((bytes.len(), Summary::decode(bytes)?))
}

/// The results of every query on every cluster.
struct Results {
    names: u64,
    /// Total size of all summaries.
    bits: u64,
    /// Indexed by query, then by cluster.
    rows: Vec<Vec<Row>>,
}

impl Results {
    fn new(vocabulary: &Vocabulary, clusters: u64, queries: usize) -> anyhow::Result<Self> {
        let mut prng = Prng::new(SEED ^ clusters);
        let queries: Vec<TestQuery> =
            (0..queries).map(|_| draw_query(vocabulary, clusters, &mut prng)).collect();
        let summary_query = |test_query: &TestQuery| -> anyhow::Result<SummaryQuery> {
            let query = Query::parse(&test_query.text).context("invalid query")?;
            Ok(SummaryQuery::of(&query, |text| {
                text.split_whitespace().map(str::to_owned).collect()
            }))
        };
        let summary_queries: Vec<SummaryQuery> =
            queries.iter().map(summary_query).collect::<anyhow::Result<_>>()?;
        let mut reference = Reference::new(vocabulary, &queries);
        let mut statistics = vec![Statistics::default(); summary_queries.len()];
        let (mut summaries, mut bits) = (Vec::new(), 0);
        for cluster in 0..clusters {
            let names = vocabulary.names_of(cluster);
            reference.count(&names);
            let (bytes, summary) = summary_of(vocabulary, &names)?;
            bits += bytes as u64 * 8;
            for (statistics, summary_query) in statistics.iter_mut().zip(&summary_queries) {
                statistics.add(&summary, summary_query);
            }
            summaries.push(summary);
        }
        let mut rows: Vec<Vec<Row>> = summary_queries.iter().map(|_| Vec::new()).collect();
        for (cluster, summary) in (0..clusters).zip(&summaries) {
            let best = reference.top_hits(&vocabulary.names_of(cluster));
            for (at, TopHits { scores, document_counts }) in best.into_iter().enumerate() {
                let names = summary.names();
                let share =
                    |document_counts: &u32| f64::from(*document_counts) / f64::from(names.max(1));
                rows[at].push(Row {
                    names,
                    words: document_counts
                        .iter()
                        .filter(|document_counts| **document_counts > 0)
                        .count(),
                    expected: f64::from(names) * document_counts.iter().map(share).product::<f64>(),
                    scores,
                    estimate: summary.estimate(&summary_queries[at], &statistics[at]),
                });
            }
        }
        let names = summaries.iter().map(|summary| u64::from(summary.names())).sum();
        Ok(Self { names, bits, rows })
    }

    /// Returns the recall when `strategy` selects `fan_out` clusters for each query.
    fn recall(&self, strategy: Strategy, fan_out: usize) -> Recall {
        let (mut recall, mut counted) = (Recall::default(), 0.0);
        for rows in &self.rows {
            let mut best: Vec<Score> = rows.iter().flat_map(|row| &row.scores).copied().collect();
            best.sort_unstable();
            best.reverse();
            best.truncate(ROUTE_TOP_HITS);
            let Some(last) = best.last() else { continue };
            let chosen = choose(strategy, rows, fan_out);
            let found: Vec<&Score> = chosen.into_iter().flat_map(|at| &rows[at].scores).collect();
            // Hits tied with the last top hit are interchangeable, but cannot replace a better one.
            let equal = |scores: &[&Score]| scores.iter().filter(|score| **score == last).count();
            let above = found.iter().filter(|score| **score > last).count();
            let filled = above + equal(&found).min(equal(&best.iter().collect::<Vec<_>>()));
            counted += 1.0;
            recall.top_hits += filled as f64 / best.len() as f64;
            recall.complete += f64::from(u8::from(filled == best.len()));
        }
        let Recall { top_hits, complete } = recall;
        Recall { top_hits: top_hits / counted, complete: complete / counted }
    }
}

/// Returns the indexes of the clusters to query.
fn choose(strategy: Strategy, rows: &[Row], fan_out: usize) -> Vec<usize> {
    let by = |score: &dyn Fn(&Row) -> f64| {
        let mut all: Vec<usize> = (0..rows.len()).collect();
        all.sort_by(|a, b| score(&rows[*b]).total_cmp(&score(&rows[*a])));
        all.truncate(fan_out);
        all
    };
    match strategy {
        Strategy::Summary => {
            route(&rows.iter().map(|row| row.estimate.clone()).collect::<Vec<_>>(), fan_out)
        }
        Strategy::Words => by(&|row| row.words as f64 * 1e9 + f64::from(row.names)),
        Strategy::Counts => by(&|row| row.expected),
        Strategy::Largest => by(&|row| f64::from(row.names)),
        Strategy::Reference => {
            let known = |row: &Row| Estimate {
                found: 0,
                best: row.scores.iter().map(|score| *score as f32).collect(),
            };
            route(&rows.iter().map(known).collect::<Vec<_>>(), fan_out)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::print;

    #[test]
    #[ignore = "long"]
    fn small_networks_meet_targets_deterministically() {
        let run = || {
            let mut out = Vec::new();
            let is_met = print(&[(8, 8, 1.0), (40, 8, 0.95)], 60, 3, &mut out).unwrap();
            (is_met, String::from_utf8(out).unwrap())
        };
        let (is_met, text) = run();
        assert!(is_met, "{text}");
        assert_eq!(run(), (is_met, text));
    }
}
