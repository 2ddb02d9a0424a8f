//! `shoal publish` and `shoal unpublish`: control what non-members can find and read.
//!
//! The target is an object, a prefix, a whole bucket or a pin. A pin appears in no catalog, so its
//! readers need the CID.

use futures::stream::{self, StreamExt, TryStreamExt};
use protocol::api::{BucketDetails, Listing, Object, ObjectOp, SetContent};
use protocol::metadata::BucketName;
use protocol::{Fault, Kind};
use reqwest::Method;

use crate::args::Publish;
use crate::args::target::{Name, Place, Target, segment};
use crate::client::endpoint::Endpoints;
use crate::client::request::Question;
use crate::commands::list::{Pages, in_bucket};
use crate::failure::Failure;
use crate::output;

/// Objects that are changed at a time. Each waits for an agreement of the peers, so several do.
const CHANGES_AT_A_TIME: usize = 16;

/// Makes objects public, or takes them back, and shows each.
///
/// # Errors
/// The first one that happens; what was changed before stays so, and was shown.
pub(crate) async fn run(
    endpoints: &Endpoints,
    args: &Publish,
    is_public: bool,
    json: bool,
) -> Result<(), Failure> {
    if args.bucket {
        return buckets(endpoints, &args.names, is_public, json).await;
    }
    let mut report = Report { is_public, rows: json.then(Vec::new) };
    let ended = all(endpoints, args, is_public, &mut report).await;
    if let Some(rows) = report.rows {
        output::json(&rows)?;
    }
    ended
}

/// Changes whole buckets, and stops at the first failure.
async fn buckets(
    endpoints: &Endpoints,
    names: &[String],
    is_public: bool,
    json: bool,
) -> Result<(), Failure> {
    let verb = doing(is_public);
    for name in names {
        BucketName::new(name).map_err(|error| {
            Fault::new(Kind::Invalid, format!("cannot {verb} bucket {name:?}: {error}"))
        })?;
    }
    let mut rows = Vec::new();
    let change_all = async {
        for name in names {
            let method = if is_public { Method::PUT } else { Method::DELETE };
            let path = format!("buckets/{}/public", segment(name));
            let request = Question::change(method, path, format!("{verb} bucket {name}"));
            let bucket: BucketDetails = request.ask(endpoints).await?;
            if !json {
                show_bucket(&bucket, is_public)?;
            }
            rows.push(bucket);
        }
        Ok::<(), Failure>(())
    };
    let result = change_all.await;
    if json {
        output::json(&rows)?;
    }
    result
}

fn show_bucket(details: &BucketDetails, is_public: bool) -> Result<(), Failure> {
    let name = &details.bucket.name;
    let what = if is_public { "published" } else { "withdrawn" };
    output::line(&output::plain(&format!("{what} bucket {name}")))?;
    if is_public && details.scanning {
        output::warning(
            "the objects are joining the catalog in the background; see `shoal bucket ls`",
        );
    } else if !is_public && details.bucket.objects > 0 {
        output::warning(&format!(
            "any objects that were published individually stay public; withdraw them with `shoal unpublish --recursive {name}`"
        ));
    }
    Ok(())
}

struct Report {
    is_public: bool,
    rows: Option<Vec<Object>>,
}

impl Report {
    fn add(&mut self, object: Object) -> Result<(), Failure> {
        match &mut self.rows {
            Some(rows) => rows.push(object),
            None => {
                let what = if self.is_public { "published" } else { "withdrawn" };
                let cid = object.cid.as_deref().unwrap_or("-");
                let name = object.bucket.zip(object.key);
                let name = name.map(|(bucket, key)| format!("{bucket}/{key}  "));
                let name = name.unwrap_or_default();
                output::line(&output::plain(&format!("{what} {name}{cid}")))?;
            }
        }
        Ok(())
    }
}

async fn all(
    endpoints: &Endpoints,
    args: &Publish,
    is_public: bool,
    report: &mut Report,
) -> Result<(), Failure> {
    let invalid = |text: &str, why: String| {
        let doing = doing(is_public);
        Fault::new(Kind::Invalid, format!("cannot {doing} {text:?}: {why}"))
    };
    if !args.recursive {
        // All are read before one is changed: a slip in the last one costs nothing.
        let targets = args.names.iter().map(|text| {
            text.parse::<Target>().map_err(|why| {
                invalid(text, format!("{why}; use --recursive for the objects below a prefix, or --bucket for a whole bucket"))
            })
        });
        for target in targets.collect::<Result<Vec<Target>, Fault>>()? {
            let object = match &target {
                Target::Name(name) => set(endpoints, name, is_public).await?,
                Target::Content(cid) => {
                    let doing = format!("{} {cid}", doing(is_public));
                    let question = Question::change(Method::PATCH, format!("content/{cid}"), doing);
                    question.json(&SetContent { public: is_public }).ask(endpoints).await?
                }
            };
            report.add(object)?;
        }
        return Ok(());
    }
    let places =
        args.names.iter().map(|text| text.parse::<Place>().map_err(|why| invalid(text, why)));
    for place in places.collect::<Result<Vec<Place>, Fault>>()? {
        let mut found = 0;
        let unfit = |why| invalid(&place.to_string(), why);
        let (at, below) = place.at_and_below().map_err(unfit)?;
        if let Some(name) = at {
            match set(endpoints, &name, is_public).await {
                Ok(object) => {
                    found += 1;
                    report.add(object)?;
                }
                Err(fault) if fault.kind == Kind::NotFound => {}
                Err(fault) => return Err(fault.into()),
            }
        }
        let mut pages = Pages::new(endpoints, in_bucket(&below, false), None, None);
        while let Some(page) = pages.next::<Listing>().await? {
            let keys = page.objects.into_iter().filter_map(|object| object.key);
            let names =
                keys.map(|key| Name::new(&place.bucket, &key).map_err(|why| invalid(&key, why)));
            let changes = stream::iter(names)
                .map(|name| async move { set(endpoints, &name?, is_public).await });
            let mut changes = changes.buffered(CHANGES_AT_A_TIME);
            while let Some(object) = changes.try_next().await? {
                found += 1;
                report.add(object)?;
            }
        }
        if found == 0 {
            let detail =
                format!("cannot {} {place}: no objects match this prefix", doing(is_public));
            return Err(Fault::new(Kind::NotFound, detail).into());
        }
    }
    Ok(())
}

async fn set(endpoints: &Endpoints, name: &Name, is_public: bool) -> Result<Object, Fault> {
    let op = ObjectOp::Set { tags: None, content_type: None, public: Some(is_public) };
    let doing = format!("{} {name}", doing(is_public));
    Question::on_object(name, &op, doing).ask(endpoints).await
}

const fn doing(is_public: bool) -> &'static str {
    if is_public { "publish" } else { "unpublish" }
}
