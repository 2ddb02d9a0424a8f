//! Extracts the few values that port forwarding needs from a router's UPnP responses.

use std::net::IpAddr;

use protocol_base::address::is_public_ip;
use url::Url;

/// The services of one router that are tried. Usually only one is connected.
const SERVICES_MAX: usize = 4;

/// Returns the description's URL in a search response, if it is on the private host that sent it.
pub fn location(response: &str, sender: IpAddr) -> Option<Url> {
    let mut headers = response.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = headers.find(|(name, _)| name.eq_ignore_ascii_case("location"))?;
    let url = Url::parse(value.trim()).ok()?;
    let is_local = !is_public_ip(sender) && url.host_str()? == sender.to_string();
    // Some other devices respond to every search.
    (is_local && response.contains("InternetGatewayDevice")).then_some(url)
}

/// Returns the type and URL of each forwarding service that the router itself serves.
pub fn control_urls(description: &str, base: &Url) -> Vec<(String, Url)> {
    let services = description.split("</service>").filter_map(|service| {
        let kind = element(service, "serviceType")?;
        let url = base.join(element(service, "controlURL")?).ok()?;
        let forwards = kind.contains(":WANIPConnection:") || kind.contains(":WANPPPConnection:");
        (forwards && url.host() == base.host()).then(|| (kind.to_owned(), url))
    });
    services.take(SERVICES_MAX).collect()
}

/// Returns the text of the first element called `name`.
pub fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, content) = xml.split_once(name)?.1.split_once('>')?;
    Some(content.split_once('<')?.0.trim())
}

#[cfg(test)]
mod tests {
    use super::{control_urls, location};

    #[test]
    fn a_device_can_direct_requests_only_to_itself() {
        let find = |host: &str, sender: &str| {
            let response =
                format!("ST: InternetGatewayDevice\r\nLocation: http://{host}:5000/a.xml\r\n");
            location(&response, sender.parse().unwrap())
        };
        assert_eq!(find("192.168.1.9", "192.168.1.1"), None);
        assert_eq!(find("203.0.113.1", "203.0.113.1"), None);
        let base = find("192.168.1.1", "192.168.1.1").unwrap();
        let services =
            [("Other", "/a"), ("WANIPConnection", "//192.168.1.9/b"), ("WANPPPConnection", " c ")];
        let services = services.map(|(kind, url)| {
            format!("<serviceType>x:{kind}:1</serviceType><controlURL>{url}</controlURL></service>")
        });
        let expected = ("x:WANPPPConnection:1".to_owned(), base.join("/c").unwrap());
        assert_eq!(control_urls(&services.concat(), &base), [expected]);
    }
}
