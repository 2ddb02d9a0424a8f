//! The receivers of alerts.

use protocol_metadata::metadata::SettingRefusal;
use protocol_metadata::metadata::alerts::{
    self, AlertOp, RECEIVER_BYTES_MAX, RECEIVERS_MAX, Receiver,
};
use protocol_metadata::metadata::rescue::omit_secrets;

use super::*;
use crate::cluster::command_line;

fn add(url: &str) -> Op {
    let url = SecretBytes(url.into());
    AlertOp::Add(Box::new(Receiver { label: "l".into(), format: "f".into(), url, ca_cert: None }))
        .into()
}

#[test]
fn an_administrator_adds_a_bounded_number() {
    assert_needs_level(5, &add("u"));
    let mut cluster = Cluster::new();
    refusal(&mut cluster, Actor::User(name("ann")), add("u"));
    refusal(&mut cluster, Actor::System, add(&"u".repeat(RECEIVER_BYTES_MAX)));
    for number in (0..RECEIVERS_MAX).chain([0]) {
        cluster.admin(add(&number.to_string()));
    }
    refusal(&mut cluster, Actor::System, add("u"));
}

#[test]
fn encodings_are_unchanged_and_only_one_row_has_the_url() {
    assert!(command_line(add("u")).ends_with("1000016c0166017500"));
    assert!(command_line(AlertOp::Remove { id: 5 }.into()).ends_with("100105"));
    assert_eq!(
        Refusal::from(SettingRefusal::NoAlertReceiver(5)).encode().unwrap()[..],
        [1, 47, 17, 5]
    );
    let mut cluster = Cluster::new();
    cluster.admin(add("secret"));
    let id = u8::try_from(alerts::receivers(&cluster.state).unwrap()[0].0).unwrap();
    let mut rows: Vec<_> = cluster.state.clone().into_iter().collect();
    rows.retain(|(_, value)| value.windows(6).any(|bytes| bytes == b"secret"));
    let value = [&[1, id][..], b"\x01l\x01f\x06secret\0"].concat();
    assert_eq!(rows, [(Bytes::from(vec![b'!', 7, 0, 0, 0, 0, 0, 0, 0, id]), Bytes::from(value))]);
    assert!(omit_secrets(rows).unwrap().is_empty());
}
