//! The framing of messages on a stream between two peers.
//!
//! The layout is big-endian: version (1 byte), reserved (1 byte, zero), head length (`u16`), body
//! length (`u32`), head, body. The head is a Protobuf message. The body holds raw data such as a
//! block, which therefore needs no copy to be encoded.

use bytes::Bytes;

use crate::limits::{FRAME_BODY_BYTES_MAX, FRAME_HEAD_BYTES_MAX, FRAME_HEADER_BYTES};

/// Version of the framing and its messages. It is part of the stream protocol name.
pub const VERSION: u8 = 1;

// The head's length is encoded as a `u16`.
const _: () = assert!(FRAME_HEAD_BYTES_MAX <= u16::MAX as u32);

/// One encoded message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    /// The message's Protobuf encoding.
    pub head: Bytes,
    /// The raw data that it carries, if any.
    pub body: Bytes,
}

impl Frame {
    /// Returns the frame's total size on a stream.
    #[must_use]
    pub fn wire_bytes(&self) -> usize {
        FRAME_HEADER_BYTES + self.head.len() + self.body.len()
    }
}

/// An invalid frame header. The stream cannot be read past it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The stream uses another version or protocol.
    #[error("frame has version {found}, expected {VERSION}")]
    Version { found: u8 },
    /// The reserved byte is not zero.
    #[error("frame has reserved byte {found}")]
    Reserved { found: u8 },
    /// The frame exceeds the size limit.
    #[error("invalid frame size: {head}-byte header and {body}-byte body")]
    TooLarge { head: u64, body: u64 },
}

/// The fixed-size prefix of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    pub head_bytes: u16,
    pub body_bytes: u32,
}

impl FrameHeader {
    /// Returns the header for a frame.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`]
    pub fn of(frame: &Frame) -> Result<Self, FrameError> {
        let too_large =
            FrameError::TooLarge { head: frame.head.len() as u64, body: frame.body.len() as u64 };
        let head_bytes = u16::try_from(frame.head.len()).map_err(|_| too_large)?;
        let body_bytes = u32::try_from(frame.body.len()).map_err(|_| too_large)?;
        if body_bytes > FRAME_BODY_BYTES_MAX {
            return Err(too_large);
        }
        Ok(Self { head_bytes, body_bytes })
    }

    #[must_use]
    pub fn encode(self) -> [u8; FRAME_HEADER_BYTES] {
        let mut bytes = [0; FRAME_HEADER_BYTES];
        bytes[0] = VERSION;
        bytes[2..4].copy_from_slice(&self.head_bytes.to_be_bytes());
        bytes[4..8].copy_from_slice(&self.body_bytes.to_be_bytes());
        bytes
    }

    /// Decodes and validates a header, so that the caller can safely allocate for the frame.
    pub fn decode(bytes: [u8; FRAME_HEADER_BYTES]) -> Result<Self, FrameError> {
        let [version, reserved, h0, h1, b0, b1, b2, b3] = bytes;
        if version != VERSION {
            return Err(FrameError::Version { found: version });
        }
        if reserved != 0 {
            return Err(FrameError::Reserved { found: reserved });
        }
        let head_bytes = u16::from_be_bytes([h0, h1]);
        let body_bytes = u32::from_be_bytes([b0, b1, b2, b3]);
        if body_bytes > FRAME_BODY_BYTES_MAX {
            return Err(FrameError::TooLarge { head: head_bytes.into(), body: body_bytes.into() });
        }
        Ok(Self { head_bytes, body_bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::{Frame, FrameError, FrameHeader};
    use bytes::Bytes;

    #[test]
    fn a_header_survives_the_wire() {
        let frame =
            Frame { head: Bytes::from_static(b"head"), body: Bytes::from(vec![7; 100_000]) };
        let header = FrameHeader::of(&frame).unwrap();
        assert_eq!(header.encode(), [1, 0, 0, 4, 0, 1, 0x86, 0xA0]);
        assert_eq!(FrameHeader::decode(header.encode()), Ok(header));
    }

    #[test]
    fn foreign_and_oversized_headers_are_refused() {
        assert_eq!(FrameHeader::decode(*b"GET / HT"), Err(FrameError::Version { found: b'G' }));
        assert_eq!(
            FrameHeader::decode([1, 9, 0, 0, 0, 0, 0, 0]),
            Err(FrameError::Reserved { found: 9 })
        );
        let header = FrameHeader::decode([1, 0, 0, 0, 0xFF, 0xFF, 0xFF, 0xFF]);
        assert!(matches!(header, Err(FrameError::TooLarge { .. })), "{header:?}");
        let frame = Frame { head: Bytes::from(vec![0; 70_000]), body: Bytes::new() };
        assert!(FrameHeader::of(&frame).is_err());
    }
}
