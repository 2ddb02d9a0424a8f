//! Generates random commands that change permissions.

use super::Generator;
use crate::metadata::testing::World;
use crate::metadata::{Access, AccessOp, Grant, Label, Op, query};

impl Generator {
    pub(super) fn access_op(&mut self, world: &World) -> Op {
        let bucket = self.object().bucket;
        let user = self.user_name();
        Op::Access(match self.below(15) {
            0 | 1 => AccessOp::CreateRestrictedUser { name: user },
            2 | 3 => AccessOp::SetRestricted { name: user, restricted: !self.one_in(3) },
            4..=7 => {
                let access =
                    self.pick(&[Access::Read, Access::Write, Access::Write, Access::Manage]);
                AccessOp::Grant(Grant { bucket, user, access })
            }
            8..=10 => {
                let granted = query::grants_on(&world.map, &bucket).unwrap().pop();
                AccessOp::Revoke { bucket, user: granted.map_or(user, |grant| grant.user) }
            }
            11 => AccessOp::CreateExpiringToken {
                user,
                hash: [self.pick(&[4, 5, 6]); 32],
                label: Label::default(),
                ttl_ms: self.below(5_000),
            },
            12 | 13 => AccessOp::SetBucketPublic { bucket, public: self.one_in(4) },
            _ => return Op::ScanBucket { bucket },
        })
    }
}
