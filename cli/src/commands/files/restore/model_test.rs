//! Seeded runs of the restore procedure against the real state machine.
//!
//! The oracle compares the bucket with copies of its earlier trees. Success means that it is equal
//! and readable, no run destroys content, and a run without faults does what its dry run said.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use protocol_api::{RestoreCheck, RestoreForecast};
use protocol_base::fault_injection::{Bug, inject};
use protocol_base::limits::RESTORE_OBJECTS_FACTOR;
use protocol_base::{Cid, Fault, Kind, Prng, WallTime};
use protocol_metadata::metadata::{Op, QuotaOp};

use super::model_bucket::{KEYS, ModelBucket, Tree, bucket, op_of, owner};
use super::procedure::{Change, RestoreMode, RestoreResult, RestoreSite, restore};

const SEEDS: u64 = 300;
const ROUNDS: usize = 5;

const DELETED_EARLY: &str = "an object was deleted although another was not restored";
const DESTROYED_INPUT: &str = "the last copy of content to restore was destroyed";

/// What the runs have reached.
type Events = BTreeSet<&'static str>;

/// A connection that reorders requests. With faults, it also fails them, loses responses, kills the
/// client and lets another client write.
struct ModelSite<'a> {
    model: RefCell<&'a mut ModelBucket>,
    prng: RefCell<Prng>,
    has_faults: bool,
    is_killed: Cell<bool>,
    /// What the other client wrote.
    foreign: RefCell<Tree>,
    events: RefCell<Events>,
}

impl RestoreSite for ModelSite<'_> {
    const CHECKED_TOGETHER: usize = 2;

    async fn check(&self, request: &RestoreCheck) -> Result<RestoreForecast, Fault> {
        Ok(self.model.borrow().check(request))
    }

    async fn apply(&self, change: &Change) -> Result<(), Fault> {
        let delay = poll_fn(|context| {
            context.waker().wake_by_ref();
            if self.prng.borrow_mut().chance(1, 2) { Poll::Ready(()) } else { Poll::Pending }
        });
        delay.await;
        let send = || {
            let mut model = self.model.borrow_mut();
            let result = model.user(op_of(&change.request));
            model.has_clashed |= has_clash(&model.tree());
            result
        };
        let fault = self.has_faults.then(|| self.prng.borrow_mut().below(12));
        match fault {
            Some(0) => Err(Fault::new(Kind::Busy, "the request failed")),
            Some(1) => send().and(Err(Fault::new(Kind::Unavailable, "the response was lost"))),
            Some(2) => {
                self.is_killed.set(true);
                pending().await
            }
            Some(3) => {
                if self.model.borrow_mut().put(&change.key, None).is_ok() {
                    let written = self.model.borrow().tree().remove_entry(change.key.as_str());
                    self.foreign.borrow_mut().extend(written);
                }
                send()
            }
            _ => send(),
        }
    }

    fn report_done(&self, change: &Change) {
        self.events.borrow_mut().insert(if change.is_deletion { "deleted" } else { "restored" });
    }

    fn report_refused(&self, _: &Change, reason: Fault) {
        self.report_failed(reason);
    }

    fn report_failed(&self, fault: Fault) {
        self.events.borrow_mut().insert(fault.kind.name());
    }
}

/// A restore command, and the tree that it should produce below its prefix.
struct Goal {
    prefix: &'static str,
    /// `None` restores from the trash.
    to: Option<WallTime>,
    force: bool,
    tree: Tree,
}

impl<'a> ModelSite<'a> {
    fn new(model: &'a mut ModelBucket, prng: Prng, has_faults: bool) -> Self {
        let (is_killed, foreign, events) = Default::default();
        Self { model: model.into(), prng: prng.into(), has_faults, is_killed, foreign, events }
    }

    /// Returns `None` if the client was killed.
    fn run(&self, goal: &Goal, dry_run: bool) -> Option<Result<RestoreResult, Fault>> {
        let changes = self.model.borrow().plan(goal.prefix, goal.to);
        let mut run = pin!(restore(self, changes, RestoreMode { dry_run, force: goal.force }));
        while !self.is_killed.get() {
            if let Poll::Ready(end) = run.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                return Some(end);
            }
        }
        None
    }
}

fn pick<T: Clone>(prng: &mut Prng, items: &[T]) -> T {
    items[prng.index(items.len()).unwrap()].clone()
}

fn has_clash(tree: &Tree) -> bool {
    tree.contains_key("d") && tree.keys().any(|key| key.starts_with("d/"))
}

fn retained(model: &ModelBucket) -> BTreeSet<Cid> {
    KEYS.iter().flat_map(|key| model.history(key)).collect()
}

/// Makes a change that a file system would allow.
fn edit(model: &mut ModelBucket, prng: &mut Prng) {
    let [key, other] = [(); 2].map(|()| pick(prng, &KEYS));
    let mut next = model.clone();
    let root = model.tree().get(key).copied();
    let result = match prng.below(40) {
        0..18 => next.put(key, None),
        18..23 => next.put(key, None).and_then(|()| next.rename(key, other)),
        23..28 => next.rename(key, other),
        // This is how a sync renames a file.
        28..32 => next.put(other, root).and_then(|()| next.delete(key)),
        32..37 => next.delete(key),
        37..39 => return model.expire_trash(),
        _ => return model.lost.extend(root),
    };
    if result.is_ok() && !has_clash(&next.tree()) {
        *model = next;
    }
}

/// Sets the bucket's and the user's quotas to what is used, plus these margins.
fn set_quotas(model: &mut ModelBucket, [bytes, objects, user_bytes]: [Option<u64>; 3]) {
    let used = model.record();
    model.system(Op::SetBucket {
        name: bucket(),
        owner: None,
        keep_versions: None,
        quota_bytes: Some(bytes.map(|margin| (used.bytes + margin).max(1))),
        // A restore may reach a multiple of this quota.
        quota_objects: Some(
            objects.map(|margin| ((used.objects + margin) / RESTORE_OBJECTS_FACTOR).max(1)),
        ),
    });
    let bytes = Some(user_bytes.map(|margin| used.bytes + margin));
    model.system(Op::Quota(QuotaOp::Set { user: owner(), bytes, buckets: None }));
}

fn ensure(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(violation) }
}

/// Runs a dry run and then the restore, and judges them.
fn check_run(site: ModelSite<'_>, goal: &Goal, events: &mut Events) -> Result<(), &'static str> {
    let before = ModelBucket::clone(&site.model.borrow());
    let forecast = site.run(goal, true);
    ensure(site.model.borrow().index == before.index, "a dry run sent a change")?;
    let end = site.run(goal, false);
    events.extend(site.events.take());
    events.extend(end.is_none().then_some("killed"));
    let model = site.model.into_inner();
    let foreign = site.foreign.take();
    let old = before.tree();
    let new = model.tree();

    let is_readable = |root: &Cid| !model.lost.contains(root);
    let is_back = |key: &&str| {
        let root = new.get(key);
        root == goal.tree.get(key) && (root == old.get(key) || root.is_none_or(is_readable))
    };
    let (inside, outside): (Vec<_>, Vec<_>) =
        KEYS.into_iter().partition(|key| key.starts_with(goal.prefix));
    let wanted = || inside.iter().filter(|key| goal.tree.contains_key(*key));
    ensure(outside.iter().all(|key| old.get(key) == new.get(key)), "another folder changed")?;
    ensure(foreign.iter().all(|(key, it)| new.get(key) == Some(it)), "another write was undone")?;
    if old.keys().any(|key| !new.contains_key(key)) && !wanted().all(is_back) {
        ensure(goal.force, DELETED_EARLY)?;
        events.insert("forced");
    }
    // Another client's write may trim versions.
    if foreign.is_empty() {
        let destroyed = &retained(&before) - &retained(model);
        ensure(wanted().all(|key| !destroyed.contains(&goal.tree[key])), DESTROYED_INPUT)?;
        ensure(destroyed.is_empty(), "a version was destroyed")?;
    }
    if let Some(Ok(result)) = &end {
        events.extend((!result.not_retained.is_empty()).then_some("not retained"));
        ensure(result.restored.iter().all(|key| is_back(&key.as_str())), "a report is false")?;
        if result.failed.is_empty() && result.not_retained.is_empty() {
            ensure(inside.iter().all(is_back), "a successful run left a difference")?;
            events.insert("succeeded");
        }
    }
    if !site.has_faults {
        ensure(matches!(end, Some(Ok(_))), "a run without faults did not start")?;
        ensure(end == forecast, "a run differs from its dry run")?;
        // A pair that once existed may return from the trash.
        let may_clash = has_clash(&old) || (goal.to.is_none() && before.has_clashed);
        ensure(may_clash || !has_clash(&new), "a file has a folder's name")?;
    }
    Ok(())
}

/// Returns the violations.
fn run_seed(seed: u64, events: &mut Events) -> Vec<&'static str> {
    let mut violations = Vec::new();
    let prng = &mut Prng::new(seed);
    let model = &mut ModelBucket::new();
    let mut past = Vec::new();
    for _ in 0..ROUNDS {
        model.keep_versions(pick(prng, &[None, Some(2), Some(2), Some(3)]));
        for _ in 0..12 {
            edit(model, prng);
            past.push((Some(model.now), model.tree()));
        }
        let newest = KEYS.into_iter().filter_map(|key| Some((key, *model.history(key).first()?)));
        let recent = &past[past.len().saturating_sub(16)..];
        let (to, tree) =
            if prng.chance(1, 4) { (None, newest.collect()) } else { pick(prng, recent) };
        let goal =
            Goal { prefix: pick(prng, &["", "", "", "d/"]), to, force: prng.chance(1, 5), tree };
        set_quotas(model, [(); 3].map(|()| prng.chance(1, 6).then(|| prng.below(3))));
        let site = ModelSite::new(model, prng.fork(), prng.chance(1, 2));
        violations.extend(check_run(site, &goal, events).err());
        // An interrupted run can leave a file beside its folder, and a restore may bring that back.
        let was_clashing = has_clash(&model.tree());
        set_quotas(model, [None; 3]);
        if goal.to.is_some() {
            if prng.chance(1, 3) {
                model.expire_trash();
            }
            let site = ModelSite::new(model, prng.fork(), false);
            violations.extend(check_run(site, &goal, events).err());
        }
        if was_clashing {
            break;
        }
    }
    violations
}

#[test]
#[ignore = "long"]
fn restores_do_what_they_say_and_destroy_nothing() {
    let mut events = Events::new();
    for seed in 0..SEEDS {
        assert_eq!(run_seed(seed, &mut events), [""; 0], "seed {seed}");
    }
    let ends = ["restored", "deleted", "succeeded", "not retained", "forced", "killed"];
    // A quota refuses with `full`.
    let kinds = [
        Kind::Busy,
        Kind::Unavailable,
        Kind::Precondition,
        Kind::Conflict,
        Kind::Corrupt,
        Kind::Full,
    ];
    let expected: Events = kinds.map(Kind::name).into_iter().chain(ends).collect();
    assert_eq!(&expected - &events, Events::new(), "never reached");
}

#[test]
fn the_model_finds_the_injected_bugs() {
    for (bug, violation) in
        [(Bug::DeleteDespiteLoss, DELETED_EARLY), (Bug::TrimOnRevert, DESTROYED_INPUT)]
    {
        let _bug = inject([bug]);
        assert!(
            (0..SEEDS).any(|seed| run_seed(seed, &mut Events::new()).contains(&violation)),
            "{bug:?}"
        );
    }
}

/// If a revert would trim that version, the restore must not start.
#[test]
fn restoring_one_file_keeps_the_version_that_another_needs() {
    for trims in [true, false] {
        let _bug = inject(trims.then_some(Bug::TrimOnRevert));
        let model = &mut ModelBucket::new();
        model.keep_versions(Some(3));
        model.put("b", None).unwrap();
        model.put("a", None).unwrap();
        let goal = Goal { prefix: "", to: Some(model.now), force: false, tree: model.tree() };
        model.put("b", None).unwrap();
        model.rename("b", "a").unwrap();
        let before = retained(model);
        let end = ModelSite::new(model, Prng::new(1), false).run(&goal, false).unwrap();
        assert_eq!(retained(model), before);
        assert_eq!(end.is_ok(), !trims);
        assert_eq!(model.tree() == goal.tree, end.is_ok());
    }
}
