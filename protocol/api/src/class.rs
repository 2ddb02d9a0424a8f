//! HTTP API types that describe conversions, and what each storage class would give.

use protocol_base::erasure::{Coding, Layout, StorageClass};
use protocol_base::placement::Width;
use protocol_base::topology::Topology;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::attendance::stoppage_of_class;

/// The object versions that are not in their bucket's class yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Conversion {
    /// Versions left to convert.
    pub pending_versions: u64,
    /// Their total size in bytes.
    pub pending_bytes: u64,
    /// Whether a scan may still find more.
    pub scanning: bool,
    /// What holds the conversion up, such as `peer a2 to come online`; null if nothing is known to.
    pub waiting_for: Option<String>,
}

/// Every storage class. Response to `GET classes`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ClassList {
    /// `replicated`, then the coded classes by K and M.
    pub classes: Vec<ClassPreview>,
}

/// What a storage class costs and tolerates with the cluster's current peers and zones.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ClassPreview {
    /// `replicated` or `K+M`.
    pub class: String,
    /// Bytes stored for each byte of a large file.
    pub overhead: f64,
    /// How many peers can be lost at once without losing data; null if the class is refused.
    pub peers_tolerated: Option<u64>,
    /// How many whole zones can be lost at once without losing data; null if the class is refused.
    pub zones_tolerated: Option<u64>,
    /// Why a bucket cannot be given this class; null if it can.
    pub refusal: Option<String>,
    /// The figures, compared with those of replicas, or the refusal. For display.
    pub summary: String,
}

impl ClassPreview {
    /// Describes a class. `refusal` is the result of [`protocol_metadata::metadata::query::check_class`].
    #[must_use]
    pub fn new(layout: &Layout, class: StorageClass, refusal: Option<String>) -> Self {
        let tolerance = refusal.is_none().then(|| layout.tolerance(class));
        let replicas = match layout.copies() {
            1 => "1 replica takes the size of the data and tolerates".to_owned(),
            count => format!("{count} replicas take {count} times the size and tolerate"),
        };
        let replicas = format!("{replicas} {}.", losses(layout, StorageClass::Replicated));
        let overhead = match class.coding() {
            Some(coding) => coding.holders() as f64 / coding.needed() as f64,
            None => layout.copies() as f64,
        };
        let summary = match (&refusal, class.coding()) {
            (Some(reason), _) => format!("Not available: {reason}."),
            (None, None) => replicas,
            (None, Some(_)) => format!(
                "Class {class} stores large files at {} times their size and tolerates {}, where \
                 {replicas}",
                (overhead * 100.0).round() / 100.0,
                losses(layout, class)
            ),
        };
        Self {
            class: class.to_string(),
            overhead,
            peers_tolerated: tolerance.map(|it| it.peers as u64),
            zones_tolerated: tolerance.map(|it| it.zones as u64),
            refusal,
            summary,
        }
    }

    /// Adds to the summary what stops while the part-time members are off.
    #[must_use]
    pub fn with_nights(mut self, coding: Coding, topology: Option<&Topology>) -> Self {
        let off = topology.map_or(0, |it| it.most_on_part_time(Width::of_coding(coding)));
        if let Some(stoppage) = stoppage_of_class(coding, off).filter(|_| self.refusal.is_none()) {
            self.summary = format!("{} Without the part-time machines, {stoppage}.", self.summary);
        }
        self
    }
}

/// Completes "tolerates". Mentions zones only if there are several.
fn losses(layout: &Layout, class: StorageClass) -> String {
    let tolerance = layout.tolerance(class);
    let zones = match tolerance.zones {
        _ if layout.zones() < 2 => String::new(),
        0 => " but not of a zone".to_owned(),
        1 => " or 1 zone".to_owned(),
        count => format!(" or {count} zones"),
    };
    match tolerance.peers {
        0 => "no loss".to_owned(),
        1 => format!("the loss of 1 peer{zones}"),
        count => format!("the loss of {count} peers{zones}"),
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::topology::{ReplicaCount, Zone};

    use super::{ClassPreview, Layout};

    /// One letter per peer names its zone.
    fn summary(zones: &str, class: &str) -> String {
        let zones: Vec<Zone> =
            zones.chars().map(|it| Zone::new(&it.to_string()).unwrap()).collect();
        let layout = Layout::new(&zones, ReplicaCount::new(3).unwrap());
        ClassPreview::new(&layout, class.parse().unwrap(), None).summary
    }

    #[test]
    fn a_coded_class_is_compared_with_replicas() {
        assert_eq!(
            summary("aaa", "2+1"),
            "Class 2+1 stores large files at 1.5 times their size and tolerates the loss of 1 peer, \
             where 3 replicas take 3 times the size and tolerate the loss of 2 peers."
        );
        let zoned = summary("aaabbcc", "4+2");
        assert!(zoned.contains("tolerates the loss of 2 peers or 1 zone, where"), "{zoned}");
        assert!(zoned.ends_with("tolerate the loss of 2 peers or 2 zones."), "{zoned}");
        assert!(summary("aaaa", "3+1").contains(" 1.33 times"));
        assert!(summary("a", "replicated").ends_with("tolerates no loss."));
    }
}
