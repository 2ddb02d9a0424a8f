//! Creates the bucket of a first sync, and tells a person if search will not look inside its files.

use cli_base::output;
use cli_base::target::segment;
use cli_client::home;
use cli_client::request::ApiRequest;
use protocol_api::{Bucket, BucketUpdate};
use protocol_base::Fault;
use protocol_metadata::metadata::home::preferred_name;
use reqwest::Method;

use super::Side;

impl Side<'_> {
    /// Creates the bucket with the settings that the console gives a new one.
    pub(crate) async fn create_bucket(self) -> Result<(), Fault> {
        let name = &self.folder.location().bucket;
        if Box::pin(self.create_home(name)).await? {
            return Ok(());
        }
        let settings = BucketUpdate { index_contents: Some(true), ..BucketUpdate::default() };
        let path = format!("buckets/{}", segment(name));
        let request = ApiRequest::write(Method::PUT, path, format!("create bucket {name}"));
        Box::pin(request.json(&settings).execute(self.endpoints)).await
    }

    /// Creates the user's home if it would get this name. Returns whether the bucket is their home.
    async fn create_home(self, name: &str) -> Result<bool, Fault> {
        if !name.starts_with("home") {
            return Ok(false);
        }
        Ok(name == preferred_name(&home::whoami(self.endpoints).await?.name)
            && home::fetch(self.endpoints, true).await?.bucket.as_deref() == Some(name))
    }

    /// Prints only on a terminal, so that a scheduled sync stays quiet.
    pub(crate) fn note_unsearched_text(self, bucket: &Bucket) {
        if bucket.index_contents || !output::is_terminal() {
            return;
        }
        let remedy = if bucket.access == "manage" {
            format!("`shoal bucket set {} --index-contents true` changes that", bucket.name)
        } else {
            "its owner can change that".to_owned()
        };
        output::warning(&format!("the text of files in {} is not searched; {remedy}", self.folder));
    }
}
