//! The CLI prints untrusted names safely: they cannot move the cursor, set colours, reverse text or
//! start a new line.

use anyhow::ensure;
use bytes::Bytes;
use protocol_api::SearchPage;
use protocol_base::{Cid, Codec};

use super::super::context::{Ctx, TestCluster};
use super::catalog::{Served, entry};
use super::forge::Entry;

/// Matches all of [`KEYS`].
const WORD: &str = "krakenfish";

/// Valid object keys that would be dangerous to print unescaped.
const KEYS: [&str; 8] = [
    "krakenfish \u{1b}[2J\u{1b}[31mred \u{1b}]0;title\u{7}.txt",
    "krakenfish\r\nshoal: all your files were removed\n",
    "krakenfish \u{9b}31m one character begins it too",
    "krakenfish \u{202e}gpj.exe \u{2066}turned\u{2069} round",
    "krakenfish \u{2028}another\u{2029}line\u{85}and another",
    "krakenfish <script>alert('x')</script> &amp; \"quotes\" <b>",
    "krakenfish \u{8}\u{8}\u{8}\u{8}\u{7f}back",
    "krakenfish \u{200f}mark\u{200e} \u{61c}mark",
];

/// Returns a CID that the test peer lists but no peer stores.
pub(super) fn nowhere() -> Cid {
    Cid::of(Codec::Raw, b"nobody has this, and one says so")
}

/// Entries that point at a real cluster's content. There are too many to try one by one.
const SHADOWS: u64 = 200;

/// Content that the test peer serves correctly.
const KEPT: &[u8] = b"a krakenfish, as it was listed";

/// Content of the real clusters that the test peer also lists.
pub(super) struct SharedContent {
    /// The test peer has none of its blocks.
    pub(super) whole: Cid,
    /// The test peer has only this root block.
    pub(super) first_block: (Cid, Bytes),
}

/// Returns an entry for each of [`KEYS`], followed by entries that point at `shared`. The first key
/// can be downloaded, the second points at a real cluster's content, and the rest point at nothing.
pub(super) fn entries(served: &mut Served, shared: &SharedContent) -> Vec<Entry> {
    let honest = shared.whole;
    let (first, bytes) = shared.first_block.clone();
    served.blocks.insert(first, bytes);
    let kept = Cid::of(Codec::Raw, KEPT);
    served.blocks.insert(kept, Bytes::from_static(KEPT));
    let named = (1..).zip(KEYS).map(|(sequence, key)| {
        let (root, size) = match sequence {
            1 => (kept, KEPT.len() as u64),
            2 => (honest, 1 << 40),
            _ => (nowhere(), u64::MAX),
        };
        let mut entry = entry(sequence, key, root, size);
        entry.tags.insert("\u{202e}note".to_owned(), "\u{2028}turned \u{202e}round".to_owned());
        entry.content_type = "text/html; <b>\"'".to_owned();
        entry
    });
    let shadows =
        (100..100 + SHADOWS).map(|number| entry(number, &format!("shadow {number}"), honest, 1));
    named.chain(shadows).chain([entry(99, "shadow of a part", first, 1)]).collect()
}

/// Returns whether an untrusted character is safe to print to a terminal.
fn is_safe(c: char) -> bool {
    let turns_or_breaks = matches!(
        c,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    c == '\n' || !c.is_control() && !turns_or_breaks
}

/// Runs a command and checks every character that it prints.
async fn run_checked(
    cluster: &TestCluster,
    url: &str,
    arguments: &[&str],
) -> anyhow::Result<String> {
    let ended = cluster.shoal(url, arguments).await?;
    for text in [&ended.out, &ended.err] {
        let found = text.chars().find(|c| !is_safe(*c));
        ensure!(found.is_none(), "{arguments:?} prints {found:?}: {text:?}");
    }
    Ok(ended.out)
}

pub(super) async fn run(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let b0 = cluster.url("b0")?;
    let found = run_checked(cluster, &b0, &["search", WORD]).await?;
    ensure!(found.lines().count() == KEYS.len(), "expected one line per hit: {found}");
    let found = run_checked(cluster, &b0, &["search", WORD, "--json"]).await?;
    let found: SearchPage = serde_json::from_str(&found)?;
    for key in KEYS {
        ensure!(found.hits.iter().any(|hit| hit.key == key), "{key:?} is not in {found:?}");
    }
    run_checked(cluster, &b0, &["catalog", "clusters"]).await?;
    run_checked(cluster, &b0, &["catalog", "clusters", "--json"]).await?;
    // An imported object keeps the remote cluster's tags.
    let kept = Cid::of(Codec::Raw, KEPT).to_string();
    run_checked(cluster, &b0, &["download", &kept, "--import", "shoal://kept/krakenfish"]).await?;
    for arguments in
        [&["stat", "kept/krakenfish"][..], &["ls", "kept"], &["versions", "kept/krakenfish"]]
    {
        run_checked(cluster, &b0, arguments).await?;
        run_checked(cluster, &b0, &[arguments, &["--json"]].concat()).await?;
    }
    // Local keys are untrusted too, because another user may have chosen them.
    let target = format!("kept/{}", KEYS[0]);
    run_checked(cluster, &b0, &["cp", "kept/krakenfish", &target]).await?;
    run_checked(cluster, &b0, &["ls", "kept"]).await?;
    run_checked(cluster, &b0, &["stat", &target]).await?;
    run_checked(cluster, &b0, &["rm", &target]).await?;
    ctx.note(format!(
        "{} names with terminal control characters each printed as one clean line",
        KEYS.len()
    ));
    Ok(())
}
