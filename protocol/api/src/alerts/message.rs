//! The text of an alert, and its encoding for each kind of receiver.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol_base::{Cid, Codec};
use quick_xml::escape::partial_escape;
use serde_json::{Value, json};

use super::LONE_MACHINE;
use super::ledger::{Incident, Stage, split_id};
use crate::Status;
use crate::doctor::text::{duration_text, name};
use crate::doctor::{Concern, Finding, Rule, Topic};

/// Together these stay below the 2,000 characters that Discord accepts.
const SUBJECT_BYTES_MAX: usize = 200;
const BODY_BYTES_MAX: usize = 1600;
/// The most bytes of one name, finding or remedy.
const PART_BYTES_MAX: usize = 600;

/// A message in plain text. The subject is a single line.
#[derive(Clone, Debug, Default)]
pub struct Message {
    pub subject: String,
    pub body: String,
    /// The index of the only recipient to send to, if the others have had this news.
    pub recipient: Option<usize>,
    /// The same for every attempt to send this news, by any peer, so that a mailbox keeps one copy.
    pub id: Option<String>,
    /// Each incident's topic, episode and stage.
    pub(super) news: Vec<(Topic, u64, Stage)>,
}

impl Message {
    /// Returns the message of `shoal alert test`.
    pub fn test(status: &Status) -> Self {
        let sender = machine_name(status, Some(&status.peer_id));
        let scope = match status.peers.len() {
            1 => format!(
                "a disk or a file needs your attention, while it is running. {LONE_MACHINE}"
            ),
            _ => "something needs your attention. Each machine sends its own test.".to_owned(),
        };
        let body = format!("This is a test from {sender}. Shoal will tell you here when {scope}");
        Self { subject: subject(status, "Test message"), body, ..Self::default() }
    }

    /// Returns one message for all incidents, or `None` if there are none.
    pub(super) fn about(
        mut news: Vec<(&Topic, &Incident)>,
        delivery_id: u64,
        status: &Status,
    ) -> Option<Self> {
        news.sort_by_key(|(_, incident)| incident.stage == Stage::Over);
        let headlines: Vec<_> = news.iter().map(|(topic, it)| headline(topic, it)).collect();
        let title = match headlines.as_slice() {
            [] => return None,
            [only] => only.clone(),
            [first, rest @ ..] => format!("{first} (and {} more)", rest.len()),
        };
        let paragraphs = news.iter().zip(&headlines).map(|((_, incident), headline)| {
            let age = duration_text(status.time_ms.saturating_sub(incident.since_ms));
            let is_known = incident.delivered.get(&delivery_id) != Some(&Stage::None);
            let details = match (incident.stage == Stage::Over, is_known) {
                (false, _) => incident.details.clone(),
                (true, true) => "It is over.".to_owned(),
                (true, false) => {
                    let finding = incident.details.lines().next().unwrap_or_default();
                    format!("It ended before this message could be sent. {finding}")
                }
            };
            format!("{headline}. The problem began {age} ago.\n{details}")
        });
        let paragraphs: Vec<_> = paragraphs.collect();
        let mut body = paragraphs.join("\n\n");
        if body.len() > BODY_BYTES_MAX {
            // The most urgent problem keeps its remedy.
            let summary = format!("{}\n\n{}", paragraphs[0], headlines[1..].join("\n"));
            body = clip(&summary, BODY_BYTES_MAX) + "\n\nRun `shoal doctor` for the rest.";
        }
        // A ledger that was lost counts its episodes again.
        let days = Vec::from_iter(news.iter().map(|(_, it)| it.since_ms / 86_400_000));
        let news = Vec::from_iter(
            news.into_iter().map(|(topic, it)| (topic.clone(), it.episode, it.stage)),
        );
        let (receiver, recipient) = split_id(delivery_id);
        let id = json!([status.cluster_id, receiver, news, days]).to_string();
        let id = Some(Cid::of(Codec::Raw, id.as_bytes()).to_string());
        Some(Self { subject: subject(status, &title), body, recipient, id, news })
    }

    /// Returns the subject as the value of an HTTP header, in RFC 2047's encoding unless it is ASCII.
    pub fn title_header(&self) -> String {
        if self.subject.is_ascii() {
            return self.subject.clone();
        }
        format!("=?UTF-8?B?{}?=", STANDARD.encode(&self.subject))
    }

    pub fn for_slack(&self) -> Value {
        json!({ "text": partial_escape(self.code_block()) })
    }

    pub fn for_discord(&self) -> Value {
        json!({ "content": self.code_block(), "allowed_mentions": { "parse": [] } })
    }

    /// Chat services apply no markup inside a code block.
    fn code_block(&self) -> String {
        let text = format!("{}\n\n{}", self.subject, self.body).replace('`', "'");
        format!("```\n{text}\n```")
    }
}

fn subject(status: &Status, title: &str) -> String {
    // Mail programs and ntfy would decode a name that looks like an encoded word.
    let subject = format!("[Shoal {}] {title}", plain(&status.cluster_name)).replace("=?", "= ?");
    clip(&subject, SUBJECT_BYTES_MAX)
}

fn headline(topic: &Topic, incident: &Incident) -> String {
    let machine = &incident.machine;
    let item = plain(&topic.item);
    match (topic.concern, incident.stage == Stage::Over) {
        (Concern::LostFiles, false) => "Files are lost".to_owned(),
        (Concern::LostFiles, true) => "The lost files were restored or deleted".to_owned(),
        (Concern::Quorum, false) => {
            "A machine reaches too few others to serve your files".to_owned()
        }
        (Concern::Quorum, true) => "Enough machines respond again".to_owned(),
        (Concern::Machine, false) => format!("Machine {machine} is offline"),
        (Concern::Machine, true) => format!("Machine {machine} is no longer missing"),
        (Concern::Disk, false) => format!("Disk {item} in {machine} has failed"),
        (Concern::Disk, true) => format!("Disk {item} in {machine} works again or was removed"),
        (Concern::Space, false) => format!("Space is running out on {machine}"),
        (Concern::Space, true) => format!("Space is no longer short on {machine}"),
        (Concern::Certificate, false) => format!("Renew {item}"),
        (Concern::Certificate, true) => format!("Renewal of {item} is no longer due"),
        (Concern::Follow, false) => format!("The copy in {item} has stalled"),
        (Concern::Follow, true) => format!("The copy in {item} is no longer stalled"),
        (Concern::Other, is_over) => {
            let problem = Rule::problem_of(topic.source().unwrap_or_default().0);
            let place = topic.peer.as_ref().map(|_| format!(" on {machine}")).unwrap_or_default();
            format!("{}{place}: {problem}", if is_over { "Resolved" } else { "Problem" })
        }
    }
}

/// Returns two lines: what this peer found, and the remedy.
pub(super) fn details(topic: &Topic, finding: &Finding, status: &Status) -> String {
    let observer = machine_name(status, Some(&status.peer_id));
    let unreachable = status.peers.iter().filter(|member| !member.reachable);
    let others = plain(&unreachable.map(|it| name(&it.peer)).collect::<Vec<_>>().join(", "));
    // Doctor's remedy leads to recovery, which does harm if only the sender is cut off.
    let remedy = if topic.concern == Concern::Quorum && !others.is_empty() {
        format!(
            "{observer} cannot reach {others}. Check the network of {observer} first, because the others may still work. Then turn on any machine that is off, and run `sudo shoal doctor`."
        )
    } else {
        plain(finding.remedy.as_deref().unwrap_or_default())
    };
    format!("Seen from {observer}: {}\nWhat to do: {remedy}", plain(&finding.message))
}

pub(super) fn machine_name(status: &Status, id: Option<&str>) -> String {
    let member = status.peers.iter().find(|member| Some(member.peer.peer_id.as_str()) == id);
    plain(member.map_or("the cluster", |member| name(&member.peer)))
}

/// Returns text as one short line, without the characters that change the direction of writing.
pub(super) fn plain(text: &str) -> String {
    let is_control =
        |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    clip(text, PART_BYTES_MAX).replace(is_control, " ")
}

fn clip(text: &str, bytes_max: usize) -> String {
    let ellipsis = if text.len() > bytes_max { "..." } else { "" };
    format!("{}{ellipsis}", &text[..text.floor_char_boundary(bytes_max)])
}
