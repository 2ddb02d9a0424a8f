//! The excerpt of a document that a search hit shows.

use core::ops::Range;

use serde::{Deserialize, Serialize};

/// An excerpt around the best match in a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snippet {
    /// One line of plain text, without control characters.
    pub text: String,
    /// The matches in `text`, in Unicode code points. They are in order and do not overlap.
    pub marks: Vec<Range<usize>>,
    /// The page of the first match, counted from 1, if the document has pages.
    pub page: Option<u32>,
}
