//! `shoal bucket classes` and `shoal bucket wait`: previews storage classes and follows a
//! conversion.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output::{self, Progress};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use protocol_api::{Bucket, ClassList, ClassPreview, Conversion};
use protocol_base::erasure::StorageClass;
use protocol_base::{Fault, Kind};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Lists the classes that the cluster can use, or describes one.
pub(crate) async fn list(
    endpoints: &Endpoints,
    class: Option<StorageClass>,
    json: bool,
) -> Result<(), Failure> {
    if let Some(class) = class {
        let mut preview = preview(endpoints, class).await?;
        if let Some(reason) = preview.refusal.take() {
            return Err(Fault::new(Kind::Conflict, reason).into());
        }
        return if json {
            output::json(&preview)
        } else {
            output::line(&output::plain(&preview.summary))
        };
    }
    let list = fetch(endpoints).await?;
    if json {
        return output::json(&list);
    }
    let row = |it: &ClassPreview| {
        let (peers, zones) = (it.peers_tolerated?.to_string(), it.zones_tolerated?.to_string());
        Some([it.class.clone(), format!("{:.2}", it.overhead), peers, zones])
    };
    let rows: Vec<_> = list.classes.iter().filter_map(row).collect();
    output::table(["CLASS", "OVERHEAD", "PEER LOSSES", "ZONE LOSSES"], &rows)
}

/// Returns what a class would give.
pub(crate) async fn preview(
    endpoints: &Endpoints,
    class: StorageClass,
) -> Result<ClassPreview, Fault> {
    let name = class.to_string();
    let found = fetch(endpoints).await?.classes.into_iter().find(|it| it.class == name);
    found.ok_or_else(|| Fault::new(Kind::Invalid, format!("the peer does not know class {name}")))
}

async fn fetch(endpoints: &Endpoints) -> Result<ClassList, Fault> {
    let request = ApiRequest::get("classes", "read the storage classes");
    request.send(endpoints).await
}

/// Waits until no version of a bucket is left to convert.
///
/// # Errors
/// [`Kind::Unavailable`] if it takes longer than `timeout`.
#[expect(clippy::disallowed_methods, reason = "the client runs on the real clock")]
pub(crate) async fn wait(
    endpoints: &Endpoints,
    name: &str,
    timeout: Option<Duration>,
    json: bool,
) -> Result<(), Failure> {
    let started = tokio::time::Instant::now();
    let progress = Progress::start(&format!("converting {name}"), Some(0));
    let (mut total, mut reported) = (0, None);
    let outcome = loop {
        let info = match read_bucket(endpoints, name).await {
            Ok(info) => info,
            Err(fault) => break Err(fault),
        };
        let Some(conversion) = &info.conversion else { break Ok(info) };
        if timeout.is_some_and(|timeout| started.elapsed() >= timeout) {
            let detail = format!("bucket {name} is still converting: {}", describe(conversion));
            break Err(Fault::new(Kind::Unavailable, detail));
        }
        // A scan and new writes add to the pending bytes.
        total = conversion.pending_bytes.max(total);
        progress.set(total - conversion.pending_bytes, total);
        if conversion.waiting_for != reported {
            reported.clone_from(&conversion.waiting_for);
            if let Some(reason) = &reported {
                output::warning(&format!("waiting for {reason}"));
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    progress.finish();
    let info: Bucket = outcome?;
    if json {
        return output::json(&info);
    }
    output::line(&output::plain(&format!("bucket {name} is in class {}", info.class)))
}

/// Describes a conversion's progress in one phrase.
pub(crate) fn describe(conversion: &Conversion) -> String {
    let Conversion { pending_versions, pending_bytes, scanning, waiting_for } = conversion;
    let plural = if *pending_versions == 1 { "" } else { "s" };
    let size = output::bytes_text(*pending_bytes);
    let mut text = format!("{pending_versions} version{plural} ({size}) left");
    if *scanning {
        text += ", scanning for more";
    }
    if let Some(reason) = waiting_for {
        text += &format!(", waiting for {reason}");
    }
    text
}
