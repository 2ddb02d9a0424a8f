//! The `friends` and `follows` checks: whether linked clusters are reached, and copies are current.

use cli_client::endpoint::Endpoints;
use protocol_api::doctor::check_follows;
use protocol_api::{FriendList, Reach};
use protocol_base::{Fault, Kind};

use super::Severity::{self, Unknown, Warning};
use super::{Check, Finding};
use crate::commands::{follow, friend};

pub(super) async fn check(endpoints: &Endpoints) -> Vec<Finding> {
    let friends = friend::fetch(endpoints).await;
    let follows = follow::fetch(endpoints).await;
    let mut findings = friends.map_or_else(|fault| unread("friends", fault), assess_friends);
    findings.extend(
        follows.map_or_else(|fault| unread("follows", fault), |list| check_follows(&list.follows)),
    );
    findings
}

fn unread(name: &'static str, fault: Fault) -> Vec<Finding> {
    let mut check = Check::new(name);
    // Older peers lack the routes.
    if fault.kind != Kind::NotFound {
        check.report(Unknown, fault.detail, "Run `shoal doctor` again once the peers respond.");
    }
    check.findings
}

/// A peer that only makes outgoing connections is no fault, because friends answer over those.
fn assess_friends(FriendList { own, friends, .. }: FriendList) -> Vec<Finding> {
    if friends.is_empty() && own.state == Reach::Unknown {
        return Vec::new();
    }
    let advice = own.advice.map(|advice| format!(". {advice}")).unwrap_or_default();
    let mut findings =
        Check::new("friends").or_pass(format!("this peer is {}{advice}", own.summary));
    for friend in friends {
        let link = friend.connectivity;
        let severity = match link.state {
            Reach::Direct | Reach::Relayed => Severity::Ok,
            Reach::Unknown => Unknown,
            Reach::Unreachable => Warning,
        };
        let message = format!("{} is {}", friend.name, link.summary);
        let remedy = link.advice.filter(|_| severity != Severity::Ok);
        findings.push(Finding { check: "friends", severity, message, remedy, topics: Vec::new() });
    }
    findings
}
