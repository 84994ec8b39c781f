//! Operators' commands to retry or drop messages. Only the receiver's activation may remove one, so the command runs there.
//! A type without a host has no activation, so any node drops its messages, under a token that later hosts outrank.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    CallError, ErrorKind, GrainId, PlatformError, limits,
    store::{Change, Commit, MessageId, Outgoing, Part, StoreError, Write},
};

use crate::{
    Active, Node,
    errors::unanswered,
    message::{Message, Parts},
    node::reading::FIRST_PARKED,
    rules::{deaths::ACTIVATION, millis},
    save::changes::InboxChange,
    wire::{Kind, Order, Verb, decode},
};

impl Node {
    /// Sets the node's [`Parts`], once.
    #[doc(hidden)]
    pub fn set_parts(&self, parts: Arc<dyn Parts>) {
        self.parts.get_or_init(|| parts);
    }

    /// Has a grain carry out an order for one page of messages. Returns their number.
    ///
    /// # Errors
    /// Those of a call. An order may be repeated.
    ///
    /// Cancel safety: the order may still be carried out.
    pub async fn order(&self, grain: &GrainId, order: Order) -> Result<u64, PlatformError> {
        let deadline = self.clock.boottime().after(limits::DEFAULT_DEADLINE);
        match self.owners.call(Kind::Order(order).to(grain, deadline)).await {
            Ok(count) => Ok(decode(&count)?),
            Err(CallError::Platform(error)) => Err(error),
            Err(CallError::App(_)) => Err(unanswered().into()),
        }
    }

    /// Drops one page of the messages from `first` to `last`, of a grain whose type no node hosts. Returns their number.
    /// The token of `inbox` must be above every grant that the type has had, and below every later one.
    ///
    /// # Errors
    /// Those of the store. It is `Fenced` if a host has come meanwhile.
    ///
    /// Cancel safety: they may be dropped or not.
    pub async fn drop_unhosted(
        &self,
        inbox: Write<'_>,
        first: MessageId,
        last: MessageId,
    ) -> Result<u64, StoreError> {
        let store = self.store().map_err(StoreError::Unsupported)?;
        let stored = store.open(inbox.grain, inbox.slot, inbox.token).await?;
        let mut messages = store.inbox(inbox.grain, first, limits::PAGE_ITEMS).await?.items;
        messages.retain(|message| message.id <= last);
        let rest = messages.iter().filter_map(|stored| {
            let rest = self.parts.get()?.rest(&Message::decode(&stored.body)?, None)?;
            Some(Outgoing {
                to: inbox.grain.clone(),
                due_ms: 0,
                body: Message { parked: None, ..rest }.encode(),
            })
        });
        let part = Part::new(
            Write { version: stored.version, ..inbox },
            stored.value.map_or(Change::Clear, Change::Save),
        )
        .with_sent(rest.collect())
        .with_taken(messages.iter().map(|message| message.id).collect());
        store.commit(Commit::new(vec![part])?).await?;
        Ok(messages.len() as u64)
    }
}

impl Active {
    pub(crate) async fn carry_out(self, Order { verb, first, last }: Order) -> Result<u64, ErrorKind> {
        self.fence_inbox().await?;
        let _none_runs = self.commits.slow_messages.write().await;
        let _reading = self.commits.inbox.lock().await;
        let (grain, first) =
            (self.owner().grain(), if verb == Verb::Drop { first } else { first.max(FIRST_PARKED) });
        let mut messages = self.node().read_inbox(&grain, first, limits::PAGE_ITEMS).await?.items;
        messages.retain(|message| message.id <= last);
        let (mut again, mut taken) = (Vec::new(), Vec::new());
        for stored in messages {
            let body = self.replacement(stored.body, verb);
            if body.is_some() || verb == Verb::Drop {
                taken.push(stored.id);
            }
            again.extend(body.map(|body| Outgoing { to: grain.clone(), due_ms: 0, body }));
        }
        let taken_count = taken.len() as u64;
        let counts = (!again.is_empty()).then(|| self.state().deaths.clone().without(&[ACTIVATION]));
        self.change_inbox(InboxChange { taken, counts }, again).await?;
        // Others may have waited behind a dropped one.
        self.node().wake_at(&grain, 0);
        Ok(taken_count)
    }

    /// What goes back into the inbox in the place of a message.
    fn replacement(&self, body: Bytes, verb: Verb) -> Option<Bytes> {
        let Some(message) = Message::decode(&body) else {
            return matches!(verb, Verb::Retry | Verb::RetryAnyVersion).then_some(body);
        };
        let rest = match verb {
            Verb::Retry | Verb::RetryAnyVersion => message,
            Verb::Drop => self.node().parts.get()?.rest(&message, None)?,
            Verb::Skip(part) => self.node().parts.get()?.rest(&message, Some(part))?,
        };
        Some(self.unparked(rest, verb).encode())
    }

    fn unparked(&self, message: Message, verb: Verb) -> Message {
        let parked_ms = message
            .parked
            .as_ref()
            .map_or(0, |parked| self.node().clock.wall_ms().saturating_sub(parked.at_ms));
        if !message.has_ids_by_callee && parked_ms >= millis(self.resident.settings().requests_kept) {
            let (grain, method) = (self.owner().grain(), &message.method);
            tracing::warn!(%grain, method, "a message of Millet 0.1.1 is retried; `#[once]` methods may have forgotten its calls");
        }
        Message {
            parked: None,
            version: message.version.filter(|_| verb != Verb::RetryAnyVersion),
            ..message
        }
    }
}
