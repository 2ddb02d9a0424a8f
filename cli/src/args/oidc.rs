//! Arguments of `shoal oidc`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use cli_base::value::{Limit, byte_limit, duration, identifier};
use protocol_api::oidc::OidcGroupMapping;

#[derive(Debug, Subcommand)]
pub(crate) enum OidcCommand {
    /// Set up the provider, or change some of its settings
    #[command(
        after_help = "Example: shoal oidc configure --issuer https://id.example.net --client-id shoal --client-secret-file secret.txt --required-group family --discover-scopes\n\n\
        First register the redirect URI that `shoal oidc show` prints at the provider. Changes apply at once to users with a refresh token, and to others at their next sign-in."
    )]
    Configure(Box<OidcChanges>),
    /// Show the provider and the redirect URI, or a user's account at the provider
    #[command(after_help = "Example: shoal oidc show")]
    Show {
        /// User name
        #[arg(value_parser = identifier)]
        user: Option<String>,
    },
    /// Turn single sign-on off; its users keep their files, and their credentials until those expire
    #[command(after_help = "Example: shoal oidc remove")]
    Remove,
    /// Make a user local and end their sessions; they then need an invitation
    #[command(after_help = "Example: shoal oidc unlink ann")]
    Unlink {
        /// User name
        #[arg(value_parser = identifier)]
        user: String,
    },
    /// Carry users over to a new issuer or client ID
    #[command(
        after_help = "Examples:\n  shoal oidc relink --issuer https://old.example.net\n  shoal oidc relink ann --from ann-2\n\n\
        Without --from, users keep their subjects. That is safe only if the same provider has a new URL."
    )]
    Relink {
        /// User name
        #[arg(value_parser = identifier, required_unless_present = "issuer")]
        user: Option<String>,
        /// The duplicate that the person's sign-in created; it is disabled, and keeps its files
        #[arg(long, value_name = "USER", value_parser = identifier)]
        from: Option<String>,
        /// Carry over all users of this earlier issuer
        #[arg(long, value_name = "URL", conflicts_with_all = ["user", "from"])]
        issuer: Option<String>,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct OidcChanges {
    /// The provider's issuer URL, exactly as the provider states it
    #[arg(long, value_name = "URL")]
    pub(crate) issuer: Option<String>,
    /// The cluster's client ID at the provider
    #[arg(long, value_name = "ID")]
    pub(crate) client_id: Option<String>,
    /// File with the client secret
    #[arg(long, value_name = "FILE")]
    pub(crate) client_secret_file: Option<PathBuf>,
    /// Use no client secret
    #[arg(long, conflicts_with = "client_secret_file")]
    pub(crate) public_client: bool,
    /// The provider's name on the sign-in button
    #[arg(long, value_name = "TEXT")]
    pub(crate) label: Option<String>,
    /// Scopes to request, separated by spaces [default for a new provider: openid profile email]
    #[arg(long, value_name = "TEXT")]
    pub(crate) scopes: Option<String>,
    /// Add the scopes `groups` and `offline_access` if the provider offers them; it must allow them for this client
    #[arg(long)]
    pub(crate) discover_scopes: bool,
    /// Make the provider ask for consent at each sign-in, which some need to issue a refresh token [default: turned on and off with the scope `offline_access`]
    #[arg(long, value_name = "BOOL")]
    pub(crate) ask_consent: Option<bool>,
    /// Claim that names a new user [default for a new provider: preferred_username]
    #[arg(long, value_name = "CLAIM")]
    pub(crate) name_claim: Option<String>,
    /// Claim that lists a person's groups; dots select a nested one [default for a new provider: groups]
    #[arg(long, value_name = "CLAIM")]
    pub(crate) groups_claim: Option<String>,
    /// Map a group at the provider to one in the cluster; can be repeated, and replaces all mappings
    #[arg(long, value_name = "THEIRS=OURS", value_parser = mapping)]
    pub(crate) map_group: Vec<OidcGroupMapping>,
    /// Remove all group mappings
    #[arg(long, conflicts_with = "map_group")]
    pub(crate) no_mappings: bool,
    /// Admit only the members of this group at the provider
    #[arg(long, value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) required_group: Option<String>,
    /// Admit everyone whom the provider signs in; a new provider needs this or --required-group
    #[arg(long, conflicts_with = "required_group")]
    pub(crate) no_required_group: bool,
    /// How long a user's tokens work after the provider last confirmed the account, up to 365d [default for a new provider: 30d]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) lifetime: Option<Duration>,
    /// Quota of each new user, such as 50GB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = byte_limit)]
    pub(crate) default_quota: Option<Limit>,
    /// PEM file with the CA certificate to trust for the provider, instead of the system's roots
    #[arg(long, value_name = "FILE")]
    pub(crate) provider_ca: Option<PathBuf>,
    /// Trust the system's roots again
    #[arg(long, conflicts_with = "provider_ca")]
    pub(crate) no_provider_ca: bool,
}

/// Splits at the last `=`, because an LDAP group's name contains others.
fn mapping(text: &str) -> Result<OidcGroupMapping, String> {
    let (provider_group, group) = text
        .rsplit_once('=')
        .ok_or("expected the provider's group and the cluster's, such as Staff=staff")?;
    Ok(OidcGroupMapping { provider_group: provider_group.to_owned(), group: group.to_owned() })
}
