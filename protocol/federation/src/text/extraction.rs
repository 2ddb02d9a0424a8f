//! The result of parsing one file.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Part of the key of a cached text. Raising it makes a cluster extract every file again.
pub const EXTRACTOR_VERSION: u8 = 1;

/// Ends each page of a PDF, including the last. The texts of other formats do not contain it.
pub const PAGE_BREAK: char = '\x0c';

/// A set of the optional system programs, parsers and resources that extraction uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tools(u8);

impl Tools {
    pub const NONE: Self = Self(0);
    /// `pdftotext`, which reads more PDFs than the built-in parser.
    pub const PDFTOTEXT: Self = Self(1);
    /// `tesseract`, if the operator has enabled it.
    pub const OCR: Self = Self(2);
    /// A HEIC decoder, together with [`Self::OCR`].
    pub const HEIF: Self = Self(4);
    /// More memory for a parser than a small machine can spare.
    pub const AMPLE_MEMORY: Self = Self(8);
    /// The parsers of feature level 5. A result lacks them if an older build made it, or if a user
    /// has asked for another attempt.
    pub const CURRENT_PARSERS: Self = Self(128);
    /// The tools that count first in a rank.
    const ESSENTIAL: Self = Self::PDFTOTEXT.union(Self::OCR);

    /// Orders members by how well they are equipped. Memory counts last, because few files need it.
    #[must_use]
    pub const fn rank(self) -> (u8, u8, u8) {
        (self.intersection(Self::ESSENTIAL).0, self.without(Self::AMPLE_MEMORY).0, self.0)
    }

    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    #[must_use]
    pub const fn from_bits(bits: u8) -> Self {
        Self(bits)
    }

    #[must_use]
    pub const fn bits(self) -> u8 {
        self.0
    }

    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    #[must_use]
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// Why a file has no text. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SkipReason {
    #[error("Shoal cannot read text from this type of file")]
    Unsupported,
    #[error("the file is damaged")]
    Damaged,
    #[error("the file needs a password to open")]
    Password,
    #[error("the file is too large, or expands to too much data")]
    TooLarge,
    #[error("the file contains no text")]
    NoText,
    #[error("the file is a scan or a picture, and text recognition (OCR) is off or does not work")]
    NeedsOcr,
    #[error("reading the file took too long")]
    Timeout,
    #[error("reading the file needed too much memory")]
    OutOfMemory,
    #[error("the parser crashed on this file")]
    Crashed,
    #[error("the file is encrypted with a customer key (SSE-C)")]
    CustomerKey,
    /// Never stored, because older builds cannot decode it. See [`TextState::reason`].
    #[error("a program that reads this type of file is missing or broken on the server")]
    NeedsProgram,
}

impl SkipReason {
    /// Returns the reason's name in the API and in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unsupported => "unsupported",
            Self::Damaged => "damaged",
            Self::Password => "password",
            Self::TooLarge => "too_large",
            Self::NoText => "no_text",
            Self::NeedsOcr => "needs_ocr",
            Self::Timeout => "timeout",
            Self::OutOfMemory => "out_of_memory",
            Self::Crashed => "crashed",
            Self::CustomerKey => "customer_key",
            Self::NeedsProgram => "needs_program",
        }
    }

    /// Returns whether another attempt with the same tools could succeed.
    #[must_use]
    pub const fn can_retry(self) -> bool {
        matches!(self, Self::Damaged | Self::Timeout | Self::OutOfMemory | Self::Crashed)
    }
}

/// The text of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Text {
    /// Its only control characters are line feeds, tabs and [`PAGE_BREAK`].
    pub body: String,
    /// Whether the document has more text than was kept.
    pub is_truncated: bool,
}

/// What a parser made of a file. A failure to read the file or to start the parser is not an
/// extraction, and is retried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extraction {
    pub outcome: Result<Text, SkipReason>,
    /// The tools that the peer did not have, and that could give a better result for this file.
    pub lacked: Tools,
}

impl Extraction {
    #[must_use]
    pub fn state(&self) -> TextState {
        TextState {
            skipped: self.outcome.as_ref().err().copied(),
            is_truncated: self.outcome.as_ref().is_ok_and(|text| text.is_truncated),
            lacked: self.lacked,
        }
    }
}

/// An [`Extraction`] without its text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextState {
    pub skipped: Option<SkipReason>,
    pub is_truncated: bool,
    #[serde(serialize_with = "encode_lacked", deserialize_with = "decode_lacked")]
    pub lacked: Tools,
}

/// Inverts the bit of [`Tools::CURRENT_PARSERS`], which older builds leave clear and ignore.
fn encode_lacked<S: Serializer>(lacked: &Tools, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u8(lacked.0 ^ Tools::CURRENT_PARSERS.0)
}

fn decode_lacked<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Tools, D::Error> {
    u8::deserialize(deserializer).map(|bits| Tools(bits ^ Tools::CURRENT_PARSERS.0))
}

impl TextState {
    /// Returns the reason to show for a skipped file. The file is not blamed until the proper
    /// program has tried it.
    #[must_use]
    pub fn reason(self) -> Option<SkipReason> {
        let reason = self.skipped?;
        let needs_program = if reason == SkipReason::NeedsOcr {
            self.lacked.contains(Tools::HEIF) && !self.lacked.contains(Tools::OCR)
        } else {
            reason.can_retry() && self.lacked.contains(Tools::PDFTOTEXT)
        };
        Some(if needs_program { SkipReason::NeedsProgram } else { reason })
    }

    /// Returns whether this is a failure that another attempt could turn into a text.
    #[must_use]
    pub fn can_retry(self) -> bool {
        self.reason().is_some_and(SkipReason::can_retry)
    }

    /// Returns whether a cluster that has `tools` should extract the file again.
    #[must_use]
    pub fn can_improve(self, tools: Tools) -> bool {
        self.lacked.intersection(tools) != Tools::NONE
    }
}
