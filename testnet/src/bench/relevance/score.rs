//! Turns questions into queries, and scores an engine's hits against the judgements.

use std::cmp::Reverse;

use serde::Serialize;

use super::collection::Question;

/// The hits that are scored.
pub(super) const DEPTH: usize = 10;

/// Words that nobody would choose as keywords.
const STOP_WORDS: &str = "a about after against also an and any are as at be been before between \
    by can could did do does during for from has have how i in into is it its may more not of on or \
    other should some such than that the their there these they this those through to under was \
    were what when where whether which while who why will with within without would you your";

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Score {
    /// The mean nDCG@10, with linear gains as in `trec_eval`.
    pub(super) ndcg: f64,
    /// The share of queries without a hit.
    pub(super) empty: f64,
}

impl Score {
    /// Scores one ranking of document positions for each question.
    pub(super) fn of(questions: &[Question], rankings: &[Vec<usize>]) -> Self {
        let mut score = Self::default();
        for (Question { grades, .. }, hits) in questions.iter().zip(rankings) {
            let mut ideal: Vec<i32> = grades.values().copied().collect();
            ideal.sort_unstable();
            let found = hits.iter().map(|hit| grades.get(hit).copied().unwrap_or(0));
            score.ndcg += dcg(found) / dcg(ideal.into_iter().rev()) / questions.len() as f64;
            score.empty += f64::from(hits.is_empty()) / questions.len() as f64;
        }
        score
    }
}

fn dcg(grades: impl Iterator<Item = i32>) -> f64 {
    grades.take(DEPTH).zip(2_u32..).map(|(grade, at)| f64::from(grade) / f64::from(at).log2()).sum()
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Returns the three longest distinct words that are not stop words, in the question's order.
pub(super) fn keywords(question: &str) -> String {
    let mut keywords: Vec<String> = Vec::new();
    for word in words(question).map(str::to_lowercase) {
        if !keywords.contains(&word) && !words(STOP_WORDS).any(|stop| stop == word) {
            keywords.push(word);
        }
    }
    let mut longest = keywords.clone();
    longest.sort_by_key(|word| Reverse(word.chars().count()));
    longest.truncate(3);
    keywords.retain(|word| longest.contains(word));
    if keywords.is_empty() { question.to_owned() } else { keywords.join(" ") }
}

#[cfg(test)]
mod tests {
    use super::{Question, Score, keywords};

    #[test]
    fn scores_a_worked_example() {
        assert_eq!(
            keywords("Should boats land Herring, or herring quotas?"),
            "boats herring quotas"
        );
        let question = || Question { text: String::new(), grades: [(4, 1), (5, 2)].into() };
        let score = Score::of(&[question(), question()], &[vec![4, 9, 5], Vec::new()]);
        // The first ranking has (1 + 2 / 2) / (2 + 1 / log2(3)).
        assert_eq!(format!("{:.3} {}", score.ndcg, score.empty), "0.380 0.5");
    }
}
