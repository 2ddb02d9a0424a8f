//! `shoal mount`: shows a remote folder as a local one.

use cli_base::failure::Failure;
use cli_client::endpoint::Endpoints;

use crate::args::mount::MountArgs;

#[cfg(target_os = "linux")]
pub(crate) async fn run(endpoints: Endpoints, args: &MountArgs, json: bool) -> Result<(), Failure> {
    use crate::common::vacated::{FirstRead, report_from};
    use crate::paths::{Resolver, Use};

    let location = Box::pin(Resolver::new(&endpoints).lasting(&args.location, Use::List)).await?;
    let options = cli_mount::Options {
        location,
        directory: args.directory.clone(),
        is_read_only: args.read_only,
        discards_unsent: args.discard_unsent,
        keep: args.keep.clone(),
        cache_bytes: args.cache_size,
        cache_dir: args.cache_dir.clone(),
    };
    if args.list_unsent {
        return print_unsent(&cli_mount::list_unsent(&endpoints, &options)?, json);
    }
    let written = Vec::from_iter((!args.read_only).then(|| options.location.to_string()));
    // The mount owns its client, so the report needs a copy.
    let reporter = endpoints.with_learned(&[], endpoints.trust())?;
    let mount = Box::pin(cli_mount::run(endpoints, &options));
    Ok(report_from(FirstRead::DuringCommand, &reporter, &written, true, mount).await?)
}

#[cfg(target_os = "linux")]
fn print_unsent(files: &[cli_mount::UnsentFile], json: bool) -> Result<(), Failure> {
    use cli_base::output;

    if json {
        return output::json(&serde_json::json!({ "unsent": files }));
    }
    if files.is_empty() {
        output::warning("the mount has saved no unsent changes");
    }
    for file in files {
        output::line(&format!(
            "{} ({})",
            output::plain(&file.path),
            output::bytes_text(file.size)
        ))?;
        let reason = file.error.as_deref().unwrap_or("it is still open, or is waiting to be sent");
        output::line(&format!("  {}", output::plain(reason)))?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
pub(crate) async fn run(_: Endpoints, _: &MountArgs, _: bool) -> Result<(), Failure> {
    let detail = "`shoal mount` needs Linux; connect a WebDAV drive, or use `shoal folder add`";
    Err(protocol_base::Fault::new(protocol_base::Kind::Invalid, detail).into())
}
