//! The clients of a run, and the few users, names and contents from which they draw requests.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use node_peer::Node;
use node_peer::objects::ObjectContext;
use node_peer::objects::s3::{self, Staged};
use protocol_base::{Fault, Kind, Prng};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::s3::{BucketChange, S3Op, Version};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, BucketName, Grant, Label, ObjectKey, ObjectName, Op, Outcome, Role,
    UserName,
};

use super::ledger::Ledger;
use super::policy::{OFFICE, Sender};
use super::view::View;
use crate::SimEnv;
use crate::properties::Property;
use crate::scenario::clients::random_bytes;
use crate::scenario::cluster::Cluster;

/// How long a client waits. Its request continues afterwards.
const TIMEOUT: Duration = Duration::from_secs(3);

const PAUSE_MS_MAX: u64 = 400;

/// `bob` and `eve` start out restricted.
const USERS: [&str; 4] = ["admin", "ann", "bob", "eve"];

/// One bucket in each mode, and one that clients create and remove.
const BUCKETS: [&str; 5] = ["native", "plain", "versioned", "vault", SPARE_BUCKET];
pub(super) const SPARE_BUCKET: &str = "spare";

const KEYS: [&str; 3] = ["a", "b", "logs/c"];

fn user(name: &str) -> UserName {
    UserName::new(name).expect("the name is valid")
}

pub(super) fn bucket(name: &str) -> BucketName {
    BucketName::new(name).expect("the name is valid")
}

/// Creates the users and buckets. Returns whether that succeeded.
pub(super) async fn populate(cluster: &Cluster) -> bool {
    let s3_bucket = |name, object_lock| {
        let (name, location) = (bucket(name), Label::default());
        Op::S3(S3Op::CreateBucket { name, object_lock, public_read: false, location })
    };
    let restricted = |name| Op::Access(AccessOp::CreateRestrictedUser { name: user(name) });
    let grant = |name, to, access| {
        Op::Access(AccessOp::Grant(Grant { bucket: bucket(name), user: user(to), access }))
    };
    let change = BucketChange::Versioning { enabled: true };
    let commands = [
        ("admin", Op::CreateUser { name: user("ann"), role: Role::User }),
        ("admin", restricted("bob")),
        ("admin", restricted("eve")),
        ("ann", Op::CreateBucket { name: bucket("native") }),
        ("ann", crate::scenario::operator::short_trash(bucket("native"))),
        ("bob", s3_bucket("plain", false)),
        ("ann", s3_bucket("versioned", false)),
        ("ann", Op::S3(S3Op::ConfigureBucket { name: bucket("versioned"), change })),
        ("bob", s3_bucket("vault", true)),
        ("ann", grant("native", "bob", Access::Write)),
        ("ann", grant("versioned", "eve", Access::Read)),
        ("bob", grant("vault", "eve", Access::Write)),
    ];
    let Some(node) = cluster.hosts()[0].node() else { return false };
    for (name, op) in commands {
        if node.meta().propose(op, Actor::User(user(name)), TIMEOUT).await.is_err() {
            return false;
        }
    }
    true
}

/// Sends random requests to random peers, forever.
pub(super) async fn run_client(cluster: &Cluster, ledger: &Arc<Ledger>, mut prng: Prng) {
    loop {
        cluster.world.clock().sleep(Duration::from_millis(prng.below(PAUSE_MS_MAX))).await;
        let operation =
            pick_weighted(&mut prng, ledger.workload.operations(), |operation| operation.weight);
        let hosts = cluster.hosts();
        let host = &hosts[prng.index(hosts.len()).unwrap_or(0)];
        let request = |node| (operation.run)(Client::new(node, ledger, prng.fork()));
        let result = host.call(TIMEOUT, request).await;
        cluster.world.record(format_args!("request {} {result:?}", operation.name), &[]);
        if result == Some(Ok(())) {
            ledger.count(operation.name);
        }
    }
}

/// Draws an item with a probability that is proportional to its weight.
pub(super) fn pick_weighted<'a, T>(
    prng: &mut Prng,
    items: &'a [T],
    weight: fn(&T) -> u64,
) -> &'a T {
    let mut left = prng.below(items.iter().map(weight).sum());
    for item in items {
        let Some(rest) = left.checked_sub(weight(item)) else { return item };
        left = rest;
    }
    &items[0]
}

/// One request. It runs inside a peer's process, like an API handler.
pub(super) struct Client {
    pub(super) node: Node<SimEnv>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) prng: Prng,
    /// The metadata when the request began, from which it picks its targets.
    pub(super) view: Arc<View>,
    /// Where the request comes from.
    pub(super) context: Arc<RequestContext>,
    began: usize,
}

impl Client {
    pub(super) fn new(node: Node<SimEnv>, ledger: &Arc<Ledger>, mut prng: Prng) -> Self {
        let (view, began) = (ledger.view(), ledger.position());
        let mut context = RequestContext::default();
        if view.buckets.values().any(|bucket| !bucket.access.policy.is_empty()) {
            let sources =
                [None, Some(OFFICE), Some(OFFICE), Some(Ipv4Addr::new(10, 0, 1, 7).into())];
            (context.source, context.is_secure) =
                (sources[prng.index(4).unwrap_or(0)], prng.chance(1, 2));
        }
        Self { node, ledger: Arc::clone(ledger), prng, view, context: Arc::new(context), began }
    }

    /// Returns the handle whose commands carry this request's context.
    pub(super) fn objects(&self) -> ObjectContext<SimEnv> {
        self.node.objects().for_client(&self.context)
    }

    pub(super) fn sender<'a>(&'a self, actor: &'a Actor) -> Sender<'a> {
        Sender::of(actor, &self.context)
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.prng.chance(1, count)
    }

    /// Draws an item. If there is none, the request fails.
    pub(super) fn pick<T>(&mut self, items: impl IntoIterator<Item = T>) -> Result<T, Fault> {
        let mut items: Vec<T> = items.into_iter().collect();
        let index = self.prng.index(items.len());
        index.map(|index| items.swap_remove(index)).ok_or_else(no_target)
    }

    pub(super) fn user(&mut self) -> Result<UserName, Fault> {
        self.pick(USERS).map(user)
    }

    /// Draws a user or an anonymous client.
    pub(super) fn anyone(&mut self) -> Result<Actor, Fault> {
        if self.one_in(4) { Ok(Actor::anonymous()) } else { self.user().map(Actor::User) }
    }

    /// Draws a user who usually has the `needed` access to a bucket, or is named by its policy.
    pub(super) fn actor(&mut self, bucket: &BucketName, needed: Access) -> Result<Actor, Fault> {
        let (view, is_any) = (Arc::clone(&self.view), self.one_in(4));
        let is_any = is_any || !view.buckets.contains_key(bucket);
        let users = USERS.into_iter().map(user);
        let rules = view.buckets.get(bucket).map_or(&[][..], |bucket| &bucket.access.policy);
        let is_named =
            |user: &UserName| rules.iter().any(|it| !it.is_deny && it.user.as_ref() == Some(user));
        let users = users
            .filter(|user| is_any || view.granted(user, bucket) >= Some(needed) || is_named(user));
        self.pick(users).map(Actor::User)
    }

    pub(super) fn bucket(&mut self) -> Result<BucketName, Fault> {
        self.pick(BUCKETS).map(bucket)
    }

    pub(super) fn name(&mut self) -> Result<ObjectName, Fault> {
        let key = ObjectKey::new(self.pick(KEYS)?).expect("the key is valid");
        Ok(ObjectName { bucket: self.bucket()?, key })
    }

    /// Draws a key that has versions, and one of them.
    pub(super) fn version(&mut self) -> Result<(ObjectName, Version), Fault> {
        let view = Arc::clone(&self.view);
        let (name, versions) = self.pick(&view.objects)?;
        Ok((name.clone(), self.pick(versions)?.clone()))
    }

    /// Draws content that is new or already stored.
    pub(super) fn content(&mut self) -> Bytes {
        let roots: Vec<_> = self.view.uploads.values().copied().collect();
        let stored = self.pick(roots).ok().and_then(|root| self.ledger.content(&root));
        if let Some(bytes) = stored.filter(|_| self.one_in(4)) {
            return bytes;
        }
        let size = self.ledger.workload.size(&mut self.prng);
        random_bytes(&mut self.prng, size)
    }

    /// Stores content as the S3 API does before it commits.
    pub(super) async fn stage(&self, bytes: Bytes) -> Result<Staged, Fault> {
        let staged = s3::stage(self.node.objects(), body(bytes.clone())).await?;
        self.ledger.record_content(staged.root(), bytes);
        Ok(staged)
    }

    /// Like [`Self::stage`], in the class of `bucket` if possible.
    pub(super) async fn stage_for(
        &self,
        bucket: &BucketName,
        bytes: Bytes,
    ) -> Result<Staged, Fault> {
        let source = body(bytes.clone());
        let staged = s3::stage_for(self.node.objects(), bucket, |_| source).await?;
        self.ledger.record_content(staged.root(), bytes);
        Ok(staged)
    }

    /// Commits a command, and releases `staged` if it is rejected.
    pub(super) async fn commit(
        &self,
        actor: Actor,
        op: Op,
        staged: Option<Staged>,
    ) -> Result<Outcome, Fault> {
        Ok(Box::pin(s3::commit(&self.objects(), actor, op, staged)).await??)
    }

    /// Commits a command as a user who usually has the `needed` access to a bucket.
    pub(super) async fn send(
        &mut self,
        bucket: &BucketName,
        needed: Access,
        op: Op,
    ) -> Result<(), Fault> {
        let actor = self.actor(bucket, needed)?;
        self.commit(actor, op, None).await.map(drop)
    }

    /// Checks a response: it must have been true at some time during the request.
    pub(super) fn expect(&self, property: Property, claim: &str, holds: impl Fn(&View) -> bool) {
        if !self.ledger.held_since(self.began, holds) {
            self.ledger
                .record_violation(property, format!("a response wrongly implied that {claim}"));
        }
    }
}

pub(super) fn no_target() -> Fault {
    Fault::new(Kind::NotFound, "the request has no target")
}

/// Returns a request body.
pub(super) fn body(bytes: Bytes) -> impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin {
    stream::iter([Ok(bytes)])
}
