//! Lists what was made with a token, so that its user can see what a revocation would end.

use protocol_base::WallTime;
use protocol_base::limits::LIST_ROWS_MAX;

use super::maker::{self, Issued};
use super::query::invitation_of;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{TicketState, Token};
use crate::metadata::{friends, notification, query};

/// What was made with a token, and still works.
#[derive(Clone, Debug, Default)]
pub struct Made {
    /// The tokens that end with it.
    pub tokens: Vec<Token>,
    /// A description of each ticket, invitation and webhook that ends with it.
    pub others: Vec<String>,
    /// The keys of other users, which stay.
    pub staying: Vec<Token>,
}

/// Returns what was made with a token. Cost: a few reads for each user, ticket and webhook.
pub fn of(source: &dyn Source, token: &Token, now: WallTime) -> Result<Made, SourceError> {
    let ended = maker::with_dependents(source, token.id)?;
    let ends = |issued: Issued<'_>| -> Result<bool, SourceError> {
        let origin = maker::of(source, issued)?.and_then(|maker| maker.origin);
        Ok(origin.is_some_and(|origin| ended.contains(&origin.parent)))
    };
    let mut made = Made::default();
    for id in ended.iter().skip(1) {
        made.tokens.extend(query::token(source, *id)?);
    }
    for key in maker::issued_tokens(source, &token.user)? {
        if !ended.contains(&key.id) && ends(Issued::Id(key.id))? {
            made.staying.push(key);
        }
    }
    let mut candidates = Vec::new();
    let mut after = None;
    loop {
        let page = query::tickets(source, after, LIST_ROWS_MAX)?;
        let Some(last) = page.last() else { break };
        after = Some(last.id);
        let open = page.iter().filter(|it| it.state == TicketState::Open && now < it.expires);
        candidates.extend(open.map(|it| (it.id, format!("join ticket {}", it.id))));
    }
    let invitations = friends::query::invitations(source)?.into_iter();
    let open = invitations.filter(|it| it.used_by.is_none() && now < it.expires);
    candidates.extend(open.map(|it| (it.id, format!("friend invitation {}", it.id))));
    let webhooks = notification::query::outboxes(source)?.into_iter();
    candidates.extend(webhooks.map(|it| (it.id, format!("deliveries of webhook {}", it.name))));
    for (id, description) in candidates {
        made.others.extend(ends(Issued::Id(id))?.then_some(description));
    }
    for user in query::user_names(source)? {
        let is_open = invitation_of(source, &user)?.is_some_and(|it| now < it.expires);
        if is_open && ends(Issued::Invitation(&user))? {
            made.others.push(format!("the invitation of {user}"));
        }
    }
    Ok(made)
}
