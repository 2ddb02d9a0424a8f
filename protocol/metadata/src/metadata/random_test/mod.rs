//! Property tests over random commands of every kind, at every feature level.

mod access_ops;
mod accounts;
mod federation;
mod native_ops;
mod notifications;
mod oidc;
mod path_grants;
mod protection;
mod replication;
mod s3_ops;
mod setting_ops;
mod share_ops;
mod side_tables;
mod trash;

use protocol_base::{OwnerId, Prng};

use super::testing::{World, bucket, object, upload, user};
use super::{Actor, FeatureLevel, ObjectName, Op, Outcome, Refusal, UserName, query};
use crate::metadata::feature;

const USERS: [&str; 4] = ["admin", "ann", "bob", "eve"];
const BUCKETS: [&str; 3] = ["docs", "pics", "temp"];
const KEYS: [&str; 3] = ["a", "a/b", "c"];

/// Generates random commands. It uses few names, so that the commands interact.
pub(super) struct Generator {
    pub(super) prng: Prng,
    /// Recently opened session IDs, and some invalid ones.
    pub(super) sessions: Vec<u64>,
    /// Whether policies, ACLs and shares may allow more than roles and grants do.
    opens_buckets: bool,
}

impl Generator {
    pub(super) fn new(seed: u64, session: u64) -> Self {
        Self { prng: Prng::new(seed), sessions: vec![session, 1_000_000, 0], opens_buckets: true }
    }

    /// Returns a cluster at a feature level that the seed selects.
    fn start(seed: u64) -> (World, Self) {
        let levels: Vec<_> = (1..=FeatureLevel::LATEST.0).map(FeatureLevel).collect();
        Self::start_at(seed, Self::new(!seed, 0).pick(&levels))
    }

    fn start_at(seed: u64, level: FeatureLevel) -> (World, Self) {
        let (mut world, session) = World::at_level(level);
        if level > feature::INITIAL {
            world.user("bob", s3_ops::create_bucket(bucket("pics"), true)).unwrap();
        }
        (world, Self::new(seed, session))
    }

    fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.prng.index(of.len()).unwrap()].clone()
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.prng.below(bound)
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.prng.chance(1, count)
    }

    fn user_name(&mut self) -> UserName {
        user(self.pick(&USERS))
    }

    pub(super) fn actor(&mut self) -> Actor {
        if self.one_in(2) { Actor::System } else { Actor::User(self.user_name()) }
    }

    fn object(&mut self) -> ObjectName {
        object(self.pick(&BUCKETS), self.pick(&KEYS))
    }

    fn upload(&mut self) -> OwnerId {
        let session = self.pick(&self.sessions.clone());
        upload(session, self.below(8))
    }

    /// Returns a random command. At level 1, only a few require a higher level.
    fn op(&mut self, world: &World) -> Op {
        if query::level(&world.map).unwrap() > feature::INITIAL || self.one_in(20) {
            match self.below(10) {
                0..=4 => return Op::S3(self.s3_op(world)),
                5 => return self.access_op(world),
                8 if self.one_in(2) => return self.share_op(world),
                8 if self.opens_buckets && self.one_in(2) => return self.path_grant_op(world),
                7 if self.one_in(3) => return self.notification_op(world),
                7 if self.one_in(2) => return self.federation_op(world),
                9 => return self.account_op(world),
                6 if self.one_in(2) => return Op::Setting(self.setting_op()),
                6 => return self.trash_op(world),
                _ => {}
            }
        }
        match self.below(10) {
            0..=4 => self.name_op(world),
            5 | 6 => self.lock_op(world),
            7 | 8 => self.upload_op(world),
            _ => self.cluster_op(world),
        }
    }

    /// Applies one random command, and returns it with its result.
    fn step(&mut self, world: &mut World) -> (Actor, Op, Result<Outcome, Refusal>) {
        if self.one_in(3) {
            world.pass(self.prng.below(400));
        }
        let actor = if self.one_in(20) { Actor::anonymous() } else { self.actor() };
        let op = self.op(world);
        let actor = self.signing_in(world, &op, actor);
        let result = world.run(actor.clone(), op.clone());
        if let Ok(Outcome::SessionOpened { session }) = result {
            self.sessions.push(session);
            if self.sessions.len() > 6 {
                self.sessions.remove(0);
            }
        }
        (actor, op, result)
    }
}
