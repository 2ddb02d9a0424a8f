//! WebDAV on real daemons. `testnet/e2e/clients/webdav.py` covers conformance and real clients.

mod access;
mod clients;
mod files;
mod folders;
mod lifetimes;
mod locks;
mod shared;

use reqwest::RequestBuilder;

use super::daemon::{Daemon, Expect, Reply};

/// A WebDAV client of one peer.
struct Drive<'a> {
    daemon: &'a Daemon,
    user: &'a str,
    secret: &'a str,
}

impl<'a> Drive<'a> {
    fn admin(daemon: &'a Daemon) -> Self {
        Self { daemon, user: "admin", secret: &daemon.token }
    }

    /// Creates the bucket `box` as the administrator.
    async fn with_bucket(daemon: &'a Daemon) -> Self {
        let drive = Self::admin(daemon);
        drive.request("MKCOL box").expect(201).await;
        drive
    }

    /// Builds a request from "METHOD path", with a path below `/dav/`.
    fn request(&self, line: &str) -> RequestBuilder {
        self.daemon.guest(&line.replacen(' ', " /dav/", 1)).basic_auth(self.user, Some(self.secret))
    }

    fn put(&self, path: &str, body: &str) -> RequestBuilder {
        self.request(&format!("PUT {path}")).body(body.to_owned())
    }

    async fn get(&self, path: &str) -> String {
        self.request(&format!("GET {path}")).expect(200).await.body
    }

    /// Builds a COPY or MOVE, with the kind of destination that a client behind a proxy sends.
    fn transfer(&self, line: &str, target: &str) -> RequestBuilder {
        self.request(line).header("destination", format!("https://files.example/dav/{target}"))
    }

    /// Returns the paths of a folder's members, sorted.
    async fn list(&self, path: &str) -> Vec<String> {
        let request = self.request(&format!("PROPFIND {path}")).header("depth", "1");
        let reply = request.body(query("<resourcetype/>")).expect(207).await;
        assert!(reply.body.ends_with("</D:multistatus>\n"));
        let hrefs = reply.elements("D:href").into_iter().skip(1);
        let mut paths: Vec<String> = hrefs.map(|href| href.replacen("/dav/", "", 1)).collect();
        paths.sort();
        paths
    }

    async fn properties(&self, path: &str, names: &str) -> Reply {
        let request = self.request(&format!("PROPFIND {path}")).header("depth", "0");
        request.body(query(names)).expect(207).await
    }

    fn set(&self, path: &str, properties: &str) -> RequestBuilder {
        self.request(&format!("PROPPATCH {path}")).body(format!(
            "<propertyupdate xmlns='DAV:'><set><prop>{properties}</prop></set></propertyupdate>"
        ))
    }

    fn lock(&self, path: &str) -> RequestBuilder {
        self.request(&format!("LOCK {path}")).body(LOCK_BODY)
    }
}

pub(super) const LOCK_BODY: &str = "<lockinfo xmlns='DAV:'><lockscope><exclusive/></lockscope>\
    <locktype><write/></locktype><owner>tester</owner></lockinfo>";

fn query(names: &str) -> String {
    format!("<propfind xmlns='DAV:'><prop>{names}</prop></propfind>")
}

/// Sends requests at once, and returns their statuses in ascending order.
async fn race(requests: impl IntoIterator<Item = RequestBuilder>) -> Vec<u16> {
    let responses = futures::future::join_all(requests.into_iter().map(RequestBuilder::send)).await;
    let mut statuses: Vec<u16> =
        responses.into_iter().map(|response| response.unwrap().status().as_u16()).collect();
    statuses.sort_unstable();
    statuses
}
