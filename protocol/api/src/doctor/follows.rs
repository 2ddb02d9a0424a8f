//! The `follows` check: whether the copies of other clusters' folders are current.

use super::Severity::Warning;
use super::{Check, Concern, Finding};
use crate::{FollowInfo, FollowState};

pub fn check(follows: &[FollowInfo]) -> Vec<Finding> {
    if follows.is_empty() {
        return Vec::new();
    }
    let mut check = Check::new("follows");
    for follow in follows {
        let id = &follow.id;
        let remedy = match follow.state {
            FollowState::UpToDate if follow.files + follow.local_edits == 0 => {
                format!("Check the folder's name with `shoal ls {}:`.", follow.cluster)
            }
            FollowState::UpToDate | FollowState::Behind | FollowState::Checking => continue,
            FollowState::NeedsConsent => {
                format!("If the changes are intended, run `shoal follow confirm {id}`.")
            }
            FollowState::OverLimit => format!("Run `shoal follow set {id} --max-size SIZE`."),
            FollowState::OriginSilent | FollowState::Failed => {
                format!(
                    "Remove the cause, or stop following with `shoal follow rm {id}`, which keeps the copy."
                )
            }
        };
        check.report(Warning, format!("{}: {}", follow.to, follow.message), &remedy);
        if follow.state != FollowState::UpToDate {
            check.alert(Concern::Follow, None, &follow.to);
        }
    }
    let current = follows.iter().filter(|follow| follow.state == FollowState::UpToDate).count();
    check.or_pass(format!("{current} of {} up to date", follows.len()))
}
