//! Asks the kernel whether a TCP connection's data is being acknowledged.
//!
//! `TCP_USER_TIMEOUT` is no substitute, because it also ends a connection whose receiver is merely
//! slow to read. `TCP_INFO` would need unsafe code. Source: `sock_diag(7)`, `linux/inet_diag.h`.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr};

use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const REQUEST_BYTES: u32 = 72;

/// The offsets of `idiag_retrans` and `idiag_wqueue` in a response.
const TIMEOUTS_AT: usize = 19;
const QUEUED_AT: usize = 76;

/// The two ends of a TCP connection.
#[derive(Clone, Copy, Debug)]
pub(in crate::net) struct TcpEnds {
    pub(in crate::net) local: SocketAddr,
    pub(in crate::net) remote: SocketAddr,
}

impl TcpEnds {
    /// Returns how many retransmissions or window probes in a row got no response, or `None` if
    /// all data is acknowledged. A receiver with a full buffer still responds. Does not block.
    pub(in crate::net) fn timeouts(self) -> io::Result<Option<u8>> {
        let family = if self.local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let octets = |end: SocketAddr| match end.ip() {
            IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let request: [&[u8]; 12] = [
            &REQUEST_BYTES.to_ne_bytes(),
            &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
            &NLM_F_REQUEST.to_ne_bytes(),
            &[0; 8], // sequence number and sender
            &[u8::try_from(family.as_raw()).map_err(io::Error::other)?, IPPROTO_TCP, 0, 0],
            &[0xff; 4], // any state
            &self.local.port().to_be_bytes(),
            &self.remote.port().to_be_bytes(),
            &octets(self.local),
            &octets(self.remote),
            &[0; 4],    // any interface
            &[0xff; 8], // any cookie
        ];
        let (kind, flags) = (SocketType::DGRAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK);
        let mut kernel =
            File::from(socket_with(AddressFamily::NETLINK, kind, flags, Some(netlink::SOCK_DIAG))?);
        kernel.write_all(&request.concat())?;
        let mut response = [0; QUEUED_AT + 4];
        kernel.read_exact(&mut response)?;
        if response[4..6] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
            return Err(io::Error::other("the kernel does not report this connection"));
        }
        Ok((response[QUEUED_AT..] != [0; 4]).then_some(response[TIMEOUTS_AT]))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::{TcpListener, TcpStream};

    use super::TcpEnds;

    #[test]
    fn a_receiver_that_does_not_read_causes_no_timeouts() {
        // A machine may lack IPv6.
        let listeners =
            [Some(TcpListener::bind("127.0.0.1:0").unwrap()), TcpListener::bind("[::1]:0").ok()];
        for listener in listeners.into_iter().flatten() {
            let remote = listener.local_addr().unwrap();
            let mut sender = TcpStream::connect(remote).unwrap();
            let ends = TcpEnds { local: sender.local_addr().unwrap(), remote };
            assert_eq!(ends.timeouts().unwrap(), None);
            sender.set_nonblocking(true).unwrap();
            while sender.write(&[0; 4096]).is_ok() {}
            assert!(matches!(ends.timeouts().unwrap(), Some(0 | 1)));
        }
    }
}
