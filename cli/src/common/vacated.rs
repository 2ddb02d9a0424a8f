//! Says when a command has ended the publication of a folder or bucket as a side effect.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cli_base::output;
use cli_base::target::{BucketPrefix, segment};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::Bucket;
use protocol_base::Kind;
use tokio::time::{sleep, timeout};

use super::suggest;

/// How often a running command checks. It does so rarely while nothing is published.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const UNPUBLISHED_CHECK_INTERVAL: Duration = Duration::from_mins(5);
/// A watch must be able to start and stop during an outage.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a command that may remove files at or below `paths`, and names the publications that end
/// meanwhile. A bucket that cannot be read does not stop the command.
pub(crate) async fn report<T>(
    endpoints: &Endpoints,
    paths: &[String],
    is_recursive: bool,
    command: impl Future<Output = T>,
) -> T {
    report_from(FirstRead::BeforeCommand, endpoints, paths, is_recursive, command).await
}

/// Like [`report`], for `mv`. A notice about a moved folder suggests publishing its new name.
pub(crate) async fn report_move<T>(
    endpoints: &Endpoints,
    [from, to]: [&BucketPrefix; 2],
    is_recursive: bool,
    command: impl Future<Output = T>,
) -> T {
    let paths = [from.to_string()];
    let mut publications = Publications::of(endpoints, &paths, is_recursive);
    publications.moved = is_recursive.then(|| [from, to].map(|it| it.to_folder().to_string()));
    publications.watch(FirstRead::BeforeCommand, command).await
}

/// When the publications are first read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FirstRead {
    BeforeCommand,
    /// For a command that must start at once during an outage.
    DuringCommand,
}

/// Like [`report`], with a choice of whether the command waits for the first read.
pub(crate) async fn report_from<T>(
    first_read: FirstRead,
    endpoints: &Endpoints,
    paths: &[String],
    is_recursive: bool,
    command: impl Future<Output = T>,
) -> T {
    Publications::of(endpoints, paths, is_recursive).watch(first_read, command).await
}

struct Publications<'a> {
    endpoints: &'a Endpoints,
    paths: &'a [String],
    /// The published prefixes that overlap `paths`, by bucket. The empty one is the whole bucket.
    prefixes: BTreeMap<&'a str, BTreeSet<String>>,
    /// The old and the new name of a folder that the command moves.
    moved: Option<[String; 2]>,
}

impl<'a> Publications<'a> {
    fn of(endpoints: &'a Endpoints, paths: &'a [String], is_recursive: bool) -> Self {
        let buckets = paths.iter().filter_map(|path| {
            let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
            (is_recursive || key.contains('/')).then_some((bucket, BTreeSet::new()))
        });
        Self { endpoints, paths, prefixes: buckets.collect(), moved: None }
    }

    async fn watch<T>(mut self, first_read: FirstRead, command: impl Future<Output = T>) -> T {
        if first_read == FirstRead::BeforeCommand {
            Box::pin(self.check()).await;
        }
        let result = tokio::select! {
            result = command => result,
            never = Box::pin(self.keep_checking(first_read)) => match never {},
        };
        self.prefixes.retain(|_, prefixes| !prefixes.is_empty());
        Box::pin(self.check()).await;
        result
    }

    async fn keep_checking(&mut self, first_read: FirstRead) -> std::convert::Infallible {
        if first_read == FirstRead::DuringCommand {
            self.check().await;
        }
        loop {
            let is_empty = self.prefixes.values().all(BTreeSet::is_empty);
            sleep(if is_empty { UNPUBLISHED_CHECK_INTERVAL } else { CHECK_INTERVAL }).await;
            self.check().await;
        }
    }

    async fn check(&mut self) {
        for (bucket, before) in &mut self.prefixes {
            let Some(mut now) = published_prefixes(self.endpoints, bucket).await else { continue };
            now.retain(|prefix| {
                let folder = format!("{bucket}/{prefix}");
                self.paths.iter().any(|path| path.starts_with(&folder) || folder.starts_with(path))
            });
            for prefix in before.iter().filter(|it| !now.iter().any(|kept| it.starts_with(kept))) {
                let (flag, name) = match prefix.as_str() {
                    "" => ("--bucket", (*bucket).to_owned()),
                    _ => ("--folder", format!("{bucket}/{prefix}")),
                };
                let new_name = self.moved.as_ref().and_then(|[from, to]| {
                    name.strip_prefix(from.as_str()).map(|below| format!("{to}{below}"))
                });
                // Files that moved to the top of a bucket have no folder of their own to publish.
                let (what, target) = match new_name.filter(|it| it.matches('/').count() > 1) {
                    Some(new_name) => ("it under its new name", new_name),
                    None => ("later files there", name.clone()),
                };
                output::warning(&format!(
                    "{name} is no longer published, so friends' copies of it stop updating; to \
                     publish {what}, run `{}`",
                    suggest::command(&["publish", flag, &target])
                ));
            }
            *before = now;
        }
    }
}

/// Returns `None` if the bucket cannot be read.
async fn published_prefixes(endpoints: &Endpoints, bucket: &str) -> Option<BTreeSet<String>> {
    let path = format!("buckets/{}", segment(bucket));
    let request = ApiRequest::get(path, format!("read bucket {bucket}")).no_unavailable_retries();
    match timeout(READ_TIMEOUT, request.send::<Bucket>(endpoints)).await.ok()? {
        Ok(it) => Some(it.public_folders.into_iter().chain(it.public.then(String::new)).collect()),
        Err(fault) => (fault.kind == Kind::NotFound).then(BTreeSet::new),
    }
}
