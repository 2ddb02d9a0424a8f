//! Completes the permission check of a write before the request takes a lock or learns what is at
//! its path, neither of which waits for a commit.

use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use protocol_api::dav::DavPath;
use protocol_metadata::metadata::policy::{Action, Operation};

use super::call::DavView;
use super::error::Result;
use super::tree::Tree;

impl DavView<'_> {
    /// Checks the policy's conditions that [`Tree::check_write`] skips, and the right to compare ETags.
    pub(super) fn check_write_conditions(&self, tree: &Tree<'_>, path: &DavPath) -> Result<()> {
        if tree.rights.settings().policy().is_none() {
            return Ok(());
        }
        let request = self.request;
        let put = Operation::on_object(Action::PutObject, path.key());
        if request.method == "COPY" || request.method == "MOVE" {
            // The members of a folder have their own tags, and each is checked at its commit.
            let source = self.tree(&request.path)?.object(&request.path)?;
            if let Some(file) = source.filter(|_| !path.is_folder()) {
                let name = request.path.object()?;
                let copy = put.with_request_tags(&file.tags).with_copy_source(Some(&name));
                tree.rights.check(&copy)?;
            }
            return Ok(());
        }
        let old = tree.entry(path.clone(), tree.object(path)?)?;
        tree.rights.check(&put.with_request_tags(&tree.kept_tags(&old)))?;
        let names_etag = [IF_MATCH, IF_NONE_MATCH]
            .iter()
            .any(|name| request.headers.get_all(name).iter().any(|value| value != "*"));
        if names_etag || request.if_header.tests_etag() {
            tree.rights.check_comparison(path.key(), old.object.as_ref().map(|it| &it.tags))?;
        }
        Ok(())
    }
}
