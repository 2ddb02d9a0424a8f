//! Recognises the changes to a Git repository that need neither a conflict copy nor a question.

use std::collections::BTreeSet;

use crate::two_way::{FileState, Target, View};

/// What a file of a repository, or of one of its submodules, is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// A loose object or a pack. It is named by its content, so a spare one does no harm.
    Object,
    /// What Git last saw in another repository.
    Tracking,
    Tag,
    PackedRefs,
    Index,
    /// A file without which the directory is no repository.
    Essential,
    Other,
}

fn role_of(name: &str) -> Role {
    let mut parts: Vec<&str> = name.split('/').collect();
    if matches!(parts[0], "modules" | "worktrees") {
        let start = parts.iter().position(|part| matches!(*part, "objects" | "refs" | "logs"));
        parts.drain(..start.unwrap_or(parts.len() - 1));
    }
    match parts[..] {
        ["objects", folder, file] if folder.len() == 2 || file.starts_with("pack-") => Role::Object,
        ["FETCH_HEAD"] | ["refs", "remotes" | "prefetch", ..] | ["logs", "refs", "remotes", ..] => {
            Role::Tracking
        }
        ["refs", "tags", ..] => Role::Tag,
        ["packed-refs"] => Role::PackedRefs,
        ["index"] => Role::Index,
        ["HEAD" | "config"] => Role::Essential,
        _ => Role::Other,
    }
}

/// Whether a repository stays valid without this file, as without a reference, a log or a hook.
pub(super) fn is_optional(name: &str) -> bool {
    name.contains('/') && !name.split('/').any(|part| part == "objects")
}

impl View {
    /// If one side of a repository has only fetched, returns the members that keep their local
    /// state. That side yields each file that both have changed. Every object stays, because a
    /// fetched commit may need one that the other side has pruned.
    pub(super) fn kept_beside_fetch(
        &self,
        root: &str,
        members: &[String],
    ) -> Option<BTreeSet<String>> {
        let files = members.iter().map(|it| (it, role_of(&it[root.len()..]), &*self.files[it]));
        let files: Vec<_> = files.filter(|(_, _, file)| file.differs()).collect();
        let has_changed = |side, roles: &[Role]| {
            files.iter().any(|(_, role, file)| roles.contains(role) && file.has_changed(side))
        };
        let sides = [Target::Local, Target::Remote];
        let is_restructured = files.iter().any(|(path, role, file)| {
            self.folders.contains_key(*path)
                || (*role == Role::Essential && file.local.is_some() != file.remote.is_some())
        });
        // One side's loose tag could hide the other's packed tag of the same name.
        let both_tagged = sides.iter().all(|it| has_changed(*it, &[Role::Tag, Role::PackedRefs]));
        if is_restructured || both_tagged {
            return None;
        }
        let is_from_fetch = |side, role, file: &FileState| match role {
            Role::Object => file.base.is_none(),
            Role::Tracking | Role::Tag => true,
            // Pruning rewrites this file. Only the reflogs show that no branch has moved in it.
            Role::PackedRefs => self.files.contains_key(&format!("{root}logs/HEAD")),
            // Without a fetch, new objects and a new index are staged work.
            Role::Index => {
                !file.has_changed(Target::other(side)) || has_changed(side, &[Role::Tracking])
            }
            Role::Essential | Role::Other => false,
        };
        let fetcher = sides.into_iter().find(|side| {
            let mut changed = files.iter().filter(|(_, _, file)| file.has_changed(*side));
            changed.all(|(_, role, file)| is_from_fetch(*side, *role, file))
        })?;
        let kept = files.iter().filter(|(_, role, file)| match (role, fetcher) {
            (Role::Object, _) => file.remote.is_none(),
            (_, Target::Local) => !file.has_changed(Target::Remote),
            (_, Target::Remote) => file.has_changed(Target::Local),
        });
        Some(kept.map(|(path, ..)| (*path).clone()).collect())
    }
}
