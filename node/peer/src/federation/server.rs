//! Serves this cluster's public data to remote clusters.
//!
//! Every request checks visibility against the replicated metadata, so an object stops being served
//! as soon as this peer applies its withdrawal. A disconnected or lagging peer responds `busy`.
//! Responses never reveal whether a private block exists.
//!
//! Friends have their own request slots. Strangers share theirs, and an allowance of CPU time.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env, GuestRequest};
use node_services::index::ContentIndex;
use node_services::meta::Freshness;
use parking_lot::Mutex;
use protocol_base::format::Blob;
use protocol_base::{Cid, Fault, Kind, PeerId, TokenBucket};
use protocol_federation::catalog::{
    CopyRequest, Head, OverlayRequest, OverlayResponse, ProviderKey, RemainingEntries, SignedEntry,
    Tally,
};
use protocol_federation::follow::{Coverage, FollowerRequest, MirrorRequest, MirrorResponse};
use protocol_federation::search::{ContentRequest, Query};
use protocol_federation::text::Text;
use protocol_metadata::metadata::follows::Folder;
use protocol_metadata::metadata::friends::{Audience, query as friends_query};
use protocol_metadata::metadata::{ObjectKey, Source, query};
use tokio::sync::{Semaphore, mpsc};
use tracing::debug;

use super::copy_server::{serve_copy, serve_own};
use super::local_catalog::{EntryList, LocalCatalog, signed};
use super::{Catalogs, FederationContext, friends, swarm};
use crate::objects::block_at_path;

/// Requests served concurrently.
const REQUESTS_MAX: usize = 16;

/// How long a peer keeps serving without contact with its leader.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Most unapplied log entries with which a peer keeps serving.
const APPLY_LAG_MAX: u64 = 1_000;

/// Concurrent reconciliations and entry lookups. Each takes a core away from transfer hashing.
const COMPARING_MAX: usize = 2;

/// Strangers' costly requests may run for one second in this many, after a burst.
const STRANGER_TIME_DIVISOR: u32 = 4;
/// The length of that burst, in which a peer can serve a large catalog several times.
const STRANGER_TIME_BURST: Duration = Duration::from_secs(120);

/// Retry delay sent with a `busy` response.
pub(super) const BUSY_MS: u32 = 1_000;

/// Searches this cluster's public objects. Implemented by `search`, which depends on this module.
pub(crate) trait PublicSearch: Clone + Send + Sync + 'static {
    /// Returns the object versions of the best `limit` matches.
    fn search_public(
        &self,
        query: Query,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<u64>, Fault>> + Send;

    /// Returns the content index. Fails on a witness, and while the index is being built.
    fn content_index(&self) -> Result<ContentIndex, Fault>;

    /// Returns the cached text of `root`. The caller must have checked that the root is public.
    fn text(&self, root: Cid) -> impl Future<Output = Result<Option<Text>, Fault>> + Send;
}

/// Answers [`MirrorRequest::Coverage`]. Implemented by `follow`, which depends on this module.
pub(crate) trait FolderCoverage: Clone + Send + Sync + 'static {
    fn coverage(
        &self,
        folder: Folder,
        unlisted: Option<ObjectKey>,
    ) -> impl Future<Output = Result<Coverage, Fault>> + Send;
}

/// The capacity that either all friends or all strangers share.
struct Capacity {
    slots: Arc<Semaphore>,
    comparing: Semaphore,
    /// `None` if the time for costly requests is unlimited.
    time: Option<Mutex<TokenBucket>>,
}

impl Capacity {
    fn new(time: Option<TokenBucket>) -> Arc<Self> {
        Arc::new(Self {
            slots: Arc::new(Semaphore::new(REQUESTS_MAX)),
            comparing: Semaphore::new(COMPARING_MAX),
            time: time.map(Mutex::new),
        })
    }

    /// Runs a costly request in its turn.
    async fn run(
        &self,
        env: &impl Env,
        request: impl Future<Output = Result<OverlayResponse, Fault>>,
    ) -> Result<OverlayResponse, Fault> {
        let _permit = self.comparing.acquire().await;
        self.metered(env, Box::pin(request)).await
    }

    /// Charges a request's duration, or responds `busy` if the allowance is spent.
    async fn metered(
        &self,
        env: &impl Env,
        request: impl Future<Output = Result<OverlayResponse, Fault>>,
    ) -> Result<OverlayResponse, Fault> {
        let Some(time) = &self.time else { return request.await };
        let allowance = || time.lock();
        let started = env.now();
        if started < allowance().open_at() {
            return Ok(OverlayResponse::Busy { retry_after_ms: BUSY_MS });
        }
        let response = request.await;
        allowance().charge(started, env.now().since(started) * STRANGER_TIME_DIVISOR);
        response
    }
}

/// Serves requests until the peer stops.
pub(crate) async fn serve<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    search: impl PublicSearch,
    folders: impl FolderCoverage,
    mut requests: mpsc::Receiver<GuestRequest>,
) {
    let for_friends = Capacity::new(None);
    let for_strangers =
        Capacity::new(Some(TokenBucket::new(STRANGER_TIME_BURST * STRANGER_TIME_DIVISOR)));
    while let Some(GuestRequest { from, payload, reply }) = requests.recv().await {
        let is_friend = catalogs.links.is_friend_peer(from);
        let capacity = Arc::clone(if is_friend { &for_friends } else { &for_strangers });
        let Ok(permit) = Arc::clone(&capacity.slots).try_acquire_owned() else {
            let busy = OverlayResponse::Busy { retry_after_ms: BUSY_MS };
            // The requester may have disconnected.
            drop(busy.encode().map(|busy| reply.send(busy)));
            continue;
        };
        let context = context.clone();
        let catalogs = catalogs.clone();
        let services = (search.clone(), folders.clone());
        context.env.clone().spawn("catalog.answer", async move {
            context.metrics.requests.inc();
            let result = match OverlayRequest::decode(&payload) {
                Ok(question) => {
                    Box::pin(respond(&context, &catalogs, &services, &capacity, from, question))
                        .await
                }
                Err(err) => {
                    debug!(peer = %from, %err, "cannot decode request from remote cluster");
                    return;
                }
            };
            let result = result.unwrap_or_else(|err| {
                debug!(peer = %from, %err, "request from remote cluster failed");
                OverlayResponse::Busy { retry_after_ms: BUSY_MS }
            });
            if let Ok(bytes) = result.encode() {
                context.metrics.response_bytes.inc_by(bytes.len() as u64);
                drop(reply.send(bytes));
            }
            drop(permit);
        });
    }
}

async fn respond<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    services: &(impl PublicSearch, impl FolderCoverage),
    capacity: &Capacity,
    from: PeerId,
    question: OverlayRequest,
) -> Result<OverlayResponse, Fault> {
    // A stale peer could serve objects that have been withdrawn.
    let status = context.meta.status();
    let is_behind = status.last.unwrap_or(0) > status.applied.unwrap_or(0) + APPLY_LAG_MAX;
    let is_disconnected =
        !context.meta.has_leader_contact() || context.meta.silent_for() > SILENCE_MAX;
    if is_behind || is_disconnected {
        return Ok(OverlayResponse::Busy { retry_after_ms: BUSY_MS });
    }
    let admission = move |state: &dyn Source| {
        let is_open = friends_query::audience(state)? == Audience::Everyone;
        Ok((is_open, friends_query::is_friend_peer(state, from)?))
    };
    let (is_open, is_friend) = context.meta.read(Freshness::Local, admission).await?;
    let is_invited = is_friend || matches!(question, OverlayRequest::Befriend { .. });
    if !is_open && !is_invited {
        return Ok(OverlayResponse::NotFound);
    }
    let requester = Requester { peer: from, is_friend };
    let response = dispatch(context, catalogs, services, capacity, requester, question).await?;
    // The response may hold what was published after the audience was narrowed.
    Ok(if is_invited || context.is_open().await { response } else { OverlayResponse::NotFound })
}

#[derive(Clone, Copy)]
struct Requester {
    peer: PeerId,
    is_friend: bool,
}

async fn dispatch<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    (search, folders): &(impl PublicSearch, impl FolderCoverage),
    capacity: &Capacity,
    Requester { peer: from, is_friend }: Requester,
    question: OverlayRequest,
) -> Result<OverlayResponse, Fault> {
    let env = &context.env;
    let copy_request = CopyRequest::from_overlay(&question)
        .map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    if let Some(request) = copy_request {
        return if request.cluster == context.meta.cluster() {
            capacity.run(env, serve_own(context, catalogs, &request, is_friend)).await
        } else {
            capacity.run(env, serve_copy(context, catalogs, &request)).await
        };
    }
    let follower_request = FollowerRequest::from_overlay(&question)
        .map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    if let Some(request) = follower_request {
        return Box::pin(friends::respond_to_follower(context, catalogs, from, request)).await;
    }
    let mirror_request = MirrorRequest::from_overlay(&question)
        .map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    if let Some(request) = mirror_request {
        let response = match request {
            MirrorRequest::Coverage { folder, unlisted } => {
                MirrorResponse::Coverage(Box::pin(folders.coverage(folder, unlisted)).await?)
            }
            // What only friends may read stays out of every swarm.
            MirrorRequest::Join { .. } | MirrorRequest::Blocks { .. }
                if !context.is_open().await =>
            {
                return Ok(OverlayResponse::NotFound);
            }
            MirrorRequest::Join { swarm: key, addresses } => MirrorResponse::Mirrors(
                swarm::introduce(env, catalogs, (ProviderKey(key), from), addresses),
            ),
            MirrorRequest::Blocks { swarm: key, addresses, files } => {
                let files = swarm::describe_blocks(
                    context,
                    catalogs,
                    (ProviderKey(key), from),
                    addresses,
                    files,
                );
                MirrorResponse::Blocks(files.await?)
            }
        };
        return response
            .to_overlay()
            .map_err(|error| Fault::new(Kind::Internal, error.to_string()));
    }
    let content_request = ContentRequest::from_overlay(&question)
        .map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    if let Some((cluster, request)) = content_request
        && cluster == context.meta.cluster()
    {
        let is_search =
            matches!(request, ContentRequest::Search { .. } | ContentRequest::Rank { .. });
        let response = Box::pin(catalogs.content_server.respond(context, search, request));
        return if is_search { capacity.metered(env, response).await } else { response.await };
    }
    if question.catalog().is_some_and(|cluster| cluster != context.meta.cluster()) {
        return Ok(OverlayResponse::NotFound);
    }
    let own = catalogs.own();
    let others = async || context.is_open().await.then(|| catalogs.all_heads())?;
    match question {
        OverlayRequest::Heads => {
            let mut heads: Vec<Bytes> = own.head(context).await?.into_iter().collect();
            if context.is_open().await {
                heads.extend(catalogs.heads());
            }
            Ok(OverlayResponse::Heads(heads.into_iter().map(Blob).collect()))
        }
        OverlayRequest::HeadsOf { clusters } => {
            let mut heads: Vec<Bytes> = own.head(context).await?.into_iter().collect();
            heads.extend(others().await.map(|all| all.told(&clusters)).unwrap_or_default());
            Ok(OverlayResponse::Heads(heads.into_iter().map(Blob).collect()))
        }
        OverlayRequest::CompareHeads { message } => {
            let Some(all) = others().await else { return Ok(OverlayResponse::NotFound) };
            let compare = async {
                let result = env.compute(move || all.answer(&message)).await;
                result
                    .map(OverlayResponse::Compared)
                    .map_err(|err| Fault::new(Kind::Invalid, err.to_string()))
            };
            capacity.run(env, compare).await
        }
        OverlayRequest::Reconcile { message, .. } => {
            capacity.run(env, reconcile(context, own, message)).await
        }
        OverlayRequest::Entries { ids, .. } => {
            let entries = async { own.entries(context, ids).await.map(OverlayResponse::Entries) };
            capacity.run(env, entries).await
        }
        OverlayRequest::Block { root, path } => public_block(context, root, path).await,
        OverlayRequest::Parts(request) => {
            catalogs.block_server.respond(context, catalogs, &request).await
        }
        OverlayRequest::Changes { after, has, .. } => {
            capacity.run(env, changes(context, own, after, has)).await
        }
        OverlayRequest::Summary { from, .. } => own.summary.part(context, from).await,
        OverlayRequest::Search { query, limit, .. } => {
            let found =
                async { find(context, search, &query, limit).await.map(OverlayResponse::Found) };
            capacity.run(env, found).await
        }
        OverlayRequest::Greet(greeting) => {
            friends::respond(context, catalogs, from, greeting).await
        }
        OverlayRequest::Befriend { secret, greeting } => {
            friends::admit(context, catalogs, from, secret, greeting).await
        }
    }
}

/// Returns a signed head and an entry list at least as recent. If there is none, the inner error is
/// the response to send.
async fn head_and_entries<E: Env>(
    context: &FederationContext<E>,
    own: &LocalCatalog,
) -> Result<Result<(Bytes, Arc<EntryList>), OverlayResponse>, Fault> {
    // Read the head first, so that the list is at least as recent.
    let Some(head) = own.head(context).await? else { return Ok(Err(OverlayResponse::NotFound)) };
    let listed = own.listed(context).await?;
    let result =
        Head::checked(&head).map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
    if listed.version() < result.version {
        return Ok(Err(OverlayResponse::Busy { retry_after_ms: BUSY_MS }));
    }
    Ok(Ok((head, listed)))
}

async fn changes<E: Env>(
    context: &FederationContext<E>,
    own: &LocalCatalog,
    after: u64,
    has: Option<Tally>,
) -> Result<OverlayResponse, Fault> {
    let (head, listed) = match head_and_entries(context, own).await? {
        Ok(found) => found,
        Err(response) => return Ok(response),
    };
    let left = match has {
        Some(has) => {
            let listed = Arc::clone(&listed);
            context.env.compute(move || listed.left(after, has)).await
        }
        None => RemainingEntries::All,
    };
    // The requester must reconcile anyway, which also finds the new entries.
    if left == RemainingEntries::Unsaid {
        return Ok(OverlayResponse::Changes { head, left, entries: Vec::new(), next: None });
    }
    let (entries, next) = LocalCatalog::entries_after(context, &listed, after).await?;
    Ok(OverlayResponse::Changes { head, left, entries, next })
}

/// Parses a remote cluster's query. Returns `None` if no public object can match it.
pub(super) fn public_query(text: &str) -> Result<Option<Query>, Fault> {
    let parse = |text: &str| {
        Query::parse(text).map_err(|error| Fault::new(Kind::Invalid, error.to_string()))
    };
    // Object owners are private, so remote clusters cannot filter by them.
    parse(text)?.for_others().as_deref().map(parse).transpose()
}

/// Returns the signed public entries that best match a query.
async fn find<E: Env>(
    context: &FederationContext<E>,
    search: &impl PublicSearch,
    query: &str,
    limit: u32,
) -> Result<Vec<SignedEntry>, Fault> {
    let Some(query) = public_query(query)? else { return Ok(Vec::new()) };
    let found = search.search_public(query, usize::try_from(limit).unwrap_or(1)).await?;
    let epoch = context.meta.read(Freshness::Local, query::catalog).await?.epoch;
    // The index may lag behind a withdrawal. Signing checks each entry against the metadata.
    Ok(signed(context, epoch, found).await?.0)
}

async fn reconcile<E: Env>(
    context: &FederationContext<E>,
    own: &LocalCatalog,
    message: Bytes,
) -> Result<OverlayResponse, Fault> {
    let (head, listed) = match head_and_entries(context, own).await? {
        Ok(found) => found,
        Err(response) => return Ok(response),
    };
    let compare = move || listed.items.answer(&message);
    let result = context.env.compute(compare).await;
    let message = result.map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    Ok(OverlayResponse::Reconcile { head, message })
}

/// Returns the last block of `path`, after verifying that it is reachable from a public root.
async fn public_block<E: Env>(
    context: &FederationContext<E>,
    root: Cid,
    path: Vec<Cid>,
) -> Result<OverlayResponse, Fault> {
    let is_public =
        context.meta.read(Freshness::Local, move |state| query::is_public(state, &root));
    if !is_public.await? {
        return Ok(OverlayResponse::NotFound);
    }
    Ok(block_at_path(&context.objects, root, &path)
        .await?
        .map_or(OverlayResponse::NotFound, OverlayResponse::Block))
}
