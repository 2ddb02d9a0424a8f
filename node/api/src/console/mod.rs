//! Serves the web console from files embedded in the binary.
//!
//! The files hold no cluster data, so they need neither a token nor quorum. The console's source is
//! in `node/console` and has no build step.
//!
//! The page at `/` loads its files from `/console/BUILD/`, where `BUILD` is a hash of all files.
//! Browsers keep those without asking again, and a peer serves only its own build, so a page never
//! mixes the modules of two versions. Other pages use `/console/FILE`, which browsers revalidate.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::{LazyLock, OnceLock};

use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use flate2::Compression;
use flate2::write::GzEncoder;
use node_parsers::media_type;
use protocol_api::Problem;
use protocol_base::{Cid, Codec, Fault, Kind};
use protocol_metadata::metadata::s3::ReadVerdict;
use rust_embed::Embed;
use sha2::{Digest, Sha256};

use crate::common::conditions;
use crate::common::headers::{insert, list};

/// Allows no inline code and no other origin. Trusted Types leave lit-html's static templates as the
/// only way to create markup from a string. A form starts the download of a long selection.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; media-src 'self'; frame-src 'self'; connect-src 'self'; base-uri 'none'; \
    form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
    trusted-types lit-html; manifest-src 'self'";

const PAGE: &str = "index.html";
const REVALIDATE: &str = "no-cache";
const IMMUTABLE: &str = "public, max-age=31536000, immutable";

#[derive(Embed)]
#[folder = "../console"]
struct Assets;

/// Yields the path and the bytes of each file, except those that only the type checker reads.
fn assets() -> impl Iterator<Item = (Cow<'static, str>, Cow<'static, [u8]>)> {
    let served = Assets::iter().filter(|path| !path.ends_with(".d.ts") && path != "tsconfig.json");
    served.filter_map(|path| Assets::get(&path).map(|file| (path, file.data)))
}

/// The hash that names this build of the console.
static BUILD: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new();
    for (path, bytes) in assets() {
        hash.update(format!("{path} {}\n", bytes.len()));
        hash.update(bytes);
    }
    hex::encode(&hash.finalize()[..8])
});

/// The files, by their path in `node/console`.
static FILES: LazyLock<BTreeMap<String, File>> = LazyLock::new(|| {
    assets().map(|(path, bytes)| (path.to_string(), File::of(&path, bytes))).collect()
});

/// An asset in the form in which it is served.
struct File {
    content_type: String,
    bytes: Cow<'static, [u8]>,
    cid: Cid,
    gzip: OnceLock<Option<Vec<u8>>>,
}

impl File {
    fn of(path: &str, mut bytes: Cow<'static, [u8]>) -> Self {
        if path == PAGE {
            bytes = String::from_utf8_lossy(&bytes).replace("{build}", &BUILD).into_bytes().into();
        }
        let content_type = media_type::of_name(path).unwrap_or_else(|| "text/plain".to_owned());
        let cid = Cid::of(Codec::Raw, &bytes);
        Self { content_type, bytes, cid, gzip: OnceLock::new() }
    }

    /// Compresses the file on first use. Returns `None` if that does not make it smaller.
    fn gzip(&self) -> Option<&[u8]> {
        let compress = || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(&self.bytes).ok()?;
            encoder.finish().ok().filter(|gzip| gzip.len() < self.bytes.len())
        };
        self.gzip.get_or_init(compress).as_deref()
    }
}

/// Returns the routes of the page at `/` and its assets under `/console/`.
pub(crate) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new().route("/", get(serve)).route("/console/{*path}", get(serve))
}

async fn serve(uri: Uri, request: HeaderMap) -> Response {
    if let Some((file, cache_control)) = find(uri.path()) {
        return respond(file, cache_control, &request);
    }
    let detail = format!("the console has no file {:.200}; reload the page", uri.path());
    let problem = Json(Problem::from(&Fault::new(Kind::NotFound, detail)));
    let content_type = [(header::CONTENT_TYPE, "application/problem+json")];
    (StatusCode::NOT_FOUND, content_type, problem).into_response()
}

/// Returns the file at a URL path, and its `Cache-Control`.
fn find(url_path: &str) -> Option<(&'static File, &'static str)> {
    let Some(path) = url_path.trim_start_matches('/').strip_prefix("console/") else {
        return Some((FILES.get(PAGE)?, REVALIDATE));
    };
    let (path, cache_control) = match path.split_once('/') {
        Some((build, path)) if build == *BUILD => (path, IMMUTABLE),
        _ => (path, REVALIDATE),
    };
    Some((FILES.get(path).filter(|_| path != PAGE)?, cache_control))
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    list(request, "accept-encoding").any(|item| {
        let (coding, weight) = item.split_once(';').unwrap_or((item, ""));
        let is_refused =
            weight.split_once('=').is_some_and(|(_, q)| q.trim().parse::<f32>() == Ok(0.0));
        coding.trim().eq_ignore_ascii_case("gzip") && !is_refused
    })
}

fn respond(file: &'static File, cache_control: &str, request: &HeaderMap) -> Response {
    let gzip = if accepts_gzip(request) { file.gzip() } else { None };
    let etag = format!("\"{}{}\"", file.cid, if gzip.is_some() { ".gz" } else { "" });
    let headers = [
        (header::ETAG, etag.as_str()),
        (header::CACHE_CONTROL, cache_control),
        (header::VARY, "Accept-Encoding"),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
    ];
    match conditions::evaluate_etag(request, &etag) {
        ReadVerdict::Proceed => {
            let content_type = [(header::CONTENT_TYPE, file.content_type.as_str())];
            let body: &'static [u8] = gzip.unwrap_or(&file.bytes);
            let mut response = (headers, content_type, body).into_response();
            if gzip.is_some() {
                insert(&mut response, header::CONTENT_ENCODING, "gzip");
            }
            response
        }
        ReadVerdict::NotModified => (StatusCode::NOT_MODIFIED, headers).into_response(),
        ReadVerdict::Failed => StatusCode::PRECONDITION_FAILED.into_response(),
    }
}
