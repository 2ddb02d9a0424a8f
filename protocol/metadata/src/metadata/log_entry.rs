//! Encodes a command as a Raft log entry, with the leader's clock reading and the client's context.

use bytes::Bytes;
use protocol_base::format::{FORMAT_VERSION, FormatError, append, decode, encode};
use protocol_base::limits::{COMMAND_BYTES_MAX, POLICY_HEADER_BYTES_MAX};

use super::clock::ClockReading;
use super::command::Command;
use super::policy::RequestContext;

/// The first byte of a log entry that has a reading.
const STAMPED_VERSION: u8 = 2;

/// Room for a reading beside the longest command: three varints.
const STAMPED_BYTES_MAX: usize = COMMAND_BYTES_MAX + 30;

/// Room for the entry of most object writes, so that encoding it allocates once.
const TYPICAL_ENTRY_BYTES: usize = 320;

/// Room for a context in which every header has its full length.
const CONTEXT_BYTES_MAX: usize = 8 * POLICY_HEADER_BYTES_MAX;

/// The first byte of a log entry that has a client's context. The rest of the entry follows it.
const CLIENT_VERSION: u8 = 3;

impl Command {
    /// Encodes the command.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] beyond [`COMMAND_BYTES_MAX`].
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("a command", self, COMMAND_BYTES_MAX)
    }

    /// Parses a command or a log entry, whose clock reading it drops.
    ///
    /// # Errors
    /// Any [`FormatError`]. A peer that cannot decode a committed entry must stop, because other
    /// peers may have applied it.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        Ok(StampedCommand::decode(bytes)?.command)
    }
}

/// A command as the leader appends it to the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StampedCommand {
    /// The command.
    pub command: Command,
    /// Absent below feature level 3.
    pub reading: Option<ClockReading>,
    /// The request that caused the command, for bucket policies. Absent below feature level 3.
    pub client: Option<RequestContext>,
}

impl StampedCommand {
    /// Returns the log entry. Without a reading or a client it equals [`Command::encode`].
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if the command exceeds its limit.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        let mut entry = Vec::with_capacity(TYPICAL_ENTRY_BYTES);
        if let Some(client) = &self.client {
            append(&mut entry, CLIENT_VERSION, "a request context", client, CONTEXT_BYTES_MAX)?;
        }
        if let Some(reading) = self.reading {
            let stamped = (reading, &self.command);
            append(&mut entry, STAMPED_VERSION, "a command", &stamped, STAMPED_BYTES_MAX)?;
        } else {
            append(&mut entry, FORMAT_VERSION, "a command", &self.command, COMMAND_BYTES_MAX)?;
        }
        Ok(entry.into())
    }

    /// Parses a log entry of any version.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let [CLIENT_VERSION, rest @ ..] = bytes else { return Self::decode_without_client(bytes) };
        let bounded = &rest[..rest.len().min(CONTEXT_BYTES_MAX - 1)];
        let (client, after) = postcard::take_from_bytes(bounded).map_err(|error| {
            FormatError::Malformed { what: "a request context", detail: error.to_string() }
        })?;
        let entry = Self::decode_without_client(&rest[bounded.len() - after.len()..])?;
        Ok(Self { client: Some(client), ..entry })
    }

    fn decode_without_client(bytes: &[u8]) -> Result<Self, FormatError> {
        if bytes.first() != Some(&STAMPED_VERSION) {
            let command = decode("a command", bytes, COMMAND_BYTES_MAX)?;
            return Ok(Self { command, reading: None, client: None });
        }
        let bytes = [&[FORMAT_VERSION], &bytes[1..]].concat();
        let (reading, command) = decode("a command", &bytes, STAMPED_BYTES_MAX)?;
        Ok(Self { command, reading: Some(reading), client: None })
    }
}
