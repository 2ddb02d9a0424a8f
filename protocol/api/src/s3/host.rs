//! Virtual-host addressing. A host name outside the configured domains uses path-style addressing,
//! so a peer works under any name.

/// Domains whose subdomains name buckets, longest first.
#[derive(Clone, Debug)]
pub struct Domains(Vec<String>);

impl Domains {
    /// `domains` are in lower case. `localhost` is always included.
    #[must_use]
    pub fn new(domains: &[String]) -> Self {
        let mut domains = [domains, &["localhost".to_owned()]].concat();
        domains.sort_by_key(|domain| core::cmp::Reverse(domain.len()));
        Self(domains)
    }

    /// Returns the bucket whose website a host names: a subdomain as in S3 requests, or a configured
    /// domain itself.
    #[must_use]
    pub fn website(&self, host: &str) -> Option<String> {
        let name = host.split(':').next()?.trim_end_matches('.').to_ascii_lowercase();
        // The console is often at `localhost`, and browsers share cookies between ports.
        if name != "localhost" && self.0.contains(&name) { Some(name) } else { self.bucket(host) }
    }

    pub(super) fn bucket(&self, host: &str) -> Option<String> {
        let name = host.split(':').next()?.trim_end_matches('.').to_ascii_lowercase();
        let mut prefixes = self.0.iter().filter_map(|domain| name.strip_suffix(domain.as_str()));
        let prefix = prefixes.find(|rest| rest.is_empty() || rest.ends_with('.'))?;
        prefix.strip_suffix('.').map(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use super::Domains;

    #[test]
    fn only_subdomains_of_the_longest_matching_domain_name_buckets() {
        let domains = Domains::new(&["example.net".to_owned(), "s3.example.net".to_owned()]);
        for (host, bucket) in [
            ("photos.localhost:4781", Some("photos")),
            ("a.b.S3.example.net.", Some("a.b")),
            ("nos3.example.net", Some("nos3")),
            ("s3.example.net:443", None),
            ("localhost", None),
            ("notlocalhost", None),
            ("peer.example.org:4781", None),
            ("[::1]", None),
        ] {
            assert_eq!(domains.bucket(host).as_deref(), bucket, "{host}");
        }
    }
}
