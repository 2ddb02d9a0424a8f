//! The options of an upload: how its content is stored, and the metadata of its object.

use std::collections::BTreeMap;

use cli_base::value::Tag;
use cli_client::request::ApiRequest;
use protocol_api::Object;
use protocol_base::dag::Chunker;
use protocol_metadata::metadata::{ContentType, Tags};

/// How content is stored.
#[derive(Clone, Copy, Debug, Default)]
pub struct Storage {
    /// The replicas to write, or `None` for the cluster's replication factor.
    pub replicas: Option<u8>,
    pub chunker: Chunker,
}

impl Storage {
    /// Adds these options to a request.
    pub fn apply(self, request: ApiRequest) -> ApiRequest {
        let request = request.parameter_if("replicas", self.replicas);
        match self.chunker {
            Chunker::FastCdc => request.parameter("chunker", "fastcdc"),
            Chunker::Fixed => request,
        }
    }
}

/// Object metadata.
#[derive(Clone, Debug, Default)]
pub struct Labels {
    pub tags: Vec<Tag>,
    pub public: bool,
    /// The media type, or `None` to guess it from the file's name.
    pub content_type: Option<String>,
}

impl Labels {
    /// Returns the labels of an existing object.
    pub fn of(object: Object) -> Self {
        Self {
            tags: object.tags.into_iter().map(|(name, value)| Tag { name, value }).collect(),
            public: object.public,
            content_type: Some(object.content_type),
        }
    }

    /// Checks the labels as a peer would, so that a mistake fails before a long transfer.
    pub fn validate(&self) -> Result<(), String> {
        let mut tags = BTreeMap::new();
        for Tag { name, value } in &self.tags {
            if tags.insert(name.clone(), value.clone()).is_some() {
                return Err(format!("tag {name:?} is given more than once"));
            }
        }
        Tags::new(tags).map_err(|error| error.to_string())?;
        let content_type = self.content_type.as_deref().map(ContentType::new);
        content_type.transpose().map(drop).map_err(|error| error.to_string())
    }
}
