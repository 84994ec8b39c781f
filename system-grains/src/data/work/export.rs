//! Writes reminders and messages as lines, in steps of bounded size. It reads only the store, so no node has to host them.

use millet_core::{
    GrainId, GrainType, Key, Service as _, SessionId,
    store::{Incoming, MessageId, StateStore},
};
use millet_edge::protocol::{ConnectionId, context};
use millet_runtime::commit::{inbox::Message, sweeps::Reader};
use serde::{Deserialize, Serialize};

use super::{
    inbox::PAUSE,
    line::{Line, Work},
};
use crate::{
    data::{
        error::DataError,
        expiry,
        export::TEXT_BYTES,
        stores::{DEFAULT, Stores},
        token,
    },
    reminders::{
        PageService, Wanted,
        export::{self as reminders, SentChange, StoredPage},
    },
};

/// The reads of one step.
const READS: usize = 512;
/// The inboxes that one read lists. A token may name them all.
const INBOXES: usize = 128;
/// Stands for the connection whose call has led to a message. In another cluster its id may be another player's.
const NO_CONNECTION: ConnectionId = ConnectionId { gateway: SessionId(0), number: 0 };

/// One step of an export of stored work.
#[derive(Default, Debug)]
pub struct ExportedWork {
    /// Whole lines. There may be none although more follow.
    pub lines: String,
    /// Where to go on; empty at the end.
    pub token: String,
    /// The reminders in these lines.
    pub reminder_count: u64,
    /// The messages in these lines.
    pub message_count: u64,
}

#[derive(Serialize, Deserialize)]
enum Read {
    Page(u64),
    Inbox(GrainId, MessageId),
    InboxesAfter(Option<GrainId>),
}

/// The next lines of all grains, or `of` a type or one of its grains. `millet.Reminders` stands for all reminders.
/// `origin` is the cluster's id. Begin with an empty `token`.
///
/// Cancel safety: only reads.
pub async fn export_work(
    stores: &Stores,
    of: Option<(GrainType, Option<Key>)>,
    origin: &str,
    token: &str,
) -> Result<ExportedWork, DataError> {
    let (wanted, inboxes) = match of {
        Some((ty, _)) if is_page(&ty) => (Wanted::default(), None),
        Some((ty, Some(key))) => {
            let inbox = Read::Inbox(GrainId::new(ty.clone(), key.clone()), MessageId::default());
            (Wanted { ty: Some(ty), keys: vec![key], name: None }, Some(inbox))
        }
        of => (Wanted { ty: of.map(|(ty, _)| ty), ..Wanted::default() }, Some(Read::InboxesAfter(None))),
    };
    let first = || inboxes.into_iter().chain(reminders::roots(&wanted).into_iter().map(Read::Page)).collect();
    let reads = token::decode(token)?.unwrap_or_else(first);
    let mut step =
        Step { store: &**stores.named(DEFAULT)?, wanted, origin, reads, out: ExportedWork::default() };
    for _ in 0..READS {
        match step.reads.pop_if(|_| step.out.lines.len() < TEXT_BYTES) {
            None => break,
            Some(Read::Page(key)) => step.page(key).await?,
            Some(_) if !step.store.has_tables() => {}
            Some(Read::Inbox(grain, from)) => step.inbox(grain, from).await?,
            Some(Read::InboxesAfter(grain)) => step.list_inboxes(grain).await?,
        }
    }
    let token = if step.reads.is_empty() { String::new() } else { token::encode(&step.reads) };
    Ok(ExportedWork { token, ..step.out })
}

struct Step<'a> {
    store: &'a dyn StateStore,
    wanted: Wanted,
    origin: &'a str,
    /// What is left, the next one last.
    reads: Vec<Read>,
    out: ExportedWork,
}

impl Step<'_> {
    async fn page(&mut self, key: u64) -> Result<(), DataError> {
        let grain = reminders::page(key);
        // After the pages below, because changes travel down: theirs are older.
        self.reads.push(Read::Inbox(grain.clone(), MessageId::default()));
        let Some(state) = self.store.look(&grain, reminders::STATE).await?.value else { return Ok(()) };
        let page = StoredPage::decode(key, &state, &self.wanted)
            .map_err(|why| DataError::Refused(format!("the reminders in {grain} cannot be read: {why}")))?;
        self.reads.extend(page.children.into_iter().map(Read::Page));
        self.out.lines.extend(page.era.map(|era| Line::Era { root: key, era }.encode(self.origin)));
        // The import of an expiry sets its reminder.
        for (id, reminder) in page.reminders.into_iter().filter(|(id, _)| id.name != expiry::NAME) {
            self.out.lines += &Line::Work(id.grain, Work::Reminder(id.name, reminder)).encode(self.origin);
            self.out.reminder_count += 1;
        }
        Ok(())
    }

    async fn list_inboxes(&mut self, after: Option<GrainId>) -> Result<(), DataError> {
        let mut page = self.store.due(MessageId::NEVER_MS, after.as_ref(), INBOXES).await?;
        self.reads.extend(page.has_more.then(|| Read::InboxesAfter(page.items.last().cloned())));
        page.items
            .retain(|grain| !is_page(&grain.ty) && self.wanted.ty.as_ref().is_none_or(|ty| *ty == grain.ty));
        self.reads.extend(page.items.into_iter().rev().map(|grain| Read::Inbox(grain, MessageId::default())));
        Ok(())
    }

    async fn inbox(&mut self, grain: GrainId, from: MessageId) -> Result<(), DataError> {
        let mut reader = Reader::new(self.store, &grain, from);
        let page = reader.next_page().await?.unwrap_or_default();
        for line in page.into_iter().filter_map(|stored| message_line(grain.clone(), stored, &self.wanted)) {
            self.out.lines += &line.encode(self.origin);
            self.out.message_count += 1;
        }
        self.reads.extend(reader.position().map(|next| Read::Inbox(grain.clone(), next)));
        Ok(())
    }
}

/// A stored message without what only this cluster understands. `None` if it is left out.
fn message_line(mut to: GrainId, Incoming { id, mut body }: Incoming, wanted: &Wanted) -> Option<Line> {
    if let Some(mut message) = Message::decode(&body) {
        if is_page(&to.ty)
            && let Some(change) = SentChange::decode(message.args.clone(), wanted)
        {
            (to, message.from, message.args) =
                change.is_wanted.then_some((change.root, change.from, change.args))?;
        }
        for (_, connection) in message.context.iter_mut().filter(|(name, _)| name == context::CONNECTION) {
            *connection = NO_CONNECTION.to_string();
        }
        body = message.encode();
    }
    (body != PAUSE).then_some(Line::Work(to, Work::Message { due_ms: id.due_ms, body }))
}

fn is_page(ty: &GrainType) -> bool {
    ty.as_str() == PageService::NAME
}
