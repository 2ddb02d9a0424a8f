//! The settings of the website listener.

use std::net::SocketAddr;

use node_parsers::value;
use toml::Value;

use super::reader::Reader;
use super::s3;
use super::settings::socket_address;

/// Returns `website` and `website-domain`.
pub(super) fn parse(reader: &mut Reader) -> (Option<SocketAddr>, Vec<String>) {
    let address = reader.take("website", address).flatten();
    let domains = reader.take("website-domain", s3::domains).unwrap_or_default();
    if address.is_none() && !domains.is_empty() {
        reader.warn("website-domain", "has no effect while the website setting is off");
    }
    (address, domains)
}

fn address(value: &Value) -> Result<Option<SocketAddr>, String> {
    if value::boolean(value) == Ok(false) {
        return Ok(None);
    }
    socket_address(value).map(Some).map_err(|_| {
        let shown = value::shown(value);
        format!("{shown} is neither off nor an IP address and port, such as 0.0.0.0:8080")
    })
}
