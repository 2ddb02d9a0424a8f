//! Chooses who may read what the cluster publishes, and shows what a wider audience would gain.

use cli_base::output;
use cli_client::discovery;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Audience, ClusterOptions, Exposure, SetClusterOptions};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::friends::FriendRefusal;
use reqwest::Method;

use super::confirm::confirm;

/// Prepares a publication, and returns its audience. The first one must name that as `wanted`.
/// `check` runs before that choice is stored, so that a mistyped command changes nothing.
pub(crate) async fn settle(
    endpoints: &Endpoints,
    wanted: Option<Audience>,
    check: impl Future<Output = Result<(), Fault>>,
) -> Result<Option<Audience>, Fault> {
    let options = discovery::options(endpoints).await?;
    match (options.audience_pending, wanted) {
        (true, None) => Err(FriendRefusal::NoAudience.into()),
        (true, Some(chosen)) => {
            Box::pin(check).await?;
            let change = SetClusterOptions { audience: wanted, ..SetClusterOptions::default() };
            let request =
                ApiRequest::write(Method::PATCH, "cluster/options", "choose the audience");
            request.json(&change).execute(endpoints).await?;
            let readers = if chosen == Audience::Friends { "friends" } else { "everyone" };
            output::warning(&format!(
                "from now on, {readers} can read what this cluster publishes"
            ));
            Ok(wanted)
        }
        (false, Some(_)) if wanted != options.audience => Err(Fault::new(
            Kind::Conflict,
            "this cluster already has another audience, which covers all that it publishes; to \
             change it, run `shoal cluster config --audience WHO`",
        )),
        (false, _) => Ok(options.audience),
    }
}

pub(crate) async fn exposure(endpoints: &Endpoints) -> Result<Exposure, Fault> {
    ApiRequest::get("cluster/exposure", "list what others can read").send(endpoints).await
}

/// Lists what only friends can read so far, and asks before everyone can.
pub(crate) async fn confirm_widening(endpoints: &Endpoints, yes: bool) -> Result<(), Fault> {
    let ClusterOptions { audience, .. } = discovery::options(endpoints).await?;
    if audience != Some(Audience::Friends) {
        return Ok(());
    }
    let Exposure { published, .. } = exposure(endpoints).await?;
    if published.is_empty() {
        return Ok(());
    }
    output::warning("so far, only friends can read these:");
    published.iter().for_each(|sentence| output::warning(&format!("- {sentence}")));
    if yes { Ok(()) } else { confirm("everyone will be able to find and copy them").await }
}
