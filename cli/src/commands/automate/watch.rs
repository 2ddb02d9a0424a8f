//! `shoal watch`: prints the changes in a bucket until it is interrupted.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::changes::{Feed, FeedEvent, is_transient};
use protocol_api::{FeedReset, ObjectChange};
use protocol_base::Kind;
use serde_json::json;

use crate::args::watch::WatchArgs;
use crate::paths::{Place, Prefer, Resolver, Use};

/// The pause after every endpoint has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Follows the feed, and waits out any outage after the start.
///
/// # Errors
/// An error that retrying cannot fix, such as a removed bucket or a revoked token.
pub(crate) async fn run(paths: &Resolver<'_>, args: &WatchArgs, json: bool) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let mut location = paths.stored(&args.location, Use::List).await?;
    let mut only_key = None;
    if !args.prefix && !location.is_folder() {
        location = match paths.find_at(&Place::Stored(location.clone()), Prefer::Folder).await {
            // The watched folder may have been deleted since the cursor.
            Err(fault) if fault.kind == Kind::NotFound && args.cursor.is_some() => {
                location.to_folder()
            }
            found => found?.location(),
        };
        only_key = Some(location.prefix.clone()).filter(|_| !location.is_folder());
    }
    let location = &location;
    let mut feed = match &args.cursor {
        Some(cursor) => Feed::resume(endpoints, location, cursor.clone()),
        None => Feed::start(endpoints, location).await?,
    };
    if !json {
        output::warning(&format!("watching {location}; press Ctrl-C to stop"));
    }
    let (mut printed_cursor, mut is_offline) = (String::new(), false);
    loop {
        // The cursor follows the events that it covers, so resuming from it loses none.
        if json && feed.cursor() != printed_cursor {
            printed_cursor = feed.cursor().to_owned();
            output::json_line(&json!({ "event": "cursor", "cursor": printed_cursor }))?;
        }
        let event = match feed.next().await {
            Ok(event) => event,
            Err(fault) if is_transient(&fault) => {
                if !std::mem::replace(&mut is_offline, true) {
                    output::warning(&format!("{}; retrying", fault.detail));
                }
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            Err(fault) => return Err(fault.into()),
        };
        if std::mem::take(&mut is_offline) {
            output::warning("connected again");
        }
        match event {
            FeedEvent::Changes(changes) => {
                let mut changes =
                    changes.iter().filter(|it| only_key.as_ref().is_none_or(|key| *key == it.key));
                changes.try_for_each(|it| print_change(&location.bucket, it, json))?;
            }
            FeedEvent::ListAgain(reset) => print_reset(&reset, json)?,
        }
    }
}

fn print_change(bucket: &str, change: &ObjectChange, json: bool) -> Result<(), Failure> {
    let ObjectChange { key, object } = change;
    let event = if object.is_some() { "changed" } else { "deleted" };
    if json {
        let row = json!({ "event": event, "bucket": bucket, "key": key, "object": object });
        return output::json_line(&row);
    }
    let mut line = format!("{event}  {bucket}/{key}");
    if let Some(object) = object.as_ref().filter(|_| output::is_terminal()) {
        let (size, time) = (output::bytes_text(object.size), output::time_text(&object.modified));
        line += &format!("  ({size}, {time}, by {})", object.owner);
    }
    output::line(&output::plain(&line))
}

fn print_reset(FeedReset { reason, detail }: &FeedReset, json: bool) -> Result<(), Failure> {
    if json {
        return output::json_line(&json!({ "event": "reset", "reason": reason, "detail": detail }));
    }
    output::line(&output::plain(&format!("reset    changes may have been missed: {detail}")))
}
