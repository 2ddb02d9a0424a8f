//! Renders the pages that visitors see. Names pass through [`name`] or [`escape`], and
//! [`Visit::href`] returns only characters that need no escaping.

use protocol_api::s3::encode_query;
use protocol_base::{Fault, Kind, WallTime, byte_count};
use protocol_metadata::metadata::share::{Scope, Volume};
use protocol_metadata::metadata::{ContentType, ObjectVersion};

use super::Visit;
use super::html::{HtmlPage, Icon, escape, name};
use super::media::{Media, preview_type};
use crate::http::documents::time_text;

/// Adds the photo grid and the viewer. The pages are complete without it.
const ALBUM_SCRIPT: &str = r#"<script type="module" src="/console/visitor/album.js"></script>"#;

/// A file in a folder.
pub(super) struct FileRow {
    pub(super) name: String,
    pub(super) object: ObjectVersion,
    pub(super) is_available: bool,
}

/// One page of a folder. Names are relative to it.
pub(super) struct FolderPage {
    /// The names of the subfolders. Each ends in a slash.
    pub(super) folders: Vec<String>,
    pub(super) files: Vec<FileRow>,
    pub(super) is_first: bool,
    /// The `after` of the next page.
    pub(super) next: Option<String>,
}

pub(super) fn file(visit: &Visit, file_name: &str, object: &ObjectVersion) -> HtmlPage {
    let href = visit.href(&visit.path);
    let label = escape(file_name);
    let size = byte_count::format(object.size());
    let modified = date(object.modified);
    let player = |tag: &str| {
        format!(
            r#"<{tag} controls preload="metadata" src="{href}?preview" aria-label="{label}"></{tag}>"#
        )
    };
    let preview = match Media::of(&type_of(file_name, object)) {
        Some(Media::Image) => format!(r#"<img src="{href}?preview" alt="{label}">"#),
        Some(Media::ConvertedImage) => {
            format!(r#"<img src="{href}?thumbnail=large" alt="{label}">"#)
        }
        Some(Media::Pdf) => format!(
            r#"<iframe src="{href}?preview#navpanes=0" title="{label}" loading="lazy"></iframe>"#
        ),
        Some(Media::Video) => player("video"),
        Some(Media::Audio) => player("audio"),
        None => empty_state(Icon::File, "No preview", "Download the file to open it."),
    };
    let summary = format!("{size} · Modified {modified}");
    let header = header(visit, file_name, &summary, &download_button(&href, "Download"));
    let data = album_attributes(&href, file_name, object);
    let main = format!(r#"{header}<div class="card media"{data}>{preview}</div>{ALBUM_SCRIPT}"#);
    HtmlPage { title: file_name.to_owned(), main, footer: expiry(visit) }
}

pub(super) fn folder(visit: &Visit, page: &FolderPage) -> HtmlPage {
    let title = match visit.path.strip_suffix('/') {
        Some(path) => path.rsplit('/').next().unwrap_or(path),
        None => root_name(visit),
    };
    let href = visit.href(&visit.path);
    let folders = page.folders.iter().map(|folder| folder_row(visit, folder));
    let rows: String = folders.chain(page.files.iter().map(|row| file_row(visit, row))).collect();
    let (action, content) = match rows.is_empty() {
        true => (String::new(), empty_state(Icon::Folder, "No files", "This folder is empty.")),
        false => (
            download_button(&href, "Download as ZIP"),
            format!(r#"<ul class="entries">{rows}</ul>"#),
        ),
    };
    let mut pager = String::new();
    if !page.is_first {
        pager += &format!(r#"<a class="button" href="{href}">First page</a>"#);
    }
    if let Some(next) = &page.next {
        let query = encode_query([("after", next.as_str())]);
        pager += &format!(r#"<a class="button" href="{href}?{query}">Next page</a>"#);
    }
    if !pager.is_empty() {
        pager = format!(r#"<nav class="pager" aria-label="Pages">{pager}</nav>"#);
    }
    let header = header(visit, title, "Shared folder", &action);
    let main = format!(r#"{header}<div class="card">{content}{pager}</div>{ALBUM_SCRIPT}"#);
    HtmlPage { title: title.to_owned(), main, footer: expiry(visit) }
}

fn folder_row(visit: &Visit, folder: &str) -> String {
    let href = visit.href(&format!("{}{folder}", visit.path));
    let shown = name(folder.strip_suffix('/').filter(|it| !it.is_empty()).unwrap_or(folder));
    format!(r#"<li><a class="entry" href="{href}">{}{shown}</a></li>"#, Icon::Folder.markup())
}

fn file_row(visit: &Visit, FileRow { name: file_name, object, is_available }: &FileRow) -> String {
    let path = format!("{}{file_name}", visit.path);
    let icon = match Media::of(&type_of(file_name, object)) {
        Some(Media::Image | Media::ConvertedImage) => Icon::Image,
        Some(Media::Video) => Icon::Video,
        Some(Media::Audio) => Icon::Audio,
        Some(Media::Pdf) | None => Icon::File,
    };
    let entry = icon.markup() + &name(file_name);
    // No URL can name `.` or `..`. The archive has them.
    if !is_available || matches!(path.as_str(), "." | "..") {
        return format!(
            r#"<li><span class="entry">{entry}</span><span class="badge neutral">Not available</span></li>"#
        );
    }
    let href = visit.href(&path);
    let label = escape(file_name);
    let arrow = Icon::Download.markup();
    let size = byte_count::format(object.size());
    let modified = date(object.modified);
    let data = album_attributes(&href, file_name, object);
    format!(
        r#"<li{data}><a class="entry" href="{href}">{entry}</a><span class="muted size">{size}</span><span class="muted date">{modified}</span><a class="button quiet" href="{href}?download" aria-label="Download {label}">{arrow}</a></li>"#
    )
}

fn type_of(file_name: &str, object: &ObjectVersion) -> ContentType {
    let content = object.content.as_ref();
    content.map(|content| preview_type(file_name, &content.content_type)).unwrap_or_default()
}

/// Returns the attributes that describe a photo or video to [`ALBUM_SCRIPT`]. Other files have none.
fn album_attributes(href: &str, file_name: &str, object: &ObjectVersion) -> String {
    let content_type = type_of(file_name, object);
    let size = object.size();
    let is_viewable = matches!(
        Media::of(&content_type),
        Some(Media::Image | Media::ConvertedImage | Media::Video)
    );
    if !is_viewable || size == 0 {
        return String::new();
    }
    format!(
        r#" data-url="{href}" data-name="{}" data-type="{}" data-size="{size}" data-date="{}""#,
        escape(file_name),
        escape(content_type.as_str()),
        date(object.modified)
    )
}

pub(super) fn drop_box(visit: &Visit, room: Volume, has_sent: bool) -> HtmlPage {
    let href = visit.href("");
    let icon = Icon::Upload.markup();
    let bytes = room.bytes;
    let sent = match has_sent {
        true => r#"<div class="notice good" role="status">Your file was sent.</div>"#,
        false => "",
    };
    let content = if room.files == 0 || bytes == 0 {
        let hint = "Ask the person who sent you the link for a new one.";
        format!(r#"<div class="card">{}</div>"#, empty_state(Icon::Upload, "No room left", hint))
    } else {
        let size = byte_count::format(bytes);
        format!(
            r#"<form class="card" method="post" action="{href}" enctype="multipart/form-data" data-room="{bytes}">
<div class="empty">{icon}<label for="file"><strong>Choose a file</strong></label>
<p>Up to {size} in total.</p>
<input id="file" type="file" name="file" required>
<button class="primary">Send</button></div>
<ul class="entries" aria-label="Uploads" aria-live="polite"></ul>
</form>
<script type="module" src="/console/visitor/drop-box.js"></script>"#
        )
    };
    let summary = "Other people who have this link cannot see what you send.";
    let main = format!("{}{sent}{content}", header(visit, "Send files", summary, ""));
    HtmlPage { title: "Send files".to_owned(), main, footer: expiry(visit) }
}

/// `path` is the page to show afterwards. The form reveals nothing about the link's target.
pub(super) fn password(visit: &Visit, path: &str, was_wrong: bool) -> HtmlPage {
    let href = visit.href("");
    let path = escape(path);
    let icon = Icon::Key.markup();
    let error = match was_wrong {
        true => r#"<div class="notice bad" role="alert">The password is wrong.</div>"#,
        false => "",
    };
    let main = format!(
        r#"<form class="card stack gate" method="post" action="{href}">
<div class="empty">{icon}<h1>Password required</h1><p>Enter the password that you got for this link.</p></div>
<div class="field"><label for="password">Password</label>
<input id="password" type="password" name="password" autocomplete="off" required autofocus></div>
<input type="hidden" name="path" value="{path}">{error}
<button class="primary">Open</button>
</form>"#
    );
    HtmlPage { title: "Password required".to_owned(), main, footer: String::new() }
}

pub(super) fn error(fault: &Fault) -> HtmlPage {
    let title = match fault.kind {
        Kind::NotFound => "This link is not available",
        Kind::Busy => "Too many requests",
        Kind::Full => "The file was not sent",
        Kind::Invalid | Kind::Denied | Kind::Conflict | Kind::Precondition => {
            "That is not possible"
        }
        Kind::Unavailable | Kind::Corrupt | Kind::Internal => "Something went wrong",
    };
    let icon = Icon::Warning.markup();
    let detail = name(&fault.detail);
    let main = format!(
        r#"<div class="card gate"><div class="empty">{icon}<h1>{title}</h1><p class="sentence">{detail}.</p></div></div>"#
    );
    HtmlPage { title: title.to_owned(), main, footer: String::new() }
}

/// Below a link's root, the header shows the folders that lead to the page. `summary` and `action`
/// are markup.
fn header(visit: &Visit, title: &str, summary: &str, action: &str) -> String {
    let mut trail = String::new();
    if matches!(visit.share.scope, Scope::Folder(_)) && !visit.path.is_empty() {
        let crumb = |path: &str, text: &str| {
            format!(r#"<li><a href="{}">{}</a></li>"#, visit.href(path), name(text))
        };
        let mut crumbs = crumb("", root_name(visit));
        let mut end = 0;
        for folder in visit.path.split_inclusive('/') {
            end += folder.len();
            if end < visit.path.len() {
                crumbs += &crumb(&visit.path[..end], &folder[..folder.len() - 1]);
            }
        }
        trail = format!(r#"<nav aria-label="Folders"><ol class="trail">{crumbs}</ol></nav>"#);
    }
    let title = name(title);
    format!(
        r#"<header class="page-header"><div>{trail}<h1>{title}</h1><div class="muted">{summary}</div></div><div class="actions">{action}</div></header>"#
    )
}

/// Returns the name of the shared folder, without those above it.
fn root_name(visit: &Visit) -> &str {
    let mut names = visit.share.scope.key().rsplit('/');
    names.find(|it| !it.is_empty()).unwrap_or(visit.share.bucket.as_str())
}

fn download_button(href: &str, label: &str) -> String {
    format!(
        r#"<a class="button primary" href="{href}?download">{}{label}</a>"#,
        Icon::Download.markup()
    )
}

fn empty_state(icon: Icon, title: &str, hint: &str) -> String {
    format!(r#"<div class="empty">{}<strong>{title}</strong><p>{hint}</p></div>"#, icon.markup())
}

fn expiry(visit: &Visit) -> String {
    let Some(expires) = visit.share.expires else { return String::new() };
    let text = time_text(expires);
    let time = text.get(11..16).unwrap_or_default();
    format!("This link expires on {} at {time} UTC.", date(expires))
}

fn date(at: WallTime) -> String {
    time_text(at).get(..10).unwrap_or_default().to_owned()
}
