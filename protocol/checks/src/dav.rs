//! Checks for the WebDAV parsers.

use protocol_api::dav::{
    DavPath, DavUrl, Holder, IfHeader, LockRequest, Properties, PropertyQuery, PropertyUpdate,
    ResourceState, lock_seconds,
};
use protocol_metadata::metadata::{LockName, UserName};

pub fn bodies() -> Vec<Vec<u8>> {
    [
        "<propfind xmlns='DAV:'><prop><getetag/><x:a xmlns:x='urn:x'/></prop></propfind>",
        "<propertyupdate xmlns='DAV:'><set><prop><x:a xmlns:x='urn:x' x:b='&quot;'>é&#13;<c/></x:a>\
         <lastmodified>5</lastmodified></prop></set></propertyupdate>",
        "<lockinfo xmlns='DAV:'><lockscope><exclusive/></lockscope><locktype><write/></locktype>\
         <owner><href>a &amp; b</href></owner></lockinfo>",
    ]
    .map(Vec::from)
    .into()
}

pub fn headers() -> Vec<Vec<u8>> {
    [
        "https://a.example/dav/box/%C3%A9/b",
        "</dav/box/a> (<urn:uuid:1> [\"e\"]) (Not <DAV:no-lock>)",
    ]
    .map(Vec::from)
    .into()
}

pub fn check_body(input: &[u8]) -> bool {
    let (query, updates) = (PropertyQuery::parse(input), PropertyUpdate::parse(input));
    for name in query.iter().flat_map(|query| &query.names) {
        let element = name.to_element();
        let again = format!("<D:propfind xmlns:D='DAV:'><D:prop>{element}</D:prop></D:propfind>");
        let again = PropertyQuery::parse(again.as_bytes()).expect("a name is written as XML");
        assert_eq!(again.names, std::slice::from_ref(name));
    }
    for update in updates.iter().flatten() {
        let mut properties = Properties::default();
        if properties.apply(update).is_ok()
            && let Ok(metadata) = properties.into_metadata()
        {
            let (entries, stored) = (metadata.as_map().len(), Properties::from(metadata));
            let readable = stored.custom().len() + usize::from(stored.modified().is_some());
            assert_eq!(readable, entries, "a stored property must be readable");
        }
    }
    let lock = LockRequest::parse(input);
    if let Ok(request) = &lock {
        let holder = Holder::new([7; 16], UserName::admin(), request);
        let stored = holder.encode().expect("every holder fits");
        assert_eq!(Holder::decode(&stored), Some(holder));
    }
    query.is_ok() || updates.is_ok() || lock.is_ok()
}

pub fn check_header(input: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(input) else { return false };
    assert!((1..=3600).contains(&lock_seconds(text)));
    let path = DavPath::parse(text);
    if let Ok(path) = &path {
        assert!(path.has_url() && path.overlaps(&path.parent()));
        assert_eq!(DavPath::parse(&path.href()).as_ref(), Ok(path));
    }
    match DavUrl::parse(text) {
        Ok(DavUrl::Path(same)) => assert_eq!(path, Ok(same)),
        Ok(DavUrl::Home(relative) | DavUrl::Shared(relative)) => {
            assert!(DavPath::default().with_key(relative).has_url());
        }
        Err(_) => assert!(path.is_err()),
    }
    let conditions = IfHeader::parse(text);
    if let Ok(conditions) = &conditions {
        assert!(conditions.holds(|_| Ok::<_, ()>(ResourceState::default())).is_ok());
    }
    let holder = LockName::new(text).ok().and_then(|stored| Holder::decode(&stored));
    path.is_ok() || conditions.is_ok() || holder.is_some()
}
