//! Learns the other peers' endpoints from one peer, and decides which may receive credentials.

use std::net::{IpAddr, UdpSocket};

use cli_base::address;
use protocol_api::ClusterOptions;
use protocol_base::{Fault, Kind};
use reqwest::Url;

use crate::endpoint::Endpoints;
use crate::profile::Profile;
use crate::request::ApiRequest;
use crate::status::{self, Snapshot};
use crate::token::Token;
use crate::trust::Trust;

/// The most learned endpoints. Each costs a connection attempt when no peer is reachable.
const LEARNED_MAX: usize = 16;

/// What one peer reported about the cluster's endpoints.
#[derive(Debug, Default)]
pub struct Discovery {
    /// The endpoints that may receive credentials, including the responding peer's own.
    pub urls: Vec<String>,
    /// The endpoints that outlast a change of addresses, such as the cluster's local name.
    pub names: Vec<String>,
    /// The names of the peers that reported no endpoint.
    pub missing: Vec<String>,
    /// The client's roots, with the cluster's current one.
    pub trust: Trust,
}

impl Discovery {
    /// Updates the learned endpoints of a profile, and drops a given one whose peer has left.
    pub fn refresh(&self, profile: &mut Profile) {
        if profile.learned_endpoints.is_empty() || self.urls.is_empty() {
            return;
        }
        profile.cluster_ca.clone_from(&self.trust.cluster_ca);
        let mut unlisted = std::mem::replace(&mut profile.learned_endpoints, self.urls.clone());
        unlisted.retain(|url| !self.urls.contains(url) && !self.names.contains(url));
        // A given name is not recorded as learned, so a later refresh never drops it.
        let is_new = |url: &&String| !profile.endpoints.contains(url) && !self.urls.contains(url);
        profile.learned_endpoints.splice(..0, self.names.iter().filter(is_new).cloned());
        if self.missing.is_empty() {
            profile.endpoints.retain(|url| !unlisted.contains(url));
        } else {
            // Any unlisted endpoint may belong to an offline peer.
            profile.learned_endpoints.extend(unlisted);
            profile.learned_endpoints.truncate(LEARNED_MAX);
        }
        if profile.endpoints.is_empty() {
            profile.endpoints.extend(self.urls.first().cloned());
        }
    }
}

/// Asks the first peer that responds.
pub async fn discover(endpoints: &Endpoints) -> Result<Discovery, Fault> {
    let mut found = Discovery { trust: endpoints.trust().clone(), ..Discovery::default() };
    let request = ApiRequest::get("endpoints", "list the peers' endpoints");
    let listing: protocol_api::Endpoints = request.send(endpoints).await?;
    let source = endpoints.last_used().url_of("");
    found.names = lasting_names(&source, &listing, is_this_machine(&source));
    if let Some(fingerprint) = listing.ca_fingerprint.filter(|_| source.scheme() == "https")
        && found.trust.cluster_ca.as_ref().is_none_or(|root| root.fingerprint() != fingerprint)
    {
        let root = endpoints.root().await?;
        if root.fingerprint() != fingerprint {
            return Err(Fault::new(Kind::Conflict, "the cluster's CA has just changed; try again"));
        }
        found.trust.cluster_ca = Some(root);
        // A cluster root limits the system's roots, on which this endpoint may depend.
        Endpoints::open(&[source.to_string()], &[], &Token::None, &found.trust)?.root().await?;
    }
    let mut advertised = Vec::new();
    for peer in listing.peers {
        match peer.url {
            Some(url) => advertised.extend(address::parse_all(&[url]).unwrap_or_default()),
            None => found.missing.push(peer.name),
        }
    }
    found.urls = eligible(&source, &advertised);
    Ok(found)
}

/// Returns the cluster's names. Only TLS can show that a name leads to the cluster.
fn lasting_names(source: &Url, listing: &protocol_api::Endpoints, is_member: bool) -> Vec<String> {
    let Some(port) = source.port_or_known_default().filter(|_| source.scheme() == "https") else {
        return Vec::new();
    };
    let url_of = |host: &str| format!("https://{host}:{port}");
    let names = listing.local_name.as_deref().map(url_of).into_iter().chain(listing.url.clone());
    let mut urls = address::parse_all(&names.collect::<Vec<_>>()).unwrap_or_default();
    urls.retain(|url| url.scheme() == "https" && url.domain().is_some() && !may_be_local(url));
    urls.dedup();
    // A server often has no resolver for `.local` names. The cluster's CA covers `localhost`.
    if is_member && listing.ca_fingerprint.is_some() {
        urls.splice(..0, Url::parse(&url_of("localhost")));
    }
    urls.iter().map(base_text).collect()
}

/// Returns whether `url` has `localhost` or one of this machine's network addresses.
fn is_this_machine(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_own = |ip: IpAddr| !ip.is_loopback() && UdpSocket::bind((ip, 0)).is_ok();
    host == "localhost" || host.parse().is_ok_and(is_own)
}

/// Returns the `advertised` endpoints that are as trustworthy as `source`, which listed them.
fn eligible(source: &Url, advertised: &[Url]) -> Vec<String> {
    // Plain HTTP authenticates no server. Behind a proxy or a port mapping, the peers' addresses
    // could lead to unrelated machines.
    if source.scheme() == "http" && !advertised.contains(source) {
        return Vec::new();
    }
    let is_in_reach = |url: &Url| match (address::is_loopback(source), source.scheme()) {
        (false, _) => !may_be_local(url),
        // A token that has stayed on this machine must not start to cross a network unencrypted.
        (true, "http") => address::is_loopback(url),
        (true, _) => true,
    };
    let usable =
        advertised.iter().filter(|url| url.scheme() == source.scheme() && is_in_reach(url));
    let mut usable: Vec<&Url> = usable.collect();
    usable.sort_by_key(|url| *url != source);
    usable.into_iter().take(LEARNED_MAX).map(base_text).collect()
}

/// Unlike [`address::is_loopback`], also covers hosts that only some systems route to themselves.
fn may_be_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']', '.']);
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host.rsplit('.').next() == Some("localhost"),
    }
}

/// Returns a base URL as profiles and links spell it, without the final slash.
pub fn base_text(url: &Url) -> String {
    url.as_str().trim_end_matches('/').to_owned()
}

/// Reads the cluster's options.
pub async fn options(endpoints: &Endpoints) -> Result<ClusterOptions, Fault> {
    let request = ApiRequest::get("cluster/options", "read the settings").no_unavailable_retries();
    request.send(endpoints).await
}

/// Returns the base of links for other people: the cluster's URL, or else the endpoint in use.
pub async fn link_base(endpoints: &Endpoints) -> Url {
    let mut configured = options(endpoints).await.ok().and_then(|options| options.url);
    if configured.is_none()
        && endpoints.uses_socket()
        && let Ok(Snapshot { status, .. }) = status::fetch(endpoints).await
    {
        configured = status.peer_details.get(&status.peer_id).and_then(|own| own.endpoint.clone());
    }
    let parsed = configured.and_then(|url| address::parse_all(&[url]).ok()?.pop());
    parsed.unwrap_or_else(|| endpoints.last_used().url_of(""))
}

#[cfg(test)]
mod tests {
    use super::{Discovery, Profile, address, eligible, lasting_names};

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn learns_only_endpoints_that_are_as_trustworthy_as_the_source() {
        for (source, advertised, expected) in [
            ("https://name", "https://a http://b", "https://a"),
            ("https://a", "https://127.0.0.1 https://localhost https://x.localhost", ""),
            ("https://a", "https://0.0.0.0 https://[::1] https://[::ffff:127.0.0.1]", ""),
            ("https://localhost", "https://[::1]:2 https://b", "https://[::1]:2 https://b"),
            ("http://b", "http://a http://b https://c http://127.0.0.1", "http://b http://a"),
            ("http://[::1]", "http://[::1] http://b", "http://[::1]"),
            ("http://proxy", "http://a http://b", ""),
            ("http://127.0.0.1:9", "http://127.0.0.1:1", ""),
        ] {
            let advertised = address::parse_all(&words(advertised)).unwrap();
            assert_eq!(
                eligible(&source.parse().unwrap(), &advertised),
                words(expected),
                "{source}"
            );
        }
    }

    #[test]
    fn a_profile_learns_the_names_of_the_cluster_over_https() {
        let mut listing = protocol_api::Endpoints {
            local_name: Some("h.local".into()),
            ca_fingerprint: Some(String::new()),
            ..Default::default()
        };
        for (given, url, is_member, expected) in [
            ("https://a:1", "https://h.local:1", false, "https://h.local:1 b"),
            ("https://a", "https://h.example", false, "https://h.local https://h.example b"),
            ("https://a", "http://h.example", true, "https://localhost https://h.local b"),
            ("https://h.local", "https://localhost", false, "b"),
            ("http://a", "https://h.example", true, "b"),
        ] {
            listing.url = Some(url.into());
            let names = lasting_names(&given.parse().unwrap(), &listing, is_member);
            let mut profile = Profile {
                endpoints: words(given),
                learned_endpoints: words("b"),
                ..Profile::default()
            };
            Discovery { urls: words("b"), names, ..Discovery::default() }.refresh(&mut profile);
            assert_eq!(profile.learned_endpoints, words(expected), "{given} {url}");
        }
    }

    #[test]
    fn a_refresh_forgets_an_endpoint_only_when_every_peer_has_reported() {
        for (given, learned, missing, expected) in [
            ("a", "a b", "", "b c"),
            ("a", "a b", "attic", "a b c"),
            ("name", "a b", "", "name b c"),
            ("a", "", "", "a"),
        ] {
            let mut profile = Profile {
                endpoints: words(given),
                learned_endpoints: words(learned),
                ..Profile::default()
            };
            Discovery { urls: words("b c"), missing: words(missing), ..Discovery::default() }
                .refresh(&mut profile);
            assert_eq!(profile.all_endpoints(), words(expected));
        }
    }
}
