//! `/api/v1/search`: search over names, tags and the text of documents.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use node_peer::federation::Catalogs;
use node_peer::search::{
    ContentResults, ContentScope, ContentSearch, FoundHit, Part, QueryOutcome, Scope, Searched,
};
use node_runtime::env::Env;
use node_services::index::{Page, Visible};
use protocol_api as api;
use protocol_base::WallTime;
use protocol_base::limits::{SEARCH_CLUSTERS_MAX, SEARCH_DEPTH_MAX, SEARCH_HITS_MAX};
use protocol_federation::catalog::Reachability;
use protocol_federation::search::{BestQuery, Clause, Condition, QueryError, Tier};
use protocol_federation::text::Snippet;
use protocol_metadata::metadata::friends::{self, Friend};
use protocol_metadata::metadata::path_grant;
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{BucketName, Principal, Role, Source, SourceError, home};

use super::documents::time_text;
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// The default page size.
const PAGE_HITS_DEFAULT: usize = 20;

/// Searches the local objects that the caller can see, and the published objects of other clusters.
///
/// `q` accepts words, `prefix*`, `"a phrase"`, `-excluded`, `tag:NAME`, `tag:NAME=VALUE`, `type:`,
/// `size:>1MB`, `taken:2024-07`, `owner:`, `bucket:`, `cluster:` and names with wildcards, such as
/// `1*.csv`. Any other text is searched for. Longer words match with one or
/// two typos. An empty `q` matches everything. Set `cluster` to a name or id to search one cluster,
/// or `local` to search only this one.
///
/// A cluster whose catalog exceeds the local quota is queried remotely if it is likely to have good
/// hits. That takes at most one second and adds at most 100 hits to `total`. Unless it is a friend
/// or is followed, it receives the query only if the request names it or sets `ask_strangers=true`.
///
/// Words and phrases also match the text of documents in local buckets that have `index_contents`.
/// Name matches rank first. `contents=true` also sends the query to other clusters, which search
/// their published documents. `contents=false` searches only names and tags.
///
/// By default, or with `mode=plain`, every word must match. `mode=best` ranks names, folders and text
/// in one list, and adds word forms, typos and partial matches.
///
/// A search leaves out other users' homes and private buckets, except for what they shared, unless an
/// administrator sets `homes=all` or names one with `bucket:` or `in`.
///
/// With `fold=true`, hits with equal content become one, whose `holders` name the places that have it.
#[utoipa::path(get, path = "/api/v1/search",
    params(("q" = Option<String>, Query), ("cluster" = Option<String>, Query), ("local" = Option<bool>, Query),
        ("contents" = Option<bool>, Query), ("fold" = Option<bool>, Query), ("ask_strangers" = Option<bool>, Query),
        ("in" = Option<String>, Query, description = "Search only this local `BUCKET` or `BUCKET/FOLDER`"),
        ("homes" = Option<String>, Query, description = "`own` or `all`"),
        ("mode" = Option<String>, Query, description = "`plain` or `best`"),
        ("limit" = Option<usize>, Query), ("after" = Option<String>, Query)),
    responses((status = 200, body = api::SearchPage)))]
pub(super) async fn find(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::SearchPage>, Failure> {
    let mut params = Params::new(query);
    let text = params.take("q")?.unwrap_or_default();
    let cluster = params.take("cluster")?;
    let folder = params.take("in")?.as_deref().map(folder_of).transpose()?;
    let local = params.flag("local")?.unwrap_or(false) || folder.is_some();
    let contents = match params.flag("contents")? {
        None => ContentScope::Local,
        Some(true) => ContentScope::Everywhere,
        Some(false) => ContentScope::Off,
    };
    let asks_strangers =
        params.flag("ask_strangers")?.unwrap_or(false) || contents == ContentScope::Everywhere;
    let fold = params.flag("fold")?.unwrap_or(false);
    let limit = params.parse::<usize>("limit", "a number of hits")?.unwrap_or(PAGE_HITS_DEFAULT);
    let after =
        params.parse::<usize>("after", "the `next` value of the previous page")?.unwrap_or(0);
    if limit == 0 {
        return Err(Failure::invalid("limit must be at least 1"));
    }
    let is_best = match params.take("mode")?.as_deref() {
        None | Some("plain") => false,
        Some("best") => true,
        Some(_) => return Err(Failure::invalid("mode must be plain or best")),
    };
    let has_all_homes = match params.take("homes")?.as_deref() {
        None | Some("own") => false,
        Some("all") => true,
        Some(_) => return Err(Failure::invalid("homes must be own or all")),
    };
    let invalid = |error: QueryError| Failure::invalid(error.to_string());
    let query = BestQuery::parse(&text).map_err(invalid)?;
    let operators = query.strict().clauses;
    let scope = match (local, cluster) {
        (false, None) if asks_strangers => Scope::All,
        (false, None) => Scope::AllDiscreetly,
        (true, None) => Scope::Local,
        (false, Some(cluster)) => Scope::Cluster(cluster),
        (true, Some(_)) => {
            return Err(Failure::invalid("cluster cannot be used together with local or in"));
        }
    };
    let page = Page { after, limit: limit.min(SEARCH_HITS_MAX) };
    let begun = api.node.env().now();
    let read = move |state: &dyn Source| {
        let friends = friends::query::friends(state)?;
        let visible = match &folder {
            Some((bucket, folder)) => {
                let all = Visible::of(caller.principal.searchable_buckets(state)?);
                (Some(all.within(bucket, folder)), 0)
            }
            None if has_all_homes => (Visible::to(state, &caller.principal)?, 0),
            None => own_shared_and_named(state, &caller.principal, &operators)?,
        };
        Ok((visible, friends))
    };
    let ((visible, other_homes), friends) = api.node.meta().read(GUARDED, read).await?;
    let notice = query.notice.clone();
    let results = if !is_best {
        let query = BestQuery::parse_plain(&text).map_err(invalid)?;
        let search = ContentSearch { query, scope, contents, page, fold };
        Box::pin(api.node.search_contents(visible, search)).await?
    } else {
        let search = ContentSearch { query, scope, contents, page, fold };
        Box::pin(api.node.search_best(visible, search)).await?
    };
    let took_ms = millis(api.node.env().now().since(begun));
    let found = document(results, &friends, api.node.catalogs(), page);
    Ok(Json(api::SearchPage { took_ms, notice, other_homes, ..found }))
}

fn folder_of(path: &str) -> Result<(BucketName, String), Failure> {
    let (bucket, folder) = path.split_once('/').unwrap_or((path, ""));
    Ok((super::named(BucketName::new(bucket))?, folder.to_owned()))
}

/// Like [`Visible::to`], but an administrator finds in other users' homes only what was shared with
/// them. Also returns the number of homes that are not searched in full for that reason.
pub(super) fn own_and_shared(
    state: &dyn Source,
    principal: &Principal,
) -> Result<(Option<Visible>, u64), SourceError> {
    own_shared_and_named(state, principal, &[])
}

/// Like [`own_and_shared`], and includes the homes that `clauses` ask for by name.
fn own_shared_and_named(
    state: &dyn Source,
    principal: &Principal,
    clauses: &[Clause],
) -> Result<(Option<Visible>, u64), SourceError> {
    if principal.user().role != Role::Admin {
        return Ok((Visible::to(state, principal)?, 0));
    }
    let ordinary = principal.clone().without_privileges();
    let mut buckets = Vec::new();
    let mut left_out = 0;
    let hidden = path_grant::query::hidden(state, &principal.user().name)?;
    for rights in principal.searchable_buckets(state)? {
        let name = &rights.bucket().name;
        let named = Clause { excludes: false, wanted: Condition::Bucket(name.to_string()) };
        if home::is_private(state, name)?
            && !clauses.contains(&named)
            && let Some(given) = ordinary.rights(state, name)?
            && given.base_access().is_none()
        {
            left_out += 1;
            buckets.extend(Some(given.without_hidden(&hidden)).filter(Rights::is_searchable));
        } else {
            buckets.push(rights);
        }
    }
    let finds_all = left_out == 0 && principal.may_find_all(state)?;
    Ok(((!finds_all).then(|| Visible::of(buckets)), left_out))
}

fn document(
    results: ContentResults,
    friends: &[Friend],
    catalogs: &Catalogs,
    page: Page,
) -> api::SearchPage {
    let Searched { hits, total, is_lower_bound, clusters } = results.searched;
    let end = page.after + hits.len();
    let is_more = !hits.is_empty() && end < SEARCH_DEPTH_MAX && (end as u64) < total;
    let named = named(&clusters, hits.iter().map(|hit| hit.part).collect());
    let mut snippets = results.snippets.into_iter();
    let mut copies = results.copies.into_iter();
    let mut matches = results.matches.into_iter();
    let holder = |found: &FoundHit| {
        let part = clusters.get(found.part)?;
        let friend = friends.iter().find(|friend| friend.cluster == part.cluster);
        Some(api::Holder {
            cluster: part.name.clone(),
            cluster_id: part.cluster.to_string(),
            friend: friend.map(|friend| friend.name.to_string()),
            local: part.reach.is_none(),
            bucket: found.document.bucket.clone(),
            key: found.document.key.clone(),
        })
    };
    let hit = |found: FoundHit| {
        let holders = match copies.next() {
            Some(others) => [&found].into_iter().chain(&others).filter_map(holder).collect(),
            None => Vec::new(),
        };
        let FoundHit { document, score, part, marks } = found;
        let part = clusters.get(part);
        let ranked = matches.next();
        let cluster = part.and_then(|part| local_name(part, friends));
        let prefix = cluster.map(|name| format!("{name}:")).unwrap_or_default();
        api::Hit {
            path: format!("{prefix}{}/{}", document.bucket, document.key),
            folder: ranked.is_some() && document.size == 0 && document.key.ends_with('/'),
            matched: ranked.as_ref().map(|ranked| match_of(ranked.tier)),
            file_time: ranked.as_ref().and_then(|ranked| ranked.file_time).map(time_text),
            missing: ranked.map(|ranked| ranked.missing).unwrap_or_default(),
            cluster: part.map(|part| part.name.clone()).unwrap_or_default(),
            cluster_id: part.map(|part| part.cluster.to_string()).unwrap_or_default(),
            bucket: document.bucket,
            key: document.key,
            cid: document.cid,
            size: document.size,
            content_type: document.content_type,
            owner: document.owner,
            tags: document.tags,
            modified: time_text(WallTime::from_unix_millis(document.modified_ms)),
            score,
            age_ms: part.and_then(|part| part.age).map(millis),
            last_heard: part.and_then(|part| catalogs.heard_at(part.cluster)).map(time_text),
            marks,
            snippet: snippets.next().flatten().map(snippet_of),
            holders,
        }
    };
    api::SearchPage {
        total,
        total_is_lower_bound: is_lower_bound,
        next: is_more.then(|| end.to_string()),
        hits: hits.into_iter().map(hit).collect(),
        clusters: named.into_iter().map(|part| searched_of(part, friends)).collect(),
        clusters_total: clusters.len() as u64,
        contents: results.coverage.map(|coverage| api::ContentCoverage {
            pending: coverage.pending,
            indexed_buckets: coverage.indexed_buckets,
            unindexed_buckets: coverage.unindexed_buckets,
            building: coverage.building,
            unasked_clusters: coverage.unasked_clusters,
            skipped: coverage.skipped,
            truncated: coverage.truncated,
        }),
        ..api::SearchPage::default()
    }
}

const fn match_of(tier: Tier) -> api::Match {
    match tier {
        Tier::Name => api::Match::Name,
        Tier::Text => api::Match::Text,
        Tier::Forms => api::Match::Forms,
        Tier::Typo => api::Match::Typo,
        Tier::Partial => api::Match::Partial,
        Tier::Type => api::Match::Type,
    }
}

fn snippet_of(Snippet { text, marks, page }: Snippet) -> api::Snippet {
    let marks = marks.iter().map(|mark| api::SnippetMark { start: mark.start, end: mark.end });
    api::Snippet { text, marks: marks.collect(), page }
}

/// Selects the clusters to list in a response. This one and those that had hits or were queried
/// come first. The list is capped, because anyone can create thousands of clusters.
fn named(clusters: &[Part], with_hits: BTreeSet<usize>) -> Vec<&Part> {
    let is_informative = |at: usize, part: &Part| {
        part.reach.is_none()
            || with_hits.contains(&at)
            || matches!(part.asked, Some(QueryOutcome::Answered | QueryOutcome::Late))
    };
    let (informative, rest): (Vec<_>, Vec<_>) =
        clusters.iter().enumerate().partition(|(at, part)| is_informative(*at, part));
    let mut named: Vec<_> = informative.into_iter().chain(rest).take(SEARCH_CLUSTERS_MAX).collect();
    named.sort_unstable_by_key(|(at, _)| *at);
    named.into_iter().map(|(_, part)| part).collect()
}

fn searched_of(part: &Part, friends: &[Friend]) -> api::Searched {
    api::Searched {
        id: part.cluster.to_string(),
        name: part.name.clone(),
        local_name: local_name(part, friends),
        age_ms: part.age.map(millis),
        state: state_of(part),
    }
}

/// Returns the name by which requests address another cluster. It is never the one that the cluster
/// gave itself, because anyone can choose any.
fn local_name(part: &Part, friends: &[Friend]) -> Option<String> {
    let friend = friends.iter().find(|friend| friend.cluster == part.cluster);
    part.reach.map(|_| friend.map_or_else(|| part.cluster.to_string(), |it| it.name.to_string()))
}

/// Returns whether and how a cluster was searched.
pub(super) fn state_of(part: &Part) -> api::SearchState {
    match part.asked {
        Some(QueryOutcome::Answered) => return api::SearchState::Asked,
        Some(QueryOutcome::Late) => return api::SearchState::Unanswered,
        Some(QueryOutcome::PassedOver) => return api::SearchState::PassedOver,
        None => {}
    }
    match (part.reach, part.age) {
        (Some(Reachability::Banned), _) => api::SearchState::CutOff,
        (Some(Reachability::TooLarge), _) => api::SearchState::TooLarge,
        (Some(Reachability::Unreached), _) => api::SearchState::Unreachable,
        (_, None) => api::SearchState::Building,
        (_, Some(_)) => api::SearchState::Searched,
    }
}

pub(super) fn millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
