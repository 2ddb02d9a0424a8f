//! Strict parsing of query parameters and request headers. An error names the offending one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::{MatchedPath, Query, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use protocol_metadata::metadata::{Match, NoTag, Precondition, RequestId};
use utoipa::openapi::path::{Operation, ParameterIn};
use utoipa::openapi::{OpenApi, RefOr};

use super::problem::Failure;

/// The idempotency key. A retry with the same value gets the first response and is not reapplied.
const REQUEST_HEADER: HeaderName = HeaderName::from_static("x-shoal-request");

/// The names of each route's query parameters, by path and method.
type ParamsByRoute = BTreeMap<(String, Method), BTreeSet<String>>;

/// The query parameters that each route accepts, according to its OpenAPI description.
#[derive(Clone, Debug)]
pub(crate) struct Described(Arc<ParamsByRoute>);

impl Described {
    pub(crate) fn of(description: &OpenApi) -> Self {
        let mut taken = ParamsByRoute::new();
        for (path, item) in &description.paths.paths {
            for (method, operation) in [
                (Method::GET, &item.get),
                (Method::PUT, &item.put),
                (Method::POST, &item.post),
                (Method::PATCH, &item.patch),
                (Method::DELETE, &item.delete),
            ] {
                if let Some(operation) = operation {
                    taken.insert((path.clone(), method), query_of(operation));
                }
            }
        }
        Self(Arc::new(taken))
    }

    /// Rejects a query with a parameter that the route does not accept.
    fn check(
        &self,
        path: &str,
        method: &Method,
        query: &[(String, String)],
    ) -> Result<(), Failure> {
        // The `GET` handler also serves `HEAD`.
        let method = if method == Method::HEAD { Method::GET } else { method.clone() };
        let Some(taken) = self.0.get(&(path.to_owned(), method)) else { return Ok(()) };
        let Some((name, _)) = query.iter().find(|(name, _)| !taken.contains(name)) else {
            return Ok(());
        };
        let taken: Vec<&str> = taken.iter().map(String::as_str).collect();
        let supported = match taken.as_slice() {
            [] => "this route takes none".to_owned(),
            taken => format!("supported: {}", taken.join(", ")),
        };
        Err(Failure::invalid(format!("unknown query parameter {name:?} ({supported})")))
    }
}

fn query_of(operation: &Operation) -> BTreeSet<String> {
    let parameters =
        operation.parameters.iter().flatten().filter_map(|parameter| match parameter {
            RefOr::T(parameter) => Some(parameter),
            RefOr::Ref(_) => None,
        });
    let parameters = parameters.filter(|parameter| parameter.parameter_in == ParameterIn::Query);
    parameters.map(|parameter| parameter.name.clone()).collect()
}

/// Middleware that rejects unknown query parameters before the handler runs.
pub(crate) async fn described(
    State(described): State<Described>,
    path: MatchedPath,
    Query(query): Query<Vec<(String, String)>>,
    request: Request,
    next: Next,
) -> Response {
    match described.check(path.as_str(), request.method(), &query) {
        Ok(()) => next.run(request).await,
        Err(refusal) => refusal.into_response(),
    }
}

/// A request's query parameters, in order. [`described`] has already rejected unknown ones.
#[derive(Debug)]
pub(crate) struct Params(Vec<(String, String)>);

impl Params {
    pub(crate) fn new(query: Vec<(String, String)>) -> Self {
        Self(query)
    }

    /// Takes a parameter that may appear at most once.
    pub(crate) fn take(&mut self, name: &str) -> Result<Option<String>, Failure> {
        let mut found = self.take_all(name);
        let first = found.pop();
        match found.is_empty() {
            true => Ok(first),
            false => {
                Err(Failure::invalid(format!("query parameter {name:?} is given more than once")))
            }
        }
    }

    /// Takes all values of a repeatable parameter.
    pub(crate) fn take_all(&mut self, name: &str) -> Vec<String> {
        let (found, left) =
            std::mem::take(&mut self.0).into_iter().partition(|(key, _)| key == name);
        self.0 = left;
        found.into_iter().map(|(_, value): (String, String)| value).collect()
    }

    /// Takes and parses a parameter. `expected` describes a valid value for the error message.
    pub(crate) fn parse<T: std::str::FromStr>(
        &mut self,
        name: &str,
        expected: &str,
    ) -> Result<Option<T>, Failure> {
        let Some(text) = self.take(name)? else { return Ok(None) };
        match text.parse() {
            Ok(value) => Ok(Some(value)),
            Err(_) => Err(Failure::invalid(format!("{name}={text:?} is not {expected}"))),
        }
    }

    /// Takes a boolean parameter. An empty value means true.
    pub(crate) fn flag(&mut self, name: &str) -> Result<Option<bool>, Failure> {
        match self.take(name)?.as_deref() {
            None => Ok(None),
            Some("" | "true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(text) => Err(Failure::invalid(format!("{name}={text:?} must be true or false"))),
        }
    }
}

/// Parses the `NAME=VALUE` values of the parameter `what`.
pub(crate) fn pairs(what: &str, texts: Vec<String>) -> Result<BTreeMap<String, String>, Failure> {
    let mut pairs = BTreeMap::new();
    for text in texts {
        let Some((name, value)) = text.split_once('=') else {
            return Err(Failure::invalid(format!("{what}={text:?} is not of the form NAME=VALUE")));
        };
        if pairs.insert(name.to_owned(), value.to_owned()).is_some() {
            return Err(Failure::invalid(format!("{what} {name:?} is given more than once")));
        }
    }
    Ok(pairs)
}

/// Parses `If-Match` and `If-None-Match` (RFC 9110, section 13.1).
pub(crate) fn precondition(headers: &HeaderMap) -> Result<Precondition, Failure> {
    Ok(Precondition {
        if_match: condition(headers, &header::IF_MATCH)?,
        if_none_match: condition(headers, &header::IF_NONE_MATCH)?,
    })
}

fn condition(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Match>, Failure> {
    let mut tags = Vec::new();
    let mut is_present = false;
    for value in headers.get_all(name) {
        for text in text_of(name, value)?.split(',').map(str::trim) {
            if text == "*" {
                return Ok(Some(Match::Any));
            }
            let tag = text.parse().map_err(|_: NoTag| {
                Failure::invalid(format!(
                    "{name}: {text:?} is neither \"*\" nor a quoted CID or version of an object"
                ))
            })?;
            is_present = true;
            // `If-Match` uses strong comparison, so a weak tag never matches (section 13.1.1).
            if name != header::IF_MATCH || !text.starts_with("W/") {
                tags.push(tag);
            }
        }
    }
    Ok(is_present.then_some(Match::OneOf(tags)))
}

/// Parses the `X-Shoal-Request` header.
pub(crate) fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, Failure> {
    let Some(value) = headers.get(&REQUEST_HEADER) else { return Ok(None) };
    let text = text_of(&REQUEST_HEADER, value)?;
    let id: Result<protocol_base::OwnerId, _> = text.parse();
    match id {
        Ok(id) => Ok(Some(RequestId(*id.as_bytes()))),
        Err(_) => Err(Failure::invalid(format!(
            "{REQUEST_HEADER}: {text:?} is not 32 hexadecimal digits"
        ))),
    }
}

/// Returns the media type of a request's body.
pub(crate) fn content_type(headers: &HeaderMap) -> Result<Option<String>, Failure> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Ok(None) };
    text_of(&header::CONTENT_TYPE, value).map(|text| Some(text.to_owned()))
}

fn text_of<'a>(name: &HeaderName, value: &'a HeaderValue) -> Result<&'a str, Failure> {
    value.to_str().map_err(|_| Failure::invalid(format!("{name} is not ASCII text")))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;
    use protocol_base::{Cid, Codec};
    use protocol_metadata::metadata::{Match, Tag};

    use super::{Params, pairs, precondition};

    fn headers(name: &'static str, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().unwrap());
        headers
    }

    #[test]
    fn preconditions_accept_cids_versions_and_wildcards() {
        let cid = Cid::of(Codec::Raw, b"x");
        let found = precondition(&headers("if-match", &format!("\"{cid}\", \"7\""))).unwrap();
        assert_eq!(found.if_match, Some(Match::OneOf(vec![Tag::Root(cid), Tag::Version(7)])));
        let found = precondition(&headers("if-none-match", "*")).unwrap();
        assert_eq!((found.if_match, found.if_none_match), (None, Some(Match::Any)));
        let weak = format!("W/\"{cid}\"");
        let found = precondition(&headers("if-match", &weak)).unwrap();
        assert_eq!(found.if_match, Some(Match::OneOf(Vec::new())), "it matches nothing");
        let found = precondition(&headers("if-none-match", &weak)).unwrap();
        assert_eq!(found.if_none_match, Some(Match::OneOf(vec![Tag::Root(cid)])));
        assert!(precondition(&headers("if-match", "\"nonsense\"")).is_err());
        assert!(precondition(&headers("if-match", "")).is_err());
    }

    #[test]
    fn rejects_repeated_parameters() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let mut params =
            Params::new(vec![pair("limit", "5"), pair("tag", "a=1"), pair("tag", "b=2")]);
        assert_eq!(params.parse::<u32>("limit", "a number").unwrap(), Some(5));
        assert_eq!(pairs("tag", params.take_all("tag")).unwrap().len(), 2);
        let mut twice = Params::new(vec![pair("limit", "5"), pair("limit", "5")]);
        assert!(twice.take("limit").is_err());
        assert!(pairs("tag", vec!["a".to_owned()]).is_err());
        assert!(pairs("tag", vec!["a=1".to_owned(), "a=2".to_owned()]).is_err());
    }
}
