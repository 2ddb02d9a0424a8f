//! Reads, replaces and edits one setting of a bucket. A setting that is not set is null.

use std::io::Read as _;
use std::path::Path;

use cli_base::failure::{Failure, io_fault};
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::documents::PolicySummary;
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::{Value, json};

use crate::common::lock::exclusive::exclusively;

/// The most that a peer accepts.
const DOCUMENT_BYTES_MAX: u64 = 1 << 20;

/// A setting's name in paths and in messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SettingName {
    path: &'static str,
    pub(crate) noun: &'static str,
}

pub(crate) const VERSIONING: SettingName =
    SettingName { path: "versioning", noun: "versioning status" };
pub(crate) const LIFECYCLE: SettingName =
    SettingName { path: "lifecycle", noun: "lifecycle rules" };
pub(crate) const CORS: SettingName = SettingName { path: "cors", noun: "CORS rules" };
pub(crate) const OBJECT_LOCK: SettingName =
    SettingName { path: "object-lock", noun: "object lock" };
pub(crate) const POLICY: SettingName = SettingName { path: "policy", noun: "policy" };
pub(crate) const BLOCK: SettingName =
    SettingName { path: "public-access-block", noun: "public access block" };
pub(crate) const NOTIFICATION: SettingName =
    SettingName { path: "notification", noun: "notification rules" };
pub(crate) const WEBSITE: SettingName = SettingName { path: "website", noun: "website" };

/// One setting of one bucket.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting<'a> {
    pub(crate) endpoints: &'a Endpoints,
    pub(crate) name: SettingName,
    pub(crate) bucket: &'a String,
    pub(crate) json: bool,
}

impl Setting<'_> {
    pub(crate) async fn read(self) -> Result<Value, Fault> {
        let request = ApiRequest::get(self.path(), self.operation("read"));
        request.send(self.endpoints).await
    }

    /// Prints the document, with or without `--json`.
    pub(crate) async fn show(self) -> Result<(), Failure> {
        let document = self.read().await?;
        if document.is_null() {
            let detail = format!("bucket {} has no {}", self.bucket, self.name.noun);
            return Err(Fault::new(Kind::NotFound, detail).into());
        }
        output::json(&document)
    }

    /// Replaces the setting with a file. It is sent as it is, so that errors name its lines.
    pub(crate) async fn load(self, file: &Path) -> Result<(), Failure> {
        self.put(without_envelope(read_file(file).await?)).await?;
        self.report(&format!("set the {}", self.name.noun))
    }

    pub(crate) async fn remove(self) -> Result<(), Failure> {
        self.set(&Value::Null, &format!("removed the {}", self.name.noun)).await
    }

    /// Replaces the setting, and prints `done`.
    pub(crate) async fn set(self, document: &Value, done: &str) -> Result<(), Failure> {
        self.write(document).await?;
        self.report(done)
    }

    /// Changes the stored document, and prints `done`.
    pub(crate) async fn edit(
        self,
        change: impl FnOnce(Value) -> Result<Value, Fault>,
        done: &str,
    ) -> Result<(), Failure> {
        self.update(change).await?;
        self.report(done)
    }

    /// Changes the stored document. A lock keeps concurrent edits from undoing each other.
    pub(crate) async fn update(
        self,
        change: impl FnOnce(Value) -> Result<Value, Fault>,
    ) -> Result<(), Failure> {
        let explain = |fault: Fault| {
            Fault::new(fault.kind, format!("cannot {}: {}", self.operation("change"), fault.detail))
        };
        let work = async { self.write(&change(self.read().await?).map_err(explain)?).await };
        let lock = format!("{}/.settings", self.bucket);
        exclusively(self.endpoints, &lock, Box::pin(work)).await?;
        Ok(())
    }

    pub(crate) async fn write(self, document: &Value) -> Result<(), Fault> {
        if !document.is_null() {
            // Indentation would count towards the size limit of a policy.
            return self.put(document.to_string().into_bytes()).await;
        }
        let request = ApiRequest::write(Method::DELETE, self.path(), self.operation("remove"));
        request.execute(self.endpoints).await
    }

    async fn put(self, document: Vec<u8>) -> Result<(), Fault> {
        let request = ApiRequest::write(Method::PUT, self.path(), self.operation("set"))
            .header("content-type", "application/json")
            .bytes(document.into());
        if self.name != POLICY {
            return request.execute(self.endpoints).await;
        }
        let summary: PolicySummary = request.send(self.endpoints).await?;
        if summary.public {
            let effect = match summary.public_write {
                true => "it lets anonymous clients overwrite or delete objects",
                false => "it gives access to anonymous clients",
            };
            output::warning(&format!(
                "warning: the policy of bucket {} is public: {effect}",
                self.bucket
            ));
        }
        Ok(())
    }

    fn report(self, done: &str) -> Result<(), Failure> {
        if self.json {
            return output::json(&json!({ "name": self.bucket }));
        }
        output::line(&output::plain(&format!("bucket {}: {done}", self.bucket)))
    }

    fn path(self) -> String {
        format!("buckets/{}/{}", segment(self.bucket), self.name.path)
    }

    fn operation(self, verb: &str) -> String {
        format!("{verb} the {} of bucket {}", self.name.noun, self.bucket)
    }
}

/// Unwraps the documents that the AWS CLI prints inside a single field.
fn without_envelope(bytes: Vec<u8>) -> Vec<u8> {
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let fields: serde_json::Map<String, Value> = serde_json::from_slice(text).unwrap_or_default();
    let only = fields.iter().next().filter(|_| fields.len() == 1);
    match only.map(|(name, value)| (name.as_str(), value)) {
        Some(("Policy", Value::String(policy))) => policy.clone().into_bytes(),
        Some(("PublicAccessBlockConfiguration" | "ObjectLockConfiguration", inner)) => {
            inner.to_string().into_bytes()
        }
        _ => bytes,
    }
}

#[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
async fn read_file(path: &Path) -> Result<Vec<u8>, Fault> {
    let file = path.to_owned();
    // On its own thread, so that Ctrl-C can interrupt a read from a terminal.
    let read = tokio::task::spawn_blocking(move || {
        let input: Box<dyn std::io::Read> = match file == Path::new("-") {
            true => Box::new(std::io::stdin()),
            false => Box::new(std::fs::File::open(file)?),
        };
        let mut bytes = Vec::new();
        input.take(DOCUMENT_BYTES_MAX + 1).read_to_end(&mut bytes).map(|_| bytes)
    });
    let bytes = read.await.unwrap_or_else(|error| Err(std::io::Error::other(error)));
    let bytes = bytes.map_err(|error| io_fault("cannot read", path, &error))?;
    let problem = if bytes.len() as u64 > DOCUMENT_BYTES_MAX {
        "it is larger than 1 MiB"
    } else if bytes.trim_ascii().is_empty() {
        "it is empty"
    } else if std::str::from_utf8(&bytes).is_err() {
        "it is not UTF-8"
    } else {
        return Ok(bytes);
    };
    Err(Fault::new(
        Kind::Invalid,
        format!("cannot use {} as a document: {problem}", path.display()),
    ))
}
