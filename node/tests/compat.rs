//! Released public paths still compile. The simulator's `compat_test` runs them on a cluster.

#[expect(unused_imports, reason = "resolving the paths is the test")]
use node::flows::{
    Acquire, Asked, Catalogs, Change, Context, Description, Download, EditAt, FlowMetrics,
    FoundHit, Heal, HealMetrics, HealSettings, LockWaits, Part, Planted, Root, Scope, Scrub,
    ScrubMetrics, Search, Searched, UploadOptions, Uploaded, WorkSettings, acquire_lock,
    begin_upload, block, download, edit_object, end_upload, lock_name, pin_content, put_block,
    put_object, refer, repair_status, upload_part,
};
#[expect(unused_imports, reason = "resolving the paths is the test")]
use node::{
    Entry,
    access::{hash_of, new_token, text_of},
    env::{DiskView, GuestQuestion, Home, Verdict},
    foreground::Served,
    index::Found,
    is_settled,
    memory::MemoryBudget,
    meta::{Seated, Told},
    net::{GossipHabits, gossip_habits},
    peer_key::read,
    search::Asked as _,
    store::{Departed, Indexed, Proviso, Rows, RowsWanted},
    work::LetterWish,
};
#[expect(unused_imports, reason = "resolving the paths is the test")]
use node::{Planted as _, meta::Planted as _, store::Planted as _};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use protocol::repair::{self, Row, Summary};
use protocol::{Cid, Codec, OwnerId, work};

const _: fn(&mut work::Queue, work::Planted) = work::Queue::plant;

#[test]
fn flow_metrics_register_every_counter() {
    let (metrics, mut registry) = (FlowMetrics::default(), Registry::default());
    metrics.register(&mut registry);
    metrics.copies_brought.inc_by(2);
    metrics.strangers_asked.inc_by(3);
    let mut text = String::new();
    encode(&mut text, &registry).unwrap();
    assert_eq!(text.matches("# TYPE").count(), 29);
    assert!(text.contains("upload_copies_brought_total 2"), "{text}");
    assert!(text.contains("catalog_questions_total 3"), "{text}");
}

#[test]
fn a_planted_summary_skips_partitions() {
    let planted = repair::Planted { inventory_skips_a_partition: true, drops_early: false };
    let (mut buggy, mut clean) = (Summary::planted(planted), Summary::new());
    for byte in 0..100 {
        let (cid, owner) = (Cid::of(Codec::Raw, &[byte]), OwnerId::from_bytes([7; 16]));
        let row = Row { cid, owner, root: false, bytes: 1 };
        buggy.insert(&row);
        clean.insert(&row);
    }
    assert!(buggy.partitions().count() < clean.partitions().count());
}
