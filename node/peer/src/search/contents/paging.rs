//! Pages through lists of hits that follow one another.

use std::ops::Range;

use node_services::index::Page;

/// Returns the positions of a list that are on the page, if `before` other hits precede the list.
pub(super) fn on_page(page: Page, before: u64) -> Range<usize> {
    let before = usize::try_from(before).unwrap_or(usize::MAX);
    page.after.saturating_sub(before)..(page.after + page.limit).saturating_sub(before)
}

/// Returns the hits at those of the positions that exist.
pub(super) fn select<T>(hits: Vec<T>, positions: Range<usize>) -> Vec<T> {
    hits.into_iter().take(positions.end).skip(positions.start).collect()
}

#[cfg(test)]
mod tests {
    use node_services::index::Page;
    use protocol_base::Prng;

    use super::{on_page, select};

    #[test]
    fn a_page_of_three_lists_equals_that_page_of_their_concatenation() {
        let mut prng = Prng::new(1);
        for _ in 0..5_000 {
            let page = Page { after: prng.index(20).unwrap(), limit: 1 + prng.index(12).unwrap() };
            let mut before = 0;
            let mut found: Vec<u64> = Vec::new();
            for _ in 0..3 {
                let end = before + prng.below(7);
                found.extend(select(Vec::from_iter(before..end), on_page(page, before)));
                before = end;
            }
            assert_eq!(found, Vec::from_iter((0..before).skip(page.after).take(page.limit)));
        }
        assert!(on_page(Page { after: 5, limit: 5 }, u64::MAX).is_empty());
    }
}
