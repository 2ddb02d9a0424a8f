//! A router's UPnP responses: they cannot direct a request to another host.
#![no_main]

use node_parsers::upnp::{control_urls, location};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let response = format!("{text}\nST: InternetGatewayDevice\nLocation: http://10.0.0.1/\n");
    let Some(base) = location(&response, [10, 0, 0, 1].into()) else { return };
    for (_, url) in control_urls(text, &base) {
        assert_eq!(url.host_str(), Some("10.0.0.1"));
    }
});
