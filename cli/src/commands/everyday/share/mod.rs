//! `shoal share`: creates, lists and revokes links, and dispatches shares with people.

mod people;

use cli_base::failure::Failure;
use cli_base::target::{BucketPrefix, segment};
use cli_base::{human, output, reach};
use cli_client::discovery::{base_text, link_base};
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{CreateShare, DropLimits, ShareInfo};
use protocol_base::{Fault, Kind};
use reqwest::{Method, Url};
use serde::Serialize;
use serde_json::json;

use crate::args::share::{NewShare, ShareCommand};
use crate::common::secret::new_password;
use crate::common::shares::links;
use crate::common::{shares, trust};
use crate::paths::{Resolver, Use};

/// A link in the output.
#[derive(Debug, Serialize)]
struct Link {
    /// At the cluster's URL, or else the endpoint that responded. Null for another user's link.
    url: Option<String>,
    #[serde(flatten)]
    info: ShareInfo,
}

impl Link {
    fn new(base: &Url, info: ShareInfo) -> Self {
        let url = info.path.as_ref().map(|path| format!("{}{path}", base_text(base)));
        Self { url, info }
    }
}

pub(crate) async fn run(
    paths: &Resolver<'_>,
    subcommand: &ShareCommand,
    json: bool,
) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    match subcommand {
        ShareCommand::Create(args) => {
            // A drop box can make its folder.
            let purpose = if args.upload && args.target.text() != "." {
                Use::WriteFolder
            } else {
                Use::Share
            };
            let target =
                &paths.with_slash_if_folder(paths.stored(&args.target, purpose).await?).await?;
            if !target.is_folder() {
                paths.expect(target);
            }
            match args.user.is_some() || args.group.is_some() {
                true => people::create(endpoints, target, args, json).await,
                false => create(endpoints, target, args, json).await,
            }
        }
        ShareCommand::Ls { received: true, .. } => {
            shares::list_received(endpoints, true, json).await
        }
        ShareCommand::Ls { target, people, .. } => {
            let target = match target {
                Some(path) => {
                    Some(paths.with_slash_if_folder(paths.stored(path, Use::List).await?).await?)
                }
                None => None,
            };
            if let Some(BucketPrefix { bucket, .. }) = &target
                && paths.bucket(bucket).await?.is_none()
            {
                return Err(
                    Fault::new(Kind::NotFound, format!("bucket {bucket} does not exist")).into()
                );
            }
            match people {
                true => people::list_given(endpoints, target.as_ref(), json).await,
                false => list(endpoints, target.as_ref(), json).await,
            }
        }
        ShareCommand::Hide { id, undo } => people::hide(endpoints, id, !undo, json).await,
        ShareCommand::Rm { id } => revoke(endpoints, id, json).await,
    }
}

/// Revokes a link or a share with a person. No id belongs to both.
async fn revoke(endpoints: &Endpoints, id: &str, json: bool) -> Result<(), Failure> {
    for (collection, noun) in [("shares", "link"), ("file-grants", "share")] {
        let path = format!("{collection}/{}", segment(id));
        let request = ApiRequest::write(Method::DELETE, path, format!("revoke {noun} {id}"));
        match request.execute(endpoints).await {
            Ok(()) if json => return output::json(&json!({ "id": id })),
            Ok(()) => return output::line(&output::plain(&format!("revoked {noun} {id}"))),
            Err(fault) if fault.kind == Kind::NotFound => {}
            Err(fault) => return Err(fault.into()),
        }
    }
    let detail = format!("cannot revoke {id}: no link or share has this ID; see `shoal share ls`");
    Err(Fault::new(Kind::NotFound, detail).into())
}

async fn create(
    endpoints: &Endpoints,
    target: &BucketPrefix,
    args: &NewShare,
    json: bool,
) -> Result<(), Failure> {
    let limits = DropLimits { max_bytes: args.max_size, max_files: args.max_files };
    let body = CreateShare {
        bucket: target.bucket.clone(),
        key: target.prefix.clone(),
        label: args.label.clone().unwrap_or_default(),
        expires_in_ms: args.expires.map(millis),
        password: if args.password { Some(new_password("Link password").await?) } else { None },
        upload: args.upload.then_some(limits),
        fixed: args.fixed,
        whole_home: args.whole_home,
    };
    let request = ApiRequest::write(Method::POST, "shares", format!("share {target}"));
    let info: ShareInfo = request.json(&body).send(endpoints).await?;
    let base = link_base(endpoints).await;
    let link = Link::new(&base, info);
    output::warning(&reach::note(&base));
    if let Some(steps) = Box::pin(trust::trust_instructions(endpoints, &base)).await {
        output::warning(&format!("a visitor gets a certificate warning until they {steps}"));
    }
    if json {
        return output::json(&link);
    }
    if output::is_terminal() {
        let ShareInfo { id, bucket, key, .. } = &link.info;
        let action = if args.upload { "add files to" } else { "read" };
        let line =
            format!("Anyone with link {id} can {action} {bucket}/{key} ({}):", terms(&link.info));
        output::line(&output::plain(&line))?;
    }
    // A pipe gets only the URL, so that a script can capture it.
    output::whole_line(&output::plain(&link.url.unwrap_or_default()))
}

async fn list(
    endpoints: &Endpoints,
    target: Option<&BucketPrefix>,
    json: bool,
) -> Result<(), Failure> {
    let shares = links(endpoints, target).await?;
    let base = link_base(endpoints).await;
    let links: Vec<_> = shares.into_iter().map(|info| Link::new(&base, info)).collect();
    let has_links = !links.is_empty();
    if json {
        output::json(&json!({ "shares": links }))?;
        // An empty list must not pass for "nothing is shared".
        if has_links {
            return Ok(());
        }
    } else if output::is_terminal() {
        show(&links)?;
    } else {
        let rows: Vec<_> = links.into_iter().map(row).collect();
        let headings = [
            "ID", "KIND", "STATE", "EXPIRES", "PASSWORD", "USED", "CREATOR", "URL", "TARGET",
            "LABEL",
        ];
        output::table(headings, &rows)?;
    }
    if has_links {
        output::warning(&reach::note(&base));
    }
    output::warning(
        "`shoal share ls --people` lists shares with users and groups, and `shoal share ls --received` those with you",
    );
    Ok(())
}

/// Prints a paragraph for each link, because a table would break its URL.
fn show(links: &[Link]) -> Result<(), Failure> {
    for Link { url, info } in links {
        let ShareInfo { id, bucket, key, creator, .. } = info;
        output::line(&output::plain(&format!("Link {id} to {bucket}/{key}")))?;
        output::line(&output::plain(&format!("    by {creator}, {}", terms(info))))?;
        if let Some(url) = url {
            output::whole_line(&output::plain(&format!("    {url}")))?;
        }
    }
    match links.len() {
        0 => output::line("No links"),
        count => output::line(&human::count(count as u64, "link")),
    }
}

/// Describes a link's state, limits and purpose.
fn terms(info: &ShareInfo) -> String {
    let expiry = info.expires.as_ref().map(|time| format!("until {}", human::time(time)));
    let terms = [
        (info.state != "active").then(|| info.state.clone()),
        expiry.or_else(|| Some("no expiry".to_owned())),
        info.password.then(|| "with a password".to_owned()),
        info.fixed.then(|| "fixed content".to_owned()),
        info.upload.as_ref().map(|it| {
            let [used, limit] = [it.bytes, it.max_bytes].map(output::bytes_text);
            format!("drop box with {used} of {limit}")
        }),
        (!info.label.is_empty()).then(|| format!("\"{}\"", info.label)),
    ];
    terms.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn row(Link { url, info }: Link) -> [String; 10] {
    let used = info
        .upload
        .map(|it| format!("{}/{}", output::bytes_text(it.bytes), output::bytes_text(it.max_bytes)));
    [
        info.id,
        if info.fixed { "fixed_file".to_owned() } else { info.kind },
        info.state,
        info.expires.unwrap_or_else(|| "never".to_owned()),
        if info.password { "yes" } else { "no" }.to_owned(),
        used.unwrap_or_else(|| "-".to_owned()),
        info.creator,
        url.unwrap_or_else(|| "-".to_owned()),
        format!("{}/{}", info.bucket, info.key),
        info.label,
    ]
}
