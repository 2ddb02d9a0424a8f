//! A JSON tree that rejects a repeated name, which `serde_json::Value` would silently drop.

use core::fmt;
use std::collections::BTreeMap;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Booleans and integers become text, as in S3.
#[derive(Debug)]
pub(super) enum Json {
    Text(String),
    List(Vec<Self>),
    Map(BTreeMap<String, Self>),
}

impl Json {
    /// Returns the items of a list, or else the value itself.
    pub(super) fn into_items(self) -> Vec<Self> {
        if let Self::List(items) = self { items } else { vec![self] }
    }

    /// Returns a string or a non-empty list of strings. `name` is for the error.
    pub(super) fn into_texts(self, name: &str) -> Result<Vec<String>, String> {
        let text = |item| if let Self::Text(text) = item { Some(text) } else { None };
        let texts: Option<Vec<String>> = self.into_items().into_iter().map(text).collect();
        texts
            .filter(|texts| !texts.is_empty())
            .ok_or_else(|| format!("{name} must be a string or a list of strings"))
    }

    pub(super) fn into_text(self, name: &str) -> Result<String, String> {
        if let Self::Text(text) = self { Ok(text) } else { Err(format!("{name} must be a string")) }
    }

    pub(super) fn into_map(self, name: &str) -> Result<BTreeMap<String, Self>, String> {
        if let Self::Map(map) = self { Ok(map) } else { Err(format!("{name} must be an object")) }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, a list or an object")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Text(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Text(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(Json::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        core::iter::from_fn(|| items.next_element().transpose())
            .collect::<Result<_, _>>()
            .map(Json::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        let mut map = BTreeMap::new();
        while let Some((name, value)) = entries.next_entry::<String, Json>()? {
            if map.insert(name.clone(), value).is_some() {
                return Err(A::Error::custom(format!("{name:?} appears twice in one object")));
            }
        }
        Ok(Json::Map(map))
    }
}
