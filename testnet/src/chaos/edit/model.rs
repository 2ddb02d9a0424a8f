//! A reference model that computes an object's expected bytes after a series of edits.

use sha2::{Digest, Sha256};

use crate::content::Content;

/// The chunk size of the UnixFS profile in use.
pub(super) const CHUNK: u64 = 1 << 20;

/// The SHA-256 digest of a whole object.
pub(super) type Checksum = [u8; 32];

/// The original content and the edits applied to it, in order.
#[derive(Clone, Debug)]
pub(super) struct Model {
    first: Content,
    changes: Vec<(u64, Content)>,
}

impl Model {
    pub(super) fn new(first: Content) -> Self {
        Self { first, changes: Vec::new() }
    }

    pub(super) fn size(&self) -> u64 {
        let ends = self.changes.iter().map(|(offset, content)| offset + content.size);
        ends.fold(self.first.size, u64::max)
    }

    /// Overwrites at `offset`, or appends if it is `None`. Returns the number of chunks affected.
    pub(super) fn change(&mut self, offset: Option<u64>, content: Content) -> u64 {
        let offset = offset.unwrap_or_else(|| self.size());
        self.changes.push((offset, content));
        (offset + content.size).div_ceil(CHUNK) - offset / CHUNK
    }

    fn slice(&self, start: u64, end: u64) -> Vec<u8> {
        let mut bytes = self.first.slice(start, end.min(self.size())).to_vec();
        for (offset, content) in &self.changes {
            let (from, until) = (start.max(*offset), end.min(offset + content.size));
            if from >= until {
                continue;
            }
            let place = |at: u64| usize::try_from(at - start).unwrap_or(usize::MAX);
            bytes.resize(bytes.len().max(place(until)), 0);
            bytes[place(from)..place(until)]
                .copy_from_slice(&content.slice(from - offset, until - offset));
        }
        bytes
    }

    /// Hashes the whole object, yielding to other tasks after each chunk.
    pub(super) async fn digest(&self) -> Checksum {
        let mut sum = Sha256::new();
        for at in 0..self.size().div_ceil(CHUNK) {
            sum.update(self.slice(at * CHUNK, (at + 1) * CHUNK));
            tokio::task::yield_now().await;
        }
        sum.finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::{CHUNK, Model};
    use crate::content::Content;

    #[test]
    fn edits_overwrite_earlier_content() {
        let content = |seed, size| Content { seed, size };
        let mut model = Model::new(content(1, 100));
        assert_eq!(model.change(None, content(2, 10)), 1);
        assert_eq!(model.change(Some(95), content(3, 8)), 1);
        assert_eq!(model.size(), 110);
        let parts = [(content(1, 100), 0, 95), (content(3, 8), 0, 8), (content(2, 10), 3, 10)];
        let expected: Vec<u8> =
            parts.iter().flat_map(|(content, from, until)| content.slice(*from, *until)).collect();
        assert_eq!(model.slice(0, 500), expected);
        assert_eq!(model.slice(90, 104), expected[90..104]);
        assert_eq!(model.change(Some(CHUNK - 1), content(4, 2)), 2);
    }
}
