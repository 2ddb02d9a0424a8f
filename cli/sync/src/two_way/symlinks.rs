//! Stores symlinks in the remote folder, and confines those of other users as a mount does.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use bytes::Bytes;
use cli_base::platform::create_symlink;
use cli_base::platform::names::System;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use cli_plan::two_way::base::RemoteObject;
use cli_plan::two_way::ignore::is_ignore_file;
use cli_transfer::symlink::{Confinement, MARK_ENTRY, Signer, local_target};
use cli_transfer::upload::checked::with_digest;
use protocol_api::Object;
use protocol_base::{Cid, Codec, Fault};
use reqwest::Method;
use tokio::sync::OnceCell;

use super::bucket::{Bucket, attributes};
use super::directory::resolve;
use super::listing::SEAL_ENTRY;
use super::sides::{STAGING, Upload, changed};
use crate::remote::Side;

#[derive(Debug)]
pub(super) struct Symlinks {
    /// A secret of this folder. It signs if the cluster has no key for the user.
    local_key: String,
    signer: OnceCell<Signer>,
    /// Whether the file system can store symlinks.
    are_possible: std::cell::OnceCell<bool>,
}

impl Symlinks {
    pub(super) fn new(local_key: String) -> Self {
        Self { local_key, signer: OnceCell::new(), are_possible: Default::default() }
    }
}

/// Says why a symlink at this path never syncs as one, if it does not.
pub(super) fn unsupported(path: &str) -> Option<&'static str> {
    // An edit of its target would change the rules, and upload ignored files without consent.
    let of_rules = is_ignore_file(path).then_some("an ignore file cannot sync as a symlink");
    (System::CURRENT == System::Windows).then_some("symlinks do not sync on Windows").or(of_rules)
}

fn can_create(root: &Path) -> bool {
    let probe = root.join(STAGING).join("symlink");
    let created = create_symlink(b".", &probe).and_then(|()| fs::remove_file(&probe));
    !created
        .is_err_and(|it| matches!(it.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported))
}

impl Bucket<'_> {
    async fn signer(&self) -> Result<&Signer, Fault> {
        let Symlinks { local_key, signer, .. } = &self.symlinks;
        signer.get_or_try_init(|| Signer::fetch(self.side.endpoints, Some(local_key))).await
    }

    pub(super) async fn target_of(&self, path: &str, link: &RemoteObject) -> Result<Bytes, Fault> {
        let (name, version) = (self.side.folder.listed_name(path), link.version.to_string());
        self.side.endpoints.block(Origin::Object(&name, Some(&version)), link.cid).await
    }

    /// See [`super::sides::RemoteSide::symlink_refusal`].
    pub(super) async fn judge_symlink(
        &self,
        path: &str,
        link: &RemoteObject,
    ) -> Result<Option<String>, Fault> {
        if let Some(reason) = unsupported(path) {
            return Ok(Some(reason.to_owned()));
        }
        if !self.symlinks.are_possible.get_or_init(|| can_create(&self.root)) {
            return Ok(Some("this file system has no symlinks".to_owned()));
        }
        let Side { endpoints, folder } = self.side;
        let confinement =
            Confinement { endpoints, folder, root: &self.root, signer: self.signer().await? };
        let listed = |path: &str| {
            self.listing.objects().get(path).filter(|it| it.is_symlink()).map(|it| it.cid)
        };
        let refusal = confinement.refusal(path, &self.target_of(path, link).await?, listed).await?;
        Ok(refusal.map(|reason| format!("you are not known to be its author, and {reason}")))
    }

    /// Stores the link with its mark, and with the seal that it needs inside a repository.
    pub(super) async fn upload_symlink(&self, upload: Upload<'_>) -> Result<(Cid, u64), Fault> {
        let Upload { path, cid, local, seal, replaces, origin, .. } = upload;
        let target = local_target(&resolve(&self.root, path)?).ok();
        let target =
            target.filter(|it| Cid::of(Codec::Raw, it) == cid).ok_or_else(|| changed(path))?;
        let mut metadata = attributes(None, false, local.modified).with_mode(None).to_metadata();
        metadata.insert(MARK_ENTRY.to_owned(), self.signer().await?.mark(&target));
        metadata.extend(seal.map(|seal| (SEAL_ENTRY.to_owned(), format!("{seal:x}"))));
        let name = self.side.folder.name(path)?;
        let mut request =
            ApiRequest::write(Method::PUT, name.path("objects"), format!("upload {name}"))
                .conditions(&self.conditions(path, replaces.map(|it| it.version), origin).await?)
                .header("content-length", target.len().to_string())
                .bytes(target.into());
        for (entry, value) in metadata {
            request = request.parameter("metadata", format!("{entry}={value}"));
        }
        let stored: Object = with_digest(request, *cid.digest()).send(self.side.endpoints).await?;
        self.progress.add(local.size);
        Ok((cid, stored.version.and_then(|it| it.parse().ok()).unwrap_or_default()))
    }
}
