//! The rule for one path in any sync: whose file wins. The direction is its only policy.

/// The side that an action changes.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Target {
    Local,
    Remote,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// The source wins. It takes the place of the local side, wherever it is.
    OneWay { delete: bool },
    /// The side that has changed wins, and an edit wins over a deletion.
    Both,
}

/// What a side has at a path, compared with the base. Without a base, every file is `Changed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Absent,
    Unchanged,
    Changed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Both sides keep their content.
    Agree,
    Copy(Target),
    Delete(Target),
    Conflict,
}

impl Direction {
    pub(crate) const fn decide(self, local: Presence, remote: Presence, is_equal: bool) -> Verdict {
        use Presence::{Absent, Changed, Unchanged};
        match (self, local, remote) {
            (_, Absent, Absent) | (Self::OneWay { delete: false }, Absent, _) => Verdict::Agree,
            (_, Changed | Unchanged, Changed | Unchanged) if is_equal => Verdict::Agree,
            (Self::OneWay { .. }, Absent, _) => Verdict::Delete(Target::Remote),
            (Self::OneWay { .. }, _, _) => Verdict::Copy(Target::Remote),
            (Self::Both, Unchanged, Unchanged) => Verdict::Agree,
            (Self::Both, Changed, Changed) => Verdict::Conflict,
            (Self::Both, Changed, _) => Verdict::Copy(Target::Remote),
            (Self::Both, _, Changed) => Verdict::Copy(Target::Local),
            (Self::Both, Absent, Unchanged) => Verdict::Delete(Target::Remote),
            (Self::Both, Unchanged, Absent) => Verdict::Delete(Target::Local),
        }
    }
}
