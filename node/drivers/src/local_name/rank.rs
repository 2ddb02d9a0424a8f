//! The order in which members are preferred as the owner of a name.

/// How well a member can serve clients. Each field outweighs those after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rank {
    /// An unready member still answers as a last resort, so that its console can explain an outage.
    pub is_ready: bool,
    /// Whether the member listens on the port in the cluster's URL.
    pub has_cluster_port: bool,
    /// False for a witness, which must fetch every block from another member.
    pub stores_blocks: bool,
}

impl Rank {
    pub(super) const SCORE_MAX: u8 = 7;

    /// Returns the number that members exchange. The highest score wins.
    pub(super) fn score(self) -> u8 {
        4 * u8::from(self.is_ready)
            + 2 * u8::from(self.has_cluster_port)
            + u8::from(self.stores_blocks)
    }
}
