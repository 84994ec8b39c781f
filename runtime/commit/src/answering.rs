//! Dispatches a request from another node to the transaction, inbox or view code of an activation.

use bytes::Bytes;
use millet_core::{BoxFuture, Envelope, ErrorKind};

use crate::{
    Active,
    wire::{Kind, Request, encode},
};

impl Request {
    /// Carries it out. An error that the directory follows means that no method has run. The future must run to its end.
    pub fn answer(self, active: Active, envelope: Envelope) -> BoxFuture<'static, Result<Bytes, ErrorKind>> {
        match self.0 {
            Kind::Join(join) => active.answer_join(join, envelope),
            Kind::Decide(attempt, verdict, commit_ms) => {
                active.note_commit_time(commit_ms);
                active.decide(attempt, verdict);
                Box::pin(async { Ok(Bytes::new()) })
            }
            Kind::HandOver(hand_over) => active.answer_hand_over(hand_over),
            Kind::Settle(attempt) => Box::pin(async move { Ok(encode(&active.settle(attempt).await)) }),
            Kind::View(request) => active.answer_view(request),
            Kind::Wake => Box::pin(async { active.wake().await.map(|()| Bytes::new()) }),
            Kind::Order(order) => {
                Box::pin(async move { active.carry_out(order).await.map(|count| encode(&count)) })
            }
        }
    }
}
