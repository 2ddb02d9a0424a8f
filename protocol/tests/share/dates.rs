//! The command that keeps the date of a drop box's file.

use protocol_metadata::metadata::s3::{self, UserMetadata};
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::{FeatureLevel, Op};

use super::{cluster_at, drop_box, link, receive};
use crate::cluster::{LATEST, object};

#[test]
fn a_date_is_stored_from_level_4_and_its_encoding_is_unchanged() {
    let mut cluster = cluster_at(3);
    let id = link(&mut cluster, "bob", drop_box("in/", 100, 10));
    let Op::Share(plain) = receive(&cluster, id, "a", 1) else { unreachable!() };
    let ShareOp::Receive { id, name, content } = plain.clone() else { unreachable!() };
    let metadata = UserMetadata::new([("mtime".to_owned(), "7".to_owned())].into()).unwrap();
    let dated = ShareOp::ReceiveWithMetadata { id, name, content, metadata: metadata.clone() };
    // The golden vector of `Receive` covers the fields that both have.
    let encode = |op: &ShareOp| hex::encode(postcard::to_allocvec(op).unwrap());
    assert_eq!(encode(&dated), format!("03{}01056d74696d650137", &encode(&plain)[2..]));

    let op = Op::Share(dated);
    assert_eq!(op.required_level(), FeatureLevel(4));
    cluster.run("bob", op.clone()).unwrap_err();
    cluster.raise_level(LATEST);
    cluster.run("bob", op).unwrap();
    let stored = s3::query::current(&cluster.state, &object("docs/in/a")).unwrap().unwrap();
    assert_eq!(stored.attributes.metadata, metadata);
}
