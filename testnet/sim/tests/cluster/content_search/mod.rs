//! The content indexer, and searches of names and contents within one cluster.

mod indexing;
mod model;
mod photos;
mod rereading;
mod searching;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use node_peer::Node;
use node_peer::objects::s3;
use node_peer::search::{ContentResults, ContentScope, ContentSearch, Scope, TextStatus};
use node_services::index::{ContentIndex, Index, Page, Visible};
use node_services::meta::Freshness;
use node_services::peers::Placements;
use protocol_federation::search::Query;
use protocol_federation::text::Tools;
use protocol_metadata::metadata::s3::{Attributes, Condition, NewObject, Origin, PutObject, S3Op};
use protocol_metadata::metadata::{
    BucketName, BucketSetting, ObjectKey, ObjectName, ObjectVersion, Op, Precondition, SettingOp,
    query,
};
use protocol_samples::ops;
use testnet_sim::scenario::cluster::{Cluster, Host};
use testnet_sim::scenario::operator;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::actor;
use testnet_sim::{CrashKind, FakeExtractor, Oracle, SimEnv};

use super::helpers::{put_object, wait_until};

const TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAGE: Page = Page { after: 0, limit: 100 };

/// Three peers with the indexed bucket `docs` and the unindexed bucket `other`.
struct Library {
    cluster: Arc<Cluster>,
    /// Shared by all peers, so it counts the extractions of the whole cluster.
    extractor: FakeExtractor,
    indexes: Vec<ContentIndex>,
}

fn on_library(seed: u64, test: impl AsyncFnOnce(&Library)) {
    let body = async |world: testnet_sim::World| {
        let plan = Plan::draw(&mut world.prng(), Some(3));
        let cluster = Cluster::new(&world, &Oracle::new(&world), plan, Placements::default());
        let extractor = FakeExtractor::new(&world, Tools::NONE);
        let mut indexes = Vec::new();
        for host in cluster.hosts() {
            host.machine.set_extractor(extractor.clone());
            indexes.push(replace_indexes(&host));
        }
        assert!(operator::form(&cluster).await, "the cluster forms");
        let library = Library { cluster, extractor, indexes };
        for name in ["docs", "other"] {
            library.commit(Op::CreateBucket { name: bucket(name) }).await;
            library.commit(operator::short_trash(bucket(name))).await;
        }
        library.set_indexed("docs", true).await;
        library.settle().await;
        Box::pin(test(&library)).await;
        assert_eq!(world.failures(), Vec::<String>::new());
    };
    testnet_sim::run(seed, false, body).expect("the runtime starts");
}

fn replace_indexes(host: &Host) -> ContentIndex {
    let contents = ContentIndex::in_memory().expect("an in-memory index opens");
    host.set_indexes(Index::in_memory().expect("an in-memory index opens"), contents.clone());
    contents
}

fn bucket(name: &str) -> BucketName {
    BucketName::new(name).expect("the name is valid")
}

fn name(path: &str) -> ObjectName {
    let (first, key) = path.split_once('/').expect("the path has a bucket");
    ObjectName { bucket: bucket(first), key: ObjectKey::new(key).expect("the key is valid") }
}

fn paths(found: &ContentResults) -> Vec<String> {
    let hits = found.searched.hits.iter();
    hits.map(|hit| format!("{}/{}", hit.document.bucket, hit.document.key)).collect()
}

/// Searches once the peer has applied every acknowledged change.
async fn search_on(
    node: &Node<SimEnv>,
    visible: Option<Visible>,
    text: &str,
    page: Page,
) -> ContentResults {
    node.meta().reach(Freshness::Latest).await.expect("there is a leader");
    let query = Query::parse(text).expect("the query is valid");
    let search = ContentSearch {
        query,
        scope: Scope::All,
        contents: ContentScope::Local,
        page,
        fold: false,
    };
    Box::pin(node.search_contents(visible, search)).await.expect("the search succeeds")
}

impl Library {
    fn nodes(&self) -> Vec<Node<SimEnv>> {
        self.cluster.hosts().iter().filter_map(|host| host.node()).collect()
    }

    fn node(&self) -> Node<SimEnv> {
        self.nodes().remove(0)
    }

    async fn sleep(&self, seconds: u64) {
        self.cluster.world.clock().sleep(Duration::from_secs(seconds)).await;
    }

    async fn commit(&self, op: Op) {
        let node = self.node();
        Box::pin(node.meta().propose(op, actor(), TIMEOUT)).await.expect("the command commits");
    }

    async fn set_indexed(&self, name: &str, is_on: bool) {
        let setting = BucketSetting::IndexContents(is_on);
        self.commit(Op::Setting(SettingOp::Bucket { name: bucket(name), setting })).await;
    }

    async fn put(&self, path: &str, text: &str) {
        put_object(&self.node(), name(path), text.to_owned().into(), false).await;
    }

    /// Stores an object that is marked as encrypted with a customer's key.
    async fn put_sealed(&self, path: &str, text: &str) {
        let node = self.node();
        let body = stream::iter([Ok(Bytes::from(text.to_owned()))]);
        let staged = Box::pin(s3::stage(node.objects(), body)).await.unwrap();
        let mut object = NewObject::default();
        object.attributes.headers.insert(Attributes::SEALED_KEY.to_owned(), "key".to_owned());
        let put = PutObject {
            name: name(path),
            root: staged.root(),
            size: text.len() as u64,
            upload: staged.owner(),
            object,
            condition: Condition::default(),
            origin: Origin::Body,
        };
        let op = Op::S3(S3Op::Put(Box::new(put)));
        Box::pin(s3::commit(node.objects(), actor(), op, Some(staged))).await.unwrap().unwrap();
    }

    async fn delete(&self, path: &str) {
        let ObjectName { bucket, key } = name(path);
        self.commit(Op::Delete { bucket, key, precondition: Precondition::default() }).await;
    }

    async fn rename(&self, from: &str, to: &str) {
        let op = ops::rename(name(from), name(to));
        self.commit(op).await;
    }

    async fn version(&self, path: &str) -> ObjectVersion {
        let ObjectName { bucket, key } = name(path);
        let node = self.node();
        let read =
            node.meta().read(Freshness::Latest, move |state| query::object(state, &bucket, &key));
        read.await.expect("there is a leader").expect("the object exists")
    }

    async fn status(&self, path: &str) -> TextStatus {
        let version = self.version(path).await;
        self.node().text_status(&name(path), &version).await.expect("the status is readable")
    }

    async fn search(&self, text: &str) -> ContentResults {
        search_on(&self.node(), None, text, FIRST_PAGE).await
    }

    /// Crashes a peer, applies `change` and starts it again.
    async fn restart(&self, number: usize, change: impl FnOnce(&Host)) {
        let host = self.cluster.hosts().remove(number);
        host.crash(CrashKind::Process);
        change(&host);
        host.boot();
        wait_until(&self.cluster, "the peer has restarted", || host.node().is_some()).await;
        self.sleep(10).await;
    }

    /// Waits until every peer reports that it has indexed everything.
    async fn settle(&self) {
        for node in self.nodes() {
            node.meta().reach(Freshness::Latest).await.expect("there is a leader");
            for second in 0.. {
                let status = node.indexing_status(None, None).await.expect("the index is readable");
                if status.counts.pending == 0 && !status.building {
                    break;
                }
                assert!(second < 120, "indexing does not finish: {status:?}");
                self.sleep(1).await;
            }
        }
    }

    /// Checks that every peer finds exactly these documents, each with a snippet.
    async fn expect(&self, word: &str, expected: &[&str]) {
        let expected: BTreeSet<String> = expected.iter().map(|path| (*path).to_owned()).collect();
        for node in self.nodes() {
            let found = search_on(&node, None, word, FIRST_PAGE).await;
            assert_eq!(BTreeSet::from_iter(paths(&found)), expected, "{word}");
            assert_eq!(found.searched.total, expected.len() as u64);
            assert_eq!(found.snippets.len(), expected.len());
            for snippet in found.snippets {
                assert!(snippet.expect("the hit has a snippet").text.contains(word));
            }
        }
    }
}
