//! `shoal completions`: prints a shell's script, and completes remote paths for it.

use clap::CommandFactory;
use clap_complete::Shell;
use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, RemotePath, SCHEME};
use cli_client::endpoint::Endpoints;
use cli_client::listing::list_request;
use cli_client::profile;
use cli_client::request::ApiRequest;
use cli_client::shared::{is_folder, received};
use protocol_api::{Buckets, Listing, SHARED_FOLDER};
use protocol_base::{Fault, Kind};

use crate::args::line::CommandLine;
use crate::args::{Cli, parse};
use crate::common::suggest;
use crate::paths::{Found, Place, Prefer, Resolver, Use};

/// If this is set, the arguments are an unfinished command line, and the client prints the completions of the last.
pub(crate) const VARIABLE: &str = "SHOAL_COMPLETE";
/// The shell waits for the completions, and takes no input meanwhile.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

pub(crate) fn script(shell: Shell) -> Result<(), Failure> {
    // Buffered because the generator panics on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "shoal", &mut script);
    let script = String::from_utf8_lossy(&script);
    output::text(&match shell {
        Shell::Bash => format!("{script}{}", include_str!("completions/paths.bash")),
        Shell::Fish => format!("{script}{}", include_str!("completions/paths.fish")),
        // Zsh calls the function `_shoal`, so the paths go at its start.
        Shell::Zsh => script.replacen("_shoal() {\n", include_str!("completions/paths.zsh"), 1),
        Shell::Elvish | Shell::PowerShell | _ => script.into_owned(),
    })
}

/// Fails only if the last word is not a remote path, so that the shell completes it in the usual way.
#[expect(clippy::disallowed_methods, reason = "the client waits in real time")]
pub(crate) async fn paths() -> Result<(), Failure> {
    let Some(word) = CommandLine::typed().last_path else {
        return Err(Failure::Status(Kind::Invalid.exit_status()));
    };
    let start = match word.rfind('/').or_else(|| word.find(':')) {
        Some(end) => &word[..=end],
        None => "",
    };
    let find = async {
        let words = [vec!["ls".to_owned()], suggest::connection_options()].concat();
        let endpoints = profile::endpoints(&parse::words(&words).ok()?.common.connection()).ok()?;
        Box::pin(names(&endpoints, start, &word[start.len()..])).await.ok()
    };
    let names = tokio::time::timeout(TIMEOUT, find).await.ok().flatten().unwrap_or_default();
    // A name with a control character cannot be typed back, and could disturb the terminal.
    let names = names.iter().filter(|name| output::plain(name) == **name);
    let mut completions = names
        .map(|name| format!("{start}{name}"))
        .filter(|it| it.starts_with(&word) && it != start);
    completions.try_for_each(|completion| output::whole_line(&completion))
}

/// Returns names in the folder `start`, including the first page of those that begin with `typed`.
async fn names(endpoints: &Endpoints, start: &str, typed: &str) -> Result<Vec<String>, Fault> {
    let paths = Resolver::new(endpoints);
    let Ok(path) = start.parse::<RemotePath>() else {
        let buckets: Buckets = ApiRequest::get("buckets", "list buckets").send(endpoints).await?;
        let buckets = buckets.buckets.into_iter().map(|it| it.name);
        let mut all =
            Vec::from_iter(buckets.chain([SHARED_FOLDER.to_owned()]).map(|name| name + "/"));
        let in_home = Box::pin(names(endpoints, "./", typed)).await.unwrap_or_default();
        // After the scheme, a name in lower case would mean a bucket.
        all.extend(
            in_home.into_iter().filter(|name| start != SCHEME || name.contains(char::is_uppercase)),
        );
        return Ok(all);
    };
    let place = paths.place(&path, Use::List).await?;
    if matches!(&place, Place::Shared(path) if path.name.is_empty()) {
        let shares = received(endpoints).await?.into_iter();
        return Ok(shares
            .map(|it| format!("{}{}", it.name, if is_folder(&it) { "/" } else { "" }))
            .collect());
    }
    let folder = match paths.find_at(&place, Prefer::Folder).await? {
        Found::Folder(folder) => folder,
        tree @ (Found::Object(..) | Found::Node(..)) => {
            let (node, block) = tree.open(endpoints).await?;
            return Ok(node.list(endpoints, block, false).await?.into_keys().collect());
        }
    };
    let BucketPrefix { bucket, prefix } = folder.location();
    let location = BucketPrefix { bucket: bucket.clone(), prefix: format!("{prefix}{typed}") };
    let page: Listing = list_request(&location, true).send(endpoints).await?;
    let keys = page.objects.into_iter().filter_map(|it| it.key).chain(page.prefixes);
    Ok(keys.filter_map(|key| Some(key.strip_prefix(prefix)?.to_owned())).collect())
}
