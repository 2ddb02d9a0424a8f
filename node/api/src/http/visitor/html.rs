//! The frame, headers and escaping of the pages that visitors see. They use the console's styles.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};

use crate::common::headers::insert;

/// Allows no inline code, no other origin and no framing by other pages. PDFs need `frame-src`.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; media-src 'self'; frame-src 'self'; connect-src 'self'; form-action 'self'; \
    base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
    trusted-types lit-html";

pub(in crate::http) struct HtmlPage {
    /// The page's title, as plain text.
    pub(in crate::http) title: String,
    /// The page's main content, as HTML.
    pub(in crate::http) main: String,
    /// The HTML below the main content.
    pub(in crate::http) footer: String,
}

impl HtmlPage {
    pub(in crate::http) fn respond(self, status: StatusCode) -> Response {
        let Self { title, main, footer } = self;
        let title = escape(&title);
        let document = format!(
            r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{title} · Shoal</title>
<link rel="icon" href="/console/logo.svg">
<link rel="stylesheet" href="/console/styles/base.css">
<link rel="stylesheet" href="/console/styles/components.css">
<link rel="stylesheet" href="/console/styles/gallery.css">
<link rel="stylesheet" href="/console/visitor/visitor.css">
</head>
<body>
<header class="brand"><img src="/console/logo.svg" alt="" width="30" height="30"><strong>Shoal</strong></header>
<main class="stack">
{main}
</main>
<footer class="muted">{footer}</footer>
</body>
</html>
"#
        );
        let length = [(header::CONTENT_LENGTH, document.len())];
        let mut response = (status, length, document).into_response();
        insert(&mut response, header::CONTENT_TYPE, "text/html; charset=utf-8");
        insert(&mut response, header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY);
        response
    }
}

/// Makes text safe inside an element or a quoted attribute.
pub(in crate::http) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' | '<' | '>' | '"' | '\'' => escaped += &format!("&#{};", u32::from(c)),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Returns the markup for a name. Characters that could disguise it are spelled out.
pub(super) fn name(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        let is_hidden = c.is_control()
            || matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
            || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match is_hidden {
            true => shown += &format!("\\u{:04x}", u32::from(c)),
            false => shown.push(c),
        }
    }
    format!("<bdi>{}</bdi>", escape(&shown))
}

/// The icons of `node/console/ui/icons.js` that these pages use.
#[derive(Clone, Copy)]
pub(super) enum Icon {
    Audio,
    Download,
    File,
    Folder,
    Image,
    Key,
    Upload,
    Video,
    Warning,
}

impl Icon {
    pub(super) fn markup(self) -> String {
        let path = match self {
            Self::Audio => "M3 9v2M6.5 6v8M10 3v14M13.5 7v6M17 9v2",
            Self::Download => "M10 3v10M6 9l4 4 4-4M3 14v3h14v-3",
            Self::File => "M4.5 2.5h7l4 4v11h-11zM11.5 2.5v4h4",
            Self::Folder => "M2.5 4h5l2 2.5h8V16h-15z",
            Self::Image => "M3 3.5h14v13H3zM3 14l4.5-5 4 4.5 2-2L17 15M13 7h.5",
            Self::Key => {
                "M6.5 10a3.5 3.5 0 1 0 0 7a3.5 3.5 0 1 0 0-7M9 11l8-8M14.5 5.5L17 8M12 8l1.5 1.5"
            }
            Self::Upload => "M10 13V3M6 7l4-4 4 4M3 14v3h14v-3",
            Self::Video => "M2.5 4h15v12h-15zM8.5 7.5l4 2.5-4 2.5z",
            Self::Warning => "M10 2.5L18 17H2zM10 8v3.5M10 14.2v.1",
        };
        let class = if matches!(self, Self::Folder) { "icon icon-folder" } else { "icon" };
        format!(
            r#"<svg class="{class}" viewBox="0 0 20 20" aria-hidden="true"><path d="{path}"/></svg>"#
        )
    }
}

#[cfg(test)]
mod tests {
    use super::name;

    #[test]
    fn a_name_is_neither_markup_nor_disguised() {
        assert_eq!(name("<a b=\"'\">&"), "<bdi>&#60;a b=&#34;&#39;&#34;&#62;&#38;</bdi>");
        assert_eq!(name("a\u{202e}gpj.exe\n"), "<bdi>a\\u202egpj.exe\\u000a</bdi>");
    }
}
