//! The wire protocol between cluster members: frames, messages and traffic classes.
//!
//! `docs/internals/protocol.md` is the specification. Decoders check limits before allocating and never
//! panic.

mod batch;
mod call;
mod class;
mod encoding;
mod frame;
mod message;
mod schema;

pub use batch::OwnedBlock;
pub use call::{Call, Extension, ExtensionRequest, Metered, mismatched_reply};
pub use class::{Class, protocol_name};
pub use frame::{Frame, FrameError, FrameHeader, VERSION};
pub use message::{
    BlockOutcome, GossipEntry, GossipState, Message, Notice, Reply, Request, WireError, is_address,
};
