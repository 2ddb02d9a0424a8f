//! Puts nodes behind NAT routers.

use anyhow::Context;

use super::Testnet;
use crate::harness::cables::{Nat, Site};

impl Testnet {
    /// Creates an empty site whose router has this public IPv4 address.
    pub fn add_site(&mut self, address: &str) -> anyhow::Result<Site> {
        self.cables.as_mut().context("the network has no virtual links")?.add_site(address)
    }

    /// Moves a node to a site. It keeps its private address, and clients still reach it.
    pub fn move_to_site(&self, name: &str, site: Site, nat: Nat) -> anyhow::Result<()> {
        site.attach(self.cable(name)?, nat)
    }
}
