//! The settings for automatic HTTPS, endpoints and witnesses, as `shoald config` checks them.

use super::settings::config;

#[test]
fn invalid_values_are_refused_by_name() {
    let too_many = ["nas"; 17].join(",");
    let cases: [(&str, &[&str]); 7] = [
        ("--tls", &["", "true", "off"]),
        (
            "--tls-name",
            &[
                "nas:4780",
                "https://nas",
                "*",
                "cloud",
                "*.com",
                "192.168.1.300",
                "a.*.net",
                "10.0.0.0/8",
                &too_many,
            ],
        ),
        ("--tls-lifetime", &["9s", "366d", "90"]),
        ("--acme-domain", &["nas", "reef.local", "192.0.2.1", "*.example.net", "a.test,b.test"]),
        ("--acme-directory", &["http://acme.test/dir", "acme.test"]),
        ("--client-url", &["nas:4780", "https://nas/shoal"]),
        ("--local-name", &["reef.local"]),
    ];
    for (flag, values) in cases {
        for value in values {
            let error = config("true", "", &[flag, value]).expect_err(value);
            assert!(error.starts_with(&format!("shoald: {flag}: ")), "{error}");
        }
    }
}

#[test]
fn conflicting_settings_are_refused() {
    for (file, expected) in [
        ("tls = 'auto'\ntls-cert = 'c'\ntls-key = 'k'", "cannot be combined"),
        ("acme-domain = 'a.test'\ntls-cert = 'c'\ntls-key = 'k'", "cannot be combined"),
        ("acme-domain = 'a.test'\ntls = 'manual'", "needs tls = auto"),
        ("witness = true\ncapacity = '1GB'", "a witness stores no blocks"),
        ("witness = true\nblocks-dir = 'disk'", "a witness stores no blocks"),
    ] {
        let error = config("true", file, &[]).expect_err(file);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_setting_without_effect_draws_a_warning() {
    for file in [
        "tls-name = 'nas.test'",
        "tls-lifetime = '1d'",
        "acme-dns-command = 'hook'",
        "local-name = true",
        "witness = true\nfederate = true",
    ] {
        let (_, warnings) = config("true", file, &[]).unwrap();
        assert!(warnings.contains("has no effect"), "{file}: {warnings}");
    }
}

#[test]
fn printed_settings_are_normalised_and_read_back() {
    let settings = [
        ("tls", "Auto", r#""auto""#),
        ("tls-name", "*.S3.test.,2001:DB8:0::1", r#"["*.s3.test", "2001:db8::1"]"#),
        ("tls-lifetime", "10 minutes", r#""10m""#),
        ("acme-domain", "Files.Test.", r#""files.test""#),
        ("acme-directory", "https://acme.test/dir", r#""https://acme.test/dir""#),
        ("acme-ca-cert", "ca.pem", r#""ca.pem""#),
        ("acme-dns-command", "/opt/hook", r#""/opt/hook""#),
        ("client-url", "https://A.test:443/", r#""https://a.test""#),
        ("local-name", "no", "false"),
        ("witness", "yes", "true"),
        ("part-time", "yes", "true"),
        ("catalog-budget", "1KiB", "1024"),
    ];
    let flags = settings.map(|(name, typed, _)| format!("--{name}={typed}"));
    let (printed, _) = config("true", "", &flags.each_ref().map(String::as_str)).unwrap();
    for (name, _, meaning) in settings {
        assert!(printed.contains(&format!("\n{name} = {meaning}\n")), "{name}:\n{printed}");
    }
    assert_eq!(config("true", &printed, &[]).unwrap().0, printed);
}

#[test]
fn the_printed_defaults_allow_adding_an_acme_domain() {
    let (defaults, _) = config("true", "", &[]).unwrap();
    config("true", &defaults, &["--acme-domain", "files.test"]).unwrap();
}
