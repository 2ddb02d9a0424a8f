//! Stores a resource's modification time and custom properties in its user metadata.
//!
//! The time is the entry `mtime`, as for rclone and `shoal sync --preserve`. A custom property is
//! the entry `dav-HASH`, whose value is its percent-encoded XML element. Other APIs can write any
//! value there, so an entry is parsed again before it enters a response.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use protocol_base::{Cid, Codec, Fault, Kind, WallTime};
use protocol_metadata::metadata::s3::UserMetadata;

use super::invalid;
use super::request::PropertyUpdate;
use super::xml::{self, DAV, PropertyName};
use crate::FileAttributes;
use crate::s3::parse_date;

const MTIME: &str = "mtime";
const PREFIX: &str = "dav-";

/// S3 returns user metadata in headers, so values are ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// The properties through which clients set a modification time.
const MTIME_PROPERTIES: [(&str, &str); 3] = [
    (DAV, "getlastmodified"),
    (DAV, "lastmodified"),
    ("urn:schemas-microsoft-com:", "Win32LastModifiedTime"),
];

/// 9999-12-31T23:59:59Z, the last time that an HTTP date can express.
const SECONDS_MAX: i64 = 253_402_300_799;

/// An object's user metadata, seen as WebDAV properties.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, String>);

impl From<UserMetadata> for Properties {
    fn from(metadata: UserMetadata) -> Self {
        Self(metadata.into())
    }
}

impl Properties {
    /// Returns the user metadata to store.
    ///
    /// # Errors
    /// [`Kind::Full`] if it is too large.
    pub fn into_metadata(self) -> Result<UserMetadata, Fault> {
        UserMetadata::new(self.0).map_err(|fault| Fault { kind: Kind::Full, ..fault })
    }

    /// Drops the entries that may describe the old content, such as a checksum.
    #[must_use]
    pub fn for_new_content(mut self) -> Self {
        self.0.retain(|name, _| name.starts_with(PREFIX) || name == "mode");
        self
    }

    /// Returns the stored modification time in whole seconds, clamped to the years 1970 to 9999.
    #[must_use]
    pub fn modified(&self) -> Option<WallTime> {
        let seconds = unix_seconds(self.0.get(MTIME)?)?.clamp(0, SECONDS_MAX);
        Some(WallTime::from_unix_millis(seconds.unsigned_abs() * 1000))
    }

    /// Sets the modification time in whole seconds.
    pub fn set_modified(&mut self, time: WallTime) {
        self.0.insert(MTIME.to_owned(), (time.as_unix_millis() / 1000).to_string());
    }

    /// Sets the modification time from Unix seconds or a date.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if the text is neither.
    pub fn parse_modified(&mut self, text: &str) -> Result<(), Fault> {
        if let Some(seconds) = unix_seconds(text) {
            self.0.insert(MTIME.to_owned(), seconds.to_string());
            return Ok(());
        }
        let error = || invalid(format!("the time {text:.60} is neither Unix seconds nor a date"));
        self.set_modified(parse_date(text).ok_or_else(error)?);
        Ok(())
    }

    /// Returns each custom property with its whole element.
    #[must_use]
    pub fn custom(&self) -> Vec<(PropertyName, String)> {
        let entries = self.0.iter().filter(|(entry, _)| entry.starts_with(PREFIX));
        entries.filter_map(|(entry, value)| decode(entry, value)).collect()
    }

    /// Applies one instruction.
    ///
    /// # Errors
    /// [`Kind::Denied`] for a protected property, or [`Kind::Conflict`] for a malformed time.
    pub fn apply(&mut self, update: &PropertyUpdate) -> Result<(), Fault> {
        let name = &update.name;
        let is_time = MTIME_PROPERTIES.contains(&(name.namespace.as_str(), name.local.as_str()));
        if is_time && update.element.is_some() {
            let parsed = self.parse_modified(&update.text);
            return parsed.map_err(|fault| Fault { kind: Kind::Conflict, ..fault });
        }
        if is_time || name.in_dav().is_some() {
            return Err(Fault::new(Kind::Denied, format!("property {} is protected", name.local)));
        }
        match &update.element {
            Some(element) => {
                // The stored form declares more namespaces than the request, so it can exceed a limit.
                xml::parse(element.as_bytes())
                    .map_err(|fault| Fault { kind: Kind::Full, ..fault })?;
                self.0.insert(entry_of(name), utf8_percent_encode(element, ESCAPED).to_string())
            }
            None => self.0.remove(&entry_of(name)),
        };
        Ok(())
    }
}

fn unix_seconds(text: &str) -> Option<i64> {
    Some(FileAttributes::of_time(text)?.mtime()?.0)
}

fn entry_of(name: &PropertyName) -> String {
    let text = format!("{} {}", name.local, name.namespace);
    format!("{PREFIX}{}", hex::encode(&Cid::of(Codec::Raw, text.as_bytes()).digest()[..8]))
}

fn decode(entry: &str, value: &str) -> Option<(PropertyName, String)> {
    let bytes: Vec<u8> = percent_decode_str(value).collect();
    let document = xml::parse(&bytes).ok()?;
    let name = PropertyName::of(document.root_element());
    let mut element = String::new();
    xml::write_element(document.root_element(), &mut element);
    (name.in_dav().is_none() && entry_of(&name) == entry).then_some((name, element))
}

#[cfg(test)]
mod tests {
    use super::{BTreeMap, Kind, Properties, PropertyName, PropertyUpdate, entry_of};

    fn apply(properties: &mut Properties, action: &str, property: &str) -> Result<(), Kind> {
        let body = format!(
            "<propertyupdate xmlns='DAV:'><{action}><prop>{property}</prop></{action}></propertyupdate>"
        );
        let updates = PropertyUpdate::parse(body.as_bytes()).unwrap();
        properties.apply(&updates[0]).map_err(|fault| fault.kind)
    }

    /// The entry is stored data, so its form must not change.
    #[test]
    fn a_custom_property_has_a_fixed_form() {
        let mut properties = Properties::default();
        apply(&mut properties, "set", "<a xmlns='urn:x'>é 5%</a>").unwrap();
        let stored =
            ("dav-26740bdb66223131".to_owned(), "<a xmlns=\"urn:x\">%C3%A9 5%25</a>".to_owned());
        assert_eq!(properties.0, BTreeMap::from([stored]));
        assert_eq!(properties.custom()[0].1, "<a xmlns=\"urn:x\">é 5%</a>");
        apply(&mut properties, "remove", "<a xmlns='urn:x'/>").unwrap();
        assert_eq!(properties, Properties::default());
    }

    #[test]
    fn entries_from_other_apis_cannot_inject_markup() {
        for (namespace, local, value) in [
            ("", "a", "<a/></D:prop>"),
            ("", "a", "<b/>"),
            ("DAV:", "getetag", "<getetag xmlns='DAV:'/>"),
        ] {
            let name = PropertyName { namespace: namespace.to_owned(), local: local.to_owned() };
            let properties = Properties([(entry_of(&name), value.to_owned())].into());
            assert!(properties.custom().is_empty(), "{value}");
        }
    }

    #[test]
    fn times_are_the_only_live_properties_that_can_be_set() {
        let mut properties = Properties::default();
        let windows = "<Win32LastModifiedTime xmlns='urn:schemas-microsoft-com:'>\
            Thu, 01 Jan 1970 00:01:00 GMT</Win32LastModifiedTime>";
        for (property, seconds) in [
            (windows, 60),
            ("<lastmodified>70.5</lastmodified>", 70),
            ("<lastmodified>-5</lastmodified>", 0),
            ("<lastmodified>999999999999999</lastmodified>", 253_402_300_799),
        ] {
            apply(&mut properties, "set", property).unwrap();
            assert_eq!(properties.modified().unwrap().as_unix_millis(), seconds * 1000);
        }
        assert_eq!(apply(&mut properties, "set", "<lastmodified/>"), Err(Kind::Conflict));
        assert_eq!(apply(&mut properties, "remove", "<lastmodified/>"), Err(Kind::Denied));
        assert_eq!(apply(&mut properties, "set", "<getetag/>"), Err(Kind::Denied));
    }
}
