//! Reads the kernel's byte counters for a node's TCP connections, using ss(8).
//!
//! Closed connections are not included.

use anyhow::{Context, ensure};

use super::cables::Cable;

/// An open connection between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connection {
    /// The local and remote socket addresses, which identify the connection while it is open.
    pub ends: String,
    /// The remote IP address.
    pub with: String,
    /// Payload bytes sent, including retransmissions.
    pub sent: u64,
    /// Payload bytes received.
    pub received: u64,
}

/// Returns a node's open connections, including those with clients.
pub(super) fn of(cable: Cable) -> anyhow::Result<Vec<Connection>> {
    let mut ss = cable.command("ss".as_ref());
    let output = ss.args(["-tinHO", "state", "established"]).output().context("cannot run ss")?;
    ensure!(output.status.success(), "ss: {}", String::from_utf8_lossy(&output.stderr).trim());
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines()
        .map(|line| read(line).with_context(|| format!("unexpected output from ss: {line:?}")))
        .collect()
}

fn read(line: &str) -> Option<Connection> {
    let mut fields = line.split_whitespace().skip(2);
    let (near, far) = (fields.next()?, fields.next()?);
    // `ss` omits counters that are zero.
    let count = |name: &str| {
        let mut fields = line.split_whitespace();
        fields.find_map(|field| field.strip_prefix(name)?.parse().ok()).unwrap_or(0)
    };
    Some(Connection {
        ends: format!("{near} {far}"),
        with: far.rsplit_once(':')?.0.to_owned(),
        sent: count("bytes_sent:"),
        received: count("bytes_received:"),
    })
}

#[cfg(test)]
mod tests {
    use super::{Connection, read};

    #[test]
    fn parsing_ignores_unknown_fields() {
        let line = "0 0 10.47.0.1:4779 10.47.0.2:53206 cubic wscale:7,7 rto:204 bytes_sent:9410 bytes_acked:9411 bytes_received:805 segs_out:7";
        let read_back = Connection {
            ends: "10.47.0.1:4779 10.47.0.2:53206".to_owned(),
            with: "10.47.0.2".to_owned(),
            sent: 9410,
            received: 805,
        };
        assert_eq!(read(line), Some(read_back));
        assert_eq!(read("0 0 10.47.0.1:4779 10.47.0.2:7 cubic").map(|quiet| quiet.sent), Some(0));
        assert_eq!(read("0 0 here"), None);
    }
}
