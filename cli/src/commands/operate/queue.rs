//! `shoal queue`: shows a peer's job queue, and retries or discards failed jobs.

use cli_base::failure::Failure;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{DeadLetter, Moved, Queue};
use protocol_base::Kind;
use reqwest::Method;

use crate::args::{JobSelection, QueueCommand};
use crate::common::jobs::{queue, seconds};
use crate::render::peers::MachineNames;

/// Shows the queue of the first peer that responds, or acts on its failed jobs.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: Option<&QueueCommand>,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        None => {
            let queue = queue(endpoints).await?;
            if json {
                return output::json(&queue);
            }
            if output::is_terminal() {
                return show(&queue, &MachineNames::fetch(endpoints).await);
            }
            lines(&queue).iter().try_for_each(|line| output::line(&output::plain(line)))
        }
        Some(QueueCommand::Retry(selection)) => {
            let retry = |job| {
                let (path, operation) = (format!("queue/{job}/retry"), format!("retry job {job}"));
                ApiRequest::write(Method::POST, path, operation)
            };
            apply_to_jobs(endpoints, selection, retry, "retrying", json).await
        }
        Some(QueueCommand::Forget(selection)) => {
            let forget = |job| {
                let (path, operation) = (format!("queue/{job}"), format!("discard job {job}"));
                ApiRequest::write(Method::DELETE, path, operation)
            };
            apply_to_jobs(endpoints, selection, forget, "discarded", json).await
        }
    }
}

/// Sends a request for each selected job. `verb` describes the action in the output.
async fn apply_to_jobs(
    endpoints: &Endpoints,
    selection: &JobSelection,
    request: impl Fn(u64) -> ApiRequest,
    verb: &str,
    json: bool,
) -> Result<(), Failure> {
    // Job numbers are local to a peer, so later requests must not fail over.
    let dead = queue(endpoints).await?.dead_letters;
    let jobs = if selection.all {
        dead.into_iter().map(|job| job.number).collect()
    } else {
        selection.jobs.clone()
    };
    // A failed request does not stop the others.
    let mut first_error = None;
    let mut processed = 0;
    for job in &jobs {
        match request(*job).execute_on_last_used(endpoints).await {
            Ok(()) => processed += 1,
            // The job was retried or discarded in the meantime.
            Err(fault) if selection.all && fault.kind == Kind::NotFound => {}
            Err(fault) => first_error = first_error.or(Some(fault)),
        }
    }
    if let Some(mut fault) = first_error {
        if jobs.len() > 1 {
            fault.detail =
                format!("{}; {processed} of {} jobs were processed", fault.detail, jobs.len());
        }
        return Err(fault.into());
    }
    if json {
        return output::json(&queue(endpoints).await?);
    }
    output::line(&format!(
        "{verb} {processed} failed {}",
        if processed == 1 { "job" } else { "jobs" }
    ))
}

fn show(queue: &Queue, names: &MachineNames) -> Result<(), Failure> {
    let machine = names.apply(&queue.peer);
    let mut fields = vec![
        ("Machine", machine.clone()),
        ("Waiting", queue.ready.to_string()),
        ("Running", queue.running.to_string()),
        ("Awaiting retry", queue.pausing.to_string()),
        ("Failed", queue.dead.to_string()),
        ("Leased to other peers", queue.granted.to_string()),
        ("Leased from other peers", queue.taken.to_string()),
        ("Data to transfer", output::bytes_text(queue.bytes)),
        ("Rate", format!("{}/s", output::bytes_text(queue.rate_bytes_per_s))),
    ];
    fields.extend(queue.oldest_ms.map(|age| ("Oldest job", output::duration_text(age))));
    let kinds = queue.by_kind.iter().filter(|(_, jobs)| **jobs > 0);
    fields.extend(kinds.map(|(kind, jobs)| ("Jobs of kind", format!("{kind}: {jobs}"))));
    output::fields(&fields)?;
    let given = queue.given.iter().map(|it| (names.apply(&it.peer), machine.clone(), it));
    let got = queue.got.iter().map(|it| (machine.clone(), names.apply(&it.peer), it));
    for (taker, giver, moved) in given.chain(got) {
        let (jobs, size) = (human::count(moved.jobs, "job"), output::bytes_text(moved.bytes));
        output::line(&output::plain(&format!("{taker} took over {jobs} ({size}) from {giver}")))?;
    }
    if queue.dead_letters.is_empty() {
        return Ok(());
    }
    let rows = queue.dead_letters.iter().cloned().map(|job| {
        let [subject, reason] = [job.subject, job.reason].map(|text| names.apply(&text));
        [job.number.to_string(), job.kind, subject, job.attempts.to_string(), reason]
    });
    output::line("\nFailed jobs (`shoal queue retry --all` runs them again):")?;
    output::table(["JOB", "KIND", "SUBJECT", "ATTEMPTS", "ERROR"], &rows.collect::<Vec<_>>())
}

/// Returns the piped format, which scripts rely on.
fn lines(queue: &Queue) -> Vec<String> {
    let mut lines = vec![counts(queue), backlog_line(queue)];
    let kinds = queue.by_kind.iter().filter(|(_, jobs)| **jobs > 0);
    lines.extend(kinds.map(|(kind, jobs)| format!("{kind}: {jobs} jobs")));
    lines.extend(queue.got.iter().map(|got| format!("stolen from {}: {}", got.peer, moved(got))));
    lines.extend(
        queue.given.iter().map(|given| format!("stolen by {}: {}", given.peer, moved(given))),
    );
    lines.extend(queue.dead_letters.iter().map(failed_job_line));
    lines
}

fn counts(queue: &Queue) -> String {
    format!(
        "{} waiting  {} running  {} leased to other peers  {} awaiting retry  {} failed  {} leased from other peers",
        queue.ready, queue.running, queue.granted, queue.pausing, queue.dead, queue.taken,
    )
}

fn backlog_line(queue: &Queue) -> String {
    let oldest = match queue.oldest_ms {
        Some(millis) => format!("oldest {}", seconds(millis)),
        None => "empty".to_owned(),
    };
    let rate = match queue.rate_bytes_per_s {
        0 => "-".to_owned(),
        rate => format!("{}/s", output::bytes_text(rate)),
    };
    format!("to transfer {}  {oldest}  rate {rate}", output::bytes_text(queue.bytes))
}

fn moved(moved: &Moved) -> String {
    format!("{} jobs, {}", moved.jobs, output::bytes_text(moved.bytes))
}

fn failed_job_line(job: &DeadLetter) -> String {
    format!(
        "failed: job {}  {}  {}  attempts {}  {}",
        job.number, job.kind, job.subject, job.attempts, job.reason,
    )
}

#[cfg(test)]
mod tests {
    use protocol_api::{DeadLetter, Moved, Queue};

    use super::lines;

    #[test]
    fn an_empty_queue_is_two_lines() {
        let shown = lines(&Queue::default());
        let counts = "0 waiting  0 running  0 leased to other peers  0 awaiting retry  0 failed  0 leased from other peers";
        assert_eq!(shown, [counts, "to transfer 0 B  empty  rate -"]);
    }

    #[test]
    fn a_busy_queue_lists_states_kinds_peers_and_failed_jobs() {
        let moved = |peer: &str, jobs| Moved { peer: peer.to_owned(), jobs, bytes: 2048 };
        let job = DeadLetter {
            number: 7,
            kind: "repair".to_owned(),
            subject: "partition 3".to_owned(),
            attempts: 8,
            reason: "no peer has the block".to_owned(),
        };
        let queue = Queue {
            peer: "12D3Kab".to_owned(),
            ready: 12,
            pausing: 1,
            running: 2,
            granted: 30,
            dead: 1,
            taken: 4,
            by_kind: [("repair", 5), ("replicate", 40), ("scrub", 0)]
                .map(|(kind, jobs)| (kind.to_owned(), jobs))
                .into(),
            bytes: 4096,
            oldest_ms: Some(89_001),
            rate_bytes_per_s: 1024,
            given: vec![moved("12D3Kac", 30)],
            got: vec![moved("12D3Kad", 4)],
            dead_letters: vec![job],
        };
        let shown = lines(&queue);
        let expected = [
            "12 waiting  2 running  30 leased to other peers  1 awaiting retry  1 failed  4 leased from other peers",
            "to transfer 4.00 KiB  oldest 90 s  rate 1.00 KiB/s",
            "repair: 5 jobs",
            "replicate: 40 jobs",
            "stolen from 12D3Kad: 4 jobs, 2.00 KiB",
            "stolen by 12D3Kac: 30 jobs, 2.00 KiB",
            "failed: job 7  repair  partition 3  attempts 8  no peer has the block",
        ];
        assert_eq!(shown, expected);
    }
}
