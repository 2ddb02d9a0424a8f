//! The console's files. The browser tests check that this list matches `node/console`.

use protocol_base::{Cid, Codec};

/// A file embedded in the binary.
pub(super) struct Asset {
    /// Relative to `node/console`.
    path: &'static str,
    pub(super) bytes: &'static [u8],
}

impl Asset {
    pub(super) fn url(&self) -> String {
        match self.path {
            "index.html" => "/".to_owned(),
            path => format!("/console/{path}"),
        }
    }

    pub(super) fn etag(&self) -> String {
        format!("\"{}\"", Cid::of(Codec::Raw, self.bytes))
    }

    pub(super) fn content_type(&self) -> &'static str {
        match self.path.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }
}

macro_rules! embed {
    ($($path:literal,)*) => {
        &[$(Asset { path: $path, bytes: include_bytes!(concat!("../../../console/", $path)) }),*]
    };
}

pub(super) static ASSETS: &[Asset] = embed![
    "api/access.js",
    "api/client.js",
    "api/cluster.js",
    "api/names.js",
    "api/objects.js",
    "api/pins.js",
    "api/search.js",
    "api/session.js",
    "api/settings.js",
    "api/shares.js",
    "api/trash.js",
    "api/webhooks.js",
    "index.html",
    "lib/format.js",
    "lib/listeners.js",
    "lib/lit.js",
    "lib/modes.js",
    "lib/resource.js",
    "lib/routes.js",
    "lib/theme.js",
    "lib/view.js",
    "logo.svg",
    "main.js",
    "pages/account.js",
    "pages/admin/audit.js",
    "pages/admin/bucket.js",
    "pages/admin/buckets.js",
    "pages/admin/class.js",
    "pages/admin/grants.js",
    "pages/admin/groups.js",
    "pages/admin/invite.js",
    "pages/admin/quota.js",
    "pages/admin/s3-setup.js",
    "pages/admin/tokens.js",
    "pages/admin/users.js",
    "pages/admin/webhooks.js",
    "pages/cluster/charts.js",
    "pages/cluster/disks.js",
    "pages/cluster/feed.js",
    "pages/cluster/invites.js",
    "pages/cluster/maintenance.js",
    "pages/cluster/page.js",
    "pages/cluster/peers.js",
    "pages/cluster/settings.js",
    "pages/files/actions.js",
    "pages/files/badges.js",
    "pages/files/batch.js",
    "pages/files/buckets.js",
    "pages/files/dialogs.js",
    "pages/files/entries.js",
    "pages/files/folder.js",
    "pages/files/listing.js",
    "pages/files/live.js",
    "pages/files/location.js",
    "pages/files/media.js",
    "pages/files/picker.js",
    "pages/files/pins.js",
    "pages/files/preferences.js",
    "pages/files/selection.js",
    "pages/files/spellings.js",
    "pages/files/thumbnail.js",
    "pages/files/transfer.js",
    "pages/invitation.js",
    "pages/links/dialog.js",
    "pages/links/page.js",
    "pages/object/neighbours.js",
    "pages/object/page.js",
    "pages/object/preview.js",
    "pages/object/sharing.js",
    "pages/object/tags.js",
    "pages/object/versions.js",
    "pages/search/catalogs.js",
    "pages/search/hit.js",
    "pages/search/page.js",
    "pages/settings/block.js",
    "pages/settings/cors.js",
    "pages/settings/editor.js",
    "pages/settings/lifecycle.js",
    "pages/settings/notifications.js",
    "pages/settings/policy.js",
    "pages/settings/presets.js",
    "pages/settings/versions.js",
    "pages/settings/website.js",
    "pages/sign-in.js",
    "pages/trash/dialogs.js",
    "pages/trash/links.js",
    "pages/trash/page.js",
    "pages/trash/period.js",
    "pages/trash/progress.js",
    "pages/trash/rewind.js",
    "shell.js",
    "styles/accounts.css",
    "styles/base.css",
    "styles/components.css",
    "styles/files.css",
    "styles/pages.css",
    "ui/cluster-warning.js",
    "ui/dialog.js",
    "ui/download-zip.js",
    "ui/download.js",
    "ui/elements.js",
    "ui/forms.js",
    "ui/icons.js",
    "ui/menu.js",
    "ui/passwords.js",
    "ui/table.js",
    "ui/toast.js",
    "uploads/panel.js",
    "uploads/queue.js",
    "uploads/resumable.js",
    "uploads/sources.js",
    "vendor/lit-html/LICENSE",
    "vendor/lit-html/directive-helpers.js",
    "vendor/lit-html/directive.js",
    "vendor/lit-html/directives/keyed.js",
    "vendor/lit-html/directives/live.js",
    "vendor/lit-html/directives/repeat.js",
    "vendor/lit-html/lit-html.js",
    "visitor/drop-box.js",
    "visitor/visitor.css",
];
