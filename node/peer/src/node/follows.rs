//! Browsing and following the folders of other clusters.

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_federation::catalog::CatalogVersion;
use protocol_metadata::metadata::follows::{Folder, Follow, FollowOp, FollowRefusal, query};
use protocol_metadata::metadata::{
    Actor, BucketName, FeatureLevel, ListQuery, Refusal, RequestId, Source, UserName, friends,
};

use super::Node;
use crate::federation::{self, RemoteListing};
use crate::follow::Report;
use crate::objects::propose;

impl<E: Env> Node<E> {
    /// Lists a bucket of the cluster with a friend's name or an id. Without a bucket, lists the
    /// buckets as prefixes.
    pub async fn browse(
        &self,
        name: &str,
        bucket: Option<BucketName>,
        query: ListQuery,
    ) -> Result<RemoteListing, Fault> {
        federation::browse(&self.subsystems.federation, &self.catalogs, name, bucket, query).await
    }

    /// Starts to follow a folder, and returns the follow's id.
    pub async fn add_follow(
        &self,
        actor: Actor,
        request: RequestId,
        follow: api::AddFollow,
    ) -> Result<u64, Fault> {
        let api::AddFollow { cluster, from, to, max_bytes, publish, adopt, delete } = follow;
        let from = parse_folder(&from)?;
        let to = parse_folder(&to)?;
        let context = &self.subsystems.federation;
        // Another peer may have just added the friend.
        self.meta().read(Freshness::Latest, |_| Ok(())).await?;
        let (origin, _) = federation::resolve(context, &self.catalogs, &cluster).await?;
        let op = match adopt {
            adopts if delete => FollowOp::AddExact { origin, from, to, max_bytes, publish, adopts },
            true => FollowOp::Adopt { origin, from, to, max_bytes, publish },
            false => FollowOp::Add { origin, from, to, max_bytes, publish },
        };
        let id = propose(self.meta(), request, op.into(), actor).await?.created_id();
        id.ok_or_else(|| Fault::new(Kind::Internal, "unexpected result of adding a follow"))
    }

    /// Consents to the rewrites and deletions that a follow currently reports.
    pub async fn confirm_follow(
        &self,
        actor: Actor,
        request: RequestId,
        id: u64,
    ) -> Result<(), Fault> {
        let report = self.follows.reports().await?.remove(&id).unwrap_or_default();
        let catalog = report.catalog.unwrap_or_default();
        let op = match report.comparison.map_or(0, |it| it.removals_awaiting_consent) {
            0 => FollowOp::Confirm { id, catalog },
            removals => FollowOp::ConfirmExact { id, catalog, removals },
        };
        propose(self.meta(), request, op.into(), actor).await.map(drop)
    }

    /// Asks the origin of one of a user's follows for its newest catalog, and returns the follow's state
    /// with respect to that.
    pub async fn check_follow(
        &self,
        user: Option<&UserName>,
        id: u64,
    ) -> Result<api::FollowInfo, Fault> {
        self.meta().require_level(FeatureLevel::MIRRORS).await?;
        let missing = || Fault::from(Refusal::from(FollowRefusal::NoFollow(id)));
        let follow =
            self.meta().read(Freshness::Latest, move |state| query::follow(state, id)).await?;
        let follow = follow.filter(|it| user.is_none_or(|user| it.user == *user));
        let Follow { origin, from, .. } = follow.ok_or_else(missing)?;
        let newest = federation::newest_version(self.env(), &self.catalogs, origin, from).await?;
        self.describe_follows(|it| it.id == id, Some(newest)).await?.pop().ok_or_else(missing)
    }

    /// Returns the follows of one user or of all, with their state.
    pub async fn follows(&self, user: Option<&UserName>) -> Result<Vec<api::FollowInfo>, Fault> {
        self.describe_follows(|it| user.is_none_or(|user| it.user == *user), None).await
    }

    async fn describe_follows(
        &self,
        selects: impl Fn(&Follow) -> bool,
        newest: Option<CatalogVersion>,
    ) -> Result<Vec<api::FollowInfo>, Fault> {
        let read = |state: &dyn Source| {
            let mut follows = Vec::new();
            for follow in query::follows(state)? {
                let is_exact = query::exactness(state, follow.id)?.is_some();
                follows.push((query::adoption(state, follow.id)?, is_exact, follow));
            }
            Ok((follows, friends::query::friends(state)?))
        };
        let (mut follows, friends) = self.meta().read(Freshness::Local, read).await?;
        follows.retain(|(.., follow)| selects(follow));
        if follows.is_empty() {
            return Ok(Vec::new());
        }
        let reports = self.follows.reports().await;
        let describe = |(adoption, is_exact, follow): (_, _, Follow)| {
            let report = match &reports {
                Ok(reports) => reports.get(&follow.id).cloned().unwrap_or_else(Report::checking),
                Err(fault) => Report::unavailable(fault),
            };
            let mut report = report.for_settings(&follow, adoption, is_exact);
            if let Some(newest) = newest.filter(|_| reports.is_ok()) {
                report.withdraw_unless_about(newest);
            }
            let cluster_id = follow.origin.to_string();
            let friend = friends.iter().find(|friend| friend.cluster == follow.origin);
            api::FollowInfo {
                id: follow.id.to_string(),
                delete: is_exact,
                deletions: report.comparison.map_or(0, |it| it.removals_awaiting_consent),
                equal: report.is_equal(),
                cluster: friend.map_or(cluster_id.as_str(), |it| it.name.as_str()).to_owned(),
                cluster_id,
                from: follow.from.to_string(),
                to: follow.to.to_string(),
                user: follow.user.into(),
                publish: follow.publish,
                max_bytes: follow.max_bytes,
                used_bytes: report.used_bytes,
                state: report.state,
                message: report.message,
                files: report.files,
                pending: report.pending,
                local_edits: report.local_edits,
                unapproved: report.details.unapproved,
                diagnosis: report.details.diagnosis,
            }
        };
        Ok(follows.into_iter().map(describe).collect())
    }

    /// Returns what friends have told this peer about their copies of this cluster's folders.
    #[must_use]
    pub fn stalled_followers(&self) -> Vec<api::StalledFollower> {
        self.catalogs.stalled_followers(self.env().now())
    }
}

/// Parses `BUCKET` or `BUCKET/PREFIX`. The final slash is optional.
fn parse_folder(text: &str) -> Result<Folder, Fault> {
    let (bucket, prefix) = text.split_once('/').unwrap_or((text, ""));
    let bucket =
        BucketName::new(bucket).map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    let slash = if prefix.is_empty() || prefix.ends_with('/') { "" } else { "/" };
    Ok(Folder { bucket, prefix: format!("{prefix}{slash}") })
}
