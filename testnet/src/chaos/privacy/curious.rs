//! An outsider that asks everything that a stranger may ask, over and over, and notes the numbers that it is told.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use protocol::catalog::{Answer, Head, Items, PublicKey, Pulling, Question, Standing};
use protocol::limits::OVERLAY_IDS_MAX;

use super::super::outsider::Outsider;
use super::super::wait::pause;
use super::operations::Work;

/// Between two looks: peers answer a stranger some fifty questions a second.
const PAUSE: Duration = Duration::from_millis(300);

/// Blocks that are asked for in one look: the rest of its fifty.
const BLOCKS_MAX: usize = 8;

/// Numbers that an outsider was told.
#[derive(Clone, Debug, Default)]
pub(super) struct Learned {
    /// Each standing of the catalog, with the entries that it had.
    pub(super) standings: BTreeSet<(Standing, u64)>,
    /// The sequences of all entries.
    pub(super) sequences: BTreeSet<u64>,
}

impl Learned {
    fn head(&mut self, bytes: &[u8]) -> anyhow::Result<PublicKey> {
        let head = Head::checked(bytes)?;
        self.standings.insert((head.standing, head.entries));
        Ok(head.key)
    }

    /// Notes heads that were gossiped.
    pub(super) fn hear(&mut self, gossip: &[Bytes]) -> anyhow::Result<()> {
        gossip.iter().try_for_each(|bytes| self.head(bytes).map(drop))
    }
}

/// Looks at all peers in turn until the clients have ended.
pub(super) async fn run(
    outsider: &Outsider,
    addresses: &[String],
    work: &Work,
    learned: &mut Learned,
) -> anyhow::Result<()> {
    while !work.has_ended() {
        for address in addresses {
            look(outsider, address, learned).await?;
        }
        pause(PAUSE).await;
    }
    Ok(())
}

/// Asks a question. `None`: not now, or there is no such thing any more.
async fn ask(
    outsider: &Outsider,
    address: &str,
    question: &Question,
) -> anyhow::Result<Option<Answer>> {
    let (answer, _) = outsider.ask(address, question.encode()?).await?;
    let answer = answer.map(|answer| Answer::decode(&answer)).transpose()?;
    Ok(answer.filter(|answer| !matches!(answer, Answer::Busy { .. } | Answer::NotFound)))
}

/// Asks a peer for its head, its catalog from end to end, and some of the content in it.
pub(super) async fn look(
    outsider: &Outsider,
    address: &str,
    learned: &mut Learned,
) -> anyhow::Result<()> {
    let Some(Answer::Heads(heads)) = ask(outsider, address, &Question::Heads).await? else {
        return Ok(());
    };
    // Nothing is told before something is public.
    let Some(head) = heads.into_iter().next() else { return Ok(()) };
    let key = learned.head(&head.0)?;
    let cluster = key.cluster();
    let question = Question::Changes { cluster, after: 0, has: None };
    if let Some(Answer::Changes { head, entries, .. }) = ask(outsider, address, &question).await? {
        learned.head(&head)?;
        for entry in entries {
            learned.sequences.insert(entry.checked(&key)?.1.sequence);
        }
    }
    let (mut pulling, mut message) = Pulling::begin(Items::of([])?)?;
    loop {
        let question = Question::Reconcile { cluster, message };
        let answered = ask(outsider, address, &question).await?;
        let Some(Answer::Reconcile { head, message: answer }) = answered else { return Ok(()) };
        learned.head(&head)?;
        match pulling.step(&answer, usize::MAX)? {
            Some(next) => message = next,
            None => break,
        }
    }
    let ids: Vec<_> = pulling.differs().missing.into_iter().take(OVERLAY_IDS_MAX).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let question = Question::Entries { cluster, ids };
    let Some(Answer::Entries(entries)) = ask(outsider, address, &question).await? else {
        return Ok(());
    };
    let mut roots = BTreeMap::new();
    for entry in entries {
        let (_, entry) = entry.checked(&key)?;
        learned.sequences.insert(entry.sequence);
        roots.insert(entry.sequence, entry.root);
    }
    for root in roots.into_values().rev().take(BLOCKS_MAX) {
        let question = Question::Block { root, path: Vec::new() };
        match ask(outsider, address, &question).await? {
            Some(Answer::Block(bytes)) if root.matches(&bytes) => {}
            // It was withdrawn meanwhile.
            None => {}
            Some(answer) => bail!("unexpected response for {root}: {answer:?}"),
        }
    }
    Ok(())
}
