//! Finds pasted names and sentences that look as if they had operators, such as `report -final.pdf`.
//!
//! The index has no punctuation, so it only supplies candidates. Each is compared with the input
//! itself. Otherwise `report -final` would find the "report final" that it excludes.

use node_runtime::env::Env;
use node_services::index::{BestHit, score_range};
use protocol_base::Fault;
use protocol_federation::search::{BestQuery, Tier};

use crate::search::run::SearchRun;

/// The most candidates. Checking one may read its whole text.
const CANDIDATES_MAX: usize = 32;

impl<E: Env> SearchRun<'_, E> {
    /// Returns the hits that contain the text of `query`. `literal` is that text as a phrase.
    pub(super) async fn literal_hits(
        &self,
        query: &BestQuery,
        literal: &BestQuery,
    ) -> Result<Vec<BestHit>, Fault> {
        let matcher = self.matcher(literal).await?;
        // Operators without any word, such as `type:pdf`, are no sentence.
        let candidates = if query.words().next().is_some() {
            self.local_best(&matcher, CANDIDATES_MAX).await?.0
        } else {
            self.current_best(&matcher, None, CANDIDATES_MAX).await?
        };
        let mut hits = Vec::new();
        for mut hit in candidates.hits.into_iter().take(CANDIDATES_MAX) {
            let input = query.text.clone();
            let has_input = move |text: &str| contains_literally(text, &input);
            if has_input(&hit.document.key)
                || (hit.in_body && self.text_satisfies(&hit.document, has_input).await?)
            {
                hit.score = hit.score.max(score_range(Tier::Name).start.next_down());
                hits.push(hit);
            }
        }
        Ok(hits)
    }
}

/// Returns whether `input` occurs in `text` between word boundaries, ignoring case and line breaks.
fn contains_literally(text: &str, input: &str) -> bool {
    let [text, input] =
        [text, input].map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase());
    text.match_indices(&input).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + input.len()..].starts_with(char::is_alphanumeric)
    })
}
