//! Request ids, which make retries idempotent.
//!
//! A client chooses an id and reuses it if the response is lost. The id is scoped to one user and
//! one change, so the same id with other parameters is a separate request. `apply` stores the
//! responses.

use protocol_base::cid::{Cid, Codec};
use protocol_base::format::{FormatError, encode};
use protocol_base::limits::COMMAND_BYTES_MAX;
use serde::Serialize;

use super::actor::Actor;
use super::command::{Op, RequestId};
use super::folders::Folder;
use super::name::{ContentType, ObjectName, Tags};
use super::precondition::Precondition;
use super::s3::UserMetadata;

/// The parameters of a request that are the same in every retry.
#[derive(Clone, Copy, Debug, Serialize)]
pub enum RequestParams<'a> {
    /// An operation without a request body.
    Change(&'a Op),
    /// An object write. The body is unknown when the stored response is looked up, so the caller
    /// must compare it with the content in that response.
    Put {
        /// The object.
        name: &'a ObjectName,
        /// Its media type.
        content_type: &'a ContentType,
        /// Its tags.
        tags: &'a Tags,
        /// Whether non-members may find and read it.
        public: bool,
        /// The condition on the current version.
        precondition: &'a Precondition,
    },
    /// A partial overwrite or an append. As with `Put`, the body is unknown.
    Edit {
        /// The object.
        name: &'a ObjectName,
        /// The byte offset, or `None` to append.
        offset: Option<u64>,
        /// The condition on the current version.
        precondition: &'a Precondition,
        /// How often the edit was rebuilt after a concurrent write. Each attempt is a separate
        /// command.
        attempt: u32,
    },
    /// A pin.
    Pin {
        /// Its root.
        root: Cid,
    },
    /// An object's user metadata, which is mixed into the id derived for [`Self::Put`].
    Metadata(&'a UserMetadata),
    /// A folder that is frozen, and the tree's name.
    Freeze { folder: &'a Folder, to: Option<&'a ObjectName> },
}

impl RequestId {
    /// Derives the id that the cluster uses: the first half of the SHA-256 of this id, the actor
    /// and the parameters. A stored response can therefore never be returned to another user or
    /// request.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if the parameters exceed the size of a command.
    pub fn to(self, actor: &Actor, params: &RequestParams<'_>) -> Result<Self, FormatError> {
        // A retry may use another token of the same user.
        let actor = &actor.user().map_or(Actor::System, |user| Actor::User(user.clone()));
        let bytes = encode("a request", &(self, actor, params), COMMAND_BYTES_MAX)?;
        let mut id = [0; 16];
        id.copy_from_slice(&Cid::of(Codec::Raw, &bytes).digest()[..16]);
        Ok(Self(id))
    }
}
