//! Each file is extracted once per cluster, and its text reaches every peer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_peer::Node;
use node_peer::texts::TextRequest;
use node_runtime::env::{Batch, Disk as _, Durability, Env as _, SideTable};
use node_services::peers::Placements;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, Codec};
use protocol_federation::text::{EXTRACTOR_VERSION, Tools};
use protocol_metadata::metadata::{ClassOp, Op};
use testnet_sim::scenario::cluster::{Cluster, Host};
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::texts::documents::{self, bucket, name, set_indexed};
use testnet_sim::scenario::{holdings, operator, storage, texts};
use testnet_sim::{CrashKind, FakeExtractor, Oracle, SimEnv};

use super::helpers::{join, node, wait_until};

const BUCKET: &str = "documents";

/// Seconds in which a change of the indexed buckets leads to a sweep.
const SWEEP_SECONDS: u64 = 35;

struct Document {
    root: Cid,
    content: Bytes,
}

/// Runs `test` on a cluster whose peers request the texts of indexed buckets. `prepare` adjusts each
/// host before it starts.
fn on_prepared(peers: usize, prepare: impl Fn(&Host), test: impl AsyncFnOnce(&Cluster)) {
    let body = async |world: testnet_sim::World| {
        let mut plan = Plan::draw(&mut world.prng(), Some(peers));
        plan.zones.fill(Zone::default());
        plan.replicas = ReplicaCount::new(u8::try_from(peers.min(3)).unwrap()).unwrap();
        plan.scrub.pass = Duration::from_secs(1 << 24);
        let cluster = Cluster::new(&world, &Oracle::new(&world), plan, Placements::default());
        for host in cluster.hosts() {
            prepare(&host);
            equip(&cluster, &host);
        }
        assert!(operator::form(&cluster).await, "the cluster forms");
        propose(&cluster, Op::CreateBucket { name: bucket(BUCKET) }).await;
        Box::pin(test(&cluster)).await;
        assert_eq!(world.failures(), [""; 0]);
    };
    testnet_sim::run(1, false, body).expect("the runtime starts");
}

fn on_peers(peers: usize, test: impl AsyncFnOnce(&Cluster)) {
    on_prepared(peers, |_| {}, test);
}

fn equip(cluster: &Cluster, host: &Arc<Host>) {
    host.machine.set_extractor(FakeExtractor::new(&cluster.world, Tools::NONE));
    cluster.world.spawn(documents::follow(Arc::clone(host), cluster.world.clock()));
}

fn parsers(cluster: &Cluster) -> Vec<FakeExtractor> {
    cluster.hosts().iter().filter_map(|host| host.machine.extractor()).collect()
}

fn extractions(cluster: &Cluster) -> usize {
    parsers(cluster).iter().map(FakeExtractor::finished).sum()
}

async fn sleep(cluster: &Cluster, seconds: u64) {
    cluster.world.clock().sleep(Duration::from_secs(seconds)).await;
}

async fn propose(cluster: &Cluster, op: Op) {
    documents::propose(node(cluster, 0), op).await.expect("the command succeeds");
}

async fn index(cluster: &Cluster) {
    propose(cluster, set_indexed(BUCKET, true)).await;
}

async fn restart(cluster: &Cluster, host: &Arc<Host>) {
    host.crash(CrashKind::Process);
    host.boot();
    wait_until(cluster, "the peer starts", || host.node().is_some()).await;
    sleep(cluster, 5).await;
}

async fn put_in(cluster: &Cluster, bucket: &str, key: &str, text: &str) -> Document {
    let content = Bytes::from(text.to_owned());
    let put = documents::put(node(cluster, 0), name(bucket, key), content.clone());
    Document { root: put.await.expect("the upload succeeds"), content }
}

/// Stores documents under the keys `0`, `1` and so on.
async fn fill(cluster: &Cluster, count: usize) -> Vec<Document> {
    let mut stored = Vec::new();
    for number in 0..count {
        stored.push(put_in(cluster, BUCKET, &number.to_string(), &format!("text {number}")).await);
    }
    stored
}

/// Waits until each of these peers has the results of a parser with `tools`.
async fn expect_on(cluster: &Cluster, peers: &[usize], stored: &[Document], tools: Tools) {
    let mut seconds = 0..200;
    for peer in peers {
        let node = node(cluster, *peer);
        for Document { root, content } in stored {
            let expected = Some(FakeExtractor::expected(content, tools));
            while node.texts().get(*root).await.unwrap() != expected {
                assert!(seconds.next().is_some(), "n{peer} lacks the text of {root}");
                sleep(cluster, 1).await;
            }
        }
    }
}

async fn expect_everywhere(cluster: &Cluster, stored: &[Document]) {
    let peers: Vec<usize> = (0..cluster.hosts().len()).collect();
    expect_on(cluster, &peers, stored, Tools::NONE).await;
}

/// Returns the number of rows that the texts take on a peer's disk: two for each.
async fn rows(node: &Node<SimEnv>) -> usize {
    let from = SideTable::TextHeaders.key(&[]);
    let scan = node.env().disk().scan(SideTable::MAP, from, Some(SideTable::Texts.end()), 1_000);
    scan.await.unwrap().len()
}

async fn write_garbage(node: &Node<SimEnv>, table: SideTable, version: u8, root: Cid) {
    let mut batch = Batch::default();
    batch.put(
        SideTable::MAP,
        table.key(&[&[version][..], &root.to_bytes()[..]].concat()),
        "garbage",
    );
    node.env().disk().write(batch, Durability::Synced).await.unwrap();
}

#[test]
#[ignore = "long"]
fn the_scenario_passes_and_is_deterministic() {
    let options = storage::Options::default();
    // `testnet/test --full` also runs the seeds before these.
    let outcomes = [21, 22, 22].map(|seed| texts::run(seed, &options).unwrap());
    for outcome in &outcomes {
        assert!(outcome.violations.is_empty(), "{outcome:?}");
    }
    assert!(outcomes.iter().any(|outcome| outcome.counts["extractions"] > 0));
    assert_eq!(outcomes[1], outcomes[2]);
}

#[test]
#[ignore = "long"]
fn all_peers_share_the_work_and_each_file_is_extracted_once() {
    on_peers(5, async |cluster: &Cluster| {
        let stored = fill(cluster, 100).await;
        assert_eq!(extractions(cluster), 0);
        index(cluster).await;
        put_in(cluster, BUCKET, "copy", "text 0").await;
        propose(cluster, documents::rename(name(BUCKET, "1"), name(BUCKET, "renamed"))).await;
        expect_everywhere(cluster, &stored).await;
        assert_eq!(extractions(cluster), stored.len());
        assert!(parsers(cluster).iter().all(|parser| parser.finished() > 0));
    });
}

#[test]
#[ignore = "long"]
fn idle_peers_steal_and_keep_their_leases_through_long_jobs() {
    on_peers(3, async |cluster: &Cluster| {
        let first = node(cluster, 0);
        let view = first.peers().view();
        let is_own =
            |text: &String| view.assigned(&Cid::of(Codec::Raw, text.as_bytes()))[0] == view.own();
        let mut stored = Vec::new();
        for text in (0..100).map(|number| format!("text {number}")).filter(is_own).take(3) {
            stored.push(put_in(cluster, BUCKET, &text, &text).await);
        }
        parsers(cluster).iter().for_each(|parser| parser.set_delay(Duration::from_secs(70)));
        index(cluster).await;
        sleep(cluster, 20).await;
        assert!(parsers(cluster).iter().all(|parser| parser.started() == 1));
        let queue = first.queue().await.unwrap();
        assert_eq!((queue.running, queue.granted, queue.by_kind["extract"]), (1, 2, 3));
        assert_eq!(first.objects().work.metrics().depth.get(), 0, "repair's queue is unaffected");
        expect_everywhere(cluster, &stored).await;
        assert!(parsers(cluster).iter().all(|parser| parser.started() == 1));
    });
}

#[test]
fn a_recent_file_overtakes_the_backlog() {
    on_peers(1, async |cluster: &Cluster| {
        fill(cluster, 30).await;
        parsers(cluster)[0].set_delay(Duration::from_secs(1));
        index(cluster).await;
        sleep(cluster, 3).await;
        let recent = put_in(cluster, "other", "new", "new").await;
        let before = extractions(cluster);
        let wanted = [TextRequest { root: recent.root, size: 3, needs: Tools::NONE }];
        node(cluster, 0).texts().request_recent(&wanted).await.unwrap();
        expect_everywhere(cluster, &[recent]).await;
        assert!(extractions(cluster) <= before + 5);
    });
}

#[test]
fn a_new_peer_an_emptied_cache_and_corrupt_rows_extract_nothing_again() {
    on_peers(3, async |cluster: &Cluster| {
        index(cluster).await;
        let stored = fill(cluster, 30).await;
        expect_everywhere(cluster, &stored).await;

        let late = cluster.add(Zone::default());
        equip(cluster, &late);
        join(cluster, &late).await;
        expect_everywhere(cluster, &stored).await;

        let emptied = &cluster.hosts()[1];
        emptied.crash(CrashKind::Power);
        emptied.machine.device().rebuild_index();
        restart(cluster, emptied).await;
        let damaged = node(cluster, 2);
        write_garbage(&damaged, SideTable::Texts, EXTRACTOR_VERSION, stored[0].root).await;
        write_garbage(&damaged, SideTable::TextHeaders, EXTRACTOR_VERSION, stored[1].root).await;
        expect_everywhere(cluster, &stored).await;
        sleep(cluster, 5).await;
        assert!(damaged.texts().states(&[stored[1].root]).await.unwrap()[0].is_some());
        assert_eq!(extractions(cluster), stored.len());
    });
}

#[test]
#[ignore = "long"]
fn the_files_of_dead_coordinators_are_extracted_by_others() {
    on_peers(5, async |cluster: &Cluster| {
        let stored = fill(cluster, 50).await;
        parsers(cluster).iter().for_each(|parser| parser.set_delay(Duration::from_millis(300)));
        index(cluster).await;
        wait_until(cluster, "extraction is under way", || extractions(cluster) >= 10).await;
        cluster.hosts()[3..].iter().for_each(|host| host.crash(CrashKind::Power));
        expect_on(cluster, &[0, 1, 2], &stored, Tools::NONE).await;
    });
}

#[test]
fn a_peer_whose_parser_cannot_run_leaves_its_files_to_others() {
    on_peers(3, async |cluster: &Cluster| {
        let stored = fill(cluster, 12).await;
        parsers(cluster)[0].set_failure_percent(100);
        index(cluster).await;
        expect_everywhere(cluster, &stored).await;
    });
}

#[test]
fn unreadable_content_backs_off_and_leaves_no_failed_job() {
    on_peers(1, async |cluster: &Cluster| {
        index(cluster).await;
        let stored = fill(cluster, 3).await;
        let node = node(cluster, 0);
        let wanted =
            [TextRequest { root: Cid::of(Codec::Raw, b"gone"), size: 4, needs: Tools::NONE }];
        for _ in 0..40 {
            assert!(node.texts().request(&wanted).await.unwrap().is_empty());
            sleep(cluster, 1).await;
        }
        expect_everywhere(cluster, &stored).await;
        assert!((2..=6).contains(&(parsers(cluster)[0].started() - stored.len())));
        assert_eq!((node.queue().await.unwrap().dead, node.lost_objects()), (0, 0));
    });
}

#[test]
fn scans_are_redone_once_by_the_peer_with_ocr_and_skipped_when_it_is_off() {
    on_peers(3, async |cluster: &Cluster| {
        index(cluster).await;
        let mut stored = fill(cluster, 3).await;
        stored.push(put_in(cluster, BUCKET, "scan", "%scan letter").await);
        expect_everywhere(cluster, &stored).await;

        let host = &cluster.hosts()[2];
        host.machine.set_extractor(FakeExtractor::new(&cluster.world, Tools::OCR));
        let before = extractions(cluster);
        restart(cluster, host).await;
        expect_on(cluster, &[0, 1, 2], &stored, Tools::OCR).await;
        stored.push(put_in(cluster, BUCKET, "first.png", "%scan first").await);
        expect_on(cluster, &[0, 1, 2], &stored, Tools::OCR).await;
        assert_eq!((parsers(cluster)[2].finished(), extractions(cluster)), (2, before + 2));

        host.machine.set_extractor(FakeExtractor::new(&cluster.world, Tools::NONE));
        restart(cluster, host).await;
        let picture = put_in(cluster, BUCKET, "second.png", "%scan second").await;
        expect_everywhere(cluster, &[picture]).await;
        expect_on(cluster, &[0, 1, 2], &stored, Tools::OCR).await;
    });
}

#[test]
fn a_full_peer_stores_nothing_and_causes_no_second_extraction() {
    on_peers(3, async |cluster: &Cluster| {
        let stored = fill(cluster, 20).await;
        let full = &cluster.hosts()[2];
        let space = full.machine.device().space();
        full.machine.device().set_capacity(space.total_bytes - space.free_bytes + (512 << 10));
        index(cluster).await;
        expect_on(cluster, &[0, 1], &stored, Tools::NONE).await;
        assert!(!node(cluster, 2).texts().has_room().await);
        assert_eq!(rows(&node(cluster, 2)).await, 0);
        full.reset_disk();
        expect_everywhere(cluster, &stored).await;
        assert_eq!(extractions(cluster), stored.len());
    });
}

#[test]
fn an_erasure_coded_file_is_read_without_counting_as_a_download() {
    on_peers(3, async |cluster: &Cluster| {
        let text = "fragment".repeat(180_000);
        let document = put_in(cluster, BUCKET, "large", &text).await;
        let leaf = Cid::of(Codec::Raw, &document.content[..1 << 20]);
        assert!(!holdings::holders(cluster, &leaf).is_empty());
        let op = ClassOp::Set { bucket: bucket(BUCKET), class: "2+1".parse().unwrap() };
        propose(cluster, Op::Class(op)).await;
        let mut seconds = 0..150;
        while !holdings::holders(cluster, &leaf).is_empty() {
            assert!(seconds.next().is_some(), "the replicas are released");
            sleep(cluster, 1).await;
        }
        let downloads = || [0, 1, 2].map(|it| node(cluster, it).objects().metrics.downloads.get());
        let before = downloads();
        index(cluster).await;
        expect_everywhere(cluster, &[document]).await;
        assert_eq!(downloads(), before);
    });
}

#[test]
fn a_witness_takes_no_part() {
    let prepare = |host: &Host| {
        if host.number == 3 {
            host.set_witness();
        }
    };
    on_prepared(4, prepare, async |cluster: &Cluster| {
        let stored = fill(cluster, 20).await;
        index(cluster).await;
        expect_on(cluster, &[0, 1, 2], &stored, Tools::NONE).await;
        assert_eq!((parsers(cluster)[3].started(), rows(&node(cluster, 3)).await), (0, 0));
    });
}

#[test]
fn the_sweep_removes_unused_and_outdated_texts_but_not_renamed_ones() {
    on_peers(1, async |cluster: &Cluster| {
        index(cluster).await;
        let stored = fill(cluster, 3).await;
        expect_everywhere(cluster, &stored).await;
        for table in [SideTable::Texts, SideTable::TextHeaders] {
            write_garbage(&node(cluster, 0), table, EXTRACTOR_VERSION - 1, stored[0].root).await;
        }
        propose(cluster, documents::delete(name(BUCKET, "2"))).await;
        propose(cluster, Op::CreateBucket { name: bucket("other") }).await;
        propose(cluster, set_indexed("other", true)).await;
        restart(cluster, &cluster.hosts()[0]).await;

        // One object moves back and forth between two buckets until the sweep has run.
        sleep(cluster, 9).await;
        let mut names = [name(BUCKET, "0"), name("other", "0")];
        let mut moves = 0..20_000;
        while rows(&node(cluster, 0)).await != 4 {
            assert!(moves.next().is_some(), "two texts remain");
            propose(cluster, documents::rename(names[0].clone(), names[1].clone())).await;
            names.reverse();
        }
        expect_everywhere(cluster, &stored[..2]).await;
        assert_eq!(extractions(cluster), stored.len());

        for bucket in [BUCKET, "other"] {
            propose(cluster, set_indexed(bucket, false)).await;
        }
        sleep(cluster, SWEEP_SECONDS).await;
        assert_eq!(rows(&node(cluster, 0)).await, 0);
    });
}
