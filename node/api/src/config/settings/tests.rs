//! Tests how layers of settings are combined, validated and printed.

use std::path::PathBuf;

use toml::Value;

use super::Settings;
use crate::config::describe;
use crate::config::layers::{Layer, Source, environment};

fn file(text: &str) -> Layer {
    let table: toml::Table = text.parse().unwrap();
    table.into_iter().map(|(key, value)| (key, (value, Source::File))).collect()
}

fn read(layers: Vec<Layer>) -> Result<Settings, Vec<String>> {
    Settings::read(layers, "host!", PathBuf::from("data"))
}

#[test]
fn later_layers_win() {
    let env = environment(
        [("SHOAL_CAPACITY", "2GB"), ("SHOAL_DATA_DIR", "x"), ("SHOAL_TOKEN", "t")]
            .map(|(name, text)| (name.to_owned(), text.to_owned()))
            .into_iter(),
    );
    let flags = Layer::from([("zone".to_owned(), (Value::String("b".into()), Source::Flag))]);
    let settings = read(vec![file("capacity = 1\nzone = 'a'\nreplicas = 2"), env, flags]).unwrap();
    assert_eq!(settings.capacity_bytes, Some(2_000_000_000));
    assert_eq!(settings.zone.name(), "b");
    assert_eq!(settings.replicas.get(), 2);
    assert_eq!(settings.data_dir, PathBuf::from("x"));
    assert_eq!(settings.name, "host");
}

#[test]
fn reports_every_invalid_setting_by_name() {
    let env = environment([("SHOAL_GRACE".to_owned(), "1".to_owned())].into_iter());
    let faults = read(vec![
        file("capacitty = 1\nreplicas = 99\nhttp = 5\nlisten = ['nowhere']\nzone = 'a b'\naway = '5ms'\nscrub-within = '0s'\nrepair-rate = 0\nsteal = 'no way'\ncache = 'much'\nfederate = 2\ncatalog-quota = 'many'\nblock-clusters = ['me']\nguest-rate = 0"),
        env,
    ])
    .unwrap_err();
    let all = faults.join("\n");
    for name in [
        "capacitty",
        "replicas",
        "http",
        "listen",
        "zone",
        "away",
        "scrub-within",
        "repair-rate",
        "steal",
        "cache",
        "federate",
        "catalog-quota",
        "block-clusters",
        "guest-rate",
        "SHOAL_GRACE",
    ] {
        assert!(all.contains(name), "{name} is not in:\n{all}");
    }
    assert_eq!(faults.len(), 15, "{all}");
}

#[test]
fn reads_several_blocks_directories() {
    let read = |text: &str| super::Config::read(vec![file(text)], "h", Some("data".into()));
    let config = read("blocks-dir = ['/a, /b', '/c']\ndrain-dir = '/b/'\ncompress = true").unwrap();
    for config in [read(&config.describe()).unwrap(), config] {
        assert_eq!(config.blocks_dirs, ["/a", "/b", "/c"].map(PathBuf::from));
        assert_eq!((config.drain_dirs, config.compress), (vec![PathBuf::from("/b")], true));
    }
    let with_comma = tempfile::Builder::new().prefix("a,b").tempdir().unwrap();
    let config = read(&format!("blocks-dir = {:?}", with_comma.path())).unwrap();
    assert_eq!(config.blocks_dirs, [with_comma.path()]);
    for (text, error) in [
        ("blocks-dir = '/a,/a/'", "is listed twice"),
        ("blocks-dir = '/a,'", "the path is empty"),
        ("blocks-dir = '/a,/b'\ndrain-dir = '/c'", "is not listed in blocks-dir"),
        ("blocks-dir = '/a,/b'\ndrain-dir = '/a,/b'", "needs another directory"),
    ] {
        assert!(read(text).unwrap_err().concat().contains(error), "{text}");
    }
}

#[test]
fn printed_configuration_round_trips() {
    let settings = read(vec![file(
        "cluster = 'c'\ncapacity = '5GB'\ncache = '1.5 MiB'\nmdns = false\ngrace = '90s'\naway = '3s'\nscrub-within = '7d'\nrepair-rate = '50MiB'\nsteal = false\nfederate = false\ncatalog-quota = 7\ncatalogs-quota = 9\nblock-clusters = ['0123456789abcdef0123456789abcdef']\nguest-rate = '1MiB'\nprivate-metrics = true",
    )])
    .unwrap();
    let again = read(vec![file(&describe(&settings))]).unwrap();
    assert_eq!(again, settings);
}
