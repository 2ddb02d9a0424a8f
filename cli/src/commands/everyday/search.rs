//! `shoal search`: searches names, tags and contents, and prints the hits and any gaps in them.

use cli_base::failure::Failure;
use cli_base::human::{self, count};
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Buckets, ContentCoverage, Match, SearchPage, SearchState, Searched};
use protocol_base::limits::{SEARCH_DEPTH_MAX, SEARCH_HITS_MAX};
use protocol_base::{Fault, Kind};
use protocol_federation::catalog::refresh_period;

use crate::args::Search;
use crate::paths::{Place, Prefer, Resolver, Use};
use crate::render::highlight::Highlighter;
use crate::render::hits;

/// A cached catalog is reported as old once it has missed this many refresh periods.
const STALE_REFRESH_PERIODS: u32 = 2;

/// The most clusters in one state that get their own warning.
const WARNINGS_PER_STATE_MAX: usize = 3;

/// Runs the search on the first peer that responds.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Search, json: bool) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let mut all = SearchPage::default();
    let mut after = args.after.clone();
    let contents = (args.contents || args.names_only).then_some(args.contents);
    // Scripts expect every word to match, and every copy as a hit of its own.
    let is_for_person = !json && output::is_terminal();
    let is_best = args.best.unwrap_or(is_for_person);
    let folds = args.fold.unwrap_or(is_for_person && args.folder.is_none());
    let query = query(args, is_best)?;
    let folder = match &args.folder {
        Some(path) => {
            let place = Place::Stored(paths.stored(path, Use::List).await?);
            Some(Box::pin(paths.find_at(&place, Prefer::Folder)).await?.location().to_string())
        }
        None => None,
    };
    loop {
        let left = args.limit.saturating_sub(all.hits.len() as u64).min(SEARCH_HITS_MAX as u64);
        // Errors leave out the query, which can be long.
        let request = ApiRequest::get("search", "search")
            .parameter("q", &query)
            .parameter("limit", left)
            .parameter_if("mode", is_best.then_some("best"))
            .parameter_if("homes", args.all_homes.then_some("all"))
            .parameter_if("contents", contents)
            .parameter_if("ask_strangers", args.ask_strangers.then_some(true))
            .parameter_if("fold", folds.then_some(true))
            .parameter_if("cluster", args.cluster.as_ref())
            .parameter_if("in", folder.as_ref())
            .parameter_if("after", after.as_ref());
        let request = if args.local { request.flag("local") } else { request };
        let mut page: SearchPage = request.send(endpoints).await?;
        use_local_names(&mut page);
        after = page.next.clone();
        let took_ms = all.took_ms + page.took_ms;
        let mut hits = std::mem::take(&mut all.hits);
        hits.extend(page.hits);
        all = SearchPage { hits, took_ms, ..page };
        if after.is_none() || all.hits.len() as u64 >= args.limit {
            break;
        }
    }
    if json {
        return output::json(&all);
    }
    if is_for_person {
        hits::show(&all, Highlighter::for_stdout(args.no_color.as_deref()))?;
    } else {
        // Scripts expect one line per hit.
        hits::print(&all, args.contents)?;
    }
    let lacks_match = all.hits.iter().all(|hit| hit.matched == Some(Match::Partial));
    if lacks_match && !all.hits.is_empty() {
        output::warning("these results have only some of the words");
    }
    let mut coverage = all.contents.unwrap_or_default();
    let mut unindexed = "BUCKET".to_owned();
    if is_for_person && lacks_match && coverage.unindexed_buckets > 0 {
        match Box::pin(unindexed_bucket(endpoints)).await {
            Some(bucket) => unindexed = bucket,
            None => coverage.unindexed_buckets = 0,
        }
    }
    let mut hints = content_warnings(coverage, args, lacks_match, &unindexed);
    if lacks_match && all.other_homes > 0 {
        hints.push("other people's homes were not searched; --all-homes includes them".to_owned());
    }
    let partly_indexed = (coverage.truncated > 0).then(|| {
        format!("the text of {} is only partly indexed", count(coverage.truncated, "file"))
    });
    if all.hits.is_empty() {
        if args.best.is_none() && !is_for_person {
            hints.push("add --best to include word forms, extensions and partial matches".into());
        }
        // Only the first hint is shown, because a list of them would bury the answer.
        let hint = std::mem::take(&mut hints).into_iter().next().or_else(|| index_lag(&all));
        let parts = [Some("no results".to_owned()), partly_indexed, hint];
        output::warning(&Vec::from_iter(parts.into_iter().flatten()).join("; "));
    } else {
        hints.extend(partly_indexed);
    }
    warnings(&all).iter().chain(&hints).for_each(|warning| output::warning(warning));
    Ok(())
}

/// Replaces the names that other clusters gave themselves with those that commands accept.
fn use_local_names(page: &mut SearchPage) {
    for part in &mut page.clusters {
        let Some(name) = &part.local_name else { continue };
        part.name.clone_from(name);
        for hit in &mut page.hits {
            let holders = hit.holders.iter_mut().map(|it| (&it.cluster_id, &mut it.cluster));
            let places = holders.chain([(&hit.cluster_id, &mut hit.cluster)]);
            places.filter(|(id, _)| **id == part.id).for_each(|(_, own)| own.clone_from(name));
        }
    }
}

/// Returns a bucket whose contents the user could have indexed.
async fn unindexed_bucket(endpoints: &Endpoints) -> Option<String> {
    let page: Buckets = ApiRequest::get("buckets", "list buckets").send(endpoints).await.ok()?;
    let mut buckets = page.buckets.into_iter();
    Some(buckets.find(|it| !it.index_contents && it.objects > 0 && it.access == "manage")?.name)
}

/// Joins the words and `--tag` options into one query.
fn query(args: &Search, is_best: bool) -> Result<String, Fault> {
    // The argument parser puts a space before a leading dash.
    let unescaped = |word: &String| {
        word.strip_prefix(" -").map_or_else(|| word.clone(), |rest| format!("-{rest}"))
    };
    let mut words: Vec<String> = args.query.iter().map(unescaped).collect();
    for tag in &args.tags {
        let text = format!("{}={}", tag.name, tag.value);
        if text.contains('"') {
            let detail =
                format!("--tag {text}: cannot search for a tag that contains double quotes");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        words.push(format!("tag:\"{text}\""));
    }
    if is_best {
        // The filters go first, where a stray quote in pasted text cannot turn them into a phrase.
        words.rotate_right(args.tags.len());
    }
    Ok(words.join(" "))
}

/// Returns warnings about contents that were not searched. A search with a full match reports only
/// the gaps that are temporary.
fn content_warnings(
    coverage: ContentCoverage,
    args: &Search,
    lacks_match: bool,
    unindexed: &str,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if coverage.pending > 0 {
        warnings.push(format!(
            "the contents of {} are not indexed yet; `shoal cluster status` shows the progress",
            count(coverage.pending, "file")
        ));
    } else if coverage.building && coverage.indexed_buckets > 0 {
        warnings.push("contents are still being indexed; try again later".to_owned());
    }
    if lacks_match && coverage.unindexed_buckets > 0 {
        warnings.push(format!(
            "the contents of {} are not indexed; run `shoal bucket set {unindexed} --index-contents true`",
            count(coverage.unindexed_buckets, "bucket")
        ));
    }
    if lacks_match && coverage.skipped > 0 {
        warnings.push(format!(
            "no text could be read from {}; see `shoal unreadable`",
            count(coverage.skipped, "file")
        ));
    }
    if coverage.unasked_clusters > 0 && (lacks_match || args.contents) {
        let clusters = count(coverage.unasked_clusters, "other cluster");
        let remedy = if args.contents {
            "; `shoal catalog clusters` shows which are reachable"
        } else {
            "; add --contents to send the query there"
        };
        warnings.push(format!("the contents of {clusters} were not searched{remedy}"));
    }
    warnings
}

/// Returns warnings about further results, and about clusters whose results are missing or old.
fn warnings(found: &SearchPage) -> Vec<String> {
    let mut warnings: Vec<String> = found.notice.iter().cloned().collect();
    let shown = found.hits.len();
    let showing = format!("showing {shown} of {}", hits::total(found));
    if let Some(next) = &found.next {
        warnings.push(format!("{showing}; continue with --after {next}"));
    } else if found.total > SEARCH_DEPTH_MAX as u64 {
        warnings
            .push(format!("{showing}; the list ends at {SEARCH_DEPTH_MAX}, so narrow the query"));
    }
    let (before, stale_ms) = (warnings.len(), stale_ms(found));
    let messages = found.clusters.iter().filter_map(|part| {
        let mut warning = cluster_warning(part, shown, stale_ms)?;
        let hit = found.hits.iter().find(|hit| hit.cluster_id == part.id);
        if let Some(at) = hit.and_then(|hit| hit.last_heard.as_deref())
            && part.state == SearchState::Unreachable
        {
            warning = format!("{warning}, and it was last heard from {}", human::time(at));
        }
        Some((part.state, warning))
    });
    let mut states: Vec<SearchState> = Vec::new();
    for (state, cluster_warning) in messages {
        if states.iter().filter(|other| **other == state).count() < WARNINGS_PER_STATE_MAX {
            warnings.push(cluster_warning);
        }
        states.push(state);
    }
    let named = found.clusters.len() as u64;
    let omitted = states.len() - (warnings.len() - before);
    if omitted > 0 || found.clusters_total > named {
        let others = omitted as u64 + found.clusters_total.saturating_sub(named);
        warnings
            .push(format!("{others} more clusters are not shown; see `shoal catalog clusters`"));
    }
    warnings
}

/// Returns the age from which a catalog is reported as old. Refreshes are rarer with more clusters.
fn stale_ms(found: &SearchPage) -> u64 {
    let clusters = usize::try_from(found.clusters_total).unwrap_or(usize::MAX);
    u64::try_from((refresh_period(clusters) * STALE_REFRESH_PERIODS).as_millis())
        .unwrap_or(u64::MAX)
}

/// Returns the warning for one cluster, if any. `shown` is the number of hits.
fn cluster_warning(part: &Searched, shown: usize, stale_ms: u64) -> Option<String> {
    let Searched { name, age_ms, state, .. } = part;
    let seconds = age_ms.map(|age| age / 1000);
    Some(match (state, seconds) {
        (SearchState::Building, _) => {
            format!("the index of {name} is not up to date yet; results may be incomplete")
        }
        (SearchState::Unreachable, Some(seconds)) => {
            format!("{name} is unreachable; its cached catalog is {seconds} s old")
        }
        (SearchState::Unreachable, None) => {
            format!("{name} is unreachable and its catalog is not cached in full")
        }
        (SearchState::TooLarge, _) => {
            format!(
                "the catalog of {name} is too large to cache and was not searched; --ask-strangers sends it the query"
            )
        }
        (SearchState::Unanswered, _) => {
            format!("{name} timed out; its results are missing")
        }
        (SearchState::PassedOver, _) if shown > 0 => {
            format!("{name} was skipped because other clusters are likely to match better")
        }
        (SearchState::CutOff, _) => {
            format!("{name} sent invalid catalog data and is temporarily blocked")
        }
        (SearchState::Searched, Some(seconds)) if seconds >= stale_ms / 1000 => {
            format!("the catalog of {name} is {seconds} s old")
        }
        (SearchState::Searched | SearchState::Asked | SearchState::PassedOver, _) => return None,
    })
}

/// Returns a hint if recent writes may not be indexed yet.
fn index_lag(found: &SearchPage) -> Option<String> {
    let searched = found.clusters.iter().filter(|part| part.state == SearchState::Searched);
    // Older catalogs get their own warning.
    let ages =
        searched.filter_map(|part| part.age_ms).filter(|age| (1..stale_ms(found)).contains(age));
    let seconds = ages.max()?.div_ceil(1000);
    Some(format!("objects written in the last {seconds} s may not be indexed yet"))
}

#[cfg(test)]
mod tests {
    use protocol_api::{Hit, Mark, Marked, SearchPage, SearchState, Searched};

    use super::{index_lag, query, warnings};
    use crate::args::Search;
    use crate::render::highlight::Highlighter;
    use crate::render::hits::{row, terminal_row};

    fn args(words: &[&str], tags: &[&str]) -> Search {
        Search {
            folder: None,
            query: words.iter().map(|word| (*word).to_owned()).collect(),
            best: None,
            all_homes: false,
            ask_strangers: false,
            cluster: None,
            local: false,
            contents: false,
            names_only: false,
            fold: None,
            tags: tags.iter().map(|tag| tag.parse().expect("a tag")).collect(),
            limit: 20,
            after: None,
            no_color: None,
        }
    }

    #[test]
    fn joins_words_and_tags_into_one_query() {
        let joined =
            query(&args(&["oslo", "2024*"], &["place=New York"]), false).expect("a valid query");
        assert_eq!(joined, "oslo 2024* tag:\"place=New York\"");
        assert!(query(&args(&[], &["a=\"b"]), false).is_err());
        assert_eq!(query(&args(&["5\""], &["a=b"]), true).expect("any text"), "tag:\"a=b\" 5\"");
    }

    #[test]
    fn formats_hits_and_warns_about_missing_results() {
        let hit = Hit {
            path: "photos/oslo.jpg".to_owned(),
            cluster: "home".to_owned(),
            cluster_id: "00".to_owned(),
            bucket: "photos".to_owned(),
            key: "oslo.jpg".to_owned(),
            cid: "bafy".to_owned(),
            size: 2048,
            content_type: "image/jpeg".to_owned(),
            owner: "ann".to_owned(),
            tags: [("place".to_owned(), "Oslo".to_owned())].into(),
            modified: "2024-01-01T00:00:00Z".to_owned(),
            score: 1.0,
            snippet: None,
            holders: Vec::new(),
            matched: None,
            missing: Vec::new(),
            folder: false,
            file_time: None,
            age_ms: Some(0),
            last_heard: None,
            marks: vec![
                Mark { part: Marked::Key, tag: None, start: 0, end: 4 },
                Mark { part: Marked::TagValue, tag: Some("place".to_owned()), start: 0, end: 4 },
            ],
        };
        let (name, details) = terminal_row(&hit, Highlighter::ON);
        let marked = name + &details;
        let count = |text: &str| marked.matches(text).count();
        assert_eq!(
            (count("\x1b[4moslo\x1b[0m.jpg"), count("=\x1b[1m\x1b[4mOslo")),
            (1, 1),
            "{marked}"
        );
        let shown = row(&hit);
        assert!(shown.ends_with("home        photos/oslo.jpg  bafy  place=Oslo"), "{shown}");
        let of = |age_ms, state| Searched {
            id: String::new(),
            name: "home".to_owned(),
            local_name: None,
            age_ms,
            state,
        };
        let found = SearchPage {
            hits: vec![hit],
            clusters: vec![
                of(Some(70_000), SearchState::Searched),
                of(None, SearchState::Building),
                of(Some(5_000), SearchState::Unreachable),
            ],
            clusters_total: 3,
            total: 2,
            next: Some("1".to_owned()),
            took_ms: 1,
            ..SearchPage::default()
        };
        let messages = warnings(&found).join("; ");
        for part in [
            "1 of 2",
            "--after 1",
            "home is 70 s old",
            "not up to date",
            "is unreachable; its cached catalog is 5 s",
        ] {
            assert!(messages.contains(part), "{messages}");
        }
        // Anyone can create many clusters and give them any name.
        let clusters = vec![of(None, SearchState::Unreachable); 5];
        let many = SearchPage { clusters, clusters_total: 90, ..found.clone() };
        let messages = warnings(&many);
        assert_eq!(
            messages.iter().filter(|messages| messages.contains("is unreachable")).count(),
            3
        );
        assert!(
            messages.last().is_some_and(|last| last.starts_with("87 more clusters")),
            "{messages:?}"
        );
        let path = "ann:photos/oslo.jpg".to_owned();
        let remote = Hit { path, ..found.hits[0].clone() };
        assert!(row(&remote).contains("  ann:photos/oslo.jpg  "));
        assert_eq!(terminal_row(&remote, Highlighter::OFF).0, remote.path);
        let clusters = vec![
            of(Some(0), SearchState::Searched),
            of(Some(1_001), SearchState::Searched),
            of(Some(9_000), SearchState::Asked),
        ];
        let hint = index_lag(&SearchPage { clusters, ..SearchPage::default() });
        assert_eq!(hint.unwrap(), "objects written in the last 2 s may not be indexed yet");
    }
}
