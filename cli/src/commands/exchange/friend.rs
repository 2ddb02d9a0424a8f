//! `shoal friend`: links this cluster with others.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::target::segment;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{
    AddFriend, AddedFriend, Audience, FriendInfo, FriendList, FriendTicket, InviteFriend, Invited,
    RenameFriend,
};
use protocol_base::invite::REPLY_PREFIX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::friends::FriendName;
use reqwest::Method;
use serde_json::json;

use crate::args::friend::FriendCommand;
use crate::common::friends::fetch;
use crate::common::tickets::{list_tickets, revoke_ticket};
use crate::render::listing;

/// Longer than a peer tries to reach the inviter, so that its explanation arrives.
const REDEEM_TIMEOUT: Duration = Duration::from_secs(90);

const TICKETS: &str = "friend-invites";

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &FriendCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        FriendCommand::Invite { name, valid_for, address } => {
            let (name, address) = (name.clone(), address.clone());
            let body = InviteFriend { name, valid_ms: valid_for.map(millis), address };
            let request = ApiRequest::write(Method::POST, TICKETS, "invite a friend").json(&body);
            let ticket: FriendTicket = request.send(endpoints).await?;
            if json {
                return output::json(&ticket);
            }
            print_ticket(endpoints, &ticket.invited).await?;
            ticket.warning.iter().for_each(|text| output::warning(text));
            Ok(())
        }
        FriendCommand::Add { ticket, name, address } => {
            if name.is_none() && !ticket.trim().starts_with(REPLY_PREFIX) {
                let detail = "an invitation needs --as NAME, which is your name for that cluster";
                return Err(Fault::new(Kind::Invalid, detail).into());
            }
            let name = name.clone().unwrap_or_default();
            add(
                endpoints,
                AddFriend { ticket: ticket.clone(), name, address: address.clone() },
                json,
            )
            .await
        }
        FriendCommand::Ls => print_list(fetch(endpoints).await?, json),
        FriendCommand::Rename { name, new_name } => {
            let request = change(Method::PATCH, "rename", name);
            let request = request.json(&RenameFriend { name: new_name.clone() });
            print_named(&request.send(endpoints).await?, json)
        }
        FriendCommand::Rm { name } => {
            change(Method::DELETE, "remove", name).execute(endpoints).await?;
            let options = cli_client::discovery::options(endpoints).await;
            if options
                .is_ok_and(|it| it.audience == Some(Audience::Everyone) && !it.audience_pending)
            {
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

async fn print_ticket(endpoints: &Endpoints, invited: &Invited) -> Result<(), Failure> {
    let until = human::time(&invited.expires);
    if !output::is_terminal() {
        // A script captures the ticket, which must not reach a log of standard error.
        output::whole_line(&output::plain(&invited.ticket))?;
        output::warning(&format!(
            "send this ticket privately; until {until}, your friend can run `shoal friend add TICKET --as NAME`"
        ));
        return Ok(());
    }
    // The friend can choose any name. The ticket is valid even if this cluster's is unknown.
    let status = Box::pin(cli_client::status::fetch(endpoints)).await.ok();
    let name = status.map(|it| it.status.cluster_name).filter(|name| FriendName::new(name).is_ok());
    output::suggestion(
        &format!("Send your friend this command privately. It works once, until {until}:"),
        &format!(
            "shoal friend add {} --as {}",
            invited.ticket,
            name.as_deref().unwrap_or("friend")
        ),
    )
}

async fn add(endpoints: &Endpoints, body: AddFriend, json: bool) -> Result<(), Failure> {
    let action = format!("add friend {}", body.name);
    let request = ApiRequest::write(Method::POST, "friends", action.trim_end().to_owned());
    let request = request.json(&body).timeout(REDEEM_TIMEOUT).no_unavailable_retries();
    let added: AddedFriend = match request.send(endpoints).await {
        Ok(added) => added,
        Err(fault) => {
            let start = fault.detail.find(&format!(": shoal friend add {REPLY_PREFIX}"));
            let Some(start) = start.filter(|_| !json) else { return Err(fault.into()) };
            // The command gets a line of its own on standard output, to be copied or captured.
            let (problem, command) = fault.detail.split_at(start + 1);
            output::warning(problem);
            let words: Vec<_> = command.split_whitespace().take(4).collect();
            output::whole_line(&output::plain(&words.join(" ")))?;
            return Err(Failure::Status(fault.kind.exit_status()));
        }
    };
    if json {
        return output::json(&added);
    }
    print_named(&added.friend, false)?;
    added.warning.iter().for_each(|text| output::warning(text));
    Ok(())
}

fn change(method: Method, verb: &str, name: &str) -> ApiRequest {
    ApiRequest::write(method, format!("friends/{}", segment(name)), format!("{verb} friend {name}"))
}

fn print_named(friend: &FriendInfo, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(friend);
    }
    let FriendInfo { name, id, .. } = friend;
    let news = match output::shows_ids() {
        true => format!("cluster {id} is your friend {name}"),
        false => format!("{name} is your friend"),
    };
    output::line(&output::plain(&format!("{news}; `shoal ls {name}:` lists what it publishes")))
}

fn print_list(list: FriendList, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(&list);
    }
    let FriendList { own, friends, .. } = list;
    let row = |it: &FriendInfo| [it.name.clone(), it.id.clone(), it.connectivity.summary.clone()];
    let rows: Vec<_> = friends.iter().map(row).collect();
    let if_empty = "No friends yet; `shoal friend invite` invites one";
    listing::named_table(["FRIEND", "ID", "CONNECTION"], &rows, if_empty)?;
    for FriendInfo { name, connectivity, seen, .. } in &friends {
        if !seen.summary.is_empty() {
            output::warning(&format!("{name}: {}", seen.summary));
        }
        if let Some(advice) = &connectivity.advice {
            output::warning(&format!("{name}: {advice}"));
        }
    }
    let advice = own.advice.map(|advice| format!(". {advice}")).unwrap_or_default();
    output::warning(&format!("this peer is {}{advice}", own.summary));
    Ok(())
}
