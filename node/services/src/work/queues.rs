//! Names a peer's work queues. They share one message class, so a prefix tells their messages apart.

use protocol_federation::text::EXTRACTOR_VERSION;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkQueue {
    Repair,
    TextExtraction,
    Import,
}

impl WorkQueue {
    /// Returns the bytes that start each of the queue's messages on the wire.
    pub fn prefix(self) -> &'static [u8] {
        match self {
            Self::Repair => &[],
            Self::TextExtraction => &[1, 131, EXTRACTOR_VERSION],
            Self::Import => &[1, 132, 1],
        }
    }

    /// Returns the queue that a message is for. No repair message starts with another's prefix.
    pub fn of(message: &[u8]) -> Self {
        let mut prefixed = [Self::TextExtraction, Self::Import].into_iter();
        prefixed.find(|queue| message.starts_with(queue.prefix())).unwrap_or(Self::Repair)
    }
}
