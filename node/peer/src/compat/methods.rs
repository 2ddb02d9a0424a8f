//! Keeps renamed public methods available under their released names.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::work::FailedJobAction;
use protocol_base::{Fault, PeerId};

use crate::node::{Node, NodeSettings, StartOptions, start};
use crate::repair::{Heal, HealSettings};

impl Heal {
    /// See [`Self::handle_request`].
    pub async fn answer(&self, from: PeerId, body: Bytes) -> Result<Bytes, Fault> {
        self.handle_request(from, body).await
    }
}

impl HealSettings {
    /// See [`Self::with_offline_timeout`].
    #[must_use]
    pub fn with_away(away: Duration) -> Self {
        Self::with_offline_timeout(away)
    }
}

impl<E: Env> Node<E> {
    /// Calls [`start`] with the default options.
    pub async fn start(env: E, settings: NodeSettings) -> Result<Self, Fault> {
        Self::start_with(env, settings, StartOptions::default()).await
    }

    /// Calls [`start`] without an index for the text of documents.
    pub async fn start_with(
        env: E,
        settings: NodeSettings,
        options: StartOptions,
    ) -> Result<Self, Fault> {
        Box::pin(start(env, settings, options, None)).await
    }

    /// See [`Self::resolve_failed_job`].
    pub async fn settle_letter(&self, number: u64, action: FailedJobAction) -> Result<(), Fault> {
        self.resolve_failed_job(number, action).await
    }
}
