//! Tests the properties that replication and garbage collection rely on, with random commands.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;
use protocol_base::WallTime;

use super::{Generator, side_tables};
use crate::metadata::testing::{World, upload, user};
use crate::metadata::{
    Actor, Command, Draft, Outcome, Refusal, RequestId, Upload, UploadState, apply, decode_answer,
    keys, query, table,
};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    #[ignore = "long"]
    fn counts_indexes_and_lists_agree_after_every_command(seed: u64) {
        let (mut world, mut generator) = Generator::start(seed);
        for step in 0..400 {
            drop(generator.step(&mut world));
            if step % 10 == 0 {
                world.check();
                side_tables::check(&world);
            }
        }
        world.check();
        side_tables::check(&world);
    }

    #[test]
    fn a_rejected_command_changes_only_the_request_cache(seed: u64) {
        let (mut world, mut generator) = Generator::start(seed);
        for _ in 0..200 {
            let before = world.map.clone();
            let (_, op, answer) = generator.step(&mut world);
            if answer.is_err() {
                let rest = |map: &BTreeMap<Bytes, Bytes>| {
                    let rows = map.iter().filter(|(key, _)| !matches!(key[0], b'q' | b'Q'));
                    rows.map(|(k, v)| (k.clone(), v.clone())).collect::<Vec<_>>()
                };
                prop_assert_eq!(rest(&before), rest(&world.map), "{:?}", op);
                prop_assert!(world.effects.is_empty(), "{:?}", world.effects);
            }
        }
    }

    #[test]
    fn replicas_agree_whatever_their_batch_size(seed: u64, batch in 1..9usize) {
        // Build a log, applying its entries to one replica one at a time.
        let (mut world, mut generator) = Generator::start(seed);
        let begin = world.clone();
        let mut log = Vec::new();
        let mut answers = Vec::new();
        for _ in 0..150 {
            if generator.one_in(3) {
                world.pass(generator.below(400));
            }
            let command = Command {
                request: RequestId([generator.below(256).to_le_bytes(), [0; 8]].concat().try_into().unwrap()),
                at: world.at,
                actor: generator.actor(),
                op: generator.op(&world),
            };
            answers.push(world.apply(&command));
            log.push(command);
        }
        // Apply the same entries to another replica in batches.
        let mut other = begin.map.clone();
        let mut index = begin.index;
        let mut other_answers = Vec::new();
        for entries in log.chunks(batch) {
            let mut draft = Draft::new(&other);
            for command in entries {
                index += 1;
                other_answers.push(apply(&mut draft, index, command).unwrap());
            }
            for (key, value) in draft.into_changes() {
                match value {
                    Some(value) => drop(other.insert(key, value)),
                    None => drop(other.remove(&key)),
                }
            }
        }
        // Both replicas have the same state and returned the same results.
        prop_assert_eq!(&other, &world.map);
        prop_assert_eq!(other_answers, answers);
    }

    #[test]
    fn a_request_is_applied_once(seed: u64) {
        let (mut world, mut generator) = Generator::start(seed);
        let mut log: Vec<(Command, Result<Outcome, Refusal>)> = Vec::new();
        for number in 0..150u64 {
            if !log.is_empty() && generator.one_in(3) {
                // Repeat a request with a later timestamp, as a new leader would.
                let (mut command, answer) = generator.pick(&log);
                command.at = world.at;
                let before = world.map.clone();
                prop_assert_eq!(world.apply(&command), answer);
                prop_assert_eq!(&before, &world.map);
            } else {
                let mut request = [9; 16];
                request[..8].copy_from_slice(&number.to_be_bytes());
let at = world.at;
let actor = generator.actor();
let op = generator.op(&world);
                let command = Command { request: RequestId(request), at, actor, op };
                let answer = world.apply(&command);
                log.push((command, answer));
            }
        }
    }

    #[test]
    #[ignore = "long"]
    fn a_dead_upload_stays_dead(seed: u64) {
        let (mut world, mut generator) = Generator::start(seed);
        let mut dead = BTreeSet::new();
        // Lagging peers see earlier states.
        let mut behind: Vec<BTreeMap<Bytes, Bytes>> = Vec::new();
        for step in 0..400 {
            if step % 50 == 0 {
                behind.push(world.map.clone());
            }
            drop(generator.step(&mut world));
            for session in generator.sessions.clone() {
                for number in 0..8 {
                    let id = upload(session, number);
                    let state = query::upload_state(&world.map, id).unwrap();
                    if state == UploadState::Dead {
                        dead.insert(id);
                    }
                    let names_it = table::get::<Upload>(&world.map, &keys::upload(id)).unwrap();
                    prop_assert!(state != UploadState::Dead || names_it.is_none());
                }
            }
            for id in &dead {
                let state = query::upload_state(&world.map, *id).unwrap();
                prop_assert_eq!(state, UploadState::Dead, "{}", id);
            }
        }
        // An upload that a lagging peer considers dead is dead.
        for state in &behind {
            for session in &generator.sessions {
                for number in 0..8 {
                    let id = upload(*session, number);
                    if query::upload_state(state, id).unwrap() == UploadState::Dead {
                        let now = query::upload_state(&world.map, id).unwrap();
                        prop_assert_eq!(now, UploadState::Dead);
                    }
                }
            }
        }
    }

    #[test]
    fn arbitrary_bytes_never_stop_a_peer(bytes: Vec<u8>, at: u64, system: bool) {
        let (world, _) = World::founded();
        // Prefix a valid version, request ID, time and actor, so that decoding reaches the
        // operation.
        let request = RequestId([3; 16]);
        let actor = if system { Actor::System } else { Actor::User(user("ann")) };
        let at = WallTime::from_unix_millis(at);
        let head = postcard::to_stdvec(&(request, at, actor)).unwrap();
        let framed = [&[1], &head[..], &bytes[..]].concat();
        for bytes in [&bytes[..], &framed[..]] {
            if let Ok(command) = Command::decode(bytes) {
                let mut draft = Draft::new(&world.map);
                let answer = apply(&mut draft, world.index + 1, &command);
                prop_assert!(answer.is_ok(), "{:?}", answer);
            }
        }
        // It must not panic.
        drop(decode_answer(&bytes));
    }

    #[test]
    fn a_flipped_bit_of_a_command_never_stops_a_peer(seed: u64, flips in prop::collection::vec((any::<prop::sample::Index>(), 0..8u8), 1..4)) {
        let (mut world, mut generator) = Generator::start(seed);
        for _ in 0..60 {
            drop(generator.step(&mut world));
        }
        for _ in 0..20 {
            let op = generator.op(&world);
            let command = Command { request: RequestId([3; 16]), at: world.at, actor: Actor::System, op };
            let mut bytes = command.encode().unwrap().to_vec();
            for (at, bit) in &flips {
                let at = at.index(bytes.len());
                bytes[at] ^= 1 << bit;
            }
            if let Ok(command) = Command::decode(&bytes) {
                let mut draft = Draft::new(&world.map);
                let answer = apply(&mut draft, world.index + 1, &command);
                prop_assert!(answer.is_ok(), "{:?} {:?}", command, answer);
            }
        }
    }
}
