//! An in-memory cluster that counts the work of a command.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use protocol_base::{OwnerId, WallTime};
use protocol_metadata::metadata::feed::apply_recording;
use protocol_metadata::metadata::friends::Audience;
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{
    Actor, BucketSetting, ClockReading, Command, ControlOp, Draft, FeatureLevel, Op, Outcome,
    Refusal, RequestId, Role, SettingOp, Source, SourceError, StampedCommand, apply_stamped, meter,
    query, upload_in,
};
use serde::Serialize;

use super::inputs::{DAY_MS, bucket, found, owner, user};

const START: WallTime = WallTime::from_unix_millis(1_800_000_000_000);

/// What one command did.
#[derive(Debug, Serialize)]
pub struct Work {
    /// The variants that name the command, such as `S3.ConfigureBucket.Cors`.
    pub command: String,
    pub state: &'static str,
    /// Lookups, seeks and scanned rows.
    pub reads: usize,
    pub read_bytes: usize,
    pub decoded_bytes: usize,
    pub writes: usize,
    pub written_bytes: usize,
    pub pattern_steps: usize,
    pub cpu_ms: f64,
    /// The lowest level at which a peer proposes the command.
    #[serde(skip)]
    pub level: FeatureLevel,
    /// What the audit log gained: `verbatim`, `rewritten` or `none`.
    #[serde(skip)]
    pub audit: &'static str,
}

#[derive(Debug, Default)]
pub struct World {
    pub rows: BTreeMap<Bytes, Bytes>,
    /// The log index of the last command.
    pub index: u64,
    pub elapsed_ms: u64,
    /// The upload session of the first member.
    pub session: u64,
    /// The request that the following commands carry.
    pub client: Option<RequestContext>,
    /// Reads the thread's CPU time. Tests have no clock.
    pub clock: Option<fn() -> Duration>,
    /// Describes the state in the following measurements.
    pub state: &'static str,
    pub measured: Vec<Work>,
}

impl World {
    /// Returns a cluster in which [`owner`] has one bucket.
    pub fn new(level: FeatureLevel) -> Self {
        let mut world = Self::default();
        world.run(found());
        world.run(Op::Control(ControlOp::RaiseLevel { level, members: [1].into() }));
        if level >= FeatureLevel::PRIVATE_DEFAULTS {
            world.run(Op::Setting(SettingOp::Audience(Audience::Everyone)));
        }
        world.session = world.run(Op::OpenSession { raft_id: 1, ttl_ms: DAY_MS });
        world.run(Op::CreateUser { name: user(0), role: Role::User });
        world.run_as(owner(), Op::CreateBucket { name: bucket(0) });
        if level >= FeatureLevel::PRIVATE_DEFAULTS {
            // Deletions then become due after the grace period, together with the expired links.
            let setting = BucketSetting::KeepDeleted(None);
            world.run(Op::Setting(SettingOp::Bucket { name: bucket(0), setting }));
        }
        world
    }

    pub fn now(&self) -> WallTime {
        START.after_millis(self.elapsed_ms)
    }

    /// Returns an upload that no earlier command has used.
    pub fn upload(&self) -> OwnerId {
        upload_in(self.session, self.index)
    }

    fn next_entry(&self, actor: Actor, op: Op) -> StampedCommand {
        let request = RequestId(u128::from(self.index).to_be_bytes());
        let reading = Some(ClockReading { leader: 1, term: 1, millis: self.elapsed_ms });
        StampedCommand {
            command: Command { request, at: self.now(), actor, op },
            reading,
            client: self.client.clone(),
        }
    }

    pub fn apply(&mut self, actor: Actor, op: Op) -> Result<Outcome, Refusal> {
        let entry = self.next_entry(actor, op);
        self.index += 1;
        let mut draft = Draft::new(&self.rows);
        let result = apply_stamped(&mut draft, self.index, &entry).expect("the state is intact");
        for (key, value) in draft.into_changes() {
            match value {
                Some(value) => self.rows.insert(key, value),
                None => self.rows.remove(&key),
            };
        }
        result
    }

    /// Applies a command that must succeed, and returns its log index.
    #[track_caller]
    pub fn run_as(&mut self, actor: Actor, op: Op) -> u64 {
        self.apply(actor, op).expect("the command is accepted");
        self.index
    }

    #[track_caller]
    pub fn run(&mut self, op: Op) -> u64 {
        self.run_as(Actor::System, op)
    }

    /// Decodes and applies a command as a peer does, records its work and discards its changes.
    #[track_caller]
    pub fn attempt(&mut self, actor: Actor, op: Op) -> Result<Outcome, Refusal> {
        let command = name_of(&op);
        let encoded = self.next_entry(actor, op).encode().expect("the command fits in an entry");
        let source = CountingSource { rows: &self.rows, reads: Cell::new(0), bytes: Cell::new(0) };
        let cpu_time = || self.clock.map_or(Duration::ZERO, |clock| clock());
        meter::take_decoded_bytes();
        meter::take_pattern_steps();

        let started = cpu_time();
        let entry = StampedCommand::decode(&encoded).expect("the entry is valid");
        let mut draft = Draft::new(&source);
        let result = apply_recording(&mut draft, self.index + 1, &entry, &mut Vec::new());
        let changes = draft.into_changes();
        let cpu_ms = (cpu_time() - started).as_secs_f64() * 1000.0;

        let sizes =
            changes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len));
        self.measured.push(Work {
            command,
            state: self.state,
            reads: source.reads.get(),
            read_bytes: source.bytes.get(),
            decoded_bytes: meter::take_decoded_bytes(),
            writes: changes.len(),
            written_bytes: sizes.sum(),
            pattern_steps: meter::take_pattern_steps(),
            cpu_ms,
            level: entry.command.op.required_level(),
            audit: self.audit_of(&entry),
        });
        result.expect("the state is intact")
    }

    /// Applies the next entry again, so that reading the audit log does not count as its work.
    fn audit_of(&self, entry: &StampedCommand) -> &'static str {
        let mut draft = Draft::new(&self.rows);
        drop(apply_stamped(&mut draft, self.index + 1, entry).expect("the state is intact"));
        let newest = query::audit_log(&draft, None, 1).expect("the state is intact").pop();
        match newest.filter(|recorded| recorded.index > self.index) {
            Some(recorded) if recorded.op == entry.command.op => "verbatim",
            Some(_) => "rewritten",
            None => "none",
        }
    }

    /// Like [`Self::attempt`], for commands that must succeed. A refusal would skip the work.
    #[track_caller]
    pub fn measure(&mut self, actor: Actor, ops: impl IntoIterator<Item = Op>) {
        for op in ops {
            let result = self.attempt(actor.clone(), op);
            assert!(result.is_ok(), "{:?}: {result:?}", self.measured.last());
        }
    }

    /// Measures a command and then applies it. Returns its log index.
    #[track_caller]
    pub fn measure_and_run(&mut self, actor: Actor, op: Op) -> u64 {
        self.measure(actor.clone(), [op.clone()]);
        self.run_as(actor, op)
    }
}

/// Joins the names of a command's nested variants, including that of its `change` or `setting`.
fn name_of(op: &Op) -> String {
    let json = serde_json::to_value(op).expect("a command is plain data");
    let mut names = Vec::new();
    let mut value = &json;
    loop {
        value = value.get("change").or(value.get("setting")).unwrap_or(value);
        let first = value.as_object().and_then(|fields| fields.iter().next());
        match first.filter(|(name, _)| name.starts_with(char::is_uppercase)) {
            Some((name, inner)) => {
                names.push(name.as_str());
                value = inner;
            }
            None => {
                names.extend(value.as_str().filter(|text| text.starts_with(char::is_uppercase)));
                names.truncate(3);
                return names.join(".");
            }
        }
    }
}

struct CountingSource<'a> {
    rows: &'a dyn Source,
    reads: Cell<usize>,
    bytes: Cell<usize>,
}

impl CountingSource<'_> {
    fn count(&self, bytes: usize) {
        self.reads.set(self.reads.get() + 1);
        self.bytes.set(self.bytes.get() + bytes);
    }
}

impl Source for CountingSource<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        let value = self.rows.get(key)?;
        self.count(value.as_ref().map_or(0, Bytes::len));
        Ok(value)
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        let rows = self.rows.scan(from, until, limit)?;
        self.count(0);
        rows.iter().for_each(|(key, value)| self.count(key.len() + value.len()));
        Ok(rows)
    }
}
