//! Measures search recall when a query goes to only a few clusters, and prints the results.
//!
//! Routing by catalog summary is compared with other strategies. Each may query the same number of
//! clusters.

use std::io::Write;

use anyhow::Context as _;
use protocol::Prng;
use protocol::limits::ROUTE_PLACES;
use protocol::search::{Estimate, Outline, Query, Statistics, Summary, Wish, route};

use super::names::{Language, Name};
use super::questions::{Question, question};
use super::truth::{Best, Score, Truth};

/// For each row: the number of clusters, the number queried and the recall target.
const SIZES: [(u64, usize, f64); 3] = [(100, 8, 0.99), (1_000, 12, 0.98), (5_000, 20, 0.95)];

/// Queries per size. This is enough to measure a miss rate of 2% to within half of its value.
const QUESTIONS: usize = 300;

/// Number of clusters whose names are combined to measure the summary of one large catalog.
const LARGE: u64 = 500;

const SEED: u64 = 1;

/// A strategy for selecting the clusters to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// By catalog summary, as in the daemon.
    Summary,
    /// By the number of query terms that the catalog contains.
    Words,
    /// By the number of names that contain each term.
    Counts,
    /// By catalog size.
    Largest,
    /// By the actual results, which gives an upper bound.
    Truth,
}

impl Way {
    const ALL: [Self; 5] = [Self::Summary, Self::Words, Self::Counts, Self::Largest, Self::Truth];

    const fn name(self) -> &'static str {
        match self {
            Self::Summary => "summary",
            Self::Words => "words",
            Self::Counts => "counts",
            Self::Largest => "largest",
            Self::Truth => "truth",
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
    places: f64,
    /// Share of queries for which all top hits were found.
    whole: f64,
}

/// See [`super::run`].
pub(super) fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    print(&SIZES, QUESTIONS, LARGE, out)
}

fn print(
    sizes: &[(u64, usize, f64)],
    questions: usize,
    large: u64,
    out: &mut dyn Write,
) -> anyhow::Result<bool> {
    writeln!(
        out,
        "federation: recall of searches routed to a few clusters, {questions} queries at each size"
    )?;
    write!(
        out,
        "{:>8} {:>6} {:>9} {:>6} | {:>7} |",
        "clusters", "asked", "names", "bits", "target"
    )?;
    Way::ALL.iter().try_for_each(|way| write!(out, " {:>8}", way.name()))?;
    writeln!(out, " | {:>8} |", "whole")?;
    let language = Language::new();
    let mut all_hold = true;
    for (clusters, asked, wanted) in sizes {
        let world = World::new(&language, *clusters, questions)?;
        let recalls = Way::ALL.map(|way| world.recall(way, *asked));
        let [by_summary, ..] = recalls;
        let holds = by_summary.places >= *wanted;
        all_hold &= holds;
        write!(
            out,
            "{clusters:>8} {asked:>6} {:>9} {:>6.1} | {:>5.1} % |",
            world.names,
            world.bits as f64 / world.names as f64,
            wanted * 100.0
        )?;
        recalls.iter().try_for_each(|recall| write!(out, " {:>6.2} %", recall.places * 100.0))?;
        let verdict = if holds { "ok" } else { "MISSED" };
        writeln!(out, " | {:>6.2} % | {verdict}", by_summary.whole * 100.0)?;
        out.flush()?;
    }
    for note in NOTES {
        writeln!(out, "{note}")?;
    }
    let names: Vec<Name> = (0..large).flat_map(|cluster| language.names_of(cluster)).collect();
    let summary = summary_of(&language, &names)?;
    writeln!(
        out,
        "one catalog of {} names: {:.1} bits per name, and {:.1} in memory",
        names.len(),
        summary.0 as f64 * 8.0 / names.len() as f64,
        summary.1.memory() as f64 * 8.0 / names.len() as f64
    )?;
    writeln!(out, "{}", if all_hold { "all targets met" } else { "a target was missed" })?;
    Ok(all_hold)
}

/// Encodes and decodes the summary of `names`. Returns its encoded size and the decoded summary.
fn summary_of(language: &Language, names: &[Name]) -> anyhow::Result<(usize, Summary)> {
    let mut outline = Outline::default();
    for Name { name, rest } in names {
        let text = |word: &u32| language.text(*word).to_owned();
        outline.add(name.iter().map(text), rest.iter().map(text));
    }
    let bytes = outline.encode()?;
    Ok((bytes.len(), Summary::decode(bytes)?))
}

/// The results of every query on every cluster.
struct World {
    names: u64,
    /// Total size of all summaries.
    bits: u64,
    /// Indexed by query, then by cluster.
    rows: Vec<Vec<Row>>,
}

impl World {
    fn new(language: &Language, clusters: u64, questions: usize) -> anyhow::Result<Self> {
        let mut prng = Prng::new(SEED ^ clusters);
        let questions: Vec<Question> =
            (0..questions).map(|_| question(language, clusters, &mut prng)).collect();
        let wish = |question: &Question| -> anyhow::Result<Wish> {
            let query = Query::parse(&question.text).context("invalid query")?;
            Ok(Wish::of(&query, |text| text.split_whitespace().map(str::to_owned).collect()))
        };
        let wishes: Vec<Wish> = questions.iter().map(wish).collect::<anyhow::Result<_>>()?;
        let mut truth = Truth::new(language, &questions);
        let mut statistics = vec![Statistics::default(); wishes.len()];
        let (mut summaries, mut bits) = (Vec::new(), 0);
        for cluster in 0..clusters {
            let names = language.names_of(cluster);
            truth.count(&names);
            let (bytes, summary) = summary_of(language, &names)?;
            bits += bytes as u64 * 8;
            for (statistics, wish) in statistics.iter_mut().zip(&wishes) {
                statistics.add(&summary, wish);
            }
            summaries.push(summary);
        }
        let mut rows: Vec<Vec<Row>> = wishes.iter().map(|_| Vec::new()).collect();
        for (cluster, summary) in (0..clusters).zip(&summaries) {
            let best = truth.best_of(&language.names_of(cluster));
            for (at, Best { scores, having }) in best.into_iter().enumerate() {
                let names = summary.names();
                let share = |having: &u32| f64::from(*having) / f64::from(names.max(1));
                rows[at].push(Row {
                    names,
                    words: having.iter().filter(|having| **having > 0).count(),
                    expected: f64::from(names) * having.iter().map(share).product::<f64>(),
                    scores,
                    estimate: summary.estimate(&wishes[at], &statistics[at]),
                });
            }
        }
        let names = summaries.iter().map(|summary| u64::from(summary.names())).sum();
        Ok(Self { names, bits, rows })
    }

    /// Returns the recall when `way` selects `asked` clusters for each query.
    fn recall(&self, way: Way, asked: usize) -> Recall {
        let (mut recall, mut counted) = (Recall::default(), 0.0);
        for rows in &self.rows {
            let mut best: Vec<Score> = rows.iter().flat_map(|row| &row.scores).copied().collect();
            best.sort_unstable();
            best.reverse();
            best.truncate(ROUTE_PLACES);
            let Some(last) = best.last() else { continue };
            let chosen = choose(way, rows, asked);
            let found: Vec<&Score> = chosen.into_iter().flat_map(|at| &rows[at].scores).collect();
            // Hits tied with the last top hit are interchangeable, but cannot replace a better one.
            let equal = |scores: &[&Score]| scores.iter().filter(|score| **score == last).count();
            let above = found.iter().filter(|score| **score > last).count();
            let filled = above + equal(&found).min(equal(&best.iter().collect::<Vec<_>>()));
            counted += 1.0;
            recall.places += filled as f64 / best.len() as f64;
            recall.whole += f64::from(u8::from(filled == best.len()));
        }
        let Recall { places, whole } = recall;
        Recall { places: places / counted, whole: whole / counted }
    }
}

/// Returns the indexes of the clusters to query.
fn choose(way: Way, rows: &[Row], asked: usize) -> Vec<usize> {
    let by = |worth: &dyn Fn(&Row) -> f64| {
        let mut all: Vec<usize> = (0..rows.len()).collect();
        all.sort_by(|a, b| worth(&rows[*b]).total_cmp(&worth(&rows[*a])));
        all.truncate(asked);
        all
    };
    match way {
        Way::Summary => {
            route(&rows.iter().map(|row| row.estimate.clone()).collect::<Vec<_>>(), asked)
        }
        Way::Words => by(&|row| row.words as f64 * 1e9 + f64::from(row.names)),
        Way::Counts => by(&|row| row.expected),
        Way::Largest => by(&|row| f64::from(row.names)),
        Way::Truth => {
            let known = |row: &Row| Estimate {
                found: 0,
                best: row.scores.iter().map(|score| *score as f32).collect(),
            };
            route(&rows.iter().map(known).collect::<Vec<_>>(), asked)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::print;

    #[test]
    fn few_clusters_are_all_asked_and_the_same_is_printed_twice() {
        let run = || {
            let mut out = Vec::new();
            let holds = print(&[(8, 8, 1.0), (40, 8, 0.95)], 60, 3, &mut out).unwrap();
            (holds, String::from_utf8(out).unwrap())
        };
        let (holds, text) = run();
        assert!(holds, "{text}");
        assert_eq!(run(), (holds, text));
    }
}
