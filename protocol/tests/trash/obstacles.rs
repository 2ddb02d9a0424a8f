//! From level 4, a restore gives no file the name of a folder.

use protocol_metadata::metadata::trash::{TrashOp, TrashRefusal};
use protocol_metadata::metadata::{ObjectName, Op};

use super::{delete, run, write};
use crate::cluster::{Cluster, LATEST, object};

#[test]
fn a_file_and_a_folder_of_one_name_are_refused_from_level_4() {
    for (old, new, obstacle) in [("docs/n", "docs/n/a", "n/"), ("docs/n/a/b", "docs/n", "n")] {
        let cluster = &mut Cluster::at_level(3);
        let version = write(cluster, old, "old");
        cluster.pass(1);
        // A sync uploads before it deletes.
        write(cluster, new, "new");
        delete(cluster, old);
        let undelete = TrashOp::Undelete { name: object(old), version };
        run(&mut cluster.clone(), undelete.clone()).unwrap();

        cluster.raise_level(LATEST);
        let ObjectName { bucket, key } = object(old);
        let copy = Op::Restore { bucket, key, version, precondition: Default::default() };
        for op in [copy, Op::Trash(undelete.clone())] {
            assert_eq!(
                cluster.run("bob", op),
                Err(TrashRefusal::Obstructed(obstacle.into()).into())
            );
        }
        delete(cluster, new);
        run(cluster, undelete).unwrap();
    }
}

#[test]
fn the_encoding_of_the_refusal_is_unchanged() {
    let refusal = TrashRefusal::Obstructed("n/".into());
    assert_eq!(postcard::to_stdvec(&refusal).unwrap(), b"\x07\x02n/");
}
