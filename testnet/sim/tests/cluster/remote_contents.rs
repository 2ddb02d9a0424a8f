//! Searches inside the documents of another cluster: freshness, privacy, and peers that cannot serve
//! them.

mod blocks;
mod ranked;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_peer::Root;
use node_peer::search::{ContentResults, ContentScope, ContentSearch, Scope};
use node_runtime::env::{Env as _, GuestProtocol, Net as _};
use node_services::index::{ContentIndex, Index, Page};
use protocol_base::dag::ByteRange;
use protocol_federation::catalog::{ClusterStatus, OverlayRequest, OverlayResponse, Reachability};
use protocol_federation::search::{
    BestQuery, ContentRequest, ContentResponse, ContentSummaryBuilder, Query,
};
use protocol_federation::text::Tools;
use protocol_metadata::metadata::{
    BucketName, BucketSetting, ObjectKey, ObjectName, Op, SettingOp,
};
use protocol_samples::ops;
use testnet_sim::FakeExtractor;
use testnet_sim::scenario::catalogs::form_clusters;
use testnet_sim::scenario::host::Host;
use testnet_sim::scenario::requests::actor;
use testnet_sim::{CrashKind, World};
use tokio::sync::mpsc;

use super::helpers::{join, put_object, wait_until};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Virtual time for every peer to index a change.
const INDEXING: Duration = Duration::from_secs(10);
/// Virtual time for a periodic announcement of a catalog head.
const ANNOUNCEMENT: Duration = Duration::from_secs(40);

/// A cluster that publishes documents, and the only peer of a cluster that searches them.
struct Overlay {
    world: World,
    publishers: Vec<Arc<Host>>,
    reader: Arc<Host>,
}

impl Overlay {
    /// Starts both clusters. A publishing cluster of two peers also gets a witness.
    async fn start(world: World, peers: usize) -> Self {
        // The publisher is last, so that the next machine number is free for its witness.
        let clusters = form_clusters(&world, &mut world.prng(), &[1, peers]).await;
        for cluster in &clusters {
            for host in cluster.hosts() {
                host.crash(CrashKind::Process);
                host.machine.set_extractor(FakeExtractor::new(&world, Tools::NONE));
                host.set_indexes(Index::in_memory().unwrap(), ContentIndex::in_memory().unwrap());
                host.boot();
                wait_until(cluster, "the peer restarts", || host.node().is_some()).await;
            }
        }
        let publishers = clusters[1].hosts();
        if peers == 2 {
            world.clock().sleep(TIMEOUT).await;
            let witness = clusters[1].add(clusters[1].plan.zones[0].clone());
            witness.set_witness();
            join(&clusters[1], &witness).await;
        }
        world.clock().sleep(ANNOUNCEMENT).await;
        Self { world, publishers, reader: clusters[0].hosts().remove(0) }
    }

    /// Returns the publishing cluster as the reader knows it.
    fn known(&self) -> ClusterStatus {
        self.reader.node().unwrap().catalogs().known()[0].clone()
    }

    async fn settle(&self) {
        self.world.clock().sleep(INDEXING).await;
    }

    async fn put(&self, key: &str, text: &str, public: bool) {
        let name = object_name(key);
        let bytes = Bytes::from(text.to_owned());
        let stored = self.publishers[0]
            .call(TIMEOUT, async move |node| Ok(put_object(&node, name, bytes, public).await));
        stored.await.unwrap().unwrap();
    }

    async fn propose(&self, op: Op) {
        let proposed = self.publishers[0]
            .call(TIMEOUT, async move |node| node.meta().propose(op, actor(), TIMEOUT).await);
        proposed.await.unwrap().unwrap();
    }

    async fn set_indexed(&self, is_indexed: bool) {
        let setting = BucketSetting::IndexContents(is_indexed);
        self.propose(Op::Setting(SettingOp::Bucket { name: bucket(), setting })).await;
    }

    async fn set_public(&self, key: &str, is_public: bool) {
        let ObjectName { bucket, key } = object_name(key);
        self.propose(ops::set_public(bucket, key, is_public)).await;
    }

    async fn search(&self, query: &str, contents: ContentScope) -> ContentResults {
        let query = Query::parse(query).unwrap();
        let page = Page { after: 0, limit: 20 };
        let search = ContentSearch { query, scope: Scope::All, contents, page, fold: false };
        let found =
            self.reader.call(TIMEOUT, async move |node| node.search_contents(None, search).await);
        found.await.unwrap().unwrap()
    }

    async fn search_best(&self, query: &str, contents: ContentScope) -> ContentResults {
        let query = BestQuery::parse(query).unwrap();
        let page = Page { after: 0, limit: 20 };
        let search = ContentSearch { query, scope: Scope::All, contents, page, fold: false };
        let found =
            self.reader.call(TIMEOUT, async move |node| node.search_best(None, search).await);
        found.await.unwrap().unwrap()
    }

    /// Returns the keys that a search of all clusters' contents finds.
    async fn keys(&self, query: &str) -> Vec<String> {
        let found = self.search(query, ContentScope::Everywhere).await;
        found.searched.hits.into_iter().map(|hit| hit.document.key).collect()
    }

    /// Sends a request straight to the publishing cluster, whatever its summary says.
    async fn ask(&self, request: ContentRequest) -> Option<ContentResponse> {
        let known = self.known();
        let request = request.to_overlay(known.cluster).unwrap().encode().unwrap();
        let node = self.reader.node().unwrap();
        let reply = node.env().net().ask_guest(GuestProtocol::Overlay, known.contacts, request);
        let (_, response) = reply.await.unwrap();
        ContentResponse::from_overlay(&OverlayResponse::decode(&response).unwrap()).unwrap()
    }

    async fn serves_a_hit(&self, query: &str) -> bool {
        let response = self.ask(ContentRequest::Search { query: query.to_owned() }).await;
        matches!(response, Some(ContentResponse::Found(hits)) if !hits.is_empty())
    }

    /// Replaces the first publisher with a mock, and returns the content requests that reach it.
    fn mock_publisher(
        &self,
        respond: impl Fn(&ContentRequest) -> OverlayResponse + Send + 'static,
    ) -> mpsc::Receiver<ContentRequest> {
        self.publishers[0].crash(CrashKind::Process);
        let env = self.publishers[0].machine.boot();
        let mut guests = env.net().take_guests(GuestProtocol::Overlay).unwrap();
        let (seen, requests) = mpsc::channel(64);
        env.spawn("mock", async move {
            while let Some(guest) = guests.recv().await {
                let carrier = OverlayRequest::decode(&guest.payload).unwrap();
                assert!(!matches!(carrier, OverlayRequest::Search { .. }), "{carrier:?}");
                if let Some((_, request)) = ContentRequest::from_overlay(&carrier).unwrap() {
                    drop(guest.reply.send(respond(&request).encode().unwrap()));
                    seen.try_send(request).unwrap();
                }
            }
        });
        requests
    }
}

fn bucket() -> BucketName {
    BucketName::new("papers").unwrap()
}

fn object_name(key: &str) -> ObjectName {
    ObjectName { bucket: bucket(), key: ObjectKey::new(key).unwrap() }
}

fn drain(requests: &mut mpsc::Receiver<ContentRequest>) -> Vec<ContentRequest> {
    std::iter::from_fn(|| requests.try_recv().ok()).collect()
}

fn on_overlay(peers: usize, test: impl AsyncFnOnce(&Overlay)) {
    let run = async |world: World| {
        let overlay = Overlay::start(world, peers).await;
        test(&overlay).await;
        assert_eq!(overlay.world.failures(), Vec::<String>::new());
    };
    testnet_sim::run(1, false, run).unwrap();
}

#[test]
fn finds_a_phrase_on_the_last_page_and_downloads_the_document() {
    on_overlay(1, async |overlay| {
        let filler: Vec<String> = (0..2_000).map(|number| number.to_string()).collect();
        let text = format!("{}\x0cthe herring quota was raised\x0c", filler.join(" "));
        overlay.put("report.txt", &text, true).await;
        overlay.settle().await;
        assert!(overlay.keys("herring").await.is_empty());

        // Turning indexing on does not change the catalog head.
        overlay.set_indexed(true).await;
        overlay.settle().await;
        let found = overlay.search("\"herring quota\"", ContentScope::Everywhere).await;
        assert_eq!(found.searched.total, 1);
        let snippet = found.snippets[0].as_ref().unwrap();
        assert!(snippet.text.contains("herring quota") && !snippet.marks.is_empty(), "{snippet:?}");
        assert_eq!(snippet.page, Some(2));
        let root = Root::Bare(found.searched.hits[0].document.cid.parse().unwrap());
        let node = overlay.reader.node().unwrap();
        let mut download = node.download(root, ByteRange::default()).await.unwrap();
        let mut bytes: Vec<u8> = Vec::new();
        while let Some(piece) = download.next().await {
            bytes.extend_from_slice(&piece.unwrap());
        }
        assert_eq!(bytes, text.as_bytes());

        for query in ["report herring", "herr*", "herring bucket:papers"] {
            assert_eq!(overlay.keys(query).await, ["report.txt"], "{query}");
        }
        for query in ["\"quota herring\"", "herring -raised", "herring size:<9", "mackerel"] {
            assert!(overlay.keys(query).await.is_empty(), "{query}");
        }

        // The cached summary lacks the new word. A name match comes first, and only once.
        overlay.put("herring.txt", "herring and mackerel", true).await;
        overlay.settle().await;
        assert_eq!(overlay.keys("mackerel").await, ["herring.txt"]);
        assert_eq!(overlay.keys("herring").await, ["herring.txt", "report.txt"]);
    });
}

#[test]
#[ignore = "long"]
fn private_and_withdrawn_text_is_in_no_summary_or_response() {
    on_overlay(1, async |overlay| {
        overlay.put("report.txt", "herring quota", true).await;
        overlay.set_indexed(true).await;
        overlay.settle().await;
        let search = ContentRequest::Search { query: "herring".to_owned() };
        let summary = overlay.ask(ContentRequest::Summary).await.unwrap();
        let hits = overlay.ask(search.clone()).await.unwrap();

        overlay.put("diary.txt", "herring smuggling", false).await;
        overlay.settle().await;
        assert_eq!(overlay.ask(ContentRequest::Summary).await.unwrap(), summary);
        assert_eq!(overlay.ask(search).await.unwrap(), hits);
        assert!(!overlay.serves_a_hit("smuggling").await && !overlay.serves_a_hit("smug*").await);

        overlay.set_public("diary.txt", true).await;
        overlay.settle().await;
        assert_eq!(overlay.keys("smuggling").await, ["diary.txt"]);

        // Each of these changes takes effect without waiting for the index.
        overlay.set_public("diary.txt", false).await;
        assert!(!overlay.serves_a_hit("smuggling").await);
        overlay.settle().await;
        assert_eq!(overlay.ask(ContentRequest::Summary).await.unwrap(), summary);

        overlay.put("report.txt", "mackerel", true).await;
        assert!(!overlay.serves_a_hit("quota").await);
        overlay.settle().await;
        assert!(overlay.serves_a_hit("mackerel").await);

        overlay.set_indexed(false).await;
        assert!(!overlay.serves_a_hit("mackerel").await);
        assert_eq!(overlay.ask(ContentRequest::Summary).await, None);
    });
}

#[test]
#[ignore = "long"]
fn a_search_skips_a_witness_and_an_offline_contact() {
    on_overlay(2, async |overlay| {
        overlay.put("report.txt", "herring quota", true).await;
        overlay.set_indexed(true).await;
        overlay.settle().await;
        overlay.publishers[1].crash(CrashKind::Process);
        overlay.world.clock().sleep(ANNOUNCEMENT).await;
        assert_eq!(overlay.known().contacts.len(), 3);
        // Contacts are tried in random order.
        for _ in 0..8 {
            assert_eq!(overlay.keys("herring").await, ["report.txt"]);
        }
    });
}

#[test]
fn a_query_is_sent_only_on_request_and_only_where_it_may_match() {
    on_overlay(1, async |overlay| {
        let mut requests = overlay.mock_publisher(|request| {
            let mut builder = ContentSummaryBuilder::default();
            builder.add("herring");
            let response = match request {
                ContentRequest::Probe => ContentResponse::Ready(Some(builder.finish().digest())),
                ContentRequest::Summary => ContentResponse::Summary(builder.finish()),
                ContentRequest::Search { .. } => ContentResponse::Found(Vec::new()),
                ContentRequest::Rank { .. } => ContentResponse::Ranked(Vec::new()),
            };
            response.to_overlay().unwrap()
        });
        overlay.search("herring", ContentScope::Off).await;
        overlay.search("herring", ContentScope::Local).await;
        overlay.keys("herring owner:admin").await;
        overlay.search_best("herring", ContentScope::Off).await;
        overlay.search_best("herring", ContentScope::Local).await;
        overlay.search_best("herring & owner:admin", ContentScope::Everywhere).await;
        overlay.settle().await;
        assert_eq!(drain(&mut requests), []);

        overlay.keys("mackerel").await;
        assert_eq!(drain(&mut requests), [ContentRequest::Probe, ContentRequest::Summary]);
        overlay.keys("herring -owner:admin").await;
        let search = ContentRequest::Search { query: "herring".to_owned() };
        assert_eq!(drain(&mut requests), [ContentRequest::Probe, search]);

        overlay.search_best("herrings", ContentScope::Everywhere).await;
        overlay.search_best("herring -owner:admin", ContentScope::Everywhere).await;
        let rank = ContentRequest::Rank { query: "herring".to_owned() };
        assert_eq!(drain(&mut requests), [ContentRequest::Probe, ContentRequest::Probe, rank]);
    });
}

#[test]
fn a_cluster_that_refuses_the_probe_gets_no_query_and_no_penalty() {
    on_overlay(1, async |overlay| {
        // A cluster responds like this to a peer outside its audience.
        let mut requests = overlay.mock_publisher(|_| OverlayResponse::NotFound);
        for _ in 0..5 {
            let found = overlay.search("buoy", ContentScope::Everywhere).await;
            assert!(found.searched.total > 0);
            assert_eq!(found.coverage.unwrap().unasked_clusters, 0);
            assert_eq!(drain(&mut requests), [ContentRequest::Probe]);
            overlay.world.clock().sleep(Duration::from_secs(2)).await;
        }
        assert_eq!(overlay.known().reach, Reachability::Reached);
    });
}

/// Both clusters publish the same objects, and one content has more copies than a first pass reads.
#[test]
fn folded_pages_show_each_content_once_with_its_holders() {
    let test = async |world: World| {
        let overlay = Overlay::start(world, 1).await;
        for number in 0..110 {
            overlay.put(&format!("copy {number}"), "equal", true).await;
        }
        overlay.settle().await;
        let mut holders = BTreeMap::new();
        for after in (0..16).step_by(4) {
            let (query, page) = (Query::parse("").unwrap(), Page { after, limit: 4 });
            let contents = ContentScope::Off;
            let search = ContentSearch { query, scope: Scope::All, contents, page, fold: true };
            let search = overlay
                .reader
                .call(TIMEOUT, async move |node| node.search_contents(None, search).await);
            let found = search.await.unwrap().unwrap();
            for (hit, copies) in found.searched.hits.into_iter().zip(found.copies) {
                let parts = (hit.part, copies[0].part, copies.len());
                assert_eq!(holders.insert(hit.document.cid, parts), None);
            }
        }
        let mut holders = Vec::from_iter(holders.into_values());
        holders.sort_unstable();
        assert_eq!(holders, [vec![(0, 1, 1); 12], vec![(1, 1, 16)]].concat());
    };
    testnet_sim::run(1, false, test).unwrap();
}
