//! The layouts of search results, for a terminal and for a pipe.

use cli_base::failure::Failure;
use cli_base::layout::cell_lines;
use cli_base::{human, output};
use protocol_api::{Hit, Holder, Marked, Match, SearchPage, Snippet};

use super::highlight::Highlighter;

/// Aligns a snippet with the second column of its hit, in a pipe.
const SNIPPET_INDENT: usize = 13;

/// The most missing words that a partial hit names.
const MISSING_WORDS_MAX: usize = 5;

/// Starts every line of a hit but its first, on a terminal.
const INDENT: &str = "    ";

/// Prints the hits for a pipe.
pub(crate) fn print(found: &SearchPage, with_snippets: bool) -> Result<(), Failure> {
    for hit in &found.hits {
        output::whole_line(&row(hit))?;
        let snippet = hit.snippet.as_ref().filter(|_| with_snippets);
        for line in
            snippet.map(|it| snippet_line(it, Highlighter::OFF)).into_iter().chain(copies(hit))
        {
            output::whole_line(&format!("{:SNIPPET_INDENT$}{line}", ""))?;
        }
    }
    Ok(())
}

/// Prints the hits and their number for a terminal.
pub(crate) fn show(found: &SearchPage, highlighter: Highlighter) -> Result<(), Failure> {
    let width = output::columns().saturating_sub(INDENT.len());
    let wrapped = |text: &str| cell_lines(text, width).join(&format!("\n{INDENT}"));
    for hit in &found.hits {
        let (name, details) = terminal_row(hit, highlighter);
        let fits = cell_lines(&format!("{name}  {details}"), width).len() == 1;
        let gap = if fits { "  ".to_owned() } else { format!("\n{INDENT}") };
        output::whole_line(&format!("{}{gap}{}", wrapped(&name), wrapped(&details)))?;
        let snippet = hit.snippet.as_ref().map(|snippet| snippet_line(snippet, highlighter));
        let cid = (output::shows_ids() && !hit.folder).then(|| output::plain(&hit.cid));
        for line in snippet.into_iter().chain(copies(hit)).chain(cid) {
            output::whole_line(&format!("{INDENT}{}", wrapped(&line)))?;
        }
    }
    // A warning gives the number if there are none, or more than these.
    if found.hits.is_empty() || found.next.is_some() {
        return Ok(());
    }
    output::line(&total(found))
}

/// Returns the number of results on all pages, in words.
pub(crate) fn total(found: &SearchPage) -> String {
    let bound = if found.total_is_lower_bound { "at least " } else { "" };
    format!("{bound}{}", human::count(found.total, "result"))
}

/// Returns the `NAME:` with which commands address a holder. It is never the name that another
/// cluster chose for itself.
fn qualifier(holder: &Holder) -> String {
    if holder.local {
        return String::new();
    }
    format!("{}:", holder.friend.as_ref().unwrap_or(&holder.cluster_id))
}

/// Returns the `NAME:` in a hit's path, which is empty in this cluster.
fn cluster_prefix(hit: &Hit) -> String {
    let in_path = hit.path.strip_suffix(&format!("{}/{}", hit.bucket, hit.key));
    // A peer that has not been upgraded yet sends no path.
    in_path.map(str::to_owned).or_else(|| hit.holders.first().map(qualifier)).unwrap_or_default()
}

/// Formats a hit for a pipe.
pub(crate) fn row(hit: &Hit) -> String {
    let Hit { cluster, bucket, key, .. } = hit;
    let tags: String = hit.tags.iter().map(|(name, value)| format!("  {name}={value}")).collect();
    let (size, cid) = if hit.folder {
        ("folder".to_owned(), String::new())
    } else {
        (output::bytes_text(hit.size), format!("  {}", hit.cid))
    };
    let (prefix, note) = (cluster_prefix(hit), partial_note(hit));
    output::plain(&format!("{size:>11}  {cluster:<10}  {prefix}{bucket}/{key}{cid}{tags}{note}"))
}

/// Formats the name and the details of a hit for a terminal. The only control characters are the highlighting.
pub(crate) fn terminal_row(hit: &Hit, highlighter: Highlighter) -> (String, String) {
    let marked = |text: &str, part: Marked, tag: Option<&str>| {
        let marks = hit.marks.iter().filter(|mark| mark.part == part && mark.tag.as_deref() == tag);
        highlighter.text(text, &marks.map(|mark| (mark.start, mark.end)).collect::<Vec<_>>())
    };
    let mut details = Vec::new();
    if hit.folder {
        details.push("folder".to_owned());
    } else {
        let time = human::time(hit.file_time.as_ref().unwrap_or(&hit.modified));
        details.extend([output::bytes_text(hit.size), output::plain(&time)]);
    }
    details.extend(hit.tags.iter().map(|(name, value)| {
        let tag = Some(name.as_str());
        format!("{}={}", marked(name, Marked::TagName, tag), marked(value, Marked::TagValue, tag))
    }));
    let name = format!(
        "{}{}/{}",
        output::plain(&cluster_prefix(hit)),
        marked(&hit.bucket, Marked::Bucket, None),
        marked(&hit.key, Marked::Key, None),
    );
    (name, format!("({}){}", details.join(", "), partial_note(hit)))
}

/// Names the other places that have a hit's content.
fn copies(hit: &Hit) -> impl Iterator<Item = String> {
    let text = |it: &Holder| format!("also {}{}/{}", qualifier(it), it.bucket, it.key);
    hit.holders.iter().skip(1).map(move |holder| output::plain(&text(holder)))
}

/// Returns the end of the line of a hit that has only some of the words.
fn partial_note(hit: &Hit) -> String {
    if hit.matched != Some(Match::Partial) {
        return String::new();
    }
    let (named, others) = hit.missing.split_at(hit.missing.len().min(MISSING_WORDS_MAX));
    let words = output::plain(&named.join(", "));
    match (named.len(), others.len()) {
        (0, _) => "  [missing: some words]".to_owned(),
        (_, 0) => format!("  [missing: {words}]"),
        (_, more) => format!("  [missing: {words} and {more} more]"),
    }
}

/// Formats a snippet as one line. Its only control characters are the highlighting.
fn snippet_line(snippet: &Snippet, highlighter: Highlighter) -> String {
    let marks: Vec<_> = snippet.marks.iter().map(|mark| (mark.start, mark.end)).collect();
    let page = snippet.page.map(|page| format!("page {page}: ")).unwrap_or_default();
    format!("{page}{}", highlighter.text(&snippet.text, &marks))
}
