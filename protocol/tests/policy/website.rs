//! Website settings and their routing rules.

use protocol_api::s3::Domains;
use protocol_metadata::metadata::s3::{RoutingRule, Scheme, Website};

use super::*;

fn rule(edit: impl FnOnce(&mut RoutingRule)) -> RoutingRule {
    let mut rule = RoutingRule { scheme: Some(Scheme::Https), ..RoutingRule::default() };
    edit(&mut rule);
    rule
}

fn pages(index: &str, rules: Vec<RoutingRule>) -> Website {
    Website::Pages { index: index.to_owned(), error: None, rules }
}

#[test]
fn a_rule_rewrites_the_keys_that_it_matches() {
    let below =
        |edit: fn(&mut RoutingRule)| RoutingRule { prefix: Some("old/".into()), ..rule(edit) };
    for (rule, key, expected) in [
        (rule(|_| {}), "a b?#", Some("/a%20b%3F%23")),
        (below(|_| {}), "new/a", None),
        (below(|_| {}), "old/a", Some("/old/a")),
        (below(|it| it.key = Some("é.html".into())), "old/a", Some("/%C3%A9.html")),
        (below(|it| it.key_prefix = Some("new/".into())), "old/a#b", Some("/new/a%23b")),
        (below(|it| it.key_prefix = Some(String::new())), "old/\\a\r\n", Some("/%5Ca%0D%0A")),
        (below(|it| it.key_prefix = Some("é#/".into())), "old/a#b", Some("/%C3%A9#/a%23b")),
    ] {
        assert_eq!(rule.path_for(key, false).as_deref(), expected, "{rule:?}");
        assert_eq!(rule.path_for(key, true), None);
        let on_error = RoutingRule { on_error: Some(404), ..rule };
        assert_eq!(on_error.path_for(key, true).as_deref(), expected);
        assert_eq!(on_error.path_for(key, false), None);
    }
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let with_rule = |edit: fn(&mut RoutingRule)| pages("index.html", vec![rule(edit)]);
    let elsewhere = |host: &str| Website::Elsewhere { host: host.to_owned(), scheme: None };
    let op = |website| set(BucketSetting::Website(Some(Box::new(website))));
    let mut cluster = cluster();
    for (website, reason) in [
        (pages("", Vec::new()), "index document"),
        (pages("a/index.html", Vec::new()), "index document"),
        (pages("index.html", vec![rule(|_| {}); 101]), "at most 100"),
        (elsewhere(""), "host name"),
        (elsewhere("example.com/path"), "host name"),
        (with_rule(|it| it.host = Some("a\r\nb".into())), "host name"),
        (with_rule(|it| it.on_error = Some(500)), "403 and 404"),
        (with_rule(|it| it.status = Some(200)), "must be 301"),
        (
            with_rule(|it| (it.key, it.key_prefix) = (Some("a".into()), Some("b".into()))),
            "not both",
        ),
        (with_rule(|it| it.scheme = None), "must change"),
    ] {
        let refusal = cluster.refusal("bob", op(website)).to_string();
        assert!(refusal.contains(reason), "{refusal}");
    }
    for website in [elsewhere("[::1]:8080"), pages("index.html", vec![rule(|_| {}); 100])] {
        cluster.run("bob", op(website.clone())).unwrap();
        assert_eq!(s3_query::website(&cluster.state, &name("box")), Ok(Some(website)));
    }
}

#[test]
fn only_configured_host_names_have_websites() {
    let domains = Domains::new(&["sites.example".to_owned()]);
    for (host, expected) in [
        ("Box.Sites.Example.:8080", Some("box")),
        ("sites.example", Some("sites.example")),
        ("box.localhost:8080", Some("box")),
        ("localhost:8080", None),
        ("127.0.0.1:8080", None),
        ("boxsites.example", None),
        ("box.sites.example.other", None),
        ("", None),
    ] {
        assert_eq!(domains.website(host).as_deref(), expected, "{host}");
    }
}
