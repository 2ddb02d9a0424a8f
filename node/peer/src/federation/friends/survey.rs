//! Records what this peer sees of a link: where names lead, which address worked, and how far the
//! clocks differ. Advice about a broken link comes from these records.

use std::net::IpAddr;
use std::time::Duration;

use node_runtime::env::{Batch, Disk, Durability, Env, Lookup, Net, SideTable};
use node_services::meta::Freshness;
use protocol_base::address::name_in;
use protocol_base::format::{decode, encode};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Instant, PeerId, WallTime};
use protocol_federation::catalog::OverlayResponse;
use protocol_federation::follow::FollowerRequest;
use protocol_metadata::metadata::friends::Friend;
use tracing::debug;

use super::greeting::{own_roster, peer_of};
use crate::federation::{Catalogs, FederationContext, send_request};

/// How often a link is surveyed while it works at one address, and its names resolve.
const STEADY_INTERVAL: Duration = Duration::from_hours(1);

/// The error of a clock's offset is up to half the round trip, so a slower response is ignored.
const CLOCK_ROUND_TRIP_MAX: Duration = Duration::from_secs(2);

const TABLE: SideTable = SideTable::LinkRecords;
const ROW_NAME: &str = "the record of a link";
const ROW_BYTES_MAX: usize = 64;

/// The last lookup of a home's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameRecord {
    pub name: String,
    pub lookup: Lookup,
    pub at: WallTime,
}

/// What this peer has seen of a link. The last address and the clock offset outlast a restart,
/// because a link often breaks with a power cut.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The friend's name and this cluster's. `None` for a home without one.
    pub name: Option<NameRecord>,
    pub own_name: Option<NameRecord>,
    /// The friend's address in the last direct connection that carried a greeting.
    pub last_address: Option<IpAddr>,
    /// Milliseconds by which the friend's clock was ahead.
    pub clock_offset_ms: Option<i64>,
    taken_at: Option<Instant>,
}

impl Survey {
    const fn saved(&self) -> (Option<IpAddr>, Option<i64>) {
        (self.last_address, self.clock_offset_ms)
    }
}

/// Updates the survey of a link if something has changed, or if it is old.
pub(crate) async fn survey<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    friend: &Friend,
) {
    let env = &context.env;
    let (mut survey, peer) = catalogs.links.survey(friend.cluster);
    let key = TABLE.key(friend.cluster.as_bytes());
    if survey.saved() == (None, None)
        && let Ok(Some(row)) = env.disk().get(SideTable::MAP, key.clone()).await
        && let Ok(saved) = decode(ROW_NAME, &row, ROW_BYTES_MAX)
    {
        (survey.last_address, survey.clock_offset_ms) = saved;
    }
    let before = survey.saved();
    let Ok(own) = own_roster(context, Freshness::Local).await else { return };
    let names = [name_in(&friend.roster.contacts), name_in(&own.contacts)];
    let records = [survey.name.as_ref(), survey.own_name.as_ref()];
    let address = peer.and_then(|peer| env.net().remote_ip(peer)).or(survey.last_address);
    if survey.taken_at.is_some_and(|at| env.now().since(at) < STEADY_INTERVAL)
        && peer.is_some()
        && records.iter().flatten().all(|it| matches!(it.lookup, Lookup::Found(_)))
        && address == survey.last_address
        && records.map(|record| record.map(|it| it.name.as_str())) == names
    {
        return;
    }
    let look_up = async |name: Option<&str>| {
        let lookup = env.net().look_up(name?).await;
        Some(NameRecord { name: name?.to_owned(), lookup, at: env.wall() })
    };
    let offset = async { clock_offset(env, friend, peer?).await };
    let (name, own_name, offset) = tokio::join!(look_up(names[0]), look_up(names[1]), offset);
    (survey.name, survey.own_name, survey.last_address) = (name, own_name, address);
    survey.clock_offset_ms = offset.or(survey.clock_offset_ms);
    // The survey of a broken link is repeated as soon as the link works.
    survey.taken_at = Some(env.now()).filter(|_| peer.is_some());
    let saved = survey.saved();
    catalogs.links.set_survey(friend.cluster, survey);
    if saved != before
        && let Ok(row) = encode(ROW_NAME, &saved, ROW_BYTES_MAX)
    {
        let mut batch = Batch::default();
        batch.put(SideTable::MAP, key, row);
        write(env, batch).await;
    }
}

/// Deletes the saved records of the clusters that are no longer friends.
pub(super) async fn forget_others(env: &impl Env, friends: &[Friend]) {
    let rows = env.disk().scan(SideTable::MAP, TABLE.key(&[]), Some(TABLE.end()), LIST_ROWS_MAX);
    for (key, _) in rows.await.unwrap_or_default() {
        if friends.iter().all(|friend| key != TABLE.key(friend.cluster.as_bytes())) {
            let mut batch = Batch::default();
            batch.delete(SideTable::MAP, key);
            write(env, batch).await;
        }
    }
}

/// The records only inform advice, so a failure does not affect the link.
async fn write(env: &impl Env, batch: Batch) {
    if let Err(err) = env.disk().write(batch, Durability::Buffered).await {
        debug!(%err, "cannot save the record of a link");
    }
}

async fn clock_offset(env: &impl Env, friend: &Friend, peer: PeerId) -> Option<i64> {
    let mut contacts = friend.roster.contacts.clone();
    contacts.retain(|contact| peer_of(contact) == Some(peer));
    let request = FollowerRequest::Clock.to_overlay().ok()?;
    let sent = env.wall().as_unix_millis();
    let response =
        env.within(CLOCK_ROUND_TRIP_MAX, send_request(env, contacts, &request)).await??;
    let (_, OverlayResponse::Block(body)) = response else { return None };
    let theirs = u64::from_be_bytes(body[..].try_into().ok()?);
    theirs.checked_signed_diff(sent.midpoint(env.wall().as_unix_millis()))
}
