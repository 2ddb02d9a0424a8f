//! Checks the table's last columns, for which the keys of all requests are inside a shared folder.

use super::check_columns;
use super::table::{self, ACTORS, FIRST_SHARE_COLUMN};
use super::world::{CONTENT_MARKER, World};
use crate::api::daemon::{Expect, User};
use crate::api::file_grants::share;

pub(super) const FOLDER: &str = "in/";

/// Moves the keys that a template spells out into [`FOLDER`]. Fixtures are created there.
pub(super) fn in_folder(template: &str) -> String {
    template
        .replace("{bucket}/{new}", "{bucket}/in/{new}")
        .replace("\"{new}/", "\"in/{new}/")
        .replace("}/seed", "}/in/seed")
        .replace("prefix=se", "prefix=in%2Fse")
}

/// Creates the shared folders of a new bucket.
pub(super) async fn share_folders(owner: &User<'_>, bucket: &str, seed: &str) {
    let put = owner.request(&format!("PUT objects/{bucket}/{FOLDER}{seed}"));
    put.body(format!("{CONTENT_MARKER} {bucket}")).expect(201).await;
    owner.daemon.put(&format!("{bucket}/i/"), "").await;
    share(owner, &format!("{bucket}/{FOLDER}"), "viewer", "read").await;
    share(owner, &format!("{bucket}/{FOLDER}"), "editor", "write").await;
    share(owner, &format!("{bucket}/i/"), "beside", "write").await;
}

async fn check(mode: &'static str) {
    let mut rows = table::rows();
    rows.retain(|row| row.modes.contains(&mode));
    let mut world = World::start(Some(mode)).await;
    world.folder = FOLDER;
    let differences = check_columns(&mut world, &rows, FIRST_SHARE_COLUMN..ACTORS.len()).await;
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[tokio::test]
#[ignore = "long"]
async fn native_buckets() {
    check("native").await;
}

#[tokio::test]
#[ignore = "long"]
async fn locked_buckets() {
    check("locked").await;
}
