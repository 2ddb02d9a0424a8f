//! `shoal car export` and `shoal car import`: exchange content with IPFS tools as CAR files.

use std::path::Path;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::RemotePath;
use cli_client::endpoint::Endpoints;
use cli_transfer::download::car_export::CarExport;
use cli_transfer::download::target::{FileTarget, is_stdout};
use cli_transfer::upload::car_import;
use protocol_base::cid::VersionedCid;
use protocol_base::dag::Content;
use protocol_base::{Fault, Kind};
use serde_json::json;

use crate::args::CarCommand;
use crate::paths::{Prefer, Resolver};
use crate::render::ObjectRow;

pub(crate) async fn run(
    paths: &Resolver<'_>,
    command: &CarCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        CarCommand::Export { target, output, version, force } => {
            export(paths, (target, version.as_deref()), output, *force, json).await
        }
        CarCommand::Import { path } => import(paths.endpoints, path, json).await,
    }
}

async fn export(
    paths: &Resolver<'_>,
    (text, version): (&RemotePath, Option<&str>),
    path: &Path,
    force: bool,
    json: bool,
) -> Result<(), Failure> {
    let invalid =
        |reason: &str| Fault::new(Kind::Invalid, format!("cannot export {text}: {reason}"));
    let file = if !is_stdout(path) {
        Some(FileTarget::at(path, true, force)?)
    } else if json {
        return Err(invalid("--json needs an output file; name one with -o").into());
    } else if output::is_terminal() {
        return Err(invalid("a CAR is binary; redirect the output or name a file with -o").into());
    } else {
        None
    };
    let endpoints = paths.endpoints;
    let (node, _) = paths.find(text, Prefer::file_at(version)).await?.open(endpoints).await?;
    let root: VersionedCid = text.text().parse().unwrap_or(node.cid.into());
    let export = CarExport { endpoints, origin: node.origin(), root };
    let Some(file) = file else { return export.write_to_stdout().await };
    let bytes = export.save(path, file, force).await?;
    let (cid, path) = (root.to_string(), path.display().to_string());
    if json {
        return output::json(&json!({ "cid": cid, "path": path, "bytes_written": bytes }));
    }
    let line = match output::shows_ids() {
        true => format!("{cid}  {path}"),
        false => format!("Exported {text} to {path} ({})", output::bytes_text(bytes)),
    };
    output::line(&output::plain(&line))
}

/// Prints every root that was pinned, even if a later one fails.
async fn import(endpoints: &Endpoints, path: &Path, json: bool) -> Result<(), Failure> {
    let mut pinned = Vec::new();
    let imported = car_import::run(endpoints, path, &mut pinned).await;
    let rows = pinned.iter().map(|root| {
        let (kind, size) = match root.content {
            Content::File { size } => ("file", size),
            Content::Directory => ("directory", root.dag_bytes),
        };
        ObjectRow {
            cid: Some(root.cid.to_string()),
            path: Some(path.display().to_string()),
            dag_bytes: Some(root.dag_bytes),
            ..ObjectRow::new(root.cid.cid(), kind, size)
        }
    });
    let printed = if json && !pinned.is_empty() {
        output::json(&rows.collect::<Vec<_>>())
    } else {
        let path = output::plain(&path.display().to_string());
        pinned.iter().try_for_each(|root| output::line(&format!("{}  {path}", root.cid)))
    };
    imported.map_err(Failure::from).and(printed)
}
