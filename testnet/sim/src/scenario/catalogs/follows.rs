//! One cluster follows a folder that its friend keeps changing, publishing and withdrawing.
//!
//! The follow must keep every version that it wrote, stay within its limit and spare a local edit.
//! Half of the follows start from local files, which they must not publish without approval.
//! Half are exact, and must delete only what the origin has deleted. Once faults stop, the copy and its visibility must match the origin's.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use protocol_api::{AddFollow, FollowState};
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Prng};
use protocol_metadata::metadata::follows::{self, FollowOp, StallCause};
use protocol_metadata::metadata::friends::{Audience, query::audience};
use protocol_metadata::metadata::{
    ObjectName, ObjectVersion, Op, Precondition, SettingOp, Source, SourceError, query,
};
use protocol_samples::ops;

use super::super::host::Host;
use super::super::requests::{actor, fetch, new_request, object_name};
use super::clients::{TIMEOUT, call, propose, put, read};
use super::friends::{self, Home};
use crate::properties::Property;

/// Files in the folder: enough for a rewrite of all to need consent.
const FILES: usize = 12;
/// The file that the follower's user overwrites.
const EDITED: usize = 0;
/// The files that an adopting follower has from the start.
const ADOPTED: [usize; 2] = [1, 2];
/// Mean pause between two changes, in milliseconds.
const MEAN_INTERVAL_MS: u64 = 500;
/// Checks, one second apart, within which a copy must converge. This outlasts the longest backoff.
const CONVERGENCE_CHECKS: u32 = 300;

pub(super) fn file(folder: &str, number: usize) -> ObjectName {
    object_name(&format!("{folder}/{number}"))
}

fn content(number: usize, prng: &mut Prng) -> Bytes {
    let line = format!("{number} {}\n", prng.next_u64());
    line.repeat(1 + prng.index(300).unwrap_or(0)).into()
}

pub(super) fn root_of(version: &ObjectVersion) -> Option<Cid> {
    version.content.as_ref().map(|content| content.root)
}

/// Returns the root of each file in a folder, if it exists, and whether it is public.
fn files_in(state: &dyn Source, folder: &str) -> Result<Vec<(Option<Cid>, bool)>, SourceError> {
    let describe = |name: ObjectName| match query::object(state, &name.bucket, &name.key)? {
        Some(it) => Ok((root_of(&it), query::is_object_public(state, &name, &it)?)),
        None => Ok((None, false)),
    };
    (0..FILES).map(|number| describe(file(folder, number))).collect()
}

pub(super) async fn add(host: &Host, follow: AddFollow) -> Option<u64> {
    call(host, async move |node| node.add_follow(actor(), new_request(node.env()), follow).await)
        .await
}

/// The workload and the oracle of one follow.
pub(super) struct FollowedFolder {
    origin: Home,
    follower: Home,
    prng: Prng,
    id: u64,
    request: AddFollow,
    max_bytes: u64,
    /// Every content that the copy was seen to have, except in the edited file.
    copied: BTreeSet<Cid>,
    /// The files whose deletion was requested at the origin.
    deleted: BTreeSet<usize>,
    /// Whether a local edit was acknowledged.
    is_edited: bool,
    /// The content with which the [`ADOPTED`] files started, until an approval is requested.
    unapproved: BTreeSet<Cid>,
}

impl FollowedFolder {
    /// Links the clusters and starts the follow, before faults start.
    pub(super) async fn start(origin: Home, follower: Home, mut prng: Prng) -> Option<Self> {
        let host = follower.any_host(&mut prng);
        friends::link(&origin.any_host(&mut prng), &host).await?;
        let bucket = file("in", 0).bucket;
        let max_bytes = 20_000 + prng.below(200_000);
        let follow = AddFollow {
            cluster: origin.id.to_string(),
            from: format!("{bucket}/out"),
            to: format!("{bucket}/in"),
            max_bytes,
            publish: true,
            adopt: prng.chance(1, 2),
            delete: prng.chance(1, 2),
        };
        propose(&host, ops::keep_versions(bucket, Some(1))).await?;
        let mut seeded = Vec::new();
        if follow.adopt {
            put(&host, file("in", EDITED), "edit".into(), false).await.then_some(())?;
            for number in ADOPTED {
                let bytes = content(number, &mut prng);
                put(&host, file("in", number), bytes.clone(), false).await.then_some(())?;
                seeded.push((number, bytes));
            }
        }
        let id = add(&host, follow.clone()).await?;
        let record = |(_, bytes): &(usize, Bytes)| origin.cluster.oracle.record_content(bytes);
        let unapproved = seeded.iter().map(record).collect();
        let copied = BTreeSet::new();
        let mut folder = Self {
            origin,
            follower,
            prng,
            id,
            is_edited: follow.adopt,
            request: follow,
            max_bytes,
            copied,
            deleted: BTreeSet::new(),
            unapproved,
        };
        folder.set_published(true).await;
        for number in 0..FILES {
            match seeded.iter().find(|(seeded, _)| *seeded == number) {
                Some((_, bytes)) => folder.write_content(number, bytes.clone()).await,
                None => folder.write(number).await,
            }
        }
        Some(folder)
    }

    /// Runs the workload until `until`, and returns when its last request has ended.
    pub(super) async fn run(&mut self, until: u64) {
        let origin = self.origin.clone();
        let administrator =
            friends::run_administrator(origin, self.follower.clone(), self.prng.fork(), until);
        let clock = self.origin.cluster.world.clock();
        let user = async {
            while clock.nanos() < until {
                self.check_history().await;
                self.change().await;
                clock.sleep(Duration::from_millis(self.prng.below(2 * MEAN_INTERVAL_MS))).await;
            }
        };
        futures::future::join(Box::pin(administrator), Box::pin(user)).await;
    }

    async fn change(&mut self) {
        let number = self.prng.index(FILES).unwrap_or(0);
        match self.prng.below(20) {
            0 => self.set_published(false).await,
            1..=3 => self.set_published(true).await,
            4 | 5 => {
                self.deleted.insert(number);
                let ObjectName { bucket, key } = file("out", number);
                let delete = Op::Delete { bucket, key, precondition: Precondition::default() };
                propose(&self.origin.any_host(&mut self.prng), delete).await;
            }
            6 => {
                let host = self.follower.any_host(&mut self.prng);
                self.is_edited |= put(&host, file("in", EDITED), "edit".into(), false).await;
            }
            7 => {
                let host = self.follower.any_host(&mut self.prng);
                propose(&host, FollowOp::Remove { id: self.id }.into()).await;
                self.resume(&host).await;
            }
            8 if self.prng.chance(1, 6) => self.approve().await,
            _ => self.write(number).await,
        }
    }

    async fn approve(&mut self) {
        self.unapproved.clear();
        let host = self.follower.any_host(&mut self.prng);
        propose(&host, FollowOp::Approve { id: self.id }.into()).await;
    }

    async fn resume(&mut self, host: &Host) {
        // The audiences may forbid publishing by now.
        for publish in [true, false] {
            let adopt = self.request.adopt && self.prng.chance(1, 2);
            if let Some(id) = add(host, AddFollow { publish, adopt, ..self.request.clone() }).await
                && id != self.id
            {
                self.report(Property::Named, format!("follow {} resumed as {id}", self.id));
            }
        }
    }

    async fn write(&mut self, number: usize) {
        let bytes = content(number, &mut self.prng);
        self.write_content(number, bytes).await;
    }

    async fn write_content(&mut self, number: usize, bytes: Bytes) {
        let root = self.origin.cluster.oracle.record_content(&bytes);
        self.origin.cluster.world.record(format_args!("write file {number} as {root}"), &[]);
        put(&self.origin.any_host(&mut self.prng), file("out", number), bytes, false).await;
    }

    async fn set_published(&mut self, public: bool) {
        let ObjectName { bucket, key: prefix } = object_name("out/");
        let op = Op::Setting(SettingOp::PublishFolder { bucket, prefix, public });
        propose(&self.origin.any_host(&mut self.prng), op).await;
    }

    fn report(&self, property: Property, detail: String) {
        self.follower.cluster.oracle.record_violation(property, detail);
    }

    async fn check_history(&mut self) {
        let versions = |state: &dyn Source| {
            let names = (0..FILES).map(|number| file("in", number));
            let all = names.map(|it| query::versions(state, &it.bucket, &it.key, None, usize::MAX));
            all.collect::<Result<Vec<_>, _>>()
        };
        let host = self.follower.any_host(&mut self.prng);
        let Some(mut files) = read(&host, versions).await else { return };
        for (number, versions) in files.iter().enumerate() {
            let may_be_deleted = self.request.delete && self.deleted.contains(&number);
            if !may_be_deleted && versions.iter().any(ObjectVersion::is_delete_marker) {
                self.report(
                    Property::Kept,
                    format!("a follow deleted file {number}, which its origin has"),
                );
            }
        }
        let edited = files.remove(EDITED).first().and_then(root_of);
        let origin = &self.origin.cluster.oracle;
        if self.is_edited && edited.is_none_or(|root| origin.content(&root).is_some()) {
            self.report(Property::Named, "a follow replaced a local edit".to_owned());
        }
        // A second version of that content was fetched, which proves that the origin has it.
        for file in &files {
            if let [only] = &file[..]
                && only.public
                && let Some(root) = root_of(only).filter(|it| self.unapproved.contains(it))
            {
                self.report(Property::Permitted, format!("the adopted file {root} is published"));
            }
        }
        let bytes: u64 = files.iter().flatten().map(ObjectVersion::size).sum();
        if bytes > self.max_bytes {
            self.report(
                Property::Quota,
                format!("a follow has {bytes} of {} bytes", self.max_bytes),
            );
        }
        let stored: BTreeSet<Cid> = files.iter().flatten().filter_map(root_of).collect();
        for lost in self.copied.difference(&stored) {
            self.report(Property::Kept, format!("the copy {lost} is no longer restorable"));
        }
        self.copied = stored;
    }

    /// Links the clusters again, lifts the limit and consents, and waits for the copy to converge.
    /// Then reads every version of it.
    pub(super) async fn finish(&mut self) {
        self.check_history().await;
        self.max_bytes = u64::MAX;
        for check in 1..=CONVERGENCE_CHECKS {
            match Box::pin(self.converge()).await {
                Ok(()) => break,
                Err(detail) if check == CONVERGENCE_CHECKS => self.report(Property::Heals, detail),
                Err(_) => self.origin.cluster.world.clock().sleep(Duration::from_secs(1)).await,
            }
        }
        self.check_history().await;
        for &root in &self.copied {
            let bytes = self.origin.cluster.oracle.content(&root).unwrap_or_default();
            let oracle = self.follower.cluster.oracle.clone();
            let mut prng = self.prng.fork();
            let host = self.follower.any_host(&mut prng);
            let fetched = host.call(TIMEOUT, async move |node| {
                fetch(&node, &oracle, root, &bytes, ByteRange::default(), &mut prng).await
            });
            let fetched = fetched.await;
            if fetched != Some(Ok(())) {
                self.report(
                    Property::Readable,
                    format!("cannot read the copy {root}: {fetched:?}"),
                );
            }
        }
    }

    /// Does what the status asks of the users. The error says what has not converged yet.
    async fn converge(&mut self) -> Result<(), String> {
        let origin = self.origin.any_host(&mut self.prng);
        let follower = self.follower.any_host(&mut self.prng);
        if !friends::is_linked(&self.origin, self.follower.id).await
            || !friends::is_linked(&self.follower, self.origin.id).await
        {
            friends::link(&origin, &follower).await;
            return Err("the clusters are not linked".to_owned());
        }
        let status = call(&follower, async |node| node.follows(None).await).await;
        let Some(status) = status.and_then(|mut all| all.pop()) else {
            self.resume(&follower).await;
            return Err("the follow has no status".to_owned());
        };
        let Self { id, max_bytes, .. } = *self;
        if status.state == FollowState::OverLimit {
            propose(&follower, FollowOp::SetLimit { id, max_bytes }.into()).await;
        } else if status.state == FollowState::NeedsConsent {
            let confirmed = call(&follower, async move |node| {
                node.confirm_follow(actor(), new_request(node.env()), id).await
            });
            confirmed.await;
        }
        if status.unapproved > 0 {
            self.approve().await;
        }
        let is_unpublished = status.state == FollowState::Failed
            && status.diagnosis.cause == Some(StallCause::Unpublished);
        if status.state != FollowState::UpToDate && !is_unpublished {
            return Err(format!("the follow reports: {}", status.message));
        }
        let theirs = read(&origin, |state| Ok((audience(state)?, files_in(state, "out")?))).await;
        let ours = read(&follower, |state| Ok((audience(state)?, files_in(state, "in")?))).await;
        let (their_audience, originals) = theirs.ok_or("cannot list the original")?;
        let (our_audience, copies) = ours.ok_or("cannot list the copy")?;
        if is_unpublished == originals.iter().any(|(_, is_listed)| *is_listed) {
            return Err(format!("the follow wrongly reports: {}", status.message));
        }
        let may_publish = their_audience == Audience::Everyone || our_audience == Audience::Friends;
        for number in (0..FILES).filter(|number| *number != EDITED) {
            let (root, is_listed) = originals[number];
            let copy = copies[number];
            // A local file stays as it is if the origin changed it before it could be adopted.
            if self.request.adopt && ADOPTED.contains(&number) && copy.0 != root && !copy.1 {
                let record =
                    move |state: &dyn Source| follows::query::record(state, &file("in", number));
                if read(&follower, record).await == Some(None) {
                    continue;
                }
            }
            let expected = match is_listed {
                true => (root, may_publish && status.publish),
                false if self.request.delete && !is_unpublished => (None, false),
                false => (copy.0, false),
            };
            if copy != expected {
                return Err(format!("the copy of file {number} is {copy:?}, not {expected:?}"));
            }
        }
        Ok(())
    }
}
