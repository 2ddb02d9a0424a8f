//! Says when a removal or a move has ended the publication of a folder.

use std::collections::BTreeSet;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use protocol_api::doctor::text::shell_word;

/// Runs a command that takes away `paths`, and names the folders that are then no longer published.
/// A bucket that cannot be read does not stop the command.
pub(super) async fn report(
    endpoints: &Endpoints,
    paths: &[String],
    is_recursive: bool,
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let buckets = paths.iter().filter_map(|path| {
        let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
        (is_recursive || key.contains('/')).then_some(bucket)
    });
    let mut published = Vec::new();
    for bucket in buckets.collect::<BTreeSet<_>>() {
        let folders = read_bucket(endpoints, bucket).await.map(|it| it.public_folders);
        published.extend(folders.ok().filter(|it| !it.is_empty()).map(|it| (bucket, it)));
    }
    let result = command.await;
    for (bucket, before) in published {
        let Ok(after) = read_bucket(endpoints, bucket).await else { continue };
        for prefix in before.iter().filter(|it| !after.public_folders.contains(it)) {
            let folder = format!("{bucket}/{prefix}");
            output::warning(&format!(
                "{folder} is gone, so it is no longer published and friends' copies of it stop \
                 updating; to publish later files there, run `shoal publish --folder {}`",
                shell_word(&folder)
            ));
        }
    }
    result
}
