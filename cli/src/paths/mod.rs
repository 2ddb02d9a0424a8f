//! Resolves every remote path that a command takes.
//!
//! `rules` decides where a path starts, `find` returns the file, folder or tree that a command reads
//! there, and `advice` says why there is none.

mod advice;
mod find;
pub(crate) mod presence;
mod rules;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use cli_base::output;
use cli_base::target::{BucketPrefix, Name, RemotePath, segment, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::home::{self, whoami};
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use cli_client::shared::{SharedPath, received};
use protocol_api::{Bucket, SHARED_FOLDER, SharedItem, User, Users};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::home::{NAME_PREFIX, preferred_name};
use tokio::sync::OnceCell;

pub(crate) use self::advice::{folder_fault, is_folder, not_pinned};
pub(crate) use self::find::{Found, Prefer};
use self::presence::Presence;
pub(crate) use self::rules::Use;
use self::rules::{Doubt, Facts, Start};
use crate::common::{suggest, trash};

/// How long a path that names its bucket waits for that bucket's details. A watch must start during an outage.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Where a path leads.
#[derive(Clone, Debug)]
pub(crate) enum Place {
    /// A bucket and key in this cluster.
    Stored(BucketPrefix),
    Shared(SharedPath),
    /// What another cluster publishes. The bucket is `NAME:BUCKET`.
    Published(BucketPrefix),
    /// A CID, and a path inside it.
    Content(Cid, String),
}

/// What a command can delete or publish.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    Stored(BucketPrefix),
    Pin(Cid),
}

/// Resolves the paths of one command, and asks the cluster about each first part only once.
#[derive(Debug)]
pub(crate) struct Resolver<'a> {
    pub(crate) endpoints: &'a Endpoints,
    /// Whether to leave a missing home uncreated.
    dry_run: bool,
    home: OnceCell<Option<String>>,
    user: OnceCell<User>,
    shares: OnceCell<Vec<SharedItem>>,
    buckets: RefCell<BTreeMap<String, Option<Bucket>>>,
    in_home: RefCell<BTreeMap<String, bool>>,
    /// The paths that had to exist, for [`Self::explain`].
    expected: RefCell<Vec<BucketPrefix>>,
}

fn invalid(detail: String) -> Fault {
    Fault::new(Kind::Invalid, detail)
}

/// Returns the object that a path names exactly.
pub(crate) fn name_of(location: &BucketPrefix) -> Result<Name, Fault> {
    Name::new(&location.bucket, &location.prefix).map_err(invalid)
}

impl<'a> Resolver<'a> {
    pub(crate) fn new(endpoints: &'a Endpoints) -> Self {
        Self {
            endpoints,
            dry_run: false,
            home: OnceCell::new(),
            user: OnceCell::new(),
            shares: OnceCell::new(),
            buckets: RefCell::default(),
            in_home: RefCell::default(),
            expected: RefCell::default(),
        }
    }

    pub(crate) fn for_run(endpoints: &'a Endpoints, dry_run: bool) -> Self {
        Self { dry_run, ..Self::new(endpoints) }
    }

    pub(crate) async fn place(&self, path: &RemotePath, purpose: Use) -> Result<Place, Fault> {
        let (first, rest) = path.split();
        let start = match rules::start(path, purpose, None) {
            Err(Doubt::NeedsFacts) => {
                rules::start(path, purpose, Some(Box::pin(self.facts(path, purpose)).await?))
            }
            start => start,
        };
        let location =
            BucketPrefix { bucket: first.to_owned(), prefix: rest.unwrap_or_default().to_owned() };
        let place = match start {
            Ok(Start::Bucket) if purpose.writes() => {
                Box::pin(self.check_destination(path)).await?;
                Place::Stored(location)
            }
            Ok(Start::Bucket) => Place::Stored(location),
            Ok(Start::Home) => {
                let prefix = if first == "." { location.prefix } else { path.text().to_owned() };
                if prefix.is_empty() && matches!(purpose, Use::Remove | Use::Share) {
                    return Err(invalid(format!(
                        "{path} is your whole home; if you mean that, write the name that `shoal home` prints"
                    )));
                }
                Place::Stored(BucketPrefix {
                    bucket: Box::pin(self.home_for(path, purpose)).await?,
                    prefix,
                })
            }
            Ok(Start::Shared) => {
                Place::Shared(SharedPath::of(&location).expect("it starts with Shared"))
            }
            Ok(Start::Cluster) => Place::Published(path.text().parse().map_err(invalid)?),
            Ok(Start::Content(cid)) => Place::Content(cid, location.prefix),
            Err(Doubt::Both) => {
                let (text, home) = (path.text(), self.home().await?.unwrap_or_default());
                return Err(invalid(format!(
                    "{first} is both a bucket and in your home; write shoal://{text} for the bucket, or {home}/{text}"
                )));
            }
            Err(Doubt::Neither | Doubt::NeedsFacts) => {
                return Err(Box::pin(self.nowhere(path, purpose)).await);
            }
        };
        Ok(place)
    }

    /// Resolves a path that a command changes or asks this cluster's metadata about.
    pub(crate) async fn stored(
        &self,
        path: &RemotePath,
        purpose: Use,
    ) -> Result<BucketPrefix, Fault> {
        match self.target(path, purpose).await? {
            Target::Stored(location) => Ok(location),
            Target::Pin(_) => Err(read_only(path)),
        }
    }

    /// Like [`Self::stored`], for a path that must name a file.
    pub(crate) async fn file(&self, path: &RemotePath, purpose: Use) -> Result<Name, Fault> {
        let location = self.stored(path, purpose).await?;
        if location.prefix.is_empty() {
            return Err(is_folder(&location));
        }
        self.expect(&location);
        name_of(&location)
    }

    /// Makes [`Self::explain`] look at this path if the command fails.
    pub(crate) fn expect(&self, location: &BucketPrefix) {
        self.expected.borrow_mut().push(location.clone());
    }

    /// Like [`Self::stored`], and also takes the CID of a pin.
    pub(crate) async fn target(&self, path: &RemotePath, purpose: Use) -> Result<Target, Fault> {
        let location = match Box::pin(self.place(path, purpose)).await? {
            Place::Stored(location) => location,
            Place::Shared(shared) => {
                let share = Box::pin(self.share(&shared)).await?;
                advice::check_owned(path, &shared, share, purpose)?;
                shared.within(share)
            }
            Place::Content(cid, inside) if inside.is_empty() => return Ok(Target::Pin(cid)),
            Place::Published(_) | Place::Content(..) => return Err(read_only(path)),
        };
        Ok(Target::Stored(location))
    }

    /// Resolves a folder that a sync or a mount stays bound to. A share keeps its name, because it can move.
    pub(crate) async fn lasting(
        &self,
        path: &RemotePath,
        purpose: Use,
    ) -> Result<BucketPrefix, Fault> {
        match Box::pin(self.place(path, purpose)).await? {
            Place::Stored(location) => Ok(location),
            Place::Shared(_) => path.text().parse().map_err(invalid),
            Place::Published(_) | Place::Content(..) => Err(read_only(path)),
        }
    }

    /// Resolves the destination of one file. It ends in a slash if the file goes into a folder.
    pub(crate) async fn destination(&self, path: &RemotePath) -> Result<BucketPrefix, Fault> {
        let location = self.stored(path, Use::WriteFile).await?;
        if location.is_folder() { Ok(location) } else { self.entering(location).await }
    }

    /// Like [`Self::with_slash_if_folder`], for a file's destination. The user may not know that it is a folder.
    pub(crate) async fn entering(&self, location: BucketPrefix) -> Result<BucketPrefix, Fault> {
        let location = self.with_slash_if_folder(location).await?;
        if location.is_folder()
            && let Some(bucket) = self.bucket(&location.bucket).await?
            && (bucket.public
                || bucket.public_folders.iter().any(|it| location.prefix.starts_with(it)))
        {
            output::warning(&format!(
                "{location} is a published folder, and so is what goes into it"
            ));
        }
        Ok(location)
    }

    /// Adds the slash if the path names a folder and no file.
    pub(crate) async fn with_slash_if_folder(
        &self,
        location: BucketPrefix,
    ) -> Result<BucketPrefix, Fault> {
        let is_folder = !location.is_folder()
            && Box::pin(presence::is_folder(self.endpoints, &location)).await?
            && !Box::pin(presence::is_file(self.endpoints, &location)).await?;
        Ok(if is_folder { location.to_folder() } else { location })
    }

    /// Resolves the deleted file, or else the folder, whose trash a command lists or empties.
    pub(crate) async fn in_trash(&self, path: &RemotePath) -> Result<BucketPrefix, Fault> {
        let location = self.stored(path, Use::List).await?;
        if location.prefix.is_empty() {
            return Ok(location);
        }
        match Box::pin(presence::of(self.endpoints, &location)).await? {
            Presence::File | Presence::DeletedFile => Ok(location),
            Presence::Folder | Presence::Both | Presence::DeletedFolder => Ok(location.to_folder()),
            Presence::Nothing => {
                // The user may only be forbidden to see it.
                let request =
                    trash::listing(&location).parameter("prefix", location.to_folder().prefix);
                request.parameter("limit", 1).execute(self.endpoints).await?;
                Err(Fault::new(
                    Kind::NotFound,
                    format!("{location} neither exists nor is in the trash"),
                ))
            }
        }
    }

    pub(crate) async fn share(&self, path: &SharedPath) -> Result<&SharedItem, Fault> {
        path.find(self.shares().await?)
    }

    /// Returns a bucket, unless it is missing or hidden from the user.
    pub(crate) async fn bucket(&self, name: &str) -> Result<Option<Bucket>, Fault> {
        self.read_bucket(name, |request| request).await
    }

    async fn read_bucket(
        &self,
        name: &str,
        adjust: fn(ApiRequest) -> ApiRequest,
    ) -> Result<Option<Bucket>, Fault> {
        if let Some(known) = self.buckets.borrow().get(name) {
            return Ok(known.clone());
        }
        let request = adjust(ApiRequest::get(
            format!("buckets/{}", segment(name)),
            format!("read bucket {name}"),
        ));
        let bucket = match Box::pin(request.send(self.endpoints)).await {
            Err(fault) if fault.kind == Kind::NotFound => None,
            bucket => Some(bucket?),
        };
        self.buckets.borrow_mut().insert(name.to_owned(), bucket.clone());
        Ok(bucket)
    }

    async fn shares(&self) -> Result<&[SharedItem], Fault> {
        Ok(self.shares.get_or_try_init(|| received(self.endpoints)).await?)
    }

    async fn user(&self) -> Result<&User, Fault> {
        self.user.get_or_try_init(|| whoami(self.endpoints)).await
    }

    async fn home(&self) -> Result<Option<String>, Fault> {
        let fetch = async || home::fetch(self.endpoints, false).await.map(|home| home.bucket);
        self.home.get_or_try_init(fetch).await.cloned()
    }

    async fn home_for(&self, path: &RemotePath, purpose: Use) -> Result<String, Fault> {
        match self.home().await? {
            Some(home) => Ok(home),
            None if !purpose.creates() => Err(self.nowhere(path, purpose).await),
            None if self.dry_run => Ok(preferred_name(&self.user().await?.name)),
            None => home::create(self.endpoints).await,
        }
    }

    async fn facts(&self, path: &RemotePath, purpose: Use) -> Result<Facts, Fault> {
        let (first, rest) = path.split();
        if first.parse::<Cid>().is_ok() {
            return Ok(Facts { is_bucket: self.bucket(first).await?.is_some(), is_in_home: false });
        }
        // A file is no rival of a bucket that the path continues into.
        let entry = format!("{first}{}", if rest.is_some() { "/" } else { "" });
        let entry = async || {
            Ok::<_, Fault>(
                self.home().await?.map(|bucket| BucketPrefix { bucket, prefix: entry.clone() }),
            )
        };
        let is_in_home = async {
            let Some(entry) = entry().await? else { return Ok(false) };
            if let Some(known) = self.in_home.borrow().get(&entry.prefix) {
                return Ok(*known);
            }
            let (is_file, is_folder) = tokio::try_join!(
                presence::is_file(self.endpoints, &entry),
                presence::is_folder(self.endpoints, &entry)
            )?;
            self.in_home.borrow_mut().insert(entry.prefix, is_file || is_folder);
            Ok(is_file || is_folder)
        };
        let (bucket, mut is_in_home) = tokio::try_join!(self.bucket(first), is_in_home)?;
        // What is in the trash can be restored by its name, but never makes a bucket ambiguous.
        if let Some(entry) =
            entry().await?.filter(|_| bucket.is_none() && !is_in_home && !purpose.creates())
        {
            is_in_home = presence::of(self.endpoints, &entry).await? != Presence::Nothing;
        }
        Ok(Facts { is_bucket: bucket.is_some(), is_in_home })
    }

    /// Refuses a misspelt home, and names the owner of someone else's bucket. Anyone can create a
    /// bucket with the name that the user was about to give theirs, and grant it to them.
    async fn check_destination(&self, path: &RemotePath) -> Result<(), Fault> {
        let name = path.split().0;
        let bucket = match path.has_scheme {
            true => {
                self.read_bucket(name, |it| it.timeout(OPTIONAL_TIMEOUT).no_unavailable_retries())
                    .await
            }
            false => self.bucket(name).await,
        };
        match bucket {
            Ok(Some(bucket)) => {
                if !bucket.home && self.user().await.is_ok_and(|user| user.name != bucket.owner) {
                    output::warning(&format!("the bucket {name} belongs to {}", bucket.owner));
                }
            }
            Ok(None) if name.starts_with(NAME_PREFIX) && !self.is_future_home(path).await? => {
                let own = self
                    .home()
                    .await?
                    .map(|home| format!("yours is {home}, which a path can leave out; "));
                let create = suggest::command(&["bucket", "create", name]);
                let detail = format!(
                    "there is no home {name}; {}for a new bucket, run `{create}`",
                    own.unwrap_or_default()
                );
                return Err(Fault::new(Kind::NotFound, detail));
            }
            // The new bucket would make every path into that folder ambiguous.
            Ok(None) if self.facts(path, Use::WriteFolder).await?.is_in_home => {
                let create = suggest::command(&["bucket", "create", name]);
                return Err(invalid(format!(
                    "{name} is in your home, so write shoal://./{}; for a bucket of that name, run `{create}`",
                    path.text()
                )));
            }
            Err(fault) if !path.has_scheme => return Err(fault),
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }

    /// Whether a write would create the writer's home or, with the scheme, that of a user whom an administrator restores.
    async fn is_future_home(&self, path: &RemotePath) -> Result<bool, Fault> {
        let is_theirs = |user: &User| preferred_name(&user.name) == path.split().0;
        let user = self.user().await?;
        if is_theirs(user) || !path.has_scheme || user.role != "admin" {
            return Ok(is_theirs(user));
        }
        let mut pages =
            Pages::new(self.endpoints, ApiRequest::get("users", "list users"), None, None);
        while let Some(page) = pages.next::<Users>().await? {
            if page.users.iter().any(|it| is_theirs(&it.user)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn nowhere(&self, path: &RemotePath, purpose: Use) -> Fault {
        let first = path.split().0;
        let problem = match first {
            "." => "your home has no files yet".to_owned(),
            _ => format!("{first} is neither in your home nor a bucket that you can use"),
        };
        let advice = match self.shared_as(first).await {
            true => format!("it is shared with you as {SHARED_FOLDER}/{first}"),
            false if purpose.creates() && path.split().1.is_none() => {
                let bucket = suggest::command(&["bucket", "create", first]);
                format!(
                    "for that name in your home, write ./{first}, and for a new bucket, run `{bucket}`"
                )
            }
            false if purpose.creates() => {
                let [folder, bucket] =
                    [&["mkdir", first][..], &["bucket", "create", first]].map(suggest::command);
                format!("for a new bucket, run `{bucket}`, and for a new folder, `{folder}`")
            }
            false => format!("`{}` lists what you can read", suggest::command(&["ls"])),
        };
        Fault::new(Kind::NotFound, format!("{problem}; {advice}"))
    }

    async fn shared_as(&self, name: &str) -> bool {
        self.shares().await.is_ok_and(|shares| shares.iter().any(|share| share.name == name))
    }
}

/// Whether the spelling of a path puts it in another cluster or in a tree, so that it cannot be meant as a local one.
pub(crate) fn is_foreign(path: &RemotePath) -> bool {
    matches!(
        rules::start(path, Use::Read, Some(Facts::default())),
        Ok(Start::Cluster | Start::Content(_))
    )
}

fn read_only(path: &RemotePath) -> Fault {
    let what = if split_cluster(path.split().0).is_some() {
        "is in another cluster"
    } else {
        "starts with a CID"
    };
    invalid(format!(
        "{path} {what}, so it can only be listed, read, compared and copied; a name in your home can start with ./"
    ))
}
