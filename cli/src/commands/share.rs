//! `shoal share`: creates, lists and revokes share links.

use protocol_api::{CreateShare, DropLimits, ShareInfo, ShareList};
use reqwest::{Method, Url};
use serde::Serialize;
use serde_json::json;

use super::secret::new_password;
use crate::args::share::{NewShare, ShareCommand};
use crate::args::target::{BucketPrefix, segment};
use crate::client::address::is_loopback;
use crate::client::discovery::{base_text, link_base};
use crate::client::endpoint::Endpoints;
use crate::client::listing::{Page, Pages};
use crate::client::request::{ApiRequest, millis};
use crate::failure::Failure;
use crate::output;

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

impl Page for ShareList {
    fn row_count(&self) -> usize {
        self.shares.len()
    }

    fn next(&self) -> Option<&String> {
        self.next.as_ref()
    }
}

pub(super) async fn run(
    endpoints: &Endpoints,
    subcommand: &ShareCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        ShareCommand::Create(args) => create(endpoints, args, json).await,
        ShareCommand::Ls { target } => list(endpoints, target.as_ref(), json).await,
        ShareCommand::Rm { id } => {
            let (path, operation) =
                (format!("shares/{}", segment(id)), format!("revoke link {id}"));
            ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
            if json {
                return output::json(&json!({ "id": id }));
            }
            output::line(&output::plain(&format!("revoked link {id}")))
        }
    }
}

async fn create(endpoints: &Endpoints, args: &NewShare, json: bool) -> Result<(), Failure> {
    let limits = DropLimits { max_bytes: args.max_size, max_files: args.max_files };
    let body = CreateShare {
        bucket: args.target.bucket.clone(),
        key: args.target.prefix.clone(),
        label: args.label.clone().unwrap_or_default(),
        expires_in_ms: args.expires.map(millis),
        password: if args.password { Some(new_password("Link password").await?) } else { None },
        upload: args.upload.then_some(limits),
    };
    let request = ApiRequest::write(Method::POST, "shares", format!("share {}", args.target));
    let info: ShareInfo = request.json(&body).send(endpoints).await?;
    let base = link_base(endpoints).await;
    let link = Link::new(&base, info);
    if is_loopback(&base) {
        output::warning(
            "this URL works only on this machine; for others, replace its host with a peer's address, or set `shoal cluster config --url`",
        );
    }
    if json {
        return output::json(&link);
    }
    // Print only the URL, so that a script can capture it.
    output::line(&output::plain(&link.url.unwrap_or_default()))
}

async fn list(
    endpoints: &Endpoints,
    target: Option<&BucketPrefix>,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::get("shares", "list links")
        .parameter_if("bucket", target.map(|it| &it.bucket))
        .parameter_if("key", target.map(|it| &it.prefix).filter(|key| !key.is_empty()));
    let (mut pages, mut shares) = (Pages::new(endpoints, request, None, None), Vec::new());
    while let Some(page) = pages.next::<ShareList>().await? {
        shares.extend(page.shares);
    }
    let base = link_base(endpoints).await;
    let links: Vec<_> = shares.into_iter().map(|info| Link::new(&base, info)).collect();
    if json {
        return output::json(&json!({ "shares": links }));
    }
    let rows: Vec<_> = links.into_iter().map(row).collect();
    let headings =
        ["ID", "KIND", "STATE", "EXPIRES", "PASSWORD", "USED", "CREATOR", "URL", "TARGET", "LABEL"];
    output::table(headings, &rows)
}

fn row(Link { url, info }: Link) -> [String; 10] {
    let used = info
        .upload
        .map(|it| format!("{}/{}", output::bytes_text(it.bytes), output::bytes_text(it.max_bytes)));
    [
        info.id,
        info.kind,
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
