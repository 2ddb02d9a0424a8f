//! `shoal update`: replaces the content of an object.

use cli_base::failure::Failure;
use cli_base::output::Progress;
use cli_client::metadata::{UPDATE_ATTEMPTS_MAX, cid_of, read_for_update};
use cli_client::request::Preconditions;
use cli_transfer::upload::options::Labels;
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::Uploader;
use protocol_base::{Codec, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;

use crate::args::Update;
use crate::paths::{Resolver, Use};
use crate::render;
use crate::render::totals::Totals;

/// Replaces the content of an existing object. Keeps its labels, including concurrent changes.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Update, json: bool) -> Result<(), Failure> {
    let Update { path, name, if_match, force, storage } = args;
    let source = Source::open(path).await?;
    let (endpoints, name) = (paths.endpoints, &paths.file(name, Use::Edit).await?);
    let mut attempt = 1;
    loop {
        let (before, version) = read_for_update(endpoints, name, if_match.as_ref()).await?;
        if before.content_type == DIRECTORY_TYPE && cid_of(name, &before)?.codec() == Codec::DagPb {
            let detail =
                format!("cannot update {name}: it is a directory; use `shoal upload --tree`");
            return Err(Fault::new(Kind::Invalid, detail).into());
        }
        if !force {
            source.check_replaces(name, &before)?;
        }
        let conditions = Preconditions { if_match: Some(version), ..Preconditions::default() };
        let progress = &Progress::start(&source.name(), source.bytes());
        let uploader = Uploader { endpoints, storage: (*storage).into(), progress };
        let stored = uploader.put(&source, name, &Labels::of(before), &conditions).await;
        progress.finish();
        match stored {
            Ok((_, object)) => return render::object(object, Totals::of("Updated"), json),
            Err(fault) if fault.kind != Kind::Precondition => return Err(fault.into()),
            Err(_) if !source.is_rereadable() => {
                let detail = format!(
                    "cannot replace {name}: it was modified concurrently and the input cannot be read twice; nothing was replaced; run the command again"
                );
                return Err(Fault::new(Kind::Precondition, detail).into());
            }
            Err(_) if attempt < UPDATE_ATTEMPTS_MAX => attempt += 1,
            Err(fault) => return Err(fault.into()),
        }
    }
}
