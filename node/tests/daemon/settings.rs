//! Every setting is either understood or refused by name.

use std::fs;
use std::path::Path;

use node_api::config::{SETTINGS, reference};

use super::process::shoald;

/// Runs `shoald config`. Returns its output and warnings, or its usage error.
pub(crate) fn config(setup: &str, file: &str, flags: &[&str]) -> Result<(String, String), String> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("shoal.toml"), file).unwrap();
    let mut command = shoald(dir.path(), setup);
    let output =
        command.env("SHOAL_CONFIG", "shoal.toml").arg("config").args(flags).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    match output.status.code() {
        Some(0) => Ok((out, err)),
        Some(2) => Err(err),
        other => panic!("exit status {other:?}: {err}"),
    }
}

#[test]
fn common_spellings_are_understood() {
    for (name, typed, meaning) in [
        ("log", "warning", "\"warn\""),
        ("log", " info, node::net = WARNING,", "\"info,node::net=warn\""),
        ("log", "node::net", "\"node::net\""),
        ("log-format", "JSON", "\"json\""),
        ("capacity", "500gb", "500000000000"),
        ("cache", "1Gi", "1073741824"),
        ("cache", "64 KB", "64000"),
        ("repair-rate", "1MiB/s", "1048576"),
        ("away", "10 minutes", "\"10m\""),
        ("grace", "1500ms", "\"1500ms\""),
        ("steal", "No", "false"),
        ("relay", "none", "[]"),
        ("private-metrics", "1", "true"),
        ("http", "localhost:80", "\"127.0.0.1:80\""),
        ("s3", "localhost:9000", "\"127.0.0.1:9000\""),
        ("s3", "false", "\"off\""),
        ("s3-domain", "S3.example.net,s3.test", r#"["s3.example.net", "s3.test"]"#),
        ("website", "localhost:8080", "\"127.0.0.1:8080\""),
        ("website", "no", "\"off\""),
        ("trusted-proxy", "10.0.0.0/8, fd00::/8", r#"["10.0.0.0/8", "fd00::/8"]"#),
        ("listen", "/ip6/::1/tcp/1, /ip6/::1/tcp/2", r#"["/ip6/::1/tcp/1", "/ip6/::1/tcp/2"]"#),
    ] {
        let (out, warnings) = config("true", "", &[&format!("--{name}"), typed]).unwrap();
        assert!(out.contains(&format!("\n{name} = {meaning}\n")), "{name} {typed}:\n{out}");
        assert_eq!(warnings, "");
    }
}

#[test]
fn invalid_and_ambiguous_values_are_refused_by_name() {
    let cases: [(&str, &[&str]); 15] = [
        ("--log", &["verbose", "", "info,debgu", "node=", "node:debug", "level=info", "'info'"]),
        ("--replicas", &["-1", "0", "2.5"]),
        ("--capacity", &["-5GB", "500G", "500Gb", "1,5GB", "90%"]),
        ("--guest-rate", &["100Mbps", "0"]),
        ("--grace", &["-1h", "10", "1M", "1h30"]),
        ("--data-dir", &["", "~/shoal", "$HOME/shoal", "\"data\"", "data\r"]),
        ("--bootstrap", &["127.0.0.1:4779", "/ip4/127.0.0.1/udp/4779"]),
        ("--relay", &["", "localhost", "/ip4/127.0.0.1/tcp/4779", "/ip4/127.0.0.1/tcp/1/p2p/x"]),
        ("--relay-for", &["", "ann"]),
        ("--allow-clusters", &[""]),
        ("--http", &["4780", ":4780"]),
        ("--s3", &["4781", "on", ""]),
        ("--website", &["8080", "on"]),
        ("--trusted-proxy", &["proxy.example.net", "10.0.0.0/33", ""]),
        ("--s3-domain", &["example.net:4781", "https://example.net", "*.example.net", "127.0.0.1"]),
    ];
    for (flag, values) in cases {
        for value in values {
            let error = config("true", "", &[flag, value]).expect_err(value);
            assert!(error.starts_with(&format!("shoald: {flag}: ")), "{error}");
        }
    }
}

#[test]
fn an_existing_directory_is_used_whatever_its_name() {
    let (out, _) = config("mkdir -p './~/shoal'", "data-dir = '~/shoal'", &[]).unwrap();
    assert!(out.contains("data-dir = \"~/shoal\""), "{out}");
}

#[test]
fn every_variable_refuses_invalid_utf8() {
    for variable in SETTINGS.iter().map(|setting| setting.variable()) {
        let error = config(&format!("export {variable}=$(printf 'a\\377')"), "", &[]).unwrap_err();
        assert!(error.contains(&format!("{variable}: ")), "{error}");
    }
}

#[test]
fn probable_mistakes_draw_a_warning() {
    for (file, expected) in [
        ("capacity = 500", "500 means 500 bytes"),
        ("log = 'info,raft=debug'", "\"raft\" is not a known module"),
        ("website-domain = 'example.net'", "has no effect"),
        ("listen = []", "other peers cannot connect"),
        ("mdns = true\nlisten = '/ip6/::1/tcp/1'", "has no effect"),
    ] {
        let (_, warnings) = config("true", file, &[]).unwrap();
        assert!(warnings.contains(expected), "{warnings}");
    }
}

#[test]
fn unknown_variables_only_warn_and_cli_variables_do_not() {
    let unknown = "export SHOAL_SERVICE_HOST=x SHOAL_PORT=tcp://127.0.0.1:1 SHOAL_DATADIR=x";
    let (_, warnings) = config(unknown, "", &[]).unwrap();
    for expected in ["SHOAL_SERVICE_HOST", "SHOAL_PORT", "did you mean SHOAL_DATA_DIR"] {
        assert!(warnings.contains(expected), "{warnings}");
    }
    let cli = "export SHOAL_ENDPOINT=x SHOAL_TOKEN=x SHOAL_FENCE=1 SHOAL_PROFILE=x SHOAL_CA_CERT=x";
    assert_eq!(config(cli, "", &[]).unwrap().1, "");
}

#[test]
fn errors_in_the_file_name_their_cause() {
    for (file, expected) in [
        ("port = 1", "port in the configuration file: unknown setting"),
        ("data_dir = 'x'", "did you mean data-dir?"),
        ("[node]\nzone = 'a'", "no [sections]"),
        ("zone = 'a'\ncapacity = 500GB", "line 2 (capacity)"),
        ("z\0o\0", "save it as UTF-8"),
        ("tls-cert = 'c'", "tls-cert and tls-key must be set together"),
    ] {
        let error = config("export SHOAL_PORT=1", file, &[]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn printed_settings_read_back_even_after_saving_on_windows() {
    let file = "tls-cert = \"c\"\ntls-key = \"k\"\nprint-admin-token = false\ncache = \"18446744073709551615\"";
    let (printed, _) = config("true", file, &[]).unwrap();
    assert!(file.lines().all(|line| printed.contains(line)), "{printed}");
    let saved = format!("\u{feff}{}", printed.replace('\n', "\r\n"));
    assert_eq!(config("true", &saved, &[]).unwrap().0, printed);
}

#[test]
fn the_configuration_reference_is_current() {
    let path = Path::new("../docs/operating/configuration.md");
    if std::env::var("SHOAL_UPDATE_DOCS").is_ok_and(|value| value == "1") {
        fs::write(path, reference()).unwrap();
    }
    assert!(
        fs::read_to_string(path).is_ok_and(|page| page == reference()),
        "docs/operating/configuration.md is out of date; rerun this test with SHOAL_UPDATE_DOCS=1"
    );
}

#[test]
fn announced_addresses_are_validated() {
    let (name, ip) = ("/dns4/a.example.net/tcp/4779", "/ip6/2001:db8::1/udp/1/quic-v1");
    for (setup, file, flags) in [
        ("true".to_owned(), String::new(), vec!["--announce", name, "--announce", ip]),
        ("true".to_owned(), format!("announce = ['{name}', '{ip}']"), vec![]),
        (format!("export SHOAL_ANNOUNCE={name},{ip}"), String::new(), vec![]),
    ] {
        let (out, _) = config(&setup, &file, &flags).unwrap();
        assert!(out.contains(&format!("announce = [\"{name}\", \"{ip}\"]")), "{out}");
    }
    let long = format!("/dns4/{}net/tcp/1", "a.".repeat(60));
    for (address, reason) in [
        ("a.example.net:4779", "Shoal adds the port"),
        ("192.0.2", "not a valid host name"),
        ("/dns9/a.example.net/tcp/1", "not a multiaddress"),
        ("/dns4/a.example.net", "no port"),
        ("/dns4/a..example.net/tcp/1", "not a valid host name"),
        ("/ip4/0.0.0.0/tcp/4779", "specific host"),
        ("/ip4/192.0.2.1/tcp/0", "other than 0"),
        ("/ip4/192.0.2.1/udp/1", "/quic-v1"),
        ("/ip4/192.0.2.1/tcp/1/p2p-circuit", "omit the /p2p part"),
        (long.as_str(), "longer than 128"),
    ] {
        let error = config("true", "", &["--announce", address]).unwrap_err();
        assert!(error.starts_with("shoald: --announce: ") && error.contains(reason), "{error}");
    }
    let error = config("true", "", &["--announce", name].repeat(5)).unwrap_err();
    assert!(error.contains("the limit is 4"), "{error}");
}
