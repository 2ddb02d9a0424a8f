//! Finds the file, folder or tree that a path names, for the commands that read.

use std::sync::Arc;

use bytes::Bytes;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, RemotePath, parents, split_cluster};
use cli_client::catalog;
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request};
use cli_client::metadata::{cid_of, customer_key_fault, read_object};
use cli_client::origin::Inside;
use cli_client::request::ApiRequest;
use cli_transfer::remote::Folder;
use cli_transfer::tree::Node;
use protocol_api::{Listing, Object};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;

use super::{Place, Resolver, Use, invalid, is_folder, name_of};

/// Which one a path without a final slash means, if a file and a folder have its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prefer<'a> {
    File,
    /// This version of a file.
    Version(&'a str),
    Folder,
}

impl<'a> Prefer<'a> {
    pub(crate) fn file_at(version: Option<&'a str>) -> Self {
        version.map_or(Self::File, Self::Version)
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Found {
    /// A file or a whole tree, in this cluster or another.
    Object(Name, Box<Object>),
    /// A CID or an entry of a tree: its path, the way to it, and its block.
    Node(BucketPrefix, Node, Bytes),
    Folder(Folder),
}

impl Found {
    pub(crate) fn location(&self) -> BucketPrefix {
        match self {
            Self::Object(Name { bucket, key }, _) => {
                BucketPrefix { bucket: bucket.clone(), prefix: key.clone() }
            }
            Self::Node(location, ..) => location.clone(),
            Self::Folder(folder) => folder.location().clone(),
        }
    }

    pub(crate) fn object(&self) -> Option<&Object> {
        if let Self::Object(_, object) = self { Some(object) } else { None }
    }

    /// Whether it is a whole tree or one of its directories.
    pub(crate) fn is_tree(&self) -> bool {
        match self {
            Self::Object(_, object) => is_tree(object),
            Self::Node(_, node, block) => node.is_directory(block),
            Self::Folder(_) => false,
        }
    }

    /// Returns the root of a file or tree, and its block.
    pub(crate) async fn open(&self, endpoints: &Endpoints) -> Result<(Node, Bytes), Fault> {
        match self {
            Self::Object(name, object) if object.status.customer_key => {
                Err(customer_key_fault("download", name))
            }
            Self::Object(name, object) => {
                let node = node_of(name, object)?;
                node.block(endpoints).await.map(|block| (node, block))
            }
            Self::Node(_, node, block) => Ok((node.clone(), block.clone())),
            Self::Folder(folder) => Err(is_folder(folder.location())),
        }
    }

    /// Returns the folder, or a tree as one. Returns `None` for a file.
    pub(crate) async fn to_folder(&self, endpoints: &Endpoints) -> Result<Option<Folder>, Fault> {
        if let Self::Folder(folder) = self {
            return Ok(Some(folder.clone()));
        } else if !self.is_tree() {
            return Ok(None);
        }
        let (node, block) = self.open(endpoints).await?;
        Ok(Some(Folder::of_tree(
            self.location(),
            Box::pin(node.list(endpoints, block, true)).await?,
        )))
    }
}

fn is_tree(object: &Object) -> bool {
    object.content_type == DIRECTORY_TYPE && object.size > 0
}

fn node_of(name: &Name, object: &Object) -> Result<Node, Fault> {
    let inside =
        Inside { object: Some((name.clone(), object.version.clone())), ..Inside::default() };
    Ok(Node { cid: cid_of(name, object)?, inside: Arc::new(inside) })
}

/// Turns "not found" into `None`. A refusal does too, because a policy may allow only the file or only
/// the folder. It is kept in `refusal`, to be reported if nothing is found.
fn if_found<T>(result: Result<T, Fault>, refusal: &mut Option<Fault>) -> Result<Option<T>, Fault> {
    match result {
        Err(fault) if fault.kind == Kind::NotFound => Ok(None),
        Err(fault) if fault.kind == Kind::Denied => {
            refusal.get_or_insert(fault);
            Ok(None)
        }
        found => found.map(Some),
    }
}

impl Resolver<'_> {
    pub(crate) async fn find(&self, path: &RemotePath, prefer: Prefer<'_>) -> Result<Found, Fault> {
        let place = Box::pin(self.place(path, Use::Read)).await?;
        Box::pin(self.find_at(&place, prefer)).await
    }

    /// Like [`Self::find`], for a command that takes only a folder or a tree.
    pub(crate) async fn find_folder(&self, path: &RemotePath) -> Result<Folder, Fault> {
        let folder = self.find(path, Prefer::Folder).await?.to_folder(self.endpoints).await?;
        folder.ok_or_else(|| invalid(format!("{path} is a file; expected a folder")))
    }

    pub(crate) async fn find_at(&self, place: &Place, prefer: Prefer<'_>) -> Result<Found, Fault> {
        let location = match (place, prefer) {
            (Place::Published(_) | Place::Content(..), Prefer::Version(_)) => {
                return Err(invalid(
                    "only a file in this cluster has versions; remove --version".to_owned(),
                ));
            }
            (Place::Content(cid, inside), _) => {
                let location = BucketPrefix { bucket: cid.to_string(), prefix: inside.clone() };
                let (node, block) = Box::pin(self.content(*cid)).await?;
                return self.descend(location, node, block, inside).await;
            }
            (Place::Stored(location) | Place::Published(location), _) => location.clone(),
            (Place::Shared(path), _) => path.within(self.share(path).await?),
        };
        let mut refusal = None;
        let order = match prefer {
            Prefer::Version(version) => {
                let name = name_of(&location)?;
                let object = read_object(self.endpoints, &name, Some(version)).await?;
                return Ok(Found::Object(name, Box::new(object)));
            }
            Prefer::File => [Prefer::File, Prefer::Folder],
            Prefer::Folder => [Prefer::Folder, Prefer::File],
        };
        for wanted in order {
            if wanted == Prefer::Folder {
                if let Some(folder) =
                    if_found(self.folder(&location, prefer).await, &mut refusal)?.flatten()
                {
                    return Ok(Found::Folder(folder));
                }
            } else if !location.prefix.is_empty() {
                let name = name_of(&location)?;
                let object = if_found(self.object(&name).await, &mut refusal)?;
                // An S3 client can store content under a key that ends in a slash.
                if let Some(object) = object.filter(|it| !location.is_folder() || it.size > 0) {
                    return Ok(Found::Object(name, Box::new(object)));
                }
            }
        }
        for key in Vec::from_iter(parents(&location.prefix)).into_iter().rev() {
            let Ok(name) = Name::new(&location.bucket, key) else { continue };
            if let Some(tree) = if_found(self.object(&name).await, &mut None)?.filter(is_tree) {
                let inside = location.prefix[key.len()..].to_owned();
                let (node, block) =
                    Found::Object(name, Box::new(tree)).open(self.endpoints).await?;
                return self.descend(location, node, block, &inside).await;
            }
        }
        let detail = match split_cluster(&location.bucket) {
            Some((_, "")) => {
                format!("{location} is no cluster that this one knows; see `shoal friend ls`")
            }
            Some((cluster, _)) => format!(
                "{location} is not published; see `shoal ls {cluster}:`, or start with ./ for a name in your home"
            ),
            None => format!("{location} does not exist"),
        };
        self.expect(&location);
        Err(refusal.unwrap_or_else(|| Fault::new(Kind::NotFound, detail)))
    }

    async fn object(&self, name: &Name) -> Result<Object, Fault> {
        match split_cluster(&name.bucket) {
            Some(_) => Box::pin(catalog::read_object(self.endpoints, name)).await,
            None => Box::pin(read_object(self.endpoints, name, None)).await,
        }
    }

    async fn folder(
        &self,
        location: &BucketPrefix,
        prefer: Prefer<'_>,
    ) -> Result<Option<Folder>, Fault> {
        let mut folder = Folder::new(location.clone());
        let exists = if let Some((_, bucket)) = split_cluster(&location.bucket) {
            let page = catalog::probe(self.endpoints, folder.location()).await?;
            page.warning.iter().for_each(|warning| output::warning(warning));
            folder.is_partial = !page.complete;
            if folder.is_partial && page.listing.objects.is_empty() && prefer != Prefer::Folder {
                let detail = format!(
                    "cannot find {location}: its cluster's catalog has not arrived in full; try again later"
                );
                return Err(Fault::new(Kind::Unavailable, detail));
            }
            bucket.is_empty() || folder.is_partial || !page.listing.objects.is_empty()
        } else if folder.is_bucket() && prefer == Prefer::Folder {
            true
        } else {
            let mut pages =
                Pages::new(self.endpoints, list_request(folder.location(), false), Some(1), None);
            let mut exists = false;
            while !exists && let Some(page) = Box::pin(pages.next::<Listing>()).await? {
                exists = folder.is_bucket() || !page.objects.is_empty();
            }
            exists
        };
        Ok(exists.then_some(folder))
    }

    async fn descend(
        &self,
        location: BucketPrefix,
        node: Node,
        block: Bytes,
        inside: &str,
    ) -> Result<Found, Fault> {
        match Box::pin(node.descend(self.endpoints, block, inside)).await? {
            Some((node, block)) => Ok(Found::Node(location, node, block)),
            None => Err(Fault::new(Kind::NotFound, format!("{location} does not exist"))),
        }
    }

    /// Only an administrator reads any CID. Another user reads one of their files through its name.
    async fn content(&self, cid: Cid) -> Result<(Node, Bytes), Fault> {
        let node = Node { cid, inside: Arc::default() };
        let missing = match node.block(self.endpoints).await {
            Err(fault) if fault.kind == Kind::NotFound => fault,
            block => return Ok((node, block?)),
        };
        let user = self.user().await?;
        let request = ApiRequest::get("objects", "list your files").parameter("owner", &user.name);
        let (mut pages, wanted) =
            (Pages::new(self.endpoints, request, None, None), Some(cid.to_string()));
        while user.role != "admin"
            && let Some(page) = pages.next::<Listing>().await?
        {
            if let Some(object) = page.objects.into_iter().find(|it| it.cid == wanted) {
                let [bucket, key] =
                    [&object.bucket, &object.key].map(|it| it.clone().unwrap_or_default());
                let node = node_of(&Name { bucket, key }, &object)?;
                return node.block(self.endpoints).await.map(|block| (node, block));
            }
        }
        Err(missing)
    }
}
