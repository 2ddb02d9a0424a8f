//! Raises an older cluster to [`FeatureLevel::FLOOR`], and makes every other command wait for that.
//!
//! The raise is an ordinary Raft entry, so each replica applies the entries before it by the old
//! rules. Every peer may propose it, so the leader need not be upgraded first.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Actor, ControlOp, Effect, FeatureLevel, Op, query};
use tracing::{info, warn};

use super::controller::all_members;
use super::effects::Effects;
use super::handle::Meta;
use super::read::Freshness;

/// How long the raise may take to commit, and how long another command waits for it.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl<E: Env> Meta<E> {
    /// Returns the lowest level at which this peer proposes commands.
    pub fn floor(&self) -> FeatureLevel {
        FeatureLevel::FLOOR.min(self.supported_level())
    }

    fn settings_changes(&self) -> Effects {
        self.effects(|effect| *effect == Effect::SettingsChanged)
    }

    /// Starts the task that raises the cluster, unless the local state has reached the floor.
    pub(super) async fn start_raising(&self) {
        if self.has_local_level(self.floor()).await != Ok(true) {
            self.env().spawn("meta.floor", self.clone().keep_raising());
        }
    }

    async fn keep_raising(self) {
        let mut changes = self.settings_changes();
        // The level from which the cluster rose. A peer that only lags behind never sees one.
        let mut old_level = None;
        while self.has_local_level(self.floor()).await != Ok(true) {
            if let Err(fault) = self.raise_if_below(&mut old_level).await {
                let mut obstacle = self.floor_obstacle().lock();
                if old_level.is_some() && obstacle.as_ref() != Some(&fault.detail) {
                    warn!(err = %fault, "cannot raise the feature level yet, so this peer accepts no writes");
                }
                *obstacle = Some(fault.detail);
            }
            if matches!(self.env().within(RETRY_INTERVAL, changes.next()).await, Some(None)) {
                return;
            }
        }
        if let Some(from) = old_level {
            info!(%from, to = %self.floor(), "raised the cluster's feature level");
        }
    }

    async fn raise_if_below(&self, old_level: &mut Option<FeatureLevel>) -> Result<(), Fault> {
        let _founding = self.founding().lock().await;
        // A peer that has yet to found or join its cluster has no leader to ask.
        if self.read(Freshness::Local, query::settings).await?.is_none() {
            return Ok(());
        }
        let level = self.read(Freshness::Latest, query::level).await?;
        if level >= self.floor() {
            return Ok(());
        }
        *old_level = Some(level);
        self.raise_to_floor().await
    }

    /// Commits the floor, unless that would stop a running member or a majority of the voters.
    ///
    /// An older build that is offline does not block it. When that build returns, it stops at this
    /// entry, and catches up once it is upgraded.
    pub(super) async fn raise_to_floor(&self) -> Result<(), Fault> {
        let level = self.floor();
        let members = self.read(Freshness::Local, all_members).await?;
        let voters = self.status().voters();
        let (mut confirmed_voters, mut offline) = (0, Vec::new());
        for (member, build) in members.iter().zip(self.builds_of(&members).await) {
            let is_voter = voters.iter().any(|voter| voter.0 == member.raft_id);
            match build {
                Some(build) if build.level < level => {
                    let (name, version) = (&member.name, build.version);
                    let detail = format!("{name} runs version {version}; upgrade or stop it");
                    return Err(Fault::new(Kind::Unavailable, detail));
                }
                Some(_) => confirmed_voters += usize::from(is_voter),
                None => offline.push(member.name.to_string()),
            }
        }
        if 2 * confirmed_voters <= voters.len() {
            let detail =
                format!("too few voters respond; upgrade and start {}", offline.join(", "));
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        let members = members.iter().map(|member| member.raft_id).collect();
        let raise = Op::Control(ControlOp::RaiseLevel { level, members });
        self.commit(self.new_command(raise, Actor::System), TIMEOUT).await??;
        Ok(())
    }

    /// Waits until the local state has reached the floor.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] on timeout, with what last prevented the raise.
    pub(super) async fn wait_for_floor(&self) -> Result<(), Fault> {
        let level = self.floor();
        let mut changes = self.settings_changes();
        let end = self.env().now().after(self.timeouts().scale(TIMEOUT));
        while !self.has_local_level(level).await? {
            let time_left = end.since(self.env().now());
            if self.env().within(time_left, changes.next()).await.flatten().is_none() {
                let obstacle = self.floor_obstacle().lock();
                let why = obstacle.as_deref().unwrap_or("it has not caught up with the leader");
                let detail = format!(
                    "nothing was changed, because this peer is below feature level {level}: {why}"
                );
                return Err(Fault::new(Kind::Unavailable, detail));
            }
        }
        Ok(())
    }
}
