//! `shoal publish` and `shoal unpublish`: control what non-members can find and read.
//!
//! The target is an object, a prefix, a whole folder or bucket, or a pin. A pin appears in no catalog,
//! so its readers need the CID. Unpublishing also removes S3 `public-read` ACLs.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, Target, segment};
use cli_client::discovery::{link_base, options};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request, public_versions};
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{Audience, Bucket, Listing, Object, ObjectOp, SetContent, Versions};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::{BucketName, DIRECTORY_TYPE};
use reqwest::{Method, Url};
use serde::Serialize;

use super::path_advice::{self, Argument, IfFolder};
use super::{friend, suggest};
use crate::args::Publish;
use crate::args::parse::usage_fault;
use crate::render::totals::Totals;

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

/// Changes every target, and stops at the first failure. Prints everything that was changed.
pub(crate) async fn run(
    endpoints: &Endpoints,
    args: &Publish,
    is_public: bool,
    json: bool,
) -> Result<(), Failure> {
    let report = &Report::new(false);
    let (rows, public_by_policy) = (json.then(Vec::new), BTreeMap::new());
    let audience = match is_public {
        true => options(endpoints).await.ok().and_then(|options| options.audience),
        false => None,
    };
    let is_for_friends = audience == Some(Audience::Friends);
    let base = if is_public && !is_for_friends { Some(link_base(endpoints).await) } else { None };
    let totals = (args.recursive && !json && !output::shows_ids())
        .then(|| Totals::of(if is_public { "Published" } else { "Unpublished" }));
    let mut command =
        PublishCommand { endpoints, base, is_public, report, rows, totals, public_by_policy };
    let result = match (args.bucket, args.recursive) {
        _ if args.folder => Box::pin(command.whole_folders(&args.names)).await,
        (true, _) => command.buckets(&args.names).await,
        (false, true) => command.folders(&args.names).await,
        (false, false) => command.targets(&args.names).await,
    };
    if command.totals.take().is_some() && result.is_ok() && command.base.is_some() {
        let with_links = suggest::edited(|words| words.push("--ids".to_owned()));
        with_links.iter().for_each(|it| command.note(&format!("`{it}` lists their links")));
    }
    if result.is_ok() && is_public && (args.folder || is_for_friends) {
        command.note(&Box::pin(readers(endpoints)).await);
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

/// Says who can read what was just published.
async fn readers(endpoints: &Endpoints) -> String {
    match friend::fetch(endpoints).await {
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

struct PublishCommand<'a> {
    endpoints: &'a Endpoints,
    /// The base of public links. There are none after unpublishing, or if the audience is friends.
    base: Option<Url>,
    is_public: bool,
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
    /// The link that works without a token. For a bucket, the start of its objects' links.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Subject {
    Object(Box<Object>),
    Bucket(Box<Bucket>),
}

impl PublishCommand<'_> {
    async fn buckets(&mut self, names: &[String]) -> Result<(), Fault> {
        let verb = verb(self.is_public);
        for name in names {
            BucketName::new(name).map_err(|error| {
                Fault::new(Kind::Invalid, format!("cannot {verb} bucket {name:?}: {error}"))
            })?;
        }
        for name in names {
            let method = if self.is_public { Method::PUT } else { Method::DELETE };
            let path = format!("buckets/{}/public", segment(name));
            let request = ApiRequest::write(method, path, format!("{verb} bucket {name}"));
            let info: Bucket = request.send(self.endpoints).await?;
            let (is_scanning, versions) = (info.scanning, info.versions);
            if info.public_access && !self.is_public {
                self.report.warn(&format!(
                    "the policy of bucket {name} still gives anonymous clients access; see `shoal bucket policy show {name}`"
                ));
            }
            let url = self.link(&format!("public/{}/", segment(name)));
            let line = self.line(&format!("bucket {name}"), url.as_deref());
            self.add(Row { subject: Subject::Bucket(Box::new(info)), url }, &line);
            if self.is_public && is_scanning {
                self.note(
                    "the objects are joining the catalog in the background; see `shoal bucket ls`",
                );
            } else if !self.is_public && versions > 0 {
                self.note(&format!(
                    "objects that are public individually stay public; list them with `shoal ls --recursive --public {name}`"
                ));
            }
        }
        Ok(())
    }

    /// Changes folders as a whole, including the files that are added later.
    async fn whole_folders(&mut self, names: &[String]) -> Result<(), Fault> {
        let folders = names.iter().map(|text| match text.parse().map(Folder::new) {
            Ok(folder) if folder.is_bucket() => {
                Err(self.invalid(text, "expected BUCKET/PREFIX; use --bucket for a whole bucket"))
            }
            parsed => parsed.map_err(|reason| self.invalid(text, &reason)),
        });
        for folder in folders.collect::<Result<Vec<_>, _>>()? {
            let BucketPrefix { bucket, prefix } = folder.location();
            if !self.is_public {
                let before = read_bucket(self.endpoints, bucket).await?;
                let overlaps = |it: &String| it.starts_with(prefix) || prefix.starts_with(it);
                if !before.public && !before.public_folders.iter().any(overlaps) {
                    let detail = format!(
                        "{folder} is not a published folder; for files that were published individually, use --recursive"
                    );
                    return Err(Fault::new(Kind::NotFound, detail));
                }
            }
            let method = if self.is_public { Method::PUT } else { Method::DELETE };
            let path = format!("buckets/{}/public", segment(bucket));
            let request =
                ApiRequest::write(method, path, format!("{} {folder}", verb(self.is_public)));
            let info: Bucket = request.parameter("prefix", prefix).send(self.endpoints).await?;
            let is_website = info.website;
            let line = self.line(&format!("folder {folder} and its later files"), None);
            self.add(Row { subject: Subject::Bucket(Box::new(info)), url: None }, &line);
            if !self.is_public {
                self.note(&format!(
                    "friends keep the copies that they have, which stop updating; objects that are public individually stay public; list them with `{}`",
                    suggest::command(&["ls", "--public", &folder.to_string()])
                ));
                continue;
            }
            if is_website {
                self.report.warn(&format!(
                    "bucket {bucket} is a website, whose visitors can read these files"
                ));
            }
            let first = list_request(folder.location(), false).parameter("limit", 1);
            if first.send::<Listing>(self.endpoints).await.is_ok_and(|page| page.objects.is_empty())
            {
                self.report.warn(&format!("{folder} has no files; check its spelling"));
            }
        }
        Ok(())
    }

    async fn targets(&mut self, names: &[String]) -> Result<(), Fault> {
        // Parse everything first, so that a typo changes nothing.
        let mut targets = Vec::new();
        for text in names {
            match text.parse::<Target>() {
                Ok(target) => targets.push(target),
                Err(reason) => {
                    let fault = self.invalid(text, &format!("{reason}; use --recursive for the objects below a prefix, or --bucket for a whole bucket"));
                    return Err(self.explain(text, fault).await);
                }
            }
        }
        for (target, text) in targets.iter().zip(names) {
            let info = match target {
                Target::Name(name) => {
                    match set_object(self.endpoints, name, self.is_public).await {
                        Ok(info) => {
                            path_advice::check_marker(self.endpoints, name, verb(self.is_public))
                                .await;
                            info
                        }
                        Err(fault) => return Err(self.explain(text, fault).await),
                    }
                }
                Target::Content(cid) => set_pin(self.endpoints, *cid, self.is_public).await?,
            };
            let (cid, is_still_public) = (info.cid.clone(), info.status.public_cid);
            self.add_object(info);
            if let Some(cid) = cid.filter(|_| is_still_public && !self.is_public) {
                self.report.warn(&format!(
                    "{cid} can still be downloaded by its CID, because another object or pin with the same content is published"
                ));
            }
        }
        Ok(())
    }

    async fn explain(&self, path: &str, fault: Fault) -> Fault {
        let verb = verb(self.is_public);
        let if_folder = IfFolder::Run(suggest::command(&[verb, "-r", path]));
        let argument = Argument { verb, path: path.to_owned(), if_folder, accepts_deleted: false };
        argument.explain(self.endpoints, fault).await
    }

    async fn folders(&mut self, names: &[String]) -> Result<(), Fault> {
        let places = names
            .iter()
            .map(|text| text.parse::<BucketPrefix>().map_err(|reason| self.invalid(text, &reason)));
        for location in places.collect::<Result<Vec<_>, _>>()? {
            self.folder(&location).await?;
            let name = &location.bucket;
            if self.is_public {
                continue;
            }
            let Ok(info) = read_bucket(self.endpoints, name).await else { continue };
            for folder in info.public_folders.iter().filter(|it| it.starts_with(&location.prefix)) {
                self.report.warn(&format!(
                    "later files in {name}/{folder} will be public; stop that with `{}`",
                    suggest::command(&["unpublish", "--folder", &format!("{name}/{folder}")])
                ));
            }
            if info.public_read {
                self.report.warn(&format!(
                    "anyone can still list bucket {name} over S3; stop that with `shoal unpublish --bucket {name}`"
                ));
            }
        }
        Ok(())
    }

    async fn folder(&mut self, location: &BucketPrefix) -> Result<(), Fault> {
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
            found += self
                .keys(location, page.objects.into_iter().filter_map(|object| object.key))
                .await?;
        }
        // The versions that are still public now belong to deleted objects.
        if !is_public && let Some(mut pages) = public_versions(endpoints, &below).await? {
            while let Some(page) = pages.next::<Versions>().await? {
                let keys = page.versions.into_iter().filter_map(|info| info.key);
                found += self.keys(location, keys.collect::<BTreeSet<_>>()).await?;
            }
        }
        if found == 0 {
            let detail =
                format!("cannot {} {location}: no objects match this prefix", verb(is_public));
            return Err(Fault::new(Kind::NotFound, detail));
        }
        Ok(())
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
