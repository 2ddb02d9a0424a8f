//! Checks of search queries, settings and small stored values.

use protocol_api::alerts::Tracker;
use protocol_base::cid::VersionedCid;
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::{Instant, PeerId, WallTime, address, byte_count};
use protocol_blocks::repair::{ScrubSchedule, ScrubSettings};
use protocol_federation::catalog::ClusterRecord;
use protocol_federation::search::{BEST_QUERY_BYTES_MAX, BestQuery, Query, SummaryQuery};
use protocol_metadata::metadata::{Outcome, Refusal};

/// The part of a query that is sent to other clusters has no condition that the query lacks. The
/// lenient parser accepts any text, and agrees with the strict one wherever that succeeds.
pub fn check_query(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let lenient = BestQuery::parse(&text);
    assert_eq!(lenient.is_ok(), text.len() <= BEST_QUERY_BYTES_MAX);
    let Ok(lenient) = lenient else { return false };
    assert_eq!(lenient.clauses.is_empty(), text.trim().is_empty());
    assert!(lenient.for_others().is_some() || lenient.to_query().for_others().is_none());
    let plain = BestQuery::parse_plain(&text);
    let Ok(query) = Query::parse(&text) else { return false };
    assert_eq!(plain.map(|plain| plain.clauses).as_ref(), Ok(&query.clauses));
    drop(SummaryQuery::of(&query, |text| text.split(' ').map(str::to_owned).collect()));
    if let Some(Ok(remote)) = query.for_others().map(|text| Query::parse(&text)) {
        assert!(remote.clauses.iter().all(|clause| query.clauses.contains(clause)));
    }
    true
}

/// Sizes, presets, addresses and CIDs of either version, as flags and URLs give them.
pub fn check_setting(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input).into_owned();
    let addresses = [text.clone()];
    assert!(address::for_ticket(&[(PeerId::from_public_key([1; 32]), &addresses)]).len() <= 1);
    let size = byte_count::parse(&text);
    if let Some(size) = size {
        assert_eq!(byte_count::parse(&size.to_string()), Some(size));
    }
    let cid = text.parse::<VersionedCid>().ok();
    if let Some(cid) = cid {
        assert_eq!(cid.to_string().parse().ok(), Some(cid));
    }
    size.is_some() || cid.is_some() || text.parse::<TimeoutPreset>().is_ok()
}

/// The scrub position, a row of the catalog registry, and the two halves of a command's result.
pub fn check_stored(input: &[u8]) -> bool {
    let resave = |bytes: &[u8]| {
        let wall = WallTime::from_unix_millis(u64::MAX);
        let mut scrub = ScrubSchedule::resume(Instant::ZERO, wall, ScrubSettings::default(), bytes);
        let saved = scrub.checkpoint(Instant::ZERO).expect("every start is saved");
        scrub.tick(Instant::ZERO, wall, u64::MAX);
        assert!(scrub.progress(1, 1).done_millionths < 1_000_000);
        saved
    };
    let position = resave(input);
    assert_eq!(resave(&position), position);
    if let Ok(row) = ClusterRecord::decode(input)
        && let Ok(bytes) = row.encode()
    {
        assert_eq!(ClusterRecord::decode(&bytes), Ok(row));
    }
    if let Ok(outcome) = Outcome::decode(input) {
        assert_eq!(Outcome::decode(&outcome.encode().expect("within the bound")), Ok(outcome));
    }
    if let Ok(refusal) = Refusal::decode(input) {
        assert_eq!(Refusal::decode(&refusal.encode().expect("within the bound")), Ok(refusal));
    }
    // A position from an earlier release is saved in today's format. An invalid one starts a new pass.
    position == input || position != resave(&[])
}

/// Returns valid ledgers of alerts.
pub fn alert_ledgers() -> Vec<Vec<u8>> {
    let ledger = br#"[1,[[{"concern":"disk","peer":"p","item":"/d"},{"episode":2,"relapses":1,
        "since_ms":3,"stage":"over","sightings":4,"lost_files":5,"machine":"m","details":"d",
        "delivered":{"7":"failure"}}]]]"#;
    vec![ledger.to_vec()]
}

/// Checks that a ledger of alerts survives a round trip. Returns whether it has an incident.
pub fn check_alert_ledger(input: &[u8]) -> bool {
    let ledger = Tracker::restore(&[(); 2].map(|()| String::from_utf8_lossy(input).into_owned()))
        .shared_ledger();
    assert_eq!(Tracker::restore(&[ledger.clone(), String::new()]).shared_ledger(), ledger);
    ledger != Tracker::default().shared_ledger()
}
