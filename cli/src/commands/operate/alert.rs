//! `shoal alert`: manages the receivers of alerts about the cluster's health.

use std::io::{self, BufRead as _, Read as _};
use std::path::Path;
use std::time::Duration;

use cli_base::failure::{Failure, io_fault};
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::SecretText;
use protocol_api::alerts::{AlertReceiver, AlertReceivers, AlertTest, NewAlertReceiver};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

use crate::args::alert::AlertCommand;
use crate::common::local_text::read_ca;

/// Longer than a peer waits for a receiver.
const TEST_TIMEOUT: Duration = Duration::from_secs(50);
/// More than a peer accepts, so that it reports the limit.
const URL_BYTES_MAX: u64 = 4096;

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &AlertCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        AlertCommand::Add { url, format, receiver_ca } => {
            let new = NewAlertReceiver {
                url: SecretText(if url == "-" { read_url()? } else { url.clone() }),
                format: format.clone(),
                ca_cert: receiver_ca.as_deref().map(read_ca).transpose()?,
            };
            let request = ApiRequest::write(Method::POST, "alerts", "add a receiver of alerts");
            let added: AlertReceiver = request.json(&new).send(endpoints).await?;
            if json {
                return output::json(&added);
            }
            let AlertReceiver { id, format, label, notice, .. } = added;
            notice.iter().for_each(|notice| output::warning(notice));
            output::line(&output::plain(&format!(
                "added receiver {id} ({format}, {label}); try it with `shoal alert test {id}`"
            )))
        }
        AlertCommand::Ls => print(list(endpoints).await?, "nothing to retry", json),
        AlertCommand::Rm { id } => {
            let operation = format!("remove receiver {id}");
            ApiRequest::write(Method::DELETE, format!("alerts/{id}"), operation)
                .execute(endpoints)
                .await?;
            if json {
                return output::json(&json!({ "id": id.to_string() }));
            }
            output::line(&format!("removed receiver {id}"))
        }
        AlertCommand::Test { id } => test(endpoints, *id, json).await,
    }
}

async fn list(endpoints: &Endpoints) -> Result<Vec<AlertReceiver>, Fault> {
    let request = ApiRequest::get("alerts", "list the receivers of alerts");
    Ok(request.send::<AlertReceivers>(endpoints).await?.receivers)
}

async fn test(endpoints: &Endpoints, id: Option<u64>, json: bool) -> Result<(), Failure> {
    let ids = match id {
        Some(id) => vec![id.to_string()],
        None => list(endpoints).await?.into_iter().map(|receiver| receiver.id).collect(),
    };
    if ids.is_empty() {
        let detail = "nobody receives alerts; add a receiver with `shoal alert add URL`";
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    let mut results: Vec<AlertReceiver> = Vec::new();
    for id in ids {
        let path = format!("alerts/{}/test", segment(&id));
        let request = ApiRequest::write(Method::POST, path, format!("test receiver {id}"));
        results.push(request.timeout(TEST_TIMEOUT).send(endpoints).await?);
    }
    let has_failed = results.iter().any(|result| result.error.is_some());
    let printed = print(results, "sent", json);
    if has_failed { Err(Failure::Status(Kind::Unavailable.exit_status())) } else { printed }
}

fn print(receivers: Vec<AlertReceiver>, success: &str, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(&AlertReceivers { receivers });
    }
    if let Some(notice) = receivers.iter().find_map(|receiver| receiver.notice.as_ref()) {
        output::warning(notice);
    }
    let row = |AlertReceiver { id, format, label, error, tests, .. }| {
        let mut state = error.map_or_else(|| success.to_owned(), |it| format!("failed: {it}"));
        for test in tests.into_iter().filter(|test: &AlertTest| test.is_sent.is_none()) {
            state +=
                &format!("; unknown for {}: {}", test.machine, test.reason.unwrap_or_default());
        }
        [id, format, label, state]
    };
    output::table(
        ["ID", "FORMAT", "RECEIVER", "STATE"],
        &receivers.into_iter().map(row).collect::<Vec<_>>(),
    )
}

fn read_url() -> Result<String, Fault> {
    let mut line = String::new();
    let read = io::stdin().lock().take(URL_BYTES_MAX).read_line(&mut line);
    read.map_err(|error| io_fault("cannot read", Path::new("standard input"), &error))?;
    Ok(line.trim().to_owned())
}
