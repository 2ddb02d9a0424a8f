//! Puts what this peer has seen of a link into words, and derives advice from it.

use std::net::IpAddr;

use node_peer::federation::{NameRecord, Survey};
use node_runtime::env::Lookup;
use protocol_api::{LinkRecord, NameLookup};
use protocol_base::address::{AddressKind, ips_in, is_public_ip};

use super::documents::time_text;

/// Some closed routers let a meeting through only if the clocks differ by less than this.
const CLOCK_OFFSET_MAX_MS: u64 = 3_000;

const RENAME: &str = "`shoal friend invite --address NAME`";

/// A survey, and the contacts of both homes.
pub(super) struct Evidence<'a> {
    pub(super) survey: &'a Survey,
    pub(super) contacts: &'a [String],
    pub(super) own_contacts: &'a [String],
    /// How friends find this cluster.
    pub(super) own_kind: AddressKind,
}

/// Says where a name leads.
pub(super) fn lookup_text(name: &str, lookup: &Lookup) -> String {
    match lookup {
        Lookup::Found(addresses) => format!("{name} leads to {}", texts(addresses).join(", ")),
        Lookup::Missing => format!("{name} does not exist"),
        Lookup::Failed => format!("no name server responded about {name}"),
    }
}

/// Describes a name that only works within one network, as with split DNS or a wrong update.
pub(super) fn local_name_text(name: &str, lookup: &Lookup) -> Option<String> {
    let is_local = matches!(lookup, Lookup::Found(all) if !all.iter().any(|ip| is_public_ip(*ip)));
    is_local.then(|| format!("{}, which other networks cannot reach", lookup_text(name, lookup)))
}

fn texts(addresses: &[IpAddr]) -> Vec<String> {
    addresses.iter().map(IpAddr::to_string).collect()
}

fn clock_text(offset_ms: i64) -> String {
    match (offset_ms.unsigned_abs() / 1_000, offset_ms > 0) {
        (0, _) => "the clocks agree".to_owned(),
        (seconds, true) => format!("their clock is {seconds} s ahead"),
        (seconds, false) => format!("their clock is {seconds} s behind"),
    }
}

pub(super) fn document(survey: &Survey) -> LinkRecord {
    let parts = [
        survey.name.as_ref().map(|it| lookup_text(&it.name, &it.lookup)),
        survey.last_address.map(|ip| format!("the link last worked at {ip}")),
        survey.clock_offset_ms.map(clock_text),
    ];
    let lookup = |NameRecord { name, lookup, at }: &NameRecord| NameLookup {
        name: name.clone(),
        addresses: match lookup {
            Lookup::Found(addresses) => Some(texts(addresses)),
            Lookup::Missing => Some(Vec::new()),
            Lookup::Failed => None,
        },
        time: time_text(*at),
    };
    LinkRecord {
        lookup: survey.name.as_ref().map(lookup),
        last_address: survey.last_address.map(|ip| ip.to_string()),
        clock_offset_ms: survey.clock_offset_ms,
        summary: Vec::from_iter(parts.into_iter().flatten()).join("; "),
    }
}

impl Evidence<'_> {
    /// Returns what to do about a name that could not lead either home to the other.
    pub(super) fn name_advice(&self) -> Option<String> {
        let theirs = self.fault_of(self.survey.name.as_ref(), self.contacts);
        let own = self.fault_of(self.survey.own_name.as_ref(), self.own_contacts);
        let theirs = theirs.map(|(fault, fix)| format!("The name {fault}. Ask them to {fix}."));
        let own = own.map(|(fault, fix)| format!("Your name {fault}: {fix}."));
        let failed =
            self.survey.name.as_ref().filter(|it| it.lookup == Lookup::Failed).map(|it| {
                format!("This machine cannot look up {}. Check its name server.", it.name)
            });
        let all = Vec::from_iter([failed, theirs, own].into_iter().flatten());
        (!all.is_empty()).then(|| all.join(" "))
    }

    fn fault_of(
        &self,
        record: Option<&NameRecord>,
        contacts: &[String],
    ) -> Option<(String, String)> {
        let NameRecord { name, lookup, .. } = record?;
        let uses_ipv6 = self.survey.last_address.is_some_and(|ip| ip.is_ipv6() && is_public_ip(ip));
        // A router's name has the router's own address, but IPv6 must reach the machine.
        let is_machine = |ip: &IpAddr| ip.is_ipv6() && ips_in(contacts).any(|own| own == *ip);
        match lookup {
            Lookup::Missing => Some((
                lookup_text(name, lookup),
                format!("check the dynamic DNS, or give another name with {RENAME}"),
            )),
            Lookup::Found(found) if uses_ipv6 && !found.iter().any(is_machine) => Some((
                format!(
                    "{name} lacks its machine's IPv6 address, which this link uses, so the link may not survive a new prefix"
                ),
                format!("give a name with that address: {RENAME}"),
            )),
            Lookup::Found(_) | Lookup::Failed => None,
        }
    }

    /// Returns the likeliest cause of a broken link that the records support, and what to do.
    pub(super) fn cause(&self) -> Option<String> {
        let Survey { last_address, clock_offset_ms, .. } = self.survey;
        let relink =
            format!("link the clusters again with {RENAME}, using a name from dynamic DNS");
        let clock = clock_offset_ms.filter(|offset| offset.unsigned_abs() >= CLOCK_OFFSET_MAX_MS);
        let since = last_address.map(|ip| format!(" from {ip}")).unwrap_or_default();
        let local = self.survey.name.as_ref().and_then(|it| local_name_text(&it.name, &it.lookup));
        if let Some(advice) = self.name_advice() {
            Some(advice)
        } else if let Some(local) = local {
            Some(format!(
                "The name {local}. Unless you share a VPN, ask them to check the dynamic DNS."
            ))
        } else if let Some(offset) = clock {
            let offset = clock_text(offset);
            Some(format!(
                "Closed routers need clocks that agree, but {offset}. Turn on NTP in both homes."
            ))
        } else if self.own_kind != AddressKind::Lasting {
            Some(format!(
                "If so, an address may have changed, and your home has no name: {relink}."
            ))
        } else if AddressKind::of(self.contacts) != AddressKind::Lasting {
            Some(format!(
                "If so, their address may have changed{since}, and their home has no name. Ask them to {relink}."
            ))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{AddressKind, Evidence, Lookup, NameRecord, Survey, document};

    #[test]
    fn advice_follows_what_the_link_saw() {
        let contacts = ["/dns/ben.test/tcp/1".to_owned(), "/ip6/2001:db8::7/tcp/1".to_owned()];
        let found = |ip: &str| Lookup::Found(vec![ip.parse().unwrap()]);
        for (lookup, last_address, offset, expected) in [
            (Lookup::Missing, "203.0.113.1", 0, Some("ben.test does not exist")),
            (Lookup::Failed, "203.0.113.1", 0, Some("Check its name server")),
            (found("203.0.113.1"), "2001:db8::7", 0, Some("lacks its machine's IPv6 address")),
            (found("2001:db8::1"), "2001:db8::7", 0, Some("lacks its machine's IPv6 address")),
            (found("203.0.113.1"), "203.0.113.1", -9_500, Some("their clock is 9 s behind")),
            (found("192.168.1.5"), "203.0.113.1", 0, Some("other networks cannot reach")),
            (found("2001:db8::7"), "2001:db8::7", 900, None),
        ] {
            let mut survey = Survey::default();
            let at = protocol_base::WallTime::default();
            survey.name = Some(NameRecord { name: "ben.test".to_owned(), lookup, at });
            (survey.last_address, survey.clock_offset_ms) =
                (last_address.parse().ok(), Some(offset));
            let own_kind = AddressKind::Lasting;
            let evidence =
                Evidence { survey: &survey, contacts: &contacts, own_contacts: &[], own_kind };
            let cause = evidence.cause();
            assert_eq!(cause.is_some(), expected.is_some(), "{cause:?}");
            assert!(cause.unwrap_or_default().contains(expected.unwrap_or_default()), "{survey:?}");
            assert!(document(&survey).summary.contains(&format!("last worked at {last_address}")));
        }
    }
}
