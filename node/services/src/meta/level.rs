//! Finds out which feature level the members support, and plans an operator's upgrade.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{ControlOp, FeatureLevel, Member, Op, query};
use protocol_metadata::raft::{RaftRequest, RaftResponse};

use super::controller::all_members;
use super::handle::Meta;
use super::read::Freshness;

/// How long a member may take to report its build.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// The software that a member runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Build {
    /// The daemon's version.
    pub version: String,
    /// The highest feature level that it supports.
    pub level: FeatureLevel,
}

impl<E: Env> Meta<E> {
    pub(super) fn own_build(&self) -> Build {
        Build { version: env!("CARGO_PKG_VERSION").to_owned(), level: self.supported_level() }
    }

    /// Returns the build of a member, or `None` if it does not respond.
    pub async fn build_of(&self, member: &Member) -> Option<Build> {
        if member.raft_id == self.raft_id().0 {
            return Some(self.own_build());
        }
        match self
            .transport()
            .call(member.raft_id, member.peer, RaftRequest::Version, VERSION_TIMEOUT)
            .await
        {
            Ok(RaftResponse::Version { version, level }) => Some(Build { version, level }),
            Ok(_) | Err(_) => None,
        }
    }

    pub(super) async fn builds_of(&self, members: &[Member]) -> Vec<Option<Build>> {
        join_all(members.iter().map(|member| self.build_of(member))).await
    }

    /// Returns the command that raises the cluster to this peer's level, or `None` if it is there.
    ///
    /// # Errors
    /// [`Kind::Conflict`] naming each member, learners included, that is offline or too old.
    pub async fn plan_upgrade(&self) -> Result<Option<Op>, Fault> {
        let level = self.supported_level();
        if self.read(Freshness::Latest, query::level).await? >= level {
            return Ok(None);
        }
        let members = self.read(Freshness::Local, all_members).await?;
        let builds = self.builds_of(&members).await;
        let obstacles = members.iter().zip(builds).filter_map(|(member, build)| match build {
            Some(build) if build.level >= level => None,
            Some(build) => Some(format!("{} runs version {}", member.name, build.version)),
            None => Some(format!("{} does not respond", member.name)),
        });
        let obstacles: Vec<String> = obstacles.collect();
        if !obstacles.is_empty() {
            let detail = format!(
                "not every member supports feature level {level}: {}; upgrade, start or remove those peers",
                obstacles.join(", ")
            );
            return Err(Fault::new(Kind::Conflict, detail));
        }
        let members: BTreeSet<u64> = members.iter().map(|member| member.raft_id).collect();
        Ok(Some(Op::Control(ControlOp::RaiseLevel { level, members })))
    }

    /// Waits for the floor, and checks that the cluster has reached a level. Levels never fall, so
    /// the local state suffices to confirm it.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if it has not, or [`Kind::Unavailable`] if that cannot be established.
    pub async fn require_level(&self, required: FeatureLevel) -> Result<(), Fault> {
        if !self.has_seen_level(self.floor()) {
            // Boxed, because every proposal holds this future.
            Box::pin(self.wait_for_floor()).await?;
        }
        if self.has_local_level(required).await? {
            return Ok(());
        }
        self.read(Freshness::Latest, query::level).await?.require(required)
    }

    /// Returns whether the local state has reached a level.
    pub(super) async fn has_local_level(&self, level: FeatureLevel) -> Result<bool, Fault> {
        if !self.has_seen_level(level) {
            let local = self.read(Freshness::Local, query::level).await?;
            self.highest_level_seen().fetch_max(local.0, Ordering::Relaxed);
        }
        Ok(self.has_seen_level(level))
    }

    /// Like [`Self::has_local_level`], as of its last read.
    pub(super) fn has_seen_level(&self, level: FeatureLevel) -> bool {
        self.highest_level_seen().load(Ordering::Relaxed) >= level.0
    }
}
