//! `shoal profiles` and `shoal logout`: list and delete login profiles.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::profile;
use cli_client::profile::{ConnectionOptions, Profiles};
use serde_json::json;

use crate::args::Common;
use crate::common::logins::end_login;

/// Ends the selected profile's login, and deletes the profile.
pub(crate) async fn logout(options: &Common) -> Result<(), Failure> {
    let name = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    Profiles::load()?.require(name)?;
    let has_ended = end_login(profile::endpoints(&ConnectionOptions::of_profile(name))).await;
    Profiles::update(|profiles| {
        profiles.by_name.remove(name);
        Ok(())
    })?;
    if options.json {
        return output::json(&json!({ "profile": name, "ended": has_ended }));
    }
    output::line(&match has_ended {
        true => format!("logged out, and removed profile {name:?}"),
        false => format!("removed profile {name:?}; only `shoal key revoke` ends its token"),
    })
}

/// Lists the profiles without their tokens.
pub(crate) fn list(options: &Common) -> Result<(), Failure> {
    let selected = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    let profiles = Profiles::load()?.by_name.into_iter();
    if options.json {
        let rows = profiles.map(|(name, profile)| {
let endpoints = profile.all_endpoints();
            json!({ "name": name, "selected": name == selected, "endpoints": endpoints, "ca_cert": profile.ca_cert })
        });
        return output::json(&json!({ "profiles": rows.collect::<Vec<_>>() }));
    }
    let rows = profiles.map(|(name, profile)| {
        let mark = if name == selected { "yes" } else { "no" };
        [
            name,
            mark.to_owned(),
            profile.all_endpoints().join(if output::is_terminal() { " " } else { "," }),
        ]
    });
    output::table(["PROFILE", "SELECTED", "ENDPOINTS"], &rows.collect::<Vec<_>>())
}
