//! One upload by each kind of client. Only the CLI can retry, and sending content again is a failure.

use std::fs;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use anyhow::{Context, ensure};
use bytes::Bytes;
use node_fakes::proxy::Proxy;
use reqwest::Method;

use super::{BUCKET, GATEWAY, MIB};
use crate::chaos::client::shoal;
use crate::chaos::context::TestCluster;
use crate::chaos::outcome::{Response, send};
use crate::chaos::requests::get;
use crate::content::Content;
use crate::http::Http;
use crate::sigv4::{Credentials, Signer};

/// The smallest part that S3 allows.
const PART_BYTES: u64 = 5 * MIB;

/// Allowance for headers and small requests. It is less than one block.
const OVERHEAD_BYTES_MAX: u64 = 256 << 10;

const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

#[derive(Clone, Copy, Debug)]
pub(super) enum ClientKind {
    CliBlocks,
    CliFiles,
    S3Single,
    S3Multipart,
    WebDav,
}

impl ClientKind {
    pub(super) const ALL: [Self; 5] =
        [Self::CliBlocks, Self::CliFiles, Self::S3Single, Self::S3Multipart, Self::WebDav];

    /// The CLI sends a file of 32 MiB block by block.
    fn file_sizes(self) -> Vec<u64> {
        match self {
            Self::CliBlocks => vec![32 * MIB],
            Self::CliFiles => vec![3 * MIB; 4],
            Self::S3Single | Self::WebDav => vec![8 * MIB],
            Self::S3Multipart => vec![12 * MIB],
        }
    }
}

/// Files that one client sends to the gateway. Each file's key is its seed.
pub(super) struct Upload {
    pub(super) kind: ClientKind,
    pub(super) proxy: Proxy,
    contents: Vec<Content>,
    dir: PathBuf,
    token: String,
    signer: Signer,
    http: Http,
}

impl Upload {
    /// Uploads with different numbers share no key or block.
    pub(super) async fn prepare(
        cluster: &mut TestCluster,
        kind: ClientKind,
        number: usize,
    ) -> anyhow::Result<Self> {
        let state = cluster.net().state().clusters.first().context("no cluster")?.clone();
        let credentials = Credentials {
            access_key: state.access_key.context("the cluster has no S3 key")?,
            secret_key: state.secret_key.context("the cluster has no S3 secret")?,
        };
        let gateway = cluster.node(GATEWAY)?;
        let target = match kind {
            ClientKind::CliBlocks | ClientKind::CliFiles | ClientKind::WebDav => &gateway.http,
            ClientKind::S3Single | ClientKind::S3Multipart => {
                gateway.s3.as_ref().context("the gateway does not serve S3")?
            }
        };
        let files = kind.file_sizes().into_iter().zip(u32::try_from(10 * number)?..);
        Ok(Self {
            kind,
            proxy: Proxy::start(target, None).await?,
            contents: files.map(|(size, seed)| Content { seed, size }).collect(),
            dir: cluster.files()?,
            token: state.admin_token.context("the cluster has no token")?,
            signer: Signer::new(&credentials, UNIX_EPOCH.elapsed()?.as_secs())?,
            http: Http::new()?,
        })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.contents.iter().map(|content| content.size).sum()
    }

    pub(super) async fn run(&self) -> anyhow::Result<()> {
        let kind = self.kind;
        Box::pin(self.send_files()).await.with_context(|| format!("{kind:?}"))?;
        let sent = self.proxy.sent();
        let size = self.bytes();
        ensure!(
            (size..size + OVERHEAD_BYTES_MAX).contains(&sent),
            "{kind:?} sent {sent} bytes to upload {size}"
        );
        Ok(())
    }

    /// Compares every byte through the peer at `url`.
    pub(super) async fn verify(&self, url: &str) -> anyhow::Result<()> {
        for content in &self.contents {
            let name = format!("{BUCKET}/{}", content.seed);
            let body = get(&self.http, url, &name).await?.expect(200)?.body;
            ensure!(body == content.slice(0, content.size), "{name} from {:?} differs", self.kind);
        }
        Ok(())
    }

    async fn send_files(&self) -> anyhow::Result<()> {
        let url = format!("http://{}", self.proxy.address);
        let content = self.contents[0];
        let path = format!("/{BUCKET}/{}", content.seed);
        match self.kind {
            ClientKind::CliBlocks | ClientKind::CliFiles => self.run_cli(&url).await,
            ClientKind::S3Single => {
                self.s3(Method::PUT, &path, content.slice(0, content.size)).await.map(drop)
            }
            ClientKind::S3Multipart => self.send_parts(&path, content).await,
            ClientKind::WebDav => {
                let put = self.http.request_with(Method::PUT, &format!("{url}/dav{path}"), None);
                let put = put.basic_auth("admin", Some(&self.token));
                send(put.body(content.slice(0, content.size))).await?.expect(201).map(drop)
            }
        }
    }

    async fn run_cli(&self, url: &str) -> anyhow::Result<()> {
        let mut files = Vec::new();
        for content in &self.contents {
            let file = content.seed.to_string();
            fs::write(self.dir.join(&file), content.slice(0, content.size))?;
            files.push(file);
        }
        let prefix = format!("shoal://{BUCKET}/");
        let mut arguments = vec!["--token", &self.token, "upload", "--force", "--to", &prefix];
        arguments.extend(files.iter().map(String::as_str));
        shoal(&self.dir, &[url], &arguments).await?.expect(0).map(drop)
    }

    async fn send_parts(&self, path: &str, content: Content) -> anyhow::Result<()> {
        let begun = self.s3(Method::POST, &format!("{path}?uploads="), Bytes::new()).await?;
        let begun = String::from_utf8_lossy(&begun.body);
        let id = begun.split_once("<UploadId>").and_then(|(_, rest)| rest.split_once('<'));
        let (id, _) = id.with_context(|| format!("the response has no upload id: {begun}"))?;
        let mut parts = Vec::new();
        for number in 1..=content.size.div_ceil(PART_BYTES) {
            let part = content.slice((number - 1) * PART_BYTES, number * PART_BYTES);
            let part_path = format!("{path}?partNumber={number}&uploadId={id}");
            let tag = self.s3(Method::PUT, &part_path, part).await?.tag.context("no ETag")?;
            parts.push(format!(
                "<Part><PartNumber>{number}</PartNumber><ETag>\"{tag}\"</ETag></Part>"
            ));
        }
        let list = format!("<CompleteMultipartUpload>{}</CompleteMultipartUpload>", parts.concat());
        let ended = self.s3(Method::POST, &format!("{path}?uploadId={id}"), list.into()).await?;
        // A slow completion reports its error in the body of a 200 response.
        let ended = String::from_utf8_lossy(&ended.body);
        ensure!(!ended.contains("<Error>"), "cannot complete the upload: {ended}");
        Ok(())
    }

    async fn s3(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Response> {
        let host = &*self.proxy.address.to_string();
        let headers = [
            ("host", host),
            ("x-amz-content-sha256", UNSIGNED_PAYLOAD),
            ("x-amz-date", self.signer.timestamp()),
        ];
        let signature =
            self.signer.authorization(method.as_str(), path, &headers, UNSIGNED_PAYLOAD);
        let mut request = self.http.request_with(method, &format!("http://{host}{path}"), None);
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let response = send(request.header("authorization", signature).body(body)).await?;
        response.expect(200).with_context(|| path.to_owned())
    }
}
