//! Tests that bounded commands and pages still complete, and that level 3 keeps its results.

use protocol_base::limits::{KEEP_VERSIONS_MAX, LIST_ROWS_MAX};
use protocol_checks::worst_cases::inputs::*;
use protocol_checks::worst_cases::world::World;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    FeatureLevel, ObjectName, Op, Outcome, Principal, meter, query, s3, share,
};

const LEVELS: [FeatureLevel; 3] = [FeatureLevel(3), FeatureLevel(4), FeatureLevel::LATEST];

/// Repeats a command while it reports more work, and returns how often it ran.
fn steps(world: &mut World, op: &Op) -> usize {
    let is_last = |_: &usize| {
        !matches!(world.apply(owner(), op.clone()).unwrap(), Outcome::Purged { more: true, .. })
    };
    (1..100).find(is_last).unwrap()
}

fn versions(world: &World) -> u64 {
    query::bucket(&world.rows, &bucket(0)).unwrap().unwrap().versions
}

#[test]
fn a_move_tests_the_resources_of_a_policy_once_for_all_versions() {
    let gap = "?".repeat(500);
    let names = "${aws:username}".repeat(15);
    for level in LEVELS {
        let mut world = World::new(level);
        world.write(&object(0), &small_object(), 100);
        for pattern in
            [format!("*{gap}x1"), format!("*{gap}x*"), format!("*{names}x*"), "*x*".to_owned()]
        {
            world.run(policy_of(Subject::Name, &pattern));
            world.measure(owner(), [move_op(object(0), object(1))]);
            let work = world.measured.last().unwrap();
            assert!((1..3_000_000).contains(&work.pattern_steps), "{pattern}: {work:?}");
        }
    }
}

#[test]
fn a_denied_tag_on_one_old_version_still_stops_a_move_and_a_discard() {
    for level in LEVELS {
        let mut world = World::new(level);
        world.write(&object(0), &world.large_object(), 5);
        world.run(policy_of(Subject::Tag, "*000002"));
        let refusal = world.apply(owner(), move_op(object(0), object(1))).unwrap_err();
        assert!(refusal.to_string().contains("policy"), "{refusal}");
        let marker = world.run(delete_op(object(0)));
        let discard = Op::Trash(TrashOp::Discard { name: object(0), marker });
        assert!(world.apply(owner(), discard).unwrap_err().to_string().contains("policy"));
    }
}

#[test]
fn a_hundred_of_the_largest_versions_move_there_and_back() {
    let mut world = World::new(FeatureLevel::LATEST);
    let large = world.large_object();
    let newest = world.write(&object(0), &large, KEEP_VERSIONS_MAX as usize);
    world.run(slow_policy(Subject::Name));
    world.run_as(owner(), move_op(object(0), object(1)));
    world.run_as(owner(), move_op(object(1), object(0)));
    assert_eq!(versions(&world), u64::from(KEEP_VERSIONS_MAX));
    let ObjectName { bucket, key } = object(0);
    assert_eq!(s3::query::attributes(&world.rows, &bucket, &key, newest - 1), Ok(large.attributes));
}

#[test]
fn a_history_that_is_too_long_to_move_stays_whole_and_can_be_discarded() {
    for (level, expected) in LEVELS.into_iter().zip([1, 2, 2]) {
        let mut world = World::new(level);
        world.write(&object(0), &small_object(), 1_000);
        let moved = world.apply(owner(), move_op(object(0), object(1)));
        assert_eq!(moved.is_ok(), level < FeatureLevel(4));
        assert_eq!(versions(&world), 1_000);
        let name = object(usize::from(moved.is_ok()));
        let marker = world.run(delete_op(name.clone()));
        assert_eq!(steps(&mut world, &Op::Trash(TrashOp::Discard { name, marker })), expected);
        assert_eq!(versions(&world), 0);
    }
}

#[test]
fn a_bucket_with_many_uploads_and_links_is_removed_in_steps() {
    for (level, expected) in LEVELS.into_iter().zip([1, 7, 7]) {
        let mut world = World::new(level);
        for _ in 0..130 {
            world.run(create_multipart(&small_object()));
        }
        for _ in 0..520 {
            world.run_as(owner(), world.drop_box_op());
        }
        assert_eq!(steps(&mut world, &Op::RemoveBucket { name: bucket(0) }), expected);
        assert_eq!(query::bucket(&world.rows, &bucket(0)), Ok(None));
        assert_eq!(query::due(&world.rows, world.now(), LIST_ROWS_MAX).unwrap().len(), 130);
        assert!(
            share::query::shares(&world.rows, share::query::Index::All, None, 1)
                .unwrap()
                .is_empty()
        );
    }
}

#[test]
fn an_expensive_policy_shortens_reads_and_hides_nothing() {
    let mut world = World::new(FeatureLevel::LATEST);
    for number in 0..30 {
        world.write(&object(number), &small_object(), 1);
    }
    let principal = Principal::named(&world.rows, &user(0)).unwrap().unwrap();
    let page_rows = |world: &World| {
        principal.rights(&world.rows, &bucket(0)).unwrap().unwrap().page_rows(LIST_ROWS_MAX)
    };
    assert_eq!(page_rows(&world), LIST_ROWS_MAX);
    world.run(slow_policy(Subject::Name));
    assert!((1..20).contains(&page_rows(&world)));

    meter::take_pattern_steps();
    let (first, resume) = principal.scan_objects_of(&world.rows, &user(0), None, 25).unwrap();
    assert!(meter::take_pattern_steps() < 8_000_000);
    assert_eq!(resume, Some(object(first.len() - 1)));
    let all = principal.objects_of(&world.rows, &user(0), None, 25).unwrap();
    assert!(all.into_iter().map(|found| found.name).eq((0..25).map(object)));
}
