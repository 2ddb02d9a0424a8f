//! `shoal friend`: links this cluster with others.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{
    AddFriend, Audience, FriendInfo, FriendList, InviteFriend, Invited, RenameFriend,
};
use protocol_base::Fault;
use reqwest::Method;
use serde_json::json;

use super::cluster::{list_tickets, revoke_ticket};
use crate::args::friend::FriendCommand;

/// Longer than a peer tries to reach the inviter, so that its explanation arrives.
const REDEEM_TIMEOUT: Duration = Duration::from_secs(90);

const TICKETS: &str = "friend-invites";

pub(super) async fn run(
    endpoints: &Endpoints,
    command: &FriendCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        FriendCommand::Invite { name, valid_for } => {
            let body = InviteFriend { name: name.clone(), valid_ms: valid_for.map(millis) };
            let request = ApiRequest::write(Method::POST, TICKETS, "invite a friend").json(&body);
            let invited: Invited = request.send(endpoints).await?;
            if json {
                return output::json(&invited);
            }
            // Print only the ticket, so that a script can capture it.
            output::line(&output::plain(&invited.ticket))?;
            output::warning(&format!(
                "send this privately; until {}, your friend can run: shoal friend add TICKET --as NAME",
                invited.expires
            ));
            Ok(())
        }
        FriendCommand::Add { ticket, name } => {
            let body = AddFriend { ticket: ticket.clone(), name: name.clone() };
            let request = ApiRequest::write(Method::POST, "friends", format!("add friend {name}"));
            let request = request.json(&body).timeout(REDEEM_TIMEOUT).no_unavailable_retries();
            print_named(&request.send(endpoints).await?, json)
        }
        FriendCommand::Ls => print_list(fetch(endpoints).await?, json),
        FriendCommand::Rename { name, new_name } => {
            let request = change(Method::PATCH, "rename", name);
            let request = request.json(&RenameFriend { name: new_name.clone() });
            print_named(&request.send(endpoints).await?, json)
        }
        FriendCommand::Rm { name } => {
            change(Method::DELETE, "remove", name).execute(endpoints).await?;
            if fetch(endpoints).await.is_ok_and(|list| list.audience == Audience::Everyone) {
                output::warning(&format!(
                    "like everyone else, {name} can still read what you publish; to change that, run `shoal cluster config --audience friends`"
                ));
            }
            if json {
                return output::json(&json!({ "name": name }));
            }
            output::line(&output::plain(&format!("removed friend {name}")))
        }
        FriendCommand::Invites => list_tickets(endpoints, TICKETS, json).await,
        FriendCommand::Uninvite { id } => revoke_ticket(endpoints, TICKETS, id, json).await,
    }
}

pub(super) async fn fetch(endpoints: &Endpoints) -> Result<FriendList, Fault> {
    ApiRequest::get("friends", "list friends").send(endpoints).await
}

fn change(method: Method, verb: &str, name: &str) -> ApiRequest {
    ApiRequest::write(method, format!("friends/{}", segment(name)), format!("{verb} friend {name}"))
}

fn print_named(friend: &FriendInfo, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(friend);
    }
    let FriendInfo { name, id, .. } = friend;
    output::line(&output::plain(&format!(
        "cluster {id} is your friend {name}; `shoal ls {name}:` lists what it publishes"
    )))
}

fn print_list(list: FriendList, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(&list);
    }
    let FriendList { own, friends, .. } = list;
    let row = |it: &FriendInfo| [it.name.clone(), it.id.clone(), it.connectivity.summary.clone()];
    output::table(["FRIEND", "ID", "CONNECTION"], &friends.iter().map(row).collect::<Vec<_>>())?;
    for FriendInfo { name, connectivity, .. } in &friends {
        if let Some(advice) = &connectivity.advice {
            output::warning(&format!("{name}: {advice}"));
        }
    }
    let advice = own.advice.map(|advice| format!(". {advice}")).unwrap_or_default();
    output::warning(&format!("this peer is {}{advice}", own.summary));
    Ok(())
}
