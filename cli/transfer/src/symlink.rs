//! Stores a symlink as an object that contains its target, and confines the symlinks of other users.
//!
//! The owner of a version proves too little: whoever moves or restores a planted link becomes its owner. The object's
//! mark therefore has a signature of the target, under a key that only the user can get.

mod reach;

use std::path::Path;

use cli_client::changes::is_transient;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_object;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use protocol_api::{Object, User, UserKey};
use protocol_base::{Cid, Codec, Fault};
use serde::{Deserialize, Serialize};

pub use protocol_base::dag::symlink::{MARK_ENTRY, TARGET_BYTES_MAX};

pub use self::reach::reach;
use crate::remote::Folder;

/// The most links that Linux follows for one path.
const LINKS_MAX: usize = 40;

/// What the metadata of an object says about its target, so that a listing needs no content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Symlink {
    /// The writer's claim of how many folders the target climbs. [`refusal`] checks the real target.
    pub levels_up: u16,
    /// Whether this user has provably written it.
    pub is_own: bool,
}

/// Signs the symlinks that a user writes, and recognises them later.
#[derive(Debug)]
pub struct Signer {
    pub user: String,
    /// The first key signs. Without one, the user's links are confined like anyone else's.
    keys: Vec<String>,
}

/// Whether an object is marked as a symlink, and its content can be a target.
pub fn is_symlink(object: &Object) -> bool {
    object.metadata.contains_key(MARK_ENTRY) && (1..=TARGET_BYTES_MAX).contains(&object.size)
}

impl Signer {
    /// Fetches the user's key. `local_key` signs if the cluster has none.
    pub async fn fetch(endpoints: &Endpoints, local_key: Option<&str>) -> Result<Self, Fault> {
        let [user, key] =
            ["whoami", "whoami/key"].map(|path| ApiRequest::get(path, "identify the user"));
        let user = Box::pin(user.send::<User>(endpoints)).await?.name;
        let key = match Box::pin(key.send::<UserKey>(endpoints)).await {
            Err(fault) if is_transient(&fault) => return Err(fault),
            response => response.ok().map(|response| response.key),
        };
        Ok(Self { user, keys: key.into_iter().chain(local_key.map(str::to_owned)).collect() })
    }

    /// Returns the value of [`MARK_ENTRY`].
    pub fn mark(&self, target: &[u8]) -> String {
        unsigned_mark(target) + &self.sign(Cid::of(Codec::Raw, target))
    }

    /// Returns the mark for a copy that `writer` makes in any cluster, if this user wrote the original.
    pub fn mark_of_copy(
        &self,
        owner: &str,
        mark: &str,
        target: Cid,
        writer: &Self,
    ) -> Option<String> {
        let link = self.read(owner, mark, target).filter(|link| link.is_own)?;
        Some(format!("{}:{}", link.levels_up, writer.sign(target)))
    }

    pub fn symlink_of(&self, object: &Object, cid: Cid) -> Option<Symlink> {
        self.read(&object.owner, object.metadata.get(MARK_ENTRY)?, cid)
    }

    fn sign(&self, target: Cid) -> String {
        self.keys.first().map(|key| signature(key, target)).unwrap_or_default()
    }

    fn read(&self, owner: &str, mark: &str, target: Cid) -> Option<Symlink> {
        let (levels_up, signed) = mark.split_once(':')?;
        // Another user can copy a signed link to any name, but then owns that copy.
        let is_own =
            self.user == owner && self.keys.iter().any(|key| signature(key, target) == signed);
        Some(Symlink { levels_up: levels_up.parse().ok()?, is_own })
    }
}

/// Returns the mark of a symlink whose writer is unknown.
pub(crate) fn unsigned_mark(target: &[u8]) -> String {
    format!("{}:", levels_up(target))
}

/// The signed CID has a fixed length, so a prefixed hash cannot be extended.
fn signature(key: &str, target: Cid) -> String {
    Cid::of(Codec::Raw, format!("{key} symlink {target}").as_bytes()).to_string()
}

/// An absolute target counts as climbing out of every folder.
fn levels_up(target: &[u8]) -> u16 {
    if target.starts_with(b"/") {
        return u16::MAX;
    }
    let (mut up, mut down) = (0_u16, 0_usize);
    for name in target.split(|byte| *byte == b'/') {
        match name {
            b"" | b"." => {}
            b".." if down > 0 => down -= 1,
            b".." => up = up.saturating_add(1),
            _ => down += 1,
        }
    }
    up
}

/// A remote folder whose symlinks are about to be created in a local directory.
#[derive(Clone, Copy, Debug)]
pub struct Confinement<'a> {
    pub endpoints: &'a Endpoints,
    pub folder: &'a Folder,
    pub root: &'a Path,
    pub signer: &'a Signer,
}

impl Confinement<'_> {
    /// Says why the stored link at `path` must become a regular file, if it must. `listed_link` returns the content
    /// of the folder's other links, which may not have arrived yet.
    pub async fn refusal(
        self,
        path: &str,
        target: &[u8],
        listed_link: impl Fn(&str) -> Option<Cid>,
    ) -> Result<Option<&'static str>, Fault> {
        let Self { endpoints, folder, root, signer } = self;
        let cid = Cid::of(Codec::Raw, target);
        // The creator of a tree could read all of it, so its links may lead anywhere inside it.
        let mut readable = Some(String::new());
        if !folder.is_foreign() {
            let object = read_object(endpoints, &folder.listed_name(path), None).await?;
            if signer.symlink_of(&object, cid).is_some_and(|link| link.is_own) {
                return Ok(None);
            }
            readable = Box::pin(reach(endpoints, folder, &signer.user, path, cid)).await?;
        }
        let link_at = async |path: &str| {
            let Some(cid) = listed_link(path) else {
                return Ok(local_target(&root.join(path)).ok());
            };
            let name = folder.listed_name(path);
            let origin = folder
                .tree_entry(path)
                .map_or(Origin::Object(&name, None), |it| Origin::Inside(&it.inside));
            Ok(Some(endpoints.block(origin, cid).await?.to_vec()))
        };
        Box::pin(refusal(path, target, readable.as_deref(), link_at)).await
    }
}

/// Reads the target of a local symlink.
pub fn local_target(path: &Path) -> std::io::Result<Vec<u8>> {
    Ok(path.read_link()?.into_os_string().into_encoded_bytes())
}

/// Says why another user's link at `path` must not be followed, if it must not.
///
/// It resolves `target` as the kernel will, through any further links, whose targets `link_at` returns. The result
/// must lie in `reach`, which comes from [`reach()`].
pub async fn refusal<E>(
    path: &str,
    target: &[u8],
    reach: Option<&str>,
    link_at: impl AsyncFn(&str) -> Result<Option<Vec<u8>>, E>,
) -> Result<Option<&'static str>, E> {
    const LEAVES: &str = "it leads out of the folder";
    let parent_length = |path: &str| path.trim_end_matches('/').rfind('/').map_or(0, |at| at + 1);
    let (mut folder, mut remaining) = (path[..parent_length(path)].to_owned(), Vec::new());
    let mut target = target.to_vec();
    'links: for _ in 0..LINKS_MAX {
        let Ok(text) = str::from_utf8(&target) else { return Ok(Some(LEAVES)) };
        let names = text.split('/').filter(|name| !matches!(*name, "" | "."));
        // Another user could make `a` a link after this check, and `a/..` would then climb further.
        let climbs_late = names.clone().skip_while(|name| *name == "..").any(|name| name == "..");
        if text.starts_with('/') || text.contains('\0') || climbs_late {
            return Ok(Some(LEAVES));
        }
        remaining.extend(names.rev().map(str::to_owned));
        while let Some(name) = remaining.pop() {
            let path = format!("{folder}{name}");
            if name == ".." {
                if folder.is_empty() {
                    return Ok(Some(LEAVES));
                }
                folder.truncate(parent_length(&folder));
            } else if let Some(next) = link_at(&path).await? {
                target = next;
                continue 'links;
            } else {
                folder = path + "/";
            }
        }
        let is_in_reach = reach.is_some_and(|reach| folder.starts_with(reach));
        return Ok((!is_in_reach).then_some("its author may be unable to read its target"));
    }
    Ok(Some("it is part of a loop"))
}
