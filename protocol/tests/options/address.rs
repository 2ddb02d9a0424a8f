//! Which base URLs and domains are valid.

use protocol_metadata::metadata::address::{is_domain, parse_base_url};

#[test]
fn base_urls_are_normalised() {
    for (typed, expected) in [
        (" HTTPS://Files.Example.NET:443/\n", "https://files.example.net"),
        ("http://nas:80", "http://nas"),
        ("http://nas:443", "http://nas:443"),
        ("https://192.0.2.1:04780", "https://192.0.2.1:4780"),
        ("https://[FD00::1]", "https://[fd00::1]"),
        ("https://[::1]:65535/", "https://[::1]:65535"),
    ] {
        assert_eq!(parse_base_url(typed).as_deref(), Ok(expected));
        assert_eq!(parse_base_url(expected).as_deref(), Ok(expected));
    }
}

#[test]
fn a_base_url_has_only_a_scheme_a_host_and_a_port() {
    for url in ["", "nas", "nas:4780", "//nas", "ftp://nas", "javascript://nas", "https://"] {
        parse_base_url(url).expect_err(url);
    }
    let ports = ["nas:", "nas:0", "nas:65536", "nas:+1", "nas:1:2", ":1"];
    let extras = ["nas//", "nas/a", "nas?a", "nas#a", "ann@nas", "nas\\a"];
    let hosts = ["::1", "[::1", "[nas]", "[fe80::1%eth0]", "a b", "a\nb", "a\"b", "bücher.test"];
    for rest in ports.into_iter().chain(extras).chain(hosts) {
        parse_base_url(&format!("https://{rest}")).expect_err(rest);
    }
    parse_base_url(&format!("https://nas:{}1", "0".repeat(300))).unwrap_err();
}

#[test]
fn domains_have_the_limits_of_dns() {
    for longest in ["a".repeat(63), format!("{}a", "a.".repeat(126))] {
        assert!(is_domain(&longest));
        assert!(!is_domain(&format!("{longest}a")));
        parse_base_url(&format!("https://{longest}:65535/")).unwrap();
    }
    for domain in ["", ".a", "a.", "a..b", "-a", "a-.b", "a_b", "A"] {
        assert!(!is_domain(domain), "{domain}");
    }
}
