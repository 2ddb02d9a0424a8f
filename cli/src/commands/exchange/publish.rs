//! `shoal publish` and `shoal unpublish`: control what non-members can find and read.
//!
//! The target is a file, a whole folder or bucket, its present files, or a pin. A pin appears in no catalog,
//! so its readers need the CID. Unpublishing also removes S3 `public-read` ACLs.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, segment};
use cli_client::discovery::link_base;
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request, public_versions};
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{
    Audience, Bucket, Clusters, Listing, Object, ObjectOp, SetContent, Versions, whole_home_refusal,
};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;
use reqwest::{Method, Url};
use serde::Serialize;

use crate::args::parse::usage_fault;
use crate::args::{Publish, PublishTargets};
use crate::common::{audience, friends, shares, suggest};
use crate::paths::{Resolver, Target, Use, name_of, not_pinned};
use crate::render::totals::Totals;

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

const NO_OBJECTS: &str = "no objects match this prefix";

/// Changes every target, and stops at the first failure. Prints everything that was changed.
/// Without `publishing`, it withdraws the targets.
pub(crate) async fn run(
    paths: &Resolver<'_>,
    args: &PublishTargets,
    publishing: Option<&Publish>,
    json: bool,
) -> Result<(), Failure> {
    let (endpoints, report) = (paths.endpoints, &Report::new(false));
    let targets = &Box::pin(resolve(paths, args, publishing.is_some())).await?;
    let stored =
        |target: &Target| if let Target::Stored(it) = target { Some(it.clone()) } else { None };
    let places = &Vec::from_iter(targets.iter().filter_map(stored));
    let (rows, public_by_policy) = (json.then(Vec::new), BTreeMap::new());
    let (is_public, whole_home) =
        (publishing.is_some(), publishing.is_some_and(|it| it.whole_home));
    let audience = match publishing {
        Some(publish) => {
            audience::settle(endpoints, publish.audience, check_targets(endpoints, places, args))
                .await?
        }
        None => None,
    };
    let is_for_friends = audience == Some(Audience::Friends);
    let base = if is_public && !is_for_friends { Some(link_base(endpoints).await) } else { None };
    let totals = (args.recursive && !json && !output::shows_ids())
        .then(|| Totals::of(if is_public { "Published" } else { "Unpublished" }));
    let mut command = PublishCommand {
        endpoints,
        base,
        is_public,
        whole_home,
        report,
        rows,
        totals,
        public_by_policy,
    };
    let result = Box::pin(command.change(paths, targets, args)).await;
    if command.totals.take().is_some() && result.is_ok() && command.base.is_some() {
        let with_links = suggest::edited(|words| words.push("--ids".to_owned()));
        with_links.iter().for_each(|it| command.note(&format!("`{it}` lists their links")));
    }
    let folder = places.iter().find(|it| it.is_folder());
    if result.is_ok() && is_public && (folder.is_some() || is_for_friends) {
        command.note(&Box::pin(readers(endpoints)).await);
        if let Some(folder) = folder {
            command.note(&Box::pin(how_to_follow(endpoints, folder, is_for_friends)).await);
        }
    }
    result.unwrap_or_else(|fault| report.fail(fault));
    if let Some(base) = command.base.as_ref().filter(|_| !json && report.status().is_ok()) {
        output::warning(&cli_base::reach::note(base));
    }
    for (bucket, (key, count)) in &command.public_by_policy {
        let others = if *count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        report.warn(&format!(
            "the bucket's policy still lets anyone download {bucket}/{key}{others} over S3; see `shoal bucket policy show {bucket}`"
        ));
    }
    report.status().and(command.rows.map_or(Ok(()), |rows| output::json(&rows)))
}

/// Resolves every path first, so that a mistake changes nothing.
async fn resolve(
    paths: &Resolver<'_>,
    args: &PublishTargets,
    is_public: bool,
) -> Result<Vec<Target>, Fault> {
    let mut targets = Vec::new();
    for path in &args.names {
        let invalid = |reason: &str| {
            Err(usage_fault(&format!("cannot {} {path}: {reason}", verb(is_public))))
        };
        targets.push(
            match paths.target(path, if is_public { Use::Share } else { Use::Change }).await? {
                Target::Pin(_) if args.bucket || args.folder || args.recursive => {
                    return invalid("a CID is one object");
                }
                Target::Stored(it) if args.bucket && !it.prefix.is_empty() => {
                    return invalid("it is not a whole bucket; use --folder");
                }
                Target::Stored(it) if args.folder && it.prefix.is_empty() => {
                    return invalid("use --bucket for a whole bucket");
                }
                Target::Stored(it) if args.folder => Target::Stored(it.to_folder()),
                Target::Stored(it) if !args.recursive => {
                    Target::Stored(paths.with_slash_if_folder(it).await?)
                }
                target @ (Target::Stored(_) | Target::Pin(_)) => target,
            },
        );
    }
    Ok(targets)
}

/// Fails if a bucket is missing, or if a path that needs files has none.
async fn check_targets(
    endpoints: &Endpoints,
    places: &[BucketPrefix],
    args: &PublishTargets,
) -> Result<(), Fault> {
    for place in places {
        let first: Listing =
            list_request(place, false).parameter("limit", 1).send(endpoints).await?;
        if first.objects.is_empty() && !args.bucket && !args.folder {
            return Err(Fault::new(
                Kind::NotFound,
                format!("cannot publish {place}: {NO_OBJECTS}"),
            ));
        }
    }
    Ok(())
}

/// Says who can read what was just published.
async fn readers(endpoints: &Endpoints) -> String {
    match friends::fetch(endpoints).await {
        Ok(list) if list.audience == Audience::Friends => {
            let names: Vec<_> = list.friends.into_iter().map(|friend| friend.name).collect();
            let names = if names.is_empty() { "none yet".to_owned() } else { names.join(", ") };
            format!(
                "your friends ({names}) can find and read this, as can those that you add later"
            )
        }
        Ok(_) => "anyone who can reach this cluster can find and read this".to_owned(),
        Err(fault) => fault.detail,
    }
}

/// Says under which name other clusters find a published folder.
async fn how_to_follow(
    endpoints: &Endpoints,
    folder: &BucketPrefix,
    is_for_friends: bool,
) -> String {
    if is_for_friends {
        return format!("they can follow it as NAME:{folder}, where NAME is their name for you");
    }
    let request = ApiRequest::get("catalog/clusters", "read this cluster's ID");
    match request.send::<Clusters>(endpoints).await {
        Ok(Clusters { own, .. }) => format!("other clusters can follow it as {}:{folder}", own.id),
        Err(fault) => fault.detail,
    }
}

struct PublishCommand<'a> {
    endpoints: &'a Endpoints,
    /// The base of public links. There are none after unpublishing, or if the audience is friends.
    base: Option<Url>,
    is_public: bool,
    whole_home: bool,
    report: &'a Report,
    /// The results, with `--json`.
    rows: Option<Vec<Row>>,
    /// Takes the place of the lines, with `--recursive` on a terminal.
    totals: Option<Totals>,
    /// For each bucket, the first unpublished key that its policy leaves public, and their number.
    public_by_policy: BTreeMap<String, (String, u64)>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    subject: Subject,
    /// The link that works without a token. For a folder or bucket, it lists the files.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Subject {
    Object(Box<Object>),
    /// `public` says whether the folder is published. The other fields describe its bucket.
    Folder {
        #[serde(flatten)]
        bucket: Box<Bucket>,
        #[serde(skip_serializing_if = "String::is_empty")]
        prefix: String,
    },
}

impl PublishCommand<'_> {
    async fn change(
        &mut self,
        paths: &Resolver<'_>,
        targets: &[Target],
        args: &PublishTargets,
    ) -> Result<(), Fault> {
        if self.is_public && args.recursive && !self.whole_home {
            for target in targets {
                if let Target::Stored(BucketPrefix { bucket, prefix }) = target
                    && prefix.is_empty()
                    && read_bucket(self.endpoints, bucket).await?.home
                {
                    return Err(Fault::new(Kind::Invalid, whole_home_refusal("publish", bucket)));
                }
            }
        }
        for target in targets {
            match target {
                Target::Stored(place) if args.recursive || place.is_folder() => {
                    match (self.is_public, args.recursive) {
                        (true, true) => self.present_files(place).await?,
                        (true, false) => self.whole_folder(place).await?,
                        (false, _) => self.withdraw_all(place, args).await?,
                    }
                }
                Target::Stored(place) => {
                    match set_object(self.endpoints, &name_of(place)?, self.is_public).await {
                        Ok(info) => self.add_single(info),
                        Err(fault) => return Err(paths.explain_at(place, fault, None).await),
                    }
                }
                Target::Pin(cid) => {
                    let info = set_pin(self.endpoints, *cid, self.is_public).await;
                    self.add_single(info.map_err(not_pinned)?);
                }
            }
        }
        Ok(())
    }

    /// Publishes a folder or bucket as a whole, including the files that are added later.
    async fn whole_folder(&mut self, folder: &BucketPrefix) -> Result<(), Fault> {
        let BucketPrefix { bucket, prefix } = folder;
        let request = publication_request(Method::PUT, bucket, format!("publish {folder}"));
        let request = match prefix.is_empty() {
            true => request.parameter_if("whole_home", self.whole_home.then_some(true)),
            false => request.parameter("prefix", prefix),
        };
        let info: Bucket = request.send(self.endpoints).await?;
        if info.website {
            self.report.warn(&format!(
                "bucket {bucket} is a website, whose visitors can read these files"
            ));
        }
        let is_scanning = info.scanning;
        let parts = [bucket.as_str()].into_iter().chain(prefix.split('/'));
        let url =
            self.link(&parts.fold("public".to_owned(), |url, it| format!("{url}/{}", segment(it))));
        self.add_folder(folder, info, url);
        self.name_stopped_drop_boxes(bucket, prefix).await;
        if is_scanning {
            self.note("the files are joining the catalog in the background; see `shoal bucket ls`");
        }
        let first = list_request(folder, false).parameter("limit", 1);
        if !prefix.is_empty()
            && first.send::<Listing>(self.endpoints).await.is_ok_and(|page| page.objects.is_empty())
        {
            self.report.warn(&format!("{folder} has no files; check its spelling"));
        }
        Ok(())
    }

    /// The cluster stops them in any case, so a failure to list them is no error.
    async fn name_stopped_drop_boxes(&self, bucket: &str, prefix: &str) {
        let whole = BucketPrefix { bucket: bucket.to_owned(), prefix: String::new() };
        for link in shares::links(self.endpoints, Some(&whole)).await.unwrap_or_default() {
            if link.upload.is_some() && link.state == "blocked" && link.key.starts_with(prefix) {
                self.report.warn(&format!(
                    "the drop box {bucket}/{} accepts nothing while it is in a published folder",
                    link.key
                ));
            }
        }
    }

    /// Withdraws all that is public below a path, however it was published.
    async fn withdraw_all(
        &mut self,
        place: &BucketPrefix,
        args: &PublishTargets,
    ) -> Result<(), Fault> {
        let had_record = self.withdraw_records(place, args.bucket).await?;
        // Changing an object renumbers it, so only --recursive touches the private ones.
        if self.objects(place, args.recursive).await? == 0 && !had_record {
            let reason = if args.recursive { NO_OBJECTS } else { "nothing there is published" };
            return Err(Fault::new(Kind::NotFound, format!("cannot unpublish {place}: {reason}")));
        }
        Ok(())
    }

    /// Ends the publication of the whole folders, or the bucket, at `place`. Returns whether it
    /// sent a request, which only the bucket's owner may.
    async fn withdraw_records(
        &mut self,
        place: &BucketPrefix,
        always: bool,
    ) -> Result<bool, Fault> {
        let folder = Folder::new(place.clone());
        let BucketPrefix { bucket, prefix } = folder.location();
        let before = read_bucket(self.endpoints, bucket).await?;
        let overlaps = |it: &String| it.starts_with(prefix) || prefix.starts_with(it);
        let has_acl = folder.is_bucket() && before.public_read;
        if before.public_read && !has_acl {
            self.report.warn(&format!(
                "anyone can still list bucket {bucket} over S3; stop that with `shoal unpublish --bucket {bucket}`"
            ));
        }
        if !(always || before.public || has_acl || before.public_folders.iter().any(overlaps)) {
            return Ok(false);
        }
        let operation = format!("unpublish {}", subject(folder.location()));
        let request = publication_request(Method::DELETE, bucket, operation);
        let request = request.parameter_if("prefix", (!folder.is_bucket()).then_some(prefix));
        let info: Bucket = request.send(self.endpoints).await?;
        if info.public_access && folder.is_bucket() {
            self.report.warn(&format!(
                "the policy of bucket {bucket} still gives anonymous clients access; see `shoal bucket policy show {bucket}`"
            ));
        }
        self.add_folder(folder.location(), info, None);
        if !folder.is_bucket() {
            self.note("friends keep the copies that they have, which stop updating");
        }
        Ok(true)
    }

    /// Publishes the objects that are below a path now.
    async fn present_files(&mut self, place: &BucketPrefix) -> Result<(), Fault> {
        match self.objects(place, true).await? {
            0 => Err(Fault::new(Kind::NotFound, format!("cannot publish {place}: {NO_OBJECTS}"))),
            _ => Ok(()),
        }
    }

    /// Changes the objects at `location`, or only the public ones, and returns their number.
    async fn objects(&mut self, location: &BucketPrefix, takes_all: bool) -> Result<u64, Fault> {
        let Self { endpoints, is_public, .. } = *self;
        let mut found = 0_u64;
        let (exact, below) = location
            .exact_and_folder()
            .map_err(|reason| self.invalid(&location.to_string(), &reason))?;
        if let Some(name) = exact {
            match set_object(endpoints, &name, is_public).await {
                Ok(info) => {
                    found += 1;
                    self.add_object(info);
                }
                Err(fault) if fault.kind == Kind::NotFound => {}
                Err(fault) => return Err(fault),
            }
        }
        let mut pages = Pages::new(endpoints, list_request(&below, false), None, None);
        while let Some(page) = pages.next::<Listing>().await? {
            let objects = page
                .objects
                .into_iter()
                .filter(|it| takes_all || it.public || it.status.public_read);
            found += self.keys(location, objects.filter_map(|object| object.key)).await?;
        }
        // What is still public now has an S3 ACL.
        if !is_public && let Some(mut pages) = public_versions(endpoints, &below).await? {
            while let Some(page) = pages.next::<Versions>().await? {
                let keys = page.versions.into_iter().filter_map(|info| info.key);
                found += self.keys(location, keys.collect::<BTreeSet<_>>()).await?;
            }
        }
        Ok(found)
    }

    /// Changes these objects in the bucket of `location`, and returns their number.
    async fn keys(
        &mut self,
        location: &BucketPrefix,
        keys: impl IntoIterator<Item = String>,
    ) -> Result<u64, Fault> {
        let Self { endpoints, is_public, .. } = *self;
        let names: Vec<_> = keys
            .into_iter()
            .map(|key| {
                Name::new(&location.bucket, &key).map_err(|reason| self.invalid(&key, &reason))
            })
            .collect();
        let count = names.len() as u64;
        let changes = stream::iter(names)
            .map(|name| async move { set_object(endpoints, &name?, is_public).await });
        let mut changes = changes.buffered(REQUESTS_IN_FLIGHT);
        while let Some(info) = changes.try_next().await? {
            self.add_object(info);
        }
        Ok(count)
    }

    fn add_folder(&mut self, folder: &BucketPrefix, info: Bucket, url: Option<String>) {
        let line = self.line(&subject(folder), url.as_deref());
        let bucket = Box::new(Bucket { public: self.is_public, ..info });
        let subject = Subject::Folder { bucket, prefix: folder.prefix.clone() };
        self.add(Row { subject, url }, &line);
    }

    fn add_single(&mut self, info: Object) {
        let (cid, is_still_public) = (info.cid.clone(), info.status.public_cid);
        self.add_object(info);
        if let Some(cid) = cid.filter(|_| is_still_public && !self.is_public) {
            self.report.warn(&format!(
                "{cid} can still be downloaded by its CID, because another object or pin with the same content is published"
            ));
        }
    }

    fn add_object(&mut self, info: Object) {
        let Object { bucket, key, cid, content_type, .. } = info.clone();
        let cid = cid.unwrap_or_else(|| "-".to_owned());
        let name = bucket.zip(key).map(|(bucket, key)| Name { bucket, key });
        if let Some(Name { bucket, key }) = name.clone()
            && info.status.public_policy
            && !self.is_public
        {
            self.public_by_policy.entry(bucket).or_insert((key, 0)).1 += 1;
        }
        let url = self.link(&match &name {
            Some(name) if content_type != DIRECTORY_TYPE => name.path("public"),
            Some(_) => format!("ipfs/{}/", segment(&cid)),
            None => format!("ipfs/{}", segment(&cid)),
        });
        if let (Some(totals), Some(name)) = (&self.totals, &name) {
            totals.add(&name.to_string(), None);
        }
        let line = match &name {
            Some(name) if !output::shows_ids() => self.line(&name.to_string(), url.as_deref()),
            Some(name) => self.line(&format!("{name}  {cid}"), url.as_deref()),
            // Scripts take a pin's CID from the end of the line.
            None => self.line(&cid, None),
        };
        self.add(Row { subject: Subject::Object(Box::new(info)), url: url.clone() }, &line);
        if let (None, Some(url)) = (name, url) {
            self.note(&format!("public link: {url}"));
        }
    }

    fn add(&mut self, row: Row, line: &str) {
        match &mut self.rows {
            Some(rows) => rows.push(row),
            None if self.totals.is_some() => {}
            None => self.report.line(line),
        }
    }

    /// Prints a remark that the JSON output does not need.
    fn note(&self, text: &str) {
        if self.rows.is_none() {
            self.report.warn(text);
        }
    }

    fn link(&self, path: &str) -> Option<String> {
        let mut url = self.base.clone()?;
        let path = format!("{}{path}", url.path());
        url.set_path(&path);
        Some(url.to_string())
    }

    fn line(&self, subject: &str, url: Option<&str>) -> String {
        let action = match (self.is_public, output::shows_ids()) {
            (true, true) => "published",
            (false, true) => "withdrawn",
            (true, false) => "Published",
            (false, false) => "Unpublished",
        };
        format!("{action} {subject}{}", url.map(|url| format!("  {url}")).unwrap_or_default())
    }

    fn invalid(&self, text: &str, reason: &str) -> Fault {
        usage_fault(&format!("cannot {} {text:?}: {reason}", verb(self.is_public)))
    }
}

fn subject(folder: &BucketPrefix) -> String {
    match folder.prefix.is_empty() {
        true => format!("bucket {}", folder.bucket),
        false => format!("folder {folder} and its later files"),
    }
}

fn publication_request(method: Method, bucket: &str, operation: String) -> ApiRequest {
    ApiRequest::write(method, format!("buckets/{}/public", segment(bucket)), operation)
}

async fn set_object(endpoints: &Endpoints, name: &Name, public: bool) -> Result<Object, Fault> {
    let op = ObjectOp::Set { tags: None, content_type: None, public: Some(public) };
    ApiRequest::on_object(name, &op, format!("{} {name}", verb(public))).send(endpoints).await
}

async fn set_pin(endpoints: &Endpoints, cid: Cid, public: bool) -> Result<Object, Fault> {
    let operation = format!("{} {cid}", verb(public));
    let request = ApiRequest::write(Method::PATCH, format!("content/{cid}"), operation);
    request.json(&SetContent { public }).send(endpoints).await
}

const fn verb(is_public: bool) -> &'static str {
    if is_public { "publish" } else { "unpublish" }
}
