//! Resolves `/dav/Home/` and `/dav/Shared/`, whose contents depend on the user.
//!
//! An editor saves by writing temporary files next to its document, where the recipient of a single
//! file may not write. `Shared` therefore accepts such *drafts*, and keeps them in the user's home.

use protocol_api::dav::{DavPath, DavUrl};
use protocol_api::{HOME_FOLDER, SHARED_FOLDER};
use protocol_base::Kind;
use protocol_metadata::metadata::path_grant::{PathGrant, Received, query};
use protocol_metadata::metadata::{Access, NamedObject, files, home};
use unicode_normalization::UnicodeNormalization as _;

use super::call::DavView;
use super::error::{DavError, Result};
use super::tree::DavEntry;

/// The folder of a home that holds the drafts.
const DRAFTS_PREFIX: &str = ".shared-drafts/";

/// Returns whether a path is `Home`, `Shared` or a share, rather than something inside them.
pub(super) fn is_root(path: &DavPath) -> bool {
    matches!(path.alias(), Some((_, "")))
}

/// Returns whether a path is `Shared` itself, or the folder of drafts that is shown as part of it.
pub(super) fn is_shared_folder(path: &DavPath) -> bool {
    relative_to_shared_folder(path) == Some("")
}

pub(super) fn is_draft(path: &DavPath) -> bool {
    relative_to_shared_folder(path).is_some_and(|relative| !relative.is_empty())
}

fn relative_to_shared_folder(path: &DavPath) -> Option<&str> {
    let (alias, relative) = path.alias()?;
    (alias.strip_suffix('/') == Some(SHARED_FOLDER)).then_some(relative)
}

/// Refuses to remove a home or a share. A user who tidies `Shared` does not mean the owner's files.
pub(super) fn check_removable(path: &DavPath) -> Result<()> {
    if is_root(path) {
        let detail = format!("{path} cannot be deleted, renamed or replaced on a drive");
        return Err(DavError::new(Kind::Denied, detail));
    }
    Ok(())
}

fn as_shared_folder(path: DavPath) -> DavPath {
    path.shown_as(format!("{SHARED_FOLDER}/"))
}

/// Returns `None` if WebDAV cannot name the share's key.
fn path_of(name: &str, grant: &PathGrant) -> Option<DavPath> {
    let path = DavPath::new(grant.bucket.clone(), grant.key.as_str());
    let slash = if path.is_folder() { "/" } else { "" };
    path.has_url().then(|| path.shown_as(format!("{SHARED_FOLDER}/{name}{slash}")))
}

/// Returns whether an editor could use `name` while it saves one of the shared files.
fn is_draft_name(name: &str, shares: &[Received]) -> bool {
    let name: String = name.nfc().collect();
    shares.iter().any(|share| {
        share.grant.access >= Access::Write
            && !share.grant.is_folder()
            && files::is_scratch_for(&name, &share.name.nfc().collect::<String>())
    })
}

impl DavView<'_> {
    /// Returns the bucket and key that a URL names for this user.
    pub(super) fn resolve(&self, url: &DavUrl) -> Result<DavPath> {
        let missing = |detail: String| DavError::new(Kind::NotFound, detail);
        match url {
            DavUrl::Path(path) => Ok(path.clone()),
            DavUrl::Home(relative) => match self.home()? {
                Some(home) => Ok(home.join(relative)?),
                None => {
                    let user = &self.request.caller.user().name;
                    Err(missing(format!("user {user} has no home folder")))
                }
            },
            DavUrl::Shared(relative) => self
                .resolve_shared(relative)?
                .ok_or_else(|| missing(format!("{relative:.200} is not shared with you"))),
        }
    }

    /// Resolves a URL from a header to its stored spelling, or to `None` if it names nothing.
    pub(super) fn try_resolve(&self, url: &str) -> Result<Option<DavPath>> {
        let Ok(url) = DavUrl::parse(url) else { return Ok(None) };
        match self.resolve(&url) {
            Ok(path) => self.stored_path(&path).map(Some),
            Err(error @ DavError::Unreadable(_)) => Err(error),
            Err(_) => Ok(None),
        }
    }

    fn resolve_shared(&self, relative: &str) -> Result<Option<DavPath>> {
        if relative.is_empty() {
            return Ok(Some(as_shared_folder(DavPath::default())));
        }
        let (name, inside) = relative.split_once('/').unwrap_or((relative, ""));
        let mut found = query::received_named(self.state, &self.request.caller.principal, name)?;
        if found.is_none() {
            let mut shares = self.shares()?;
            let could_be_draft = is_draft_name(name, &shares);
            shares.retain(|share| share.name.nfc().eq(name.nfc()));
            if shares.is_empty() && could_be_draft {
                return Ok(self.drafts()?.map(|drafts| drafts.join(relative)).transpose()?);
            }
            // Among several equivalent names, only an exact one matches.
            found = shares.pop().filter(|_| shares.is_empty());
        }
        let root = found.and_then(|share| path_of(name, &share.grant));
        let root = root.filter(|root| root.is_folder() || name == relative);
        Ok(root.map(|root| root.join(inside)).transpose()?)
    }

    fn shares(&self) -> Result<Vec<Received>> {
        Ok(query::received(self.state, &self.request.caller.principal)?)
    }

    pub(super) fn home(&self) -> Result<Option<DavPath>> {
        let bucket = home::of(self.state, &self.request.caller.user().name)?;
        Ok(bucket.map(|bucket| DavPath::new(bucket, "").shown_as(format!("{HOME_FOLDER}/"))))
    }

    fn drafts(&self) -> Result<Option<DavPath>> {
        Ok(self.home()?.map(|home| as_shared_folder(home.with_key(DRAFTS_PREFIX))))
    }

    /// Returns the path of `Shared`, unless the user has received nothing.
    pub(super) fn shared_folder(&self) -> Result<Option<DavPath>> {
        Ok((!self.shares()?.is_empty()).then(|| as_shared_folder(DavPath::default())))
    }

    /// Returns the members of `Shared`, sorted by bucket: all shares, and one page of drafts.
    pub(super) fn shared_members(&self) -> Result<Vec<DavPath>> {
        let shares = self.shares()?;
        let hidden = query::hidden(self.state, &self.request.caller.user().name)?;
        let shown = shares.iter().filter(|share| !hidden.contains_key(&share.grant.origin()));
        let mut members: Vec<DavPath> =
            shown.filter_map(|share| path_of(&share.name, &share.grant)).collect();
        if let Some(drafts) = self.drafts()? {
            let page = self.tree(&drafts)?.page(&drafts, false, None)?;
            let keys = page.objects.into_iter().map(|found| String::from(found.name.key));
            let paths = keys.chain(page.prefixes).map(|key| drafts.with_key(key));
            members.extend(paths.filter(|path| {
                is_draft(path)
                    && path.has_url()
                    && is_draft_name(path.name(), &shares)
                    && shares.iter().all(|share| share.name != path.name())
            }));
        }
        members.sort_by(|one, other| one.bucket().cmp(&other.bucket()));
        Ok(members)
    }

    /// Returns whether a draft has the current content of a shared file. The editor that renamed the
    /// file to that draft takes the file's name to be free.
    pub(super) fn has_backup(&self, file: &DavEntry) -> Result<bool> {
        let Some((drafts, content)) = self.drafts()?.zip(file.content()) else { return Ok(false) };
        let is_backup = |draft: &NamedObject| {
            draft.object.content.as_ref().is_some_and(|it| it.root == content.root)
        };
        Ok(self.tree(&drafts)?.page(&drafts, true, None)?.objects.iter().any(is_backup))
    }
}
