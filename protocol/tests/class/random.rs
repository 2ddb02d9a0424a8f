//! Random writes, renames and changes of class keep the class tables consistent.

use std::collections::BTreeSet;

use protocol_base::Prng;
use protocol_metadata::metadata::UploadForm;
use protocol_metadata::metadata::query::{ContentName, NamedContent};
use protocol_samples::ops;

use super::*;

const BUCKETS: [&str; 2] = ["docs", "box"];

fn pick<T: Copy>(prng: &mut Prng, of: &[T]) -> T {
    of[prng.index(of.len()).unwrap()]
}

fn target(prng: &mut Prng) -> String {
    format!("{}/{}", pick(prng, &BUCKETS), prng.below(4))
}

fn contents(cluster: &Cluster) -> Vec<NamedContent> {
    query::contents(&cluster.state, None, None, (1000, u64::MAX)).unwrap().entries
}

fn random_op(cluster: &Cluster, prng: &mut Prng) -> Option<Op> {
    let ObjectName { bucket, key } = object(&target(prng));
    let (all, waiting) = (contents(cluster), pending(cluster));
    Some(match prng.below(12) {
        0..=2 => put_op(&target(prng), pick(prng, &[100, 150 << 10, MIB]), cluster.upload()),
        3 => set(bucket.as_str(), pick(prng, &["replicated", "2+1", "4+2"])),
        4 => Op::Delete { bucket, key, precondition: Precondition::default() },
        5 | 6 => {
            let (from, to) = (ObjectName { bucket, key }, object(&target(prng)));
            ops::rename(from, to)
        }
        7 => {
            let NamedContent { root, size, upload, .. } = all[prng.index(all.len())?];
            let content = Content { root, size, content_type: ContentType::default(), upload };
            let (tags, precondition) = Default::default();
            Op::Put {
                bucket,
                key,
                content,
                tags,
                public: false,
                precondition,
                create_bucket: false,
            }
        }
        8 => {
            let found = all.get(prng.index(all.len())?).filter(|found| found.size == MIB)?;
            Op::Class(ClassOp::Mix { uploads: vec![(found.upload, [coding("3+1")].into())] })
        }
        9 => Op::Class(ClassOp::Scan { bucket: None }),
        _ => convert_op(cluster, &waiting[prng.index(waiting.len())?]),
    })
}

/// Announces codings, which may be unused, and then commits or abandons the upload.
fn put_direct(cluster: &mut Cluster, prng: &mut Prng) {
    let upload = cluster.upload();
    for _ in 0..=prng.below(2) {
        let op = announce(upload, pick(prng, &["2+1", "4+2"]), prng.chance(1, 3));
        drop(cluster.apply(Actor::System, op));
    }
    if prng.chance(3, 4) {
        drop(cluster.run("admin", put_op(&target(prng), MIB, upload)));
    }
    cluster.apply(Actor::System, Op::EndUpload { upload }).unwrap();
}

fn check(cluster: &Cluster) {
    let state = &cluster.state;
    let class_of = |bucket| query::bucket_class(state, &bucket).unwrap().class;
    let mut used: BTreeSet<Coding> =
        BUCKETS.iter().filter_map(|it| class_of(name(it)).coding()).collect();
    for (upload, _) in query::committed_uploads(state, None, 1000).unwrap() {
        used.extend(query::upload_form(state, upload).unwrap().codings());
    }
    assert_eq!(query::codings(state).unwrap(), Vec::from_iter(used));

    let mut expected = Vec::new();
    for entry in contents(cluster) {
        let ContentName::Version { name, version, .. } = entry.name else { continue };
        assert!(!is_dead(cluster, entry.upload));
        let current = query::object(state, &name.bucket, &name.key).unwrap();
        let current = current.filter(|it| it.version == version).and_then(|it| it.content);
        assert!(current.is_none_or(|content| content.upload == entry.upload));
        let wanted = UploadForm::Uniform(class_of(name.bucket.clone()).for_size(entry.size));
        if query::upload_form(state, entry.upload).unwrap() != wanted {
            expected.push((name, version, entry.size));
        }
    }
    let listed: Vec<_> =
        pending(cluster).into_iter().map(|it| (it.name, it.version, it.size)).collect();
    let totals = (listed.len() as u64, listed.iter().map(|(.., size)| size).sum());
    assert_eq!(query::pending_totals(state).unwrap(), totals);
    if query::class_scans(state, 1).unwrap().is_empty() {
        assert_eq!(listed, expected);
    }
}

#[test]
#[ignore = "long"]
fn the_tables_stay_consistent_and_end_empty() {
    for seed in 0..60 {
        // Level 3 has no direct uploads, and old logs must replay to consistent tables too.
        let level = if seed < 20 { 3 } else { LATEST };
        let mut cluster = cluster_at(level, 6);
        let mut prng = Prng::new(seed);
        for _ in 0..150 {
            if level > 3 && prng.chance(1, 8) {
                put_direct(&mut cluster, &mut prng);
            }
            if let Some(op) = random_op(&cluster, &mut prng) {
                // Many commands name objects that do not exist.
                drop(cluster.run("admin", op));
            }
            if prng.chance(1, 10) {
                pass(&mut cluster, 600);
            }
            check(&cluster);
        }
        BUCKETS.iter().for_each(|bucket| _ = cluster.admin(set(bucket, "replicated")));
        settle(&mut cluster);
        (0..5).for_each(|_| pass(&mut cluster, 2000));
        assert_eq!(class_rows(&cluster).count(), 0, "seed {seed}");
    }
}
