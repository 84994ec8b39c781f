//! An operator retries or drops messages. Only the receiver's activation may take them, so the order goes there.

use millet_core::{
    CallError, ErrorKind, GrainId, PlatformError, limits,
    store::{MessageId, Outgoing},
};

use crate::{
    Active, Node,
    errors::unanswered,
    message::Message,
    wire::{Kind, Order, Verb, decode},
};

impl Node {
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
}

impl Active {
    pub(crate) async fn carry_out(self, Order { verb, first, last }: Order) -> Result<u64, ErrorKind> {
        self.take_inbox_over().await?;
        let _reading = self.commits.inbox.lock().await;
        let parked = MessageId { due_ms: MessageId::NEVER_MS, number: 0 };
        let mut messages =
            self.read_inbox(if verb != Verb::Drop { first.max(parked) } else { first }).await?.items;
        messages.retain(|message| message.id <= last);
        let again = messages.iter().filter(|_| verb != Verb::Drop).map(|stored| {
            let body =
                Message::decode(&stored.body).map(|message| Message { parked: None, ..message }.encode());
            Outgoing {
                to: self.owner().grain(),
                due_ms: 0,
                body: body.unwrap_or_else(|| stored.body.clone()),
            }
        });
        let (again, taken): (Vec<_>, _) =
            (again.collect(), messages.iter().map(|message| message.id).collect());
        let stored = self.borrow(|mut loan| {
            Box::pin(async move {
                let mut undo = loan.begin().await?;
                loan.active.state().sent.0 = again;
                loan.stage(&mut undo, taken).await?;
                loan.active.commits.stored().await
            })
        });
        stored.await??;
        // Others may have waited behind a dropped one.
        self.node().wake_at(&self.owner().grain(), 0);
        Ok(messages.len() as u64)
    }
}
