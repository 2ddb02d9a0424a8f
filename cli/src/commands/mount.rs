//! `shoal mount`: shows a remote folder as a local one.

use cli_base::failure::Failure;
use cli_client::endpoint::Endpoints;

use crate::args::mount::MountArgs;

#[cfg(target_os = "linux")]
pub(crate) async fn run(endpoints: Endpoints, args: &MountArgs) -> Result<(), Failure> {
    let options = cli_mount::Options {
        location: args.location.clone(),
        directory: args.directory.clone(),
        is_read_only: args.read_only,
        discards_unsent: args.discard_unsent,
        keep: args.keep.clone(),
        cache_bytes: args.cache_size,
        cache_dir: args.cache_dir.clone(),
    };
    Ok(cli_mount::run(endpoints, &options).await?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) async fn run(_: Endpoints, _: &MountArgs) -> Result<(), Failure> {
    let detail = "`shoal mount` needs Linux; connect a WebDAV drive, or use `shoal folder add`";
    Err(protocol_base::Fault::new(protocol_base::Kind::Invalid, detail).into())
}
