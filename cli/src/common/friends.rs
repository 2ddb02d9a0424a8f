//! Fetches the list of friends.

use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::FriendList;
use protocol_base::Fault;

pub(crate) async fn fetch(endpoints: &Endpoints) -> Result<FriendList, Fault> {
    ApiRequest::get("friends", "list friends").send(endpoints).await
}
