//! Property 4: a read returns the last acknowledged write or a later one, and preconditions are
//! enforced.
//!
//! Versions are log indexes, so they give the order in which requests took effect. Responses must
//! be consistent with that order, and the order with real time. A request with an unknown outcome
//! may be assumed to have taken effect.

use crate::history::{Condition, ObservedVersion, Operation, Request, Response};

/// Checks all requests on one key, given in start order, and returns the violations. Takes
/// quadratic time.
#[must_use]
pub fn check(requests: &[Request]) -> Vec<String> {
    let checker = Checker { requests };
    requests.iter().filter_map(|request| checker.check(request)).collect()
}

/// Checks that `listed` contains every acknowledged version. Keys that a client tried to delete are
/// skipped.
#[must_use]
pub fn check_versions(requests: &[Request], listed: &[u64]) -> Vec<String> {
    if requests.iter().any(|request| request.what == Operation::Delete) {
        return Vec::new();
    }
    let versions = requests.iter().filter_map(Request::version);
    let lost = versions.filter(|version| !listed.contains(version));
    lost.map(|version| format!("acknowledged version {version} is lost")).collect()
}

struct Checker<'a> {
    requests: &'a [Request],
}

impl Checker<'_> {
    fn check(&self, request: &Request) -> Option<String> {
        match request.told {
            Response::Written { now, replaced } => self.check_write(request, now, replaced),
            Response::Deleted(Some(version)) => self.check_order(request, version),
            Response::Found(Some(observed)) => self.check_found(request, observed),
            Response::Found(None) | Response::Deleted(None) => {
                self.check_absent(request, self.floor(request))
            }
            Response::Refused(_) => self.check_rejected(request),
            Response::Nothing => None,
        }
    }

    /// Returns the newest version with content that any client observed before `request` began.
    fn floor(&self, request: &Request) -> Option<u64> {
        self.observed_before(request.begun).max()
    }

    fn observed_before(&self, before: u64) -> impl Iterator<Item = u64> {
        let ended = self.requests.iter().filter(move |other| other.ended < before);
        ended.filter_map(|other| match other.told {
            Response::Written { now, .. } | Response::Found(Some(now)) => Some(now.version),
            Response::Nothing
            | Response::Refused(_)
            | Response::Deleted(_)
            | Response::Found(None) => None,
        })
    }

    /// Returns whether a delete that began by time `by` may have taken effect between the versions
    /// `above` and `below`.
    fn may_be_deleted(&self, above: u64, below: u64, by: u64) -> bool {
        let deletions = self.requests.iter().filter(|other| other.what == Operation::Delete);
        deletions.filter(|other| other.begun <= by).any(|deletion| match deletion.told {
            Response::Deleted(Some(version)) => above < version && version < below,
            Response::Nothing => true,
            Response::Deleted(None)
            | Response::Refused(_)
            | Response::Written { .. }
            | Response::Found(_) => false,
        })
    }

    /// Checks that a new version exceeds every version observed before its request began.
    fn check_order(&self, request: &Request, version: u64) -> Option<String> {
        let before = self.requests.iter().filter(|other| other.ended < request.begun);
        let known = before.filter_map(|other| {
            let Response::Found(Some(observed)) = other.told else { return other.version() };
            Some(observed.version)
        });
        let newest = known.max()?;
        (newest >= version)
            .then(|| format!("version {version} is not greater than the earlier version {newest}"))
    }

    fn check_write(
        &self,
        request: &Request,
        now: ObservedVersion,
        replaced: Option<u64>,
    ) -> Option<String> {
        let version = now.version;
        if let Some(violation) = self.check_order(request, version) {
            return Some(violation);
        }
        let duplicates = self.requests.iter().filter(|other| other.version() == Some(version));
        if duplicates.count() > 1 {
            return Some(format!("version {version} was assigned twice"));
        }
        let Operation::Write { condition, .. } = request.what else {
            return Some(format!("version {version} was written by a request that is not a write"));
        };
        let holds = match condition {
            Condition::Anyhow => true,
            Condition::Absent => replaced.is_none(),
            Condition::Version(wanted) => replaced == Some(wanted),
        };
        if !holds {
            return Some(format!("version {version} replaced {replaced:?} despite {condition:?}"));
        }
        let between = |other: &&Request| {
            let at = other.version();
            at.is_some_and(|at| replaced.is_none_or(|replaced| at > replaced) && at < version)
        };
        let before = self.requests.iter().filter(between);
        match replaced {
            Some(replaced) => {
                let skipped = before.filter_map(Request::version).max()?;
                Some(format!("version {version} replaced {replaced} instead of {skipped}"))
            }
            None => {
                let written = before.filter(|other| matches!(other.told, Response::Written { .. }));
                let last = written.filter_map(Request::version).max()?;
                let is_explained = self.may_be_deleted(last, version, request.ended);
                (!is_explained).then(|| {
                    format!("version {version} replaced nothing although version {last} existed")
                })
            }
        }
    }

    fn check_found(&self, request: &Request, observed: ObservedVersion) -> Option<String> {
        let ObservedVersion { version, root } = observed;
        let known = self.requests.iter().filter_map(|other| match other.told {
            Response::Nothing
            | Response::Refused(_)
            | Response::Found(None)
            | Response::Deleted(None) => None,
            Response::Written { now, .. } => Some((other.ended, now.version, Some(now.root))),
            Response::Deleted(Some(version)) => Some((other.ended, version, None)),
            Response::Found(Some(observed)) => {
                Some((other.ended, observed.version, Some(observed.root)))
            }
        });
        for (ended, at, what) in known {
            if at == version && what != Some(root) {
                return Some(format!("version {version} was found with content {root}"));
            }
            if ended < request.begun && at > version {
                return Some(format!("version {version} was found after {at} was observed"));
            }
        }
        let may_have_written = |other: &Request| {
            let Operation::Write { root: written, .. } = other.what else { return false };
            let by_then = other.begun <= request.ended;
            match other.told {
                Response::Written { now, .. } => by_then && now == observed,
                Response::Nothing => by_then && written.is_none_or(|written| written == root),
                Response::Refused(_) | Response::Deleted(_) | Response::Found(_) => false,
            }
        };
        let is_explained = self.requests.iter().any(may_have_written);
        (!is_explained)
            .then(|| format!("version {version} with content {root} was read but never written"))
    }

    fn check_absent(&self, request: &Request, floor: Option<u64>) -> Option<String> {
        let floor = floor?;
        let is_explained = self.may_be_deleted(floor, u64::MAX, request.ended);
        (!is_explained)
            .then(|| format!("the key was absent although version {floor} was never deleted"))
    }

    /// Checks that a create-if-absent write was rejected only if the key may have existed.
    fn check_rejected(&self, request: &Request) -> Option<String> {
        let is_race = request.what
            == Operation::Write { root: root_of(request), condition: Condition::Absent }
            && request.told == Response::Refused(protocol_base::Kind::Precondition);
        if !is_race {
            return None;
        }
        let may_have_created = |other: &Request| {
            let writes = matches!(other.what, Operation::Write { .. });
            let happened = matches!(other.told, Response::Written { .. } | Response::Nothing);
            writes && happened && other.begun <= request.ended
        };
        let is_explained = self.requests.iter().any(may_have_created);
        (!is_explained).then(|| "a key that was never written was rejected as existing".to_owned())
    }
}

fn root_of(request: &Request) -> Option<protocol_base::Cid> {
    match request.what {
        Operation::Write { root, .. } => root,
        Operation::Delete | Operation::Read => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{check, check_versions};
    use crate::history::{Condition, ObservedVersion, Operation, Request, Response};
    use protocol_base::{Cid, Codec, Kind};

    fn root(text: &str) -> Cid {
        Cid::of(Codec::Raw, text.as_bytes())
    }

    fn request(begun: u64, ended: u64, what: Operation, told: Response) -> Request {
        Request { key: "k".to_owned(), begun, ended, what, told }
    }

    fn write(begun: u64, version: u64, replaced: Option<u64>) -> Request {
        let root = root(&version.to_string());
        let what = Operation::Write { root: Some(root), condition: Condition::Anyhow };
        request(
            begun,
            begun + 5,
            what,
            Response::Written { now: ObservedVersion { version, root }, replaced },
        )
    }

    fn create(begun: u64, version: u64, replaced: Option<u64>) -> Request {
        let mut request = write(begun, version, replaced);
        request.what = Operation::Write { root: None, condition: Condition::Absent };
        request
    }

    fn read(begun: u64, version: Option<u64>) -> Request {
        let observed =
            version.map(|version| ObservedVersion { version, root: root(&version.to_string()) });
        request(begun, begun + 5, Operation::Read, Response::Found(observed))
    }

    fn delete(begun: u64, version: Option<u64>) -> Request {
        request(begun, begun + 5, Operation::Delete, Response::Deleted(version))
    }

    fn indeterminate(begun: u64, what: Operation) -> Request {
        request(begun, u64::MAX, what, Response::Nothing)
    }

    fn is_linearizable(requests: &[Request]) -> bool {
        check(requests).is_empty()
    }

    #[test]
    fn a_read_returns_the_last_acknowledged_write_or_a_later_one() {
        let writes = [write(0, 1, None), write(10, 2, Some(1))];
        let with = |last: Request| [writes[0].clone(), writes[1].clone(), last];
        assert!(is_linearizable(&with(read(20, Some(2)))));
        assert!(!is_linearizable(&with(read(20, Some(1)))), "stale");
        assert!(is_linearizable(&with(read(12, Some(1)))), "concurrent with the second write");
        assert!(!is_linearizable(&with(read(20, None))), "lost");
        assert!(!is_linearizable(&with(read(20, Some(3)))), "never written");
        let mut other = read(20, Some(2));
        other.told = Response::Found(Some(ObservedVersion { version: 2, root: root("other") }));
        assert!(!is_linearizable(&with(other)), "other content");
        assert!(!is_linearizable(&[read(0, Some(7))]));
        assert!(
            !is_linearizable(&[read(0, Some(1)), write(10, 1, None)]),
            "read before the write began"
        );
    }

    #[test]
    fn reads_are_monotonic_and_may_observe_indeterminate_requests() {
        let unknown = indeterminate(
            0,
            Operation::Write { root: Some(root("3")), condition: Condition::Anyhow },
        );
        let history = [unknown, write(0, 1, None), read(10, Some(3)), read(20, Some(1))];
        assert!(is_linearizable(&history[..3]));
        assert!(!is_linearizable(&history));
        let deletion = indeterminate(0, Operation::Delete);
        assert!(is_linearizable(&[deletion, write(0, 1, None), read(10, None)]));
    }

    #[test]
    fn a_deletion_lasts_until_the_next_write() {
        assert!(is_linearizable(&[write(0, 1, None), delete(10, Some(2)), read(20, None)]));
        assert!(!is_linearizable(&[write(0, 1, None), delete(10, Some(2)), read(20, Some(1))]));
        assert!(!is_linearizable(&[write(0, 1, None), delete(10, None)]));
        assert!(!is_linearizable(&[delete(0, Some(1)), write(10, 2, None), read(20, None)]));
    }

    #[test]
    fn create_if_absent_has_one_winner() {
        assert!(is_linearizable(&[create(0, 1, None)]));
        assert!(!is_linearizable(&[create(0, 1, None), create(2, 2, None)]));
        assert!(!is_linearizable(&[create(0, 1, None), create(2, 2, Some(1))]));
        assert!(is_linearizable(&[create(0, 1, None), delete(1, Some(2)), create(2, 3, None)]));
        let mut loser = create(0, 1, None);
        loser.told = Response::Refused(Kind::Precondition);
        assert!(is_linearizable(&[loser.clone(), create(2, 2, None)]));
        assert!(!is_linearizable(&[loser]), "the key was never written");
    }

    #[test]
    fn write_replaces_the_current_version() {
        assert!(!is_linearizable(&[write(0, 1, None), write(0, 2, Some(1)), write(0, 3, Some(1))]));
        assert!(
            !is_linearizable(&[write(0, 2, None), write(10, 1, None)]),
            "versions contradict real-time order"
        );
        let mut conditional = write(20, 3, Some(2));
        conditional.what = Operation::Write { root: None, condition: Condition::Version(2) };
        let before = [write(0, 1, None), write(10, 2, Some(1))];
        assert!(is_linearizable(&[before[0].clone(), before[1].clone(), conditional.clone()]));
        conditional.what = Operation::Write { root: None, condition: Condition::Version(1) };
        assert!(!is_linearizable(&[before[0].clone(), before[1].clone(), conditional]));
        assert!(!is_linearizable(&[write(0, 1, None), write(0, 1, None)]), "duplicate version");
    }

    #[test]
    fn undeleted_key_lists_every_acknowledged_version() {
        let history = [write(0, 1, None), write(10, 2, Some(1))];
        assert!(check_versions(&history, &[2, 1]).is_empty());
        assert_eq!(check_versions(&history, &[2]).len(), 1);
        assert!(check_versions(&[write(0, 1, None), delete(10, Some(2))], &[]).is_empty());
    }
}
