//! Administration on a member: its socket, and the token in its `admin-token` file.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The socket in a peer's data directory that serves the API without a token.
pub const ADMIN_SOCKET: &str = "admin.sock";

/// Response to `GET cluster/admin-token`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTokenFile {
    /// The token's id. Null if it is revoked, or if the cluster has never known who holds it.
    pub id: Option<String>,
    /// The members that have the file. Empty if the founding peer has left, or has joined again.
    pub peer_ids: Vec<String>,
    /// Whether removing one of those members revokes the token.
    pub bound: bool,
}
