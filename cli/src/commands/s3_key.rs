//! `shoal key create --s3`: creates an S3 access key and prints its credentials.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{NewToken, S3KeySecret};
use reqwest::Method;

/// Creates an S3 key and prints it as the environment variables that S3 clients read.
pub(super) async fn create(
    endpoints: &Endpoints,
    body: &NewToken,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::write(Method::POST, "s3-keys", "create an S3 key");
    let key: S3KeySecret = request.json(body).send(endpoints).await?;
    if json {
        return output::json(&key);
    }
    output::whole_line(&output::plain(&format!("AWS_ACCESS_KEY_ID={}", key.access_key)))?;
    output::whole_line(&output::plain(&format!("AWS_SECRET_ACCESS_KEY={}", key.secret_key)))
}
