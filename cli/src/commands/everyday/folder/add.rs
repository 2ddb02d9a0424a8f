//! `shoal folder add`: checks a new folder, registers it and installs the service.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::SCHEME;
use cli_client::profile::{self, ConnectionOptions, Profiles};
use cli_transfer::remote::Folder;
use protocol_base::{Fault, Kind};

use super::runner_status::RunnerStatus;
use super::{HOW_TO_RUN, print_result, service};
use crate::args::Common;
use crate::args::folder::AddFolder;
use crate::common::folders::files;
use crate::common::folders::registry::{RegisteredFolder, Registry};
use crate::paths::{Resolver, Use};

pub(super) async fn run(options: &Common, args: &AddFolder) -> Result<(), Failure> {
    let profile = saved_profile(options)?;
    let endpoints = profile::endpoints(&ConnectionOptions::of_profile(&profile))?;
    let remote =
        Box::pin(Resolver::new(&endpoints).lasting(&args.remote, Use::WriteFolder)).await?;
    let folder = RegisteredFolder {
        directory: files::resolve(&args.directory)?,
        remote: format!("{SCHEME}{}", Folder::new(remote)),
        profile,
        paused: false,
        exclude: args.exclude.clone(),
        limit_upload: args.limit_upload,
        limit_download: args.limit_download,
        max_delete: args.max_delete,
    };
    // Every local check comes before `prepare`, which creates the directory and the bucket.
    let mut trial = Registry::load()?;
    // Repeating the command installs the service again.
    if !trial.folders.contains(&folder) {
        trial.add(folder.clone())?;
        trial.encode()?;
        trial.check_nesting(&folder.directory, &folder.remote)?;
        check_directory(&folder)?;
        folder.with_sync(async |sync| Box::pin(sync.prepare()).await).await??;
        Registry::update(|registry| registry.add(folder.clone()))?;
    }

    let is_installed = !args.no_service && service::install().inspect_err(output::fault).is_ok();
    let next_step = if is_installed || RunnerStatus::read().is_some() {
        "it syncs in the background, and `shoal folder ls` shows its progress"
    } else {
        HOW_TO_RUN
    };
    let message = format!("added {} as {}; {next_step}", folder.directory.display(), folder.remote);
    print_result(&folder.directory, &message, options.json)
}

/// Returns the name of the selected profile. The runner has no other source of credentials.
fn saved_profile(options: &Common) -> Result<String, Fault> {
    let name = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    let profiles = Profiles::load()?;
    if profiles.by_name.is_empty() {
        let detail = "a folder needs a saved login; first run `shoal login URL --user NAME`";
        return Err(Fault::new(Kind::Invalid, detail));
    }
    profiles.require(name)?;
    if !options.endpoints.is_empty() || options.token.is_some() || options.ca_cert.is_some() {
        let detail = "a folder cannot use --endpoint, --token, --ca-cert or their environment \
                      variables; save them with `shoal login`, and pass only --profile NAME";
        return Err(Fault::new(Kind::Invalid, detail));
    }
    Ok(name.to_owned())
}

/// Refuses a file, and a directory whose sync would include this computer's tokens and registry.
fn check_directory(folder: &RegisteredFolder) -> Result<(), Fault> {
    let shown = folder.directory.display();
    if folder.directory.metadata().is_ok_and(|found| !found.is_dir()) {
        return Err(Fault::new(Kind::Invalid, format!("{shown} is not a directory")));
    }
    let config = files::resolve(&files::config_path("")?)?;
    let Ok(relative) = config.strip_prefix(&folder.directory) else { return Ok(()) };
    let patterns = folder.patterns()?;
    let mut paths = relative.ancestors().filter(|path| !path.as_os_str().is_empty());
    if paths.any(|path| patterns.iter().any(|pattern| pattern.matches(path, true))) {
        return Ok(());
    }
    let detail = format!(
        "{shown} contains this computer's tokens; choose another directory, or add --exclude /{}",
        relative.to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/")
    );
    Err(Fault::new(Kind::Invalid, detail))
}
