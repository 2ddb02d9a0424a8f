//! Runs the planner of followed folders against the metadata state machine.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{ClusterId, Prng};
use protocol_federation::follow::{
    ComparisonCache, Counts, Coverage, Plan, Planner, RemoteFile, Step, Terms, local_files,
    local_versions,
};
use protocol_metadata::metadata::follows::{self, Folder, FollowOp};
use protocol_metadata::metadata::{Actor, ObjectName, ObjectVersion, Op, query};

use crate::cluster::{Applied, Cluster, name, object, root};

mod exact;

const OWN: ClusterId = ClusterId::from_bytes([7; 16]);
const ORIGIN: ClusterId = ClusterId::from_bytes([8; 16]);

#[derive(Clone, Default)]
struct Catalog {
    version: (u64, u64),
    files: BTreeMap<String, RemoteFile>,
    coverage: Coverage,
}

impl Catalog {
    /// Lists a file of one byte, or withdraws it.
    fn set(&mut self, path: impl ToString, content: Option<&str>) {
        self.version.1 += 1;
        self.files.remove(&path.to_string());
        if let Some(root) = content.map(root) {
            let (content_type, tags, modified) = Default::default();
            let sequence = self.version.1;
            let file = RemoteFile { sequence, root, size: 1, content_type, tags, modified };
            self.files.insert(path.to_string(), file);
        }
    }
}

/// A cluster that publishes a copy in `docs/copy/`, although the bucket keeps only one version.
struct Follower {
    cluster: Cluster,
    id: u64,
}

fn folder() -> Folder {
    Folder { bucket: name("docs"), prefix: "copy/".to_owned() }
}

impl Follower {
    fn new(max_bytes: u64) -> Self {
        let mut cluster = Cluster::new();
        let (owner, quota_bytes, quota_objects) = Default::default();
        let keep_versions = Some(Some(1));
        cluster.admin(Op::SetBucket {
            name: name("docs"),
            owner,
            keep_versions,
            quota_bytes,
            quota_objects,
        });
        let add = FollowOp::Add {
            origin: ORIGIN,
            from: folder(),
            to: folder(),
            max_bytes,
            publish: true,
        };
        Self { id: cluster.admin(add.into()), cluster }
    }

    fn used_bytes(&self) -> u64 {
        let sizes = follows::query::version_sizes(&self.cluster.state, &folder(), None, usize::MAX);
        sizes.unwrap().iter().map(|(_, size)| size).sum()
    }

    fn file(&self, path: impl std::fmt::Display) -> Option<ObjectVersion> {
        query::object(&self.cluster.state, &name("docs"), &name(&format!("copy/{path}"))).unwrap()
    }

    fn plan(&self, catalog: Option<&Catalog>) -> Plan {
        self.plan_from(catalog, ComparisonCache::default())
    }

    fn plan_from(&self, catalog: Option<&Catalog>, mut cache: ComparisonCache) -> Plan {
        let state = &self.cluster.state;
        let mut gaps = cache.version_gaps();
        while let Some(gap) = gaps.pop() {
            let page = local_versions(state, &folder(), &gap).unwrap();
            gaps.extend(cache.add_versions(gap, &page));
        }
        assert_eq!(cache.usage().0, self.used_bytes());
        let terms = Terms {
            follow: follows::query::follow(state, self.id).unwrap().unwrap(),
            own_cluster: OWN,
            publishes: true,
            adopts: follows::query::adoption(state, self.id).unwrap().is_on,
            exactness: follows::query::exactness(state, self.id).unwrap(),
            coverage: catalog.map(|it| it.coverage).unwrap_or_default(),
            catalog: catalog.map(|it| it.version),
            used_bytes: self.used_bytes(),
            used_versions: 0,
            now: self.cluster.now,
            postponed: BTreeSet::new(),
            unequal: BTreeSet::new(),
        };
        let mut gaps: Vec<_> = cache.file_gaps().into_iter().rev().collect();
        let mut planner = Planner::new(terms, cache);
        while let Some(gap) = gaps.pop() {
            let files = catalog.into_iter().flat_map(|it| it.files.clone());
            let page: BTreeMap<_, _> =
                files.filter(|(path, _)| Some(path) > gap.after.as_ref()).take(3).collect();
            let end = page.keys().nth(2).cloned();
            let local = local_files(state, &folder(), gap.after.as_deref()).unwrap();
            gaps.extend(planner.merge(gap, (page, end), local));
        }
        planner.finish()
    }

    fn apply(&mut self, step: Step) -> Applied {
        let op = match step {
            Step::Import(import) => import.op(self.cluster.upload(), Default::default()),
            Step::Verify(candidate) => candidate.claim.into(),
            Step::Mark { name, version, record } => FollowOp::Mark { name, version, record }.into(),
            Step::Claim { name, version, record } => {
                FollowOp::Claim { name, version, record }.into()
            }
            Step::Trash { name, version, reason } => {
                FollowOp::Trash { id: self.id, name, version, reason }.into()
            }
        };
        self.cluster.apply(Actor::System, op)
    }

    fn settle(&mut self, catalog: &Catalog) -> Counts {
        for step in self.plan(Some(catalog)).steps {
            self.apply(step).unwrap();
        }
        let plan = self.plan(Some(catalog));
        assert!(plan.steps.is_empty(), "{plan:?}");
        plan.counts
    }
}

#[test]
fn late_steps_and_stale_catalogs_lose_nothing_and_the_copy_converges() {
    for seed in 0..30 {
        let mut prng = Prng::new(seed);
        let limit = 4 + seed;
        let mut follower = Follower::new(limit);
        let mut origin = Catalog::default();
        let mut catalogs = Vec::new();
        let mut steps = Vec::new();
        let mut edits = BTreeMap::new();
        for _ in 0..120 {
            let path = prng.below(8);
            let target = format!("docs/copy/{path}");
            match prng.below(20) {
                0 => origin = Catalog { version: (origin.version.0 + 1, 0), ..Catalog::default() },
                1 => origin.set(path, None),
                2 => {
                    follower.cluster.put("bob", &target).unwrap();
                    edits.insert(path, follower.file(path));
                }
                3 => {
                    let ObjectName { bucket, key } = object(&target);
                    follower.cluster.admin(Op::Delete {
                        bucket,
                        key,
                        precondition: Default::default(),
                    });
                    edits.remove(&path);
                }
                4..9 => origin.set(path, Some(&prng.below(4).to_string())),
                9..12 => {
                    catalogs.push(origin.clone());
                    let catalog = catalogs.iter().nth_back(prng.index(3).unwrap());
                    steps.extend(follower.plan(catalog).steps);
                }
                _ => {
                    let Some(step) = prng.index(steps.len()).map(|at| steps.swap_remove(at)) else {
                        continue;
                    };
                    let expected =
                        follower.used_bytes() + u64::from(matches!(step, Step::Import(_)));
                    if follower.apply(step).is_ok() {
                        assert_eq!(follower.used_bytes(), expected, "seed {seed}");
                    }
                }
            }
        }
        follower.cluster.admin(FollowOp::SetLimit { id: follower.id, max_bytes: 999 }.into());
        follower.settle(&origin);
        for path in 0..8 {
            if let Some(edit) = edits.get(&path) {
                assert_eq!(&follower.file(path), edit, "seed {seed}");
            } else if let Some(remote) = origin.files.get(&path.to_string()) {
                let copy = follower.file(path).unwrap();
                assert_eq!(
                    (copy.public, copy.content.unwrap().root),
                    (true, remote.root),
                    "seed {seed}"
                );
            }
        }
    }
}

#[test]
fn comparing_only_the_changed_ranges_yields_the_plan_of_a_full_comparison() {
    let summary = |plan: &Plan| format!("{:?}", (&plan.steps, &plan.counts, plan.is_listed));
    for seed in 0..4 {
        let mut prng = Prng::new(seed);
        // The versions fill two ranges, and the lower limits are reached.
        let mut follower = Follower::new(110 + 20 * seed);
        let mut origin = Catalog::default();
        (0..100).for_each(|path| origin.set(path, Some("original")));
        follower.settle(&origin);
        let mut cache = ComparisonCache::default();
        for _ in 0..100 {
            let path = prng.below(120).to_string();
            let target = format!("docs/copy/{path}");
            let choice = prng.below(8);
            if choice == 0 {
                follower.cluster.put("bob", &target).unwrap();
                cache.forget_object(&folder(), &object(&target));
            } else {
                origin.set(&path, (choice > 2).then(|| prng.below(9).to_string()).as_deref());
                cache.forget_path(&path);
            }
            let plan = follower.plan_from(Some(&origin), cache);
            assert_eq!(summary(&plan), summary(&follower.plan(Some(&origin))), "seed {seed}");
            cache = plan.cache;
            for step in plan.steps.into_iter().filter(|_| prng.chance(1, 2)) {
                if let Step::Import(import) = &step {
                    cache.forget_object(&folder(), &import.copy.name);
                }
                follower.apply(step).unwrap();
            }
        }
    }
}

#[test]
fn only_a_withdrawal_in_the_same_epoch_unpublishes() {
    let mut follower = Follower::new(9);
    let mut origin = Catalog::default();
    origin.set("a", Some("old"));
    let stale = origin.clone();
    origin.set("a", Some("new"));
    origin.set("b", Some("new"));
    follower.settle(&origin);
    let mut recovered = Catalog { version: (1, 0), ..Catalog::default() };
    for catalog in [None, Some(&stale), Some(&recovered)] {
        assert!(follower.plan(catalog).steps.is_empty());
    }
    for content in [Some("new"), None] {
        recovered.set("a", content);
        follower.settle(&recovered);
    }
    assert_eq!(["a", "b"].map(|path| follower.file(path).unwrap().public), [false, true]);
}

#[test]
fn a_gradual_rewrite_waits_for_consent_which_covers_no_later_one() {
    let mut follower = Follower::new(999);
    let mut origin = Catalog::default();
    (0..20).for_each(|path| origin.set(path, Some("original")));
    follower.settle(&origin);
    for path in 0..20_u64 {
        origin.set(path, Some("encrypted"));
        assert_eq!(follower.settle(&origin).awaiting_consent, path.saturating_sub(9));
    }
    follower.cluster.now = follower.cluster.now.after_millis(1 << 32);
    origin.set("new", Some("original"));
    assert_eq!(follower.settle(&origin).current, 11);
    follower.cluster.admin(FollowOp::Confirm { id: follower.id, catalog: origin.version }.into());
    assert_eq!(follower.settle(&origin).current, 21);
    (0..20).for_each(|path| origin.set(path, Some("again")));
    assert_eq!(follower.settle(&origin).awaiting_consent, 20);
}

#[test]
fn the_limit_includes_history_and_holds_across_plans() {
    let mut follower = Follower::new(2);
    let mut origin = Catalog::default();
    origin.set("a", Some("first"));
    follower.settle(&origin);
    origin.set("a", Some("late"));
    let late = follower.plan(Some(&origin)).steps.remove(0);
    origin.set("b", Some("second"));
    assert_eq!(follower.settle(&origin).over_limit, 1);
    assert!(follower.apply(late).is_err());
}

#[test]
fn only_copies_are_reused_and_unsafe_entries_are_skipped() {
    let mut follower = Follower::new(9);
    let mut origin = Catalog::default();
    for path in ["a", "../a", &"k".repeat(1024), "returned"] {
        origin.set(path, Some("text"));
    }
    let tags = |trail: String| BTreeMap::from([("shoal-origin".to_owned(), trail)]);
    origin.files.get_mut("returned").unwrap().tags = tags(format!("{ORIGIN} {OWN}"));
    assert_eq!(
        follower.settle(&origin),
        Counts { current: 1, invalid: 2, own: 1, ..Counts::default() }
    );
    assert_eq!(follower.file("a").unwrap().tags.as_map(), &tags(ORIGIN.to_string()));
    follower.cluster.put("bob", "docs/copy/private").unwrap();
    origin.set("private", Some("docs/copy/private"));
    origin.set("renamed", Some("text"));
    let steps = follower.plan(Some(&origin)).steps;
    let [Step::Import(guessed), Step::Import(renamed)] = &steps[..] else { panic!("{steps:?}") };
    assert_eq!((guessed.basis, renamed.basis), (None, Some(root("text"))));
}

#[test]
fn a_rewrite_that_waits_for_consent_takes_no_room() {
    let mut follower = Follower::new(23);
    let mut origin = Catalog::default();
    (0..20).for_each(|path| origin.set(path, Some("original")));
    follower.settle(&origin);
    (0..20).for_each(|path| origin.set(path, Some("encrypted")));
    origin.set("new", Some("original"));
    let expected = Counts { current: 1, awaiting_consent: 20, ..Counts::default() };
    assert_eq!(follower.settle(&origin), expected);
}

#[test]
fn a_copy_that_its_user_unpublished_stays_private() {
    let mut follower = Follower::new(9);
    let mut origin = Catalog::default();
    origin.set("a", Some("first"));
    follower.settle(&origin);
    follower.cluster.admin(protocol_samples::ops::set_public(name("docs"), name("copy/a"), false));
    for content in ["second", "third"] {
        origin.set("a", Some(content));
        assert_eq!(follower.settle(&origin).current, 1);
        assert!(!follower.file("a").unwrap().public);
    }
}

#[test]
fn adopted_content_stays_private_under_any_name_until_it_is_approved() {
    let mut follower = Follower::new(9);
    let restart = |follower: &mut Follower, adopts: bool| {
        let (origin, from, to, max_bytes, publish) = (ORIGIN, folder(), folder(), 999, true);
        follower.cluster.admin(FollowOp::Remove { id: follower.id }.into());
        follower.cluster.admin(match adopts {
            true => FollowOp::Adopt { origin, from, to, max_bytes, publish }.into(),
            false => FollowOp::Add { origin, from, to, max_bytes, publish }.into(),
        });
    };
    let published = |follower: &Follower| {
        let paths = ["equal", "differs", "missing", "renamed", "secret"].into_iter();
        paths.filter(|path| follower.file(path).is_some_and(|it| it.public)).collect::<Vec<_>>()
    };
    for path in ["equal", "differs", "secret"] {
        follower.cluster.put("bob", &format!("docs/copy/{path}")).unwrap();
    }
    let local = ["equal", "differs"].map(|path| follower.file(path));
    restart(&mut follower, true);
    let mut origin = Catalog::default();
    origin.set("equal", Some("docs/copy/equal"));
    origin.set("differs", Some("theirs"));
    origin.set("missing", Some("new"));
    // The origin may have got this file back from here.
    origin.files.get_mut("equal").unwrap().tags.insert("shoal-origin".into(), OWN.to_string());
    let counts = follower.settle(&origin);
    assert_eq!((counts.current, counts.unapproved, counts.local_edits), (2, 1, 1));
    assert_eq!(["equal", "differs"].map(|path| follower.file(path)), local);

    restart(&mut follower, false);
    origin.set("renamed", Some("docs/copy/equal"));
    origin.set("equal", Some("may link to the adopted blocks"));
    assert_eq!(follower.settle(&origin).unapproved, 2);
    assert_eq!(published(&follower), ["missing"]);

    restart(&mut follower, true);
    follower.cluster.admin(FollowOp::Approve { id: follower.id }.into());
    origin.set("secret", Some("docs/copy/secret"));
    assert_eq!(follower.settle(&origin).unapproved, 1);
    assert_eq!(published(&follower), ["equal", "missing", "renamed"]);

    // An edit keeps the tag, and must still arrive.
    origin.set("equal", Some("edited after it was given back"));
    origin.files.get_mut("equal").unwrap().tags.insert("shoal-origin".into(), OWN.to_string());
    let before = follower.file("equal").unwrap().content;
    assert_eq!(follower.settle(&origin).own, 0);
    assert_ne!(follower.file("equal").unwrap().content, before);
}
