//! Asks the router to forward the peer port, through the UPnP Internet Gateway Device protocol.
//!
//! libp2p's client finds the router and reads its public address only once. This one repeats both,
//! because routers restart, forget their mappings and get new addresses. The underlying `igd-next`
//! reads responses of any size, sends requests to any host that a search response names, and
//! depends on a crate under the MPL.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use node_parsers::upnp::{control_urls, element, location};
use protocol_base::address::is_public_ip;
use reqwest::{Client, RequestBuilder, Url};
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};

use crate::net::addresses::{ip_of, is_quic};
use crate::net::latest::Latest;

const SSDP_GROUP: &str = "239.255.255.250:1900";
const GATEWAY_TYPE: &str = "urn:schemas-upnp-org:device:InternetGatewayDevice:1";

/// Timeout of the search for a router, and of each request to it.
const TIMEOUT: Duration = Duration::from_secs(4);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);
const LEASE_SECONDS: u32 = 600;
const RESPONSE_BYTES_MAX: usize = 128 << 10;

/// The error code of a router that supports only mappings without an expiry.
const ONLY_PERMANENT_LEASES: &str = "725";

/// The public addresses that the router forwards, or why it forwards none.
pub(in crate::net) type Mapping = Result<Vec<Multiaddr>, String>;

/// Keeps the ports of `listen` forwarded, and reports each attempt to `results`.
pub(in crate::net) async fn keep_forwarded(
    peer: PeerId,
    mut listen: Vec<Multiaddr>,
    results: Arc<Latest<Mapping>>,
) {
    listen.retain(|at| ip_of(at).is_some_and(|ip| ip.is_ipv4() && !ip.is_loopback()));
    listen.retain(|at| port_of(at) != 0);
    let Some(local) = listen.first().and_then(ip_of) else {
        return results.put(Err("`listen` has no IPv4 network address with a fixed port".into()));
    };
    listen.retain(|at| ip_of(at) == Some(local));
    listen.sort_by_key(is_quic);
    listen.dedup_by_key(|at| is_quic(at));
    let public_port = public_port_of(&peer);
    let mut known: Option<Service> = None;
    loop {
        let attempt = async {
            if let Some(service) = &known
                && let Ok(mapped) = service.forward(&listen, public_port).await
            {
                return Ok(mapped);
            }
            let mut failure = io::Error::other("the router offers no port forwarding");
            for service in discover(local).await? {
                match known.insert(service).forward(&listen, public_port).await {
                    Ok(mapped) => return Ok(mapped),
                    Err(error) => failure = error,
                }
            }
            Err::<_, io::Error>(failure)
        };
        results.put(attempt.await.map_err(|error| error.to_string()));
        sleep(RENEWAL_INTERVAL).await;
    }
}

/// Some routers overwrite an existing mapping silently, so each peer has a public port of its own.
pub(in crate::net) fn public_port_of(peer: &PeerId) -> u16 {
    let hash = peer.to_bytes().iter().fold(0, |hash: u16, byte| (hash << 8) | u16::from(*byte));
    20_000 + hash % 10_000
}

pub(in crate::net) fn port_of(address: &Multiaddr) -> u16 {
    match address.iter().nth(1) {
        Some(Protocol::Tcp(port) | Protocol::Udp(port)) => port,
        _ => 0,
    }
}

/// A router's service for port forwarding.
struct Service {
    client: Client,
    kind: String,
    control: Url,
    router: SocketAddr,
    local: IpAddr,
}

/// Returns the services of the first router that responds.
async fn discover(local: IpAddr) -> io::Result<Vec<Service>> {
    let socket = UdpSocket::bind((local, 0)).await?;
    let search = format!(
        "M-SEARCH * HTTP/1.1\r\nHOST: {SSDP_GROUP}\r\nMAN: \"ssdp:discover\"\r\nMX: 1\r\nST: {GATEWAY_TYPE}\r\n\r\n"
    );
    socket.send_to(search.as_bytes(), SSDP_GROUP).await?;
    let response = async {
        let mut packet = vec![0; 2048];
        loop {
            let (length, router) = socket.recv_from(&mut packet).await?;
            if let Some(url) = location(&String::from_utf8_lossy(&packet[..length]), router.ip()) {
                return Ok::<_, io::Error>((router, url));
            }
        }
    };
    let absent = |_| io::Error::other("no router responded; turn on UPnP in the router's settings");
    let (router, url) = timeout(TIMEOUT, response).await.map_err(absent)??;
    let client = Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .local_address(local)
        .http1_title_case_headers()
        .pool_max_idle_per_host(0)
        .timeout(TIMEOUT)
        .build()
        .map_err(io::Error::other)?;
    let description = fetch(client.get(url.clone())).await?;
    let service =
        |(kind, control)| Service { client: client.clone(), kind, control, router, local };
    Ok(control_urls(&description, &url).into_iter().map(service).collect())
}

async fn fetch(request: RequestBuilder) -> io::Result<String> {
    let silent = |_: reqwest::Error| io::Error::other("the router's UPnP service does not respond");
    let mut response = request.send().await.map_err(silent)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(silent)? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(io::Error::other("the router's response is too long"));
        }
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

impl Service {
    async fn call(&self, action: &str, arguments: &str) -> io::Result<String> {
        let kind = &self.kind;
        let body = format!(
            "<?xml version=\"1.0\"?><s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body>\
             <u:{action} xmlns:u=\"{kind}\">{arguments}</u:{action}></s:Body></s:Envelope>"
        );
        let request = self.client.post(self.control.clone()).header("Content-Type", "text/xml");
        fetch(request.header("SOAPAction", format!("\"{kind}#{action}\"")).body(body)).await
    }

    async fn forward(&self, listen: &[Multiaddr], public_port: u16) -> io::Result<Vec<Multiaddr>> {
        let response = self.call("GetExternalIPAddress", "").await?;
        let public = element(&response, "NewExternalIPAddress")
            .and_then(|text| text.parse::<Ipv4Addr>().ok())
            .filter(|ip| !ip.is_unspecified() && is_public_ip(IpAddr::V4(*ip)))
            .ok_or("the router has no public address; it is offline or behind another NAT")
            .map_err(io::Error::other)?;
        // Connecting a UDP socket sends nothing, and selects the address that the router sees.
        let socket = UdpSocket::bind((self.local, 0)).await?;
        socket.connect(self.router).await?;
        let own_ip = socket.local_addr()?.ip();
        let mut mapped = Vec::new();
        for address in listen {
            let (protocol, outside) = if is_quic(address) {
                ("UDP", Protocol::Udp(public_port))
            } else {
                ("TCP", Protocol::Tcp(public_port))
            };
            let port = port_of(address);
            let arguments = |lease: u32| {
                format!(
                    "<NewRemoteHost></NewRemoteHost><NewExternalPort>{public_port}</NewExternalPort>\
                     <NewProtocol>{protocol}</NewProtocol><NewInternalPort>{port}</NewInternalPort>\
                     <NewInternalClient>{own_ip}</NewInternalClient><NewEnabled>1</NewEnabled>\
                     <NewPortMappingDescription>Shoal</NewPortMappingDescription>\
                     <NewLeaseDuration>{lease}</NewLeaseDuration>"
                )
            };
            let mut response = self.call("AddPortMapping", &arguments(LEASE_SECONDS)).await?;
            if element(&response, "errorCode") == Some(ONLY_PERMANENT_LEASES) {
                response = self.call("AddPortMapping", &arguments(0)).await?;
            }
            if !response.contains("AddPortMappingResponse") {
                return Err(io::Error::other(format!(
                    "the router refused to forward port {public_port}; allow this machine in its UPnP settings"
                )));
            }
            let parts = [Protocol::Ip4(public), outside].into_iter().chain(address.iter().skip(2));
            mapped.push(parts.collect());
        }
        Ok(mapped)
    }
}
