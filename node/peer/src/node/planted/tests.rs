//! The `planted` fields select the same bugs as fault injection.

use node_services::meta::MetaSettings;
use node_services::store::StoreSettings;
use protocol_base::ClusterId;
use protocol_base::fault_injection::{Bug, Bugs};

#[test]
fn settings_have_only_the_bugs_that_their_fields_name() {
    let mut store = StoreSettings::with_capacity(1 << 30);
    let mut meta = MetaSettings::new(ClusterId::from_bytes(Default::default()));
    assert_eq!([store.bugs(), meta.bugs(), crate::Planted::default().bugs()], [Bugs::NONE; 3]);
    store.planted.ack_before_sync = true;
    meta.planted.copies_unnoticed = true;
    assert_eq!(store.bugs(), Bugs::NONE.with(Bug::AckBeforeSync, true));
    assert_eq!(meta.bugs(), Bugs::NONE.with(Bug::RollbackUndetected, true));
}
