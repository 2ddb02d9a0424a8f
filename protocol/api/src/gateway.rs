//! Content negotiation for the IPFS gateway: the `Accept` header and the query parameters of
//! <https://specs.ipfs.tech/http-gateways/trustless-gateway/>.

use core::fmt;
use core::str::FromStr;

use protocol_base::dag::{Content, DagError, Selection};

/// The media type of a single block.
pub const RAW_TYPE: &str = "application/vnd.ipld.raw";
/// The media type of a CAR, without parameters.
pub const CAR_TYPE: &str = "application/vnd.ipld.car";

/// Why a request cannot be served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NegotiationError {
    /// A query parameter has an unsupported value or is repeated.
    #[error("query parameter {name} must be given once, as {expected}")]
    Parameter {
        /// Its name.
        name: &'static str,
        /// The supported values.
        expected: &'static str,
    },
    /// A parameter for CAR responses was sent with another format.
    #[error("query parameter {0} applies only to format=car")]
    NeedsCar(&'static str),
    /// `Accept` lists only IPFS formats that the gateway does not produce.
    #[error("Accept lists no supported format; use {RAW_TYPE} or {CAR_TYPE}; version=1; order=dfs")]
    NotAcceptable,
}

/// The `entity-bytes` parameter: inclusive offsets, counted from the end if negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntityBytes {
    from: i64,
    /// `None` is the end of the file.
    to: Option<i64>,
}

impl FromStr for EntityBytes {
    type Err = NegotiationError;

    fn from_str(text: &str) -> Result<Self, NegotiationError> {
        let parse = || {
            let (from, to) = text.split_once(':')?;
            let from: i64 = from.parse().ok()?;
            let to: Option<i64> = if to == "*" { None } else { Some(to.parse().ok()?) };
            let is_reversed = to.is_some_and(|to| (from < 0) == (to < 0) && from > to);
            (!is_reversed).then_some(Self { from, to })
        };
        let expected = "FROM:TO in ascending order, such as 0:1023 or -1024:*";
        parse().ok_or(NegotiationError::Parameter { name: "entity-bytes", expected })
    }
}

impl EntityBytes {
    fn select(self, size: u64) -> Result<Selection, DagError> {
        let position =
            |offset: i64| u64::try_from(offset).ok().or(size.checked_sub(offset.unsigned_abs()));
        let start = position(self.from).unwrap_or(0);
        if start > 0 && start >= size {
            return Err(DagError::RangeOutside { start, size });
        }
        let end = self.to.map_or(size, |to| position(to).map_or(0, |last| last.saturating_add(1)));
        Ok(if start < end { Selection::Bytes { start, end } } else { Selection::Block })
    }
}

/// Which blocks a CAR contains after those that prove the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DagScope {
    /// The block at the end of the path.
    Block,
    /// A file or a range of it, or the blocks that list a directory.
    Entity(Option<EntityBytes>),
    /// The whole DAG.
    All,
}

impl DagScope {
    /// Applies the scope to the end of a path. `content` is `None` unless that is a file or directory.
    ///
    /// # Errors
    /// [`DagError::RangeOutside`] if the range starts after the end of the file.
    pub fn select(self, content: Option<Content>) -> Result<Selection, DagError> {
        match (self, content) {
            (Self::Block, _) | (Self::Entity(_), None) => Ok(Selection::Block),
            (Self::All, _) | (Self::Entity(None), Some(Content::File { .. })) => Ok(Selection::All),
            (Self::Entity(Some(range)), Some(Content::File { size })) => range.select(size),
            (Self::Entity(_), Some(Content::Directory)) => Ok(Selection::Shards),
        }
    }
}

/// The form that identifies the scope in an entity tag.
impl fmt::Display for DagScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Block => f.write_str("block"),
            Self::Entity(None) => f.write_str("entity"),
            Self::Entity(Some(EntityBytes { from, to: None })) => write!(f, "entity.{from}:*"),
            Self::Entity(Some(EntityBytes { from, to: Some(to) })) => {
                write!(f, "entity.{from}:{to}")
            }
            Self::All => f.write_str("all"),
        }
    }
}

/// The format of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A file's bytes or a directory listing, for browsers.
    Plain,
    /// One block.
    Raw,
    /// A CARv1 in depth-first order.
    Car {
        /// Which blocks it contains.
        scope: DagScope,
        /// Whether a block is repeated each time it occurs.
        duplicates: bool,
    },
}

impl Format {
    /// Selects the format. Query parameters take precedence over `Accept`, and unknown ones are
    /// ignored.
    pub fn negotiate(query: &[(String, String)], accept: &str) -> Result<Self, NegotiationError> {
        let offers = offers(accept);
        let mut supported = offers.iter().filter_map(|offer| *offer);
        let format = match parameter(query, "format", &["raw", "car"], "raw or car")? {
            Some("raw") => Self::Raw,
            Some(_) => supported.find(|offer| matches!(offer, Self::Car { .. })).unwrap_or(CAR),
            None if offers.is_empty() => Self::Plain,
            None => supported.next().ok_or(NegotiationError::NotAcceptable)?,
        };
        let Self::Car { duplicates, .. } = format else {
            let names = ["dag-scope", "entity-bytes", "car-version", "car-order", "car-dups"];
            let given = names.into_iter().find(|name| query.iter().any(|(key, _)| key == name));
            return given.map_or(Ok(format), |name| Err(NegotiationError::NeedsCar(name)));
        };
        parameter(query, "car-version", &["1"], "1")?;
        parameter(query, "car-order", &["dfs", "unk"], "dfs or unk")?;
        let dups = parameter(query, "car-dups", &["y", "n"], "y or n")?;
        let range =
            parameter(query, "entity-bytes", &[], "FROM:TO")?.map(str::parse).transpose()?;
        let scope = match range {
            Some(_) => parameter(query, "dag-scope", &["entity"], "entity if there is a range")?,
            None => {
                parameter(query, "dag-scope", &["block", "entity", "all"], "block, entity or all")?
            }
        };
        let scope = match (scope, range) {
            (Some("block"), _) => DagScope::Block,
            (Some("entity"), _) | (_, Some(_)) => DagScope::Entity(range),
            _ => DagScope::All,
        };
        Ok(Self::Car { scope, duplicates: dups.map_or(duplicates, |dups| dups == "y") })
    }
}

const CAR: Format = Format::Car { scope: DagScope::All, duplicates: false };

/// Returns the value of a parameter. An empty `allowed` permits any value.
fn parameter<'a>(
    query: &'a [(String, String)],
    name: &'static str,
    allowed: &[&str],
    expected: &'static str,
) -> Result<Option<&'a str>, NegotiationError> {
    let mut values = query.iter().filter(|(key, _)| key == name).map(|(_, value)| value.as_str());
    match (values.next(), values.next()) {
        (None, _) => Ok(None),
        (Some(value), None) if allowed.is_empty() || allowed.contains(&value) => Ok(Some(value)),
        (Some(_), _) => Err(NegotiationError::Parameter { name, expected }),
    }
}

/// Returns the formats in an `Accept` header, most preferred first. `None` is an unsupported one.
fn offers(accept: &str) -> Vec<Option<Format>> {
    let mut offers = Vec::new();
    for item in accept.to_ascii_lowercase().split(',') {
        let mut parts = item.split(';').map(str::trim);
        let media_type = parts.next().unwrap_or_default();
        let mut quality = 1.0_f32;
        let mut duplicates = false;
        let mut is_supported = true;
        for (name, value) in parts.filter_map(|part| part.split_once('=')) {
            match (name, value.trim_matches('"')) {
                ("q", value) => quality = value.parse().unwrap_or(0.0),
                ("dups", "y") => duplicates = true,
                ("dups", "n") | ("version", "1") | ("order", "dfs" | "unk") => {}
                ("dups" | "version" | "order", _) => is_supported = false,
                _ => {}
            }
        }
        let is_ipfs = ["application/vnd.ipld.", "application/vnd.ipfs."]
            .iter()
            .any(|prefix| media_type.starts_with(prefix));
        let format = match media_type {
            RAW_TYPE => Some(Format::Raw),
            CAR_TYPE => is_supported.then_some(Format::Car { scope: DagScope::All, duplicates }),
            _ => (!is_ipfs).then_some(Format::Plain),
        };
        if quality > 0.0 && !media_type.is_empty() {
            offers.push((quality, is_ipfs, format));
        }
    }
    // At equal quality, a verifiable format beats a wildcard that an HTTP library added.
    offers.sort_by(|a, b| b.0.total_cmp(&a.0).then(b.1.cmp(&a.1)));
    offers.into_iter().map(|(_, _, format)| format).collect()
}

#[cfg(test)]
mod tests {
    use protocol_base::dag::{Content, Selection};

    use super::{CAR, CAR_TYPE, DagScope, Format, NegotiationError, RAW_TYPE};

    fn negotiate(query: &str, accept: &str) -> Result<Format, NegotiationError> {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let query: Vec<_> = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        Format::negotiate(&query, accept)
    }

    #[test]
    fn the_query_overrides_the_best_supported_media_type() {
        let with_duplicates = Ok(Format::Car { scope: DagScope::All, duplicates: true });
        let preferences =
            format!("{CAR_TYPE};order=bfs, {RAW_TYPE};q=0.2, {CAR_TYPE}; dups=y; q=0.5");
        assert_eq!(negotiate("", &preferences), with_duplicates);
        assert_eq!(negotiate("format=car", &preferences), with_duplicates);
        assert_eq!(negotiate("car-dups=n", &preferences), Ok(CAR));
        assert_eq!(negotiate("format=raw", &preferences), Ok(Format::Raw));
        assert_eq!(negotiate("", &format!("*/*, {RAW_TYPE}")), Ok(Format::Raw));
        assert_eq!(negotiate("utm=1", "text/html,*/*;q=0.8"), Ok(Format::Plain));
        assert_eq!(negotiate("", ""), Ok(Format::Plain));
        let version_2 = format!("{CAR_TYPE};version=2");
        assert_eq!(negotiate("", &version_2), Err(NegotiationError::NotAcceptable));
    }

    #[test]
    fn invalid_parameters_are_rejected() {
        for query in [
            "format=tar",
            "format=raw&format=car",
            "format=raw&dag-scope=all",
            "format=car&dag-scope=tree",
            "format=car&car-version=2",
            "format=car&entity-bytes=5:4",
            "format=car&entity-bytes=*:4",
            "format=car&entity-bytes=0:4&dag-scope=all",
        ] {
            assert!(negotiate(query, "").is_err(), "{query}");
        }
    }

    #[test]
    fn entity_bytes_are_inclusive_and_may_count_from_the_end() {
        let select = |range: &str, content| DagScope::Entity(range.parse().ok()).select(content);
        let file = Some(Content::File { size: 100 });
        for (range, start, end) in [
            ("0:0", 0, 1),
            ("10:*", 10, 100),
            ("-10:*", 90, 100),
            ("-500:9", 0, 10),
            ("5:-10", 5, 91),
        ] {
            assert_eq!(select(range, file), Ok(Selection::Bytes { start, end }), "{range}");
        }
        assert_eq!(select("50:-60", file), Ok(Selection::Block));
        assert_eq!(select("0:*", Some(Content::File { size: 0 })), Ok(Selection::Block));
        assert_eq!(select("500:*", Some(Content::Directory)), Ok(Selection::Shards));
        assert!(select("100:*", file).is_err());
    }
}
