//! The JSON documents of bucket settings: what is accepted and shown again means the same.
#![no_main]

use protocol_api::documents::{
    CorsDocument, LifecycleDocument, NotificationDocument, ObjectLockDocument, WebsiteDocument,
    parse,
};

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(rules) = parse(text).and_then(CorsDocument::into_rules) {
        assert_eq!(CorsDocument::of(rules.clone()).map(CorsDocument::into_rules), Some(Ok(rules)));
    }
    if let Ok(website) = parse(text).and_then(WebsiteDocument::into_website) {
        assert_eq!(WebsiteDocument::of(website.clone()).into_website(), Ok(website));
    }
    if let Ok(rules) = parse(text).and_then(LifecycleDocument::into_rules) {
        let shown = LifecycleDocument::of(rules.clone(), |_| "2030-01-01".to_owned());
        let again = shown.and_then(|shown| shown.into_rules().ok()).unwrap_or_default();
        assert!(again.iter().map(|rule| &rule.filter).eq(rules.iter().map(|rule| &rule.filter)));
    }
    if let Ok(rules) = parse(text).and_then(NotificationDocument::into_rules) {
        rules.iter().for_each(|rule| drop(rule.webhook()));
        let shown = NotificationDocument::of(rules.clone()).unwrap_or_default();
        assert_eq!(shown.into_rules(), Ok(rules));
    }
    drop(parse(text).and_then(ObjectLockDocument::into_retention));
});
