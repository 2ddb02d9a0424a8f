//! Golden vectors for the commands, refusals, rows and messages of storage classes. They must never
//! change.

use protocol_base::limits::CLASS_SCAN_STEP;
use protocol_base::topology::Epoch;
use protocol_base::wire::{Message, Request};
use protocol_blocks::repair::{InventoryRequest, Restore};
use protocol_blocks::work::{Job, JobId, JobKind, Row, RowState};

use super::*;
use crate::cluster::{assert_golden, command_line};

#[test]
fn encodings_are_unchanged() {
    let mut cluster = cluster_at(3, 3);
    let first = put(&mut cluster, "docs/a", MIB);
    put(&mut cluster, "docs/b", MIB);
    (0..CLASS_SCAN_STEP).for_each(|number| _ = put(&mut cluster, &format!("docs/c{number}"), 1));
    let mut lines = Vec::new();
    let mut run = |cluster: &mut Cluster, op: Op| {
        cluster.admin(op.clone());
        lines.push(command_line(op));
    };
    run(&mut cluster, set("docs", "2+1"));
    let convert = convert_op(&cluster, &pending(&cluster)[1]);
    run(&mut cluster, convert);
    run(&mut cluster, Op::Class(ClassOp::Scan { bucket: Some(name("box")) }));
    run(&mut cluster, Op::Class(ClassOp::Mix { uploads: vec![(first, [coding("4+2")].into())] }));
    let refusal = Refusal::ClassConflict { detail: "no".to_owned() };
    lines.push(format!("refusal {}", hex::encode(refusal.encode().unwrap())));
    lines.extend(
        class_rows(&cluster)
            .map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value))),
    );

    let (class, peer) = (name("2+1"), PeerId::from_public_key([1; 32]));
    let key = root("a").in_class(class);
    let request = Request::GetBlock { cid: key };
    let message = Message::Request { id: 1, patience: std::time::Duration::ZERO, request };
    let frame = message.encode().unwrap();
    assert_eq!(Message::decode(&frame), Ok(message));
    lines.push(format!("request {}", hex::encode(&frame.head)));

    let check = InventoryRequest::Check { epoch: Epoch(7), sums: Vec::new() };
    assert_eq!(InventoryRequest::split_class(check.encode_for(class)), (class, check.encode()));
    lines.push(format!("inventory {}", hex::encode(check.encode_for(class))));

    let spec =
        Restore { owner: first, target: peer, sources: Vec::new() }.job(JobKind::Repair, key, 9, 1);
    let id = JobId { origin: peer, number: 1 };
    let job = Job { id, spec, attempts: 0, created: WallTime::default() };
    let row = Row { job, state: RowState::Waiting };
    assert_eq!(Row::decode(&row.encode().unwrap()).as_ref(), Ok(&row));
    lines.push(format!("job {}", hex::encode(row.encode().unwrap())));

    assert_golden(&lines, include_str!("golden.txt"));
}
