//! Who sent a request: the client's address and whether it used HTTPS, also behind a proxy.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use axum::http::{Extensions, HeaderMap, header};
use protocol_metadata::metadata::policy::{Header, Network, RequestContext};

use super::headers::list;

/// One accepted connection.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) peer: IpAddr,
    pub(crate) is_tls: bool,
    pub(crate) trusted_proxies: Arc<[Network]>,
}

impl Connection {
    /// Describes a request. The server attaches the result to it as an extension.
    pub(crate) fn context(&self, headers: &HeaderMap) -> Arc<RequestContext> {
        let mut context = RequestContext::default();
        (context.source, context.is_secure) = (Some(self.peer.to_canonical()), self.is_tls);
        if self.is_proxy(self.peer) {
            // A client can put anything at the start of the `X-Forwarded-*` lists. Proxies append to them.
            let hops: Vec<&str> = list(headers, "x-forwarded-for").collect();
            for hop in hops.into_iter().rev() {
                context.source = address(hop);
                if !context.source.is_some_and(|address| self.is_proxy(address)) {
                    break;
                }
            }
            if let Some(scheme) = list(headers, "x-forwarded-proto").last() {
                context.is_secure = scheme.eq_ignore_ascii_case("https");
            }
        }
        context.set_header(
            Header::Referer,
            headers.get(header::REFERER).and_then(|it| it.to_str().ok()),
        );
        Arc::new(context)
    }

    fn is_proxy(&self, address: IpAddr) -> bool {
        self.trusted_proxies.iter().any(|network| network.contains(address))
    }
}

fn address(text: &str) -> Option<IpAddr> {
    let with_port = || text.parse::<SocketAddr>().ok().map(|address| address.ip());
    text.parse::<IpAddr>().ok().or_else(with_port).map(|address| address.to_canonical())
}

/// Returns the address under which limits count a client. An IPv6 host can use any address of its /64.
pub(crate) fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

/// Returns a request's context. It is unknown if another server runs the router.
pub(crate) fn context_of(extensions: &Extensions) -> Arc<RequestContext> {
    extensions.get().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{Connection, HeaderMap};

    fn seen(peer: &str, forwarded_for: &str, scheme: &str) -> (Option<String>, bool) {
        let trusted_proxies = ["10.0.0.0/8".parse().unwrap()].into();
        let connection = Connection { peer: peer.parse().unwrap(), is_tls: false, trusted_proxies };
        let mut headers = HeaderMap::new();
        headers.insert("x-forwarded-for", forwarded_for.parse().unwrap());
        headers.insert("x-forwarded-proto", scheme.parse().unwrap());
        let context = connection.context(&headers);
        (context.source.map(|address| address.to_string()), context.is_secure)
    }

    #[test]
    fn only_what_a_trusted_proxy_appended_is_believed() {
        let client = Some("192.0.2.7".to_owned());
        assert_eq!(seen("192.0.2.7", "10.1.1.1", "https"), (client.clone(), false));
        assert_eq!(seen("::ffff:10.0.0.1", "192.0.2.7", "https"), (client.clone(), true));
        let forged = "198.51.100.1, 192.0.2.7:99, 10.0.0.2";
        assert_eq!(seen("10.0.0.1", forged, "https, http"), (client, false));
        assert_eq!(seen("10.0.0.1", "192.0.2.7, unknown", "https"), (None, true));
    }
}
