//! Says where a link works, judging by its host. Keep the rules equal to `console/ui/reach.js`.

use url::{Host, Url};

use crate::address::is_loopback;

const PRIVATE_SUFFIXES: [&str; 7] =
    [".lan", ".home", ".internal", ".localdomain", ".home.arpa", ".fritz.box", ".ts.net"];

/// Returns a note for the links that start with `base`.
pub fn note(base: &Url) -> String {
    let host = base.host_str().unwrap_or_default().trim_end_matches('.');
    let is_private = match base.host() {
        // Mesh VPNs use 100.64.0.0/10.
        Some(Host::Ipv4(ip)) => {
            ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..])
        }
        Some(Host::Ipv6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local(),
        Some(Host::Domain(_)) | None => {
            !host.contains('.') || PRIVATE_SUFFIXES.iter().any(|suffix| host.ends_with(suffix))
        }
    };
    let top_level = host.rsplit('.').next();
    let place = if is_loopback(base) || top_level == Some("localhost") {
        "only on this machine; for others, replace its host with a peer's address, or set `shoal cluster config --url`"
    } else if top_level == Some("local") {
        "only on your home or office network"
    } else if is_private {
        "only on your own network or VPN"
    } else {
        &format!("wherever {host} can be reached")
    };
    format!("this URL works {place}; for access from outside, see docs/using/outside-access.md")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_host_decides_where_a_link_works() {
        for (hosts, place) in [
            ("127.0.0.1 [::1] a.localhost", "this machine"),
            ("home.local HOME.local.", "home or office"),
            ("nas nas.lan 10.0.0.1 172.31.0.1 100.64.0.1 [fd00::1]", "or VPN"),
            ("local.example 10.example 172.32.0.1 100.128.0.1 [2001:db8::1]", "wherever"),
        ] {
            for host in hosts.split(' ') {
                let note = super::note(&format!("https://{host}").parse().unwrap());
                assert!(note.contains(place), "{host}: {note}");
            }
        }
    }
}
