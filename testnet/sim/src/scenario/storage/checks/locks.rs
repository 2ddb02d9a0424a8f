//! A version under a legal hold or a retention period keeps its name, content and metadata.

use protocol_metadata::metadata::s3::{Attributes, RetentionMode, S3Op, Version, VersionChange};
use protocol_metadata::metadata::{Access, ObjectName, ObjectVersion, Op};

use super::Change;

pub(super) fn check(change: &Change<'_>) -> Result<(), String> {
    for (name, old) in change.before.all_versions() {
        let retention = old.attributes.retention.filter(|retention| {
            change.now < change.times_of(name, old).retained_until
                && !(retention.mode == RetentionMode::Governance && bypasses(change, name))
        });
        if retention.is_none() && !old.attributes.legal_hold {
            continue;
        }
        let failure = |what: &str| Err(format!("locked version {} of {name:?} {what}", old.id()));
        let Some(new) = change.after.versions(name).iter().find(|new| new.id() == old.id()) else {
            return failure("was removed");
        };
        // `classes::check` covers a conversion.
        if protected(old) != protected(new) && change.converted().is_none() {
            return failure("changed");
        }
        let is_weakened = retention.is_some_and(|old| {
            new.attributes.retention.is_none_or(|new| new.mode != old.mode || new.until < old.until)
        });
        if is_weakened {
            return failure("lost some of its retention");
        }
        let is_lifted = matches!(
            change.command.op,
            Op::S3(S3Op::SetVersion { change: VersionChange::LegalHold(false), .. })
        );
        if old.attributes.legal_hold
            && !new.attributes.legal_hold
            && !(is_lifted && manages(change, name))
        {
            return failure("lost its legal hold");
        }
    }
    Ok(())
}

/// Returns what a lock protects: everything but the lock itself and who may read the version.
fn protected(version: &Version) -> impl PartialEq + use<> {
    let attributes = version.attributes.clone();
    let attributes = Attributes {
        id: None,
        retention: None,
        legal_hold: false,
        public_read: false,
        ..attributes
    };
    (ObjectVersion { public: false, ..version.object.clone() }, attributes)
}

fn manages(change: &Change<'_>, name: &ObjectName) -> bool {
    let user = change.command.actor.user();
    user.is_some_and(|user| change.before.granted(user, &name.bucket) == Some(Access::Manage))
}

fn bypasses(change: &Change<'_>, name: &ObjectName) -> bool {
    let is_requested = matches!(
        change.command.op,
        Op::S3(
            S3Op::Delete { bypass: true, .. }
                | S3Op::SetVersion { change: VersionChange::Retention { bypass: true, .. }, .. }
        )
    );
    is_requested && manages(change, name)
}
