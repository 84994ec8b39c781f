//! A bot's confirmed pushes. Each fetch acknowledges what the one before it has brought.

use std::time::Duration;

use futures::FutureExt as _;
use millet_core::BoxFuture;
use serde_json::{Value, json};

use super::{Heard, line::Line};
use crate::wire::Id;

/// Before a fetch that has failed is repeated.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Confirmed {
    /// There may be something to fetch.
    pub(super) is_due: bool,
    /// The fetch that waits for its answer.
    pub(super) asked: Option<Id>,
    pub(super) pause: Option<BoxFuture<'static, ()>>,
    /// The ids of pushes that were shown, until their acknowledgement is answered.
    handled: Vec<Value>,
}

impl Confirmed {
    /// A new connection begins.
    pub(super) fn reset(&mut self) {
        (self.is_due, self.asked, self.pause) = (false, None, None);
    }

    pub(super) fn fetch_if_due(&mut self, line: &mut Line) {
        if self.asked.is_none() && self.pause.is_none() && std::mem::take(&mut self.is_due) {
            let args = json!({ "handled": self.handled, "skip": [] }).to_string();
            self.asked = Some(line.request(None, "millet.Outbox.fetch", &args));
        }
    }

    pub(super) fn answered(&mut self, answer: Result<Value, Value>, heard: &mut dyn FnMut(Heard)) {
        self.asked = None;
        let Ok(Value::Array(pushes)) = answer else {
            (self.is_due, self.pause) = (true, Some(tokio::time::sleep(PAUSE).boxed()));
            return;
        };
        self.is_due |= !pushes.is_empty();
        self.handled = pushes.iter().map(|push| push["id"].clone()).collect();
        for push in &pushes {
            let text = |field: &str| push[field].as_str().unwrap_or_default();
            let body = serde_json::from_str(text("json")).unwrap_or_default();
            heard(Heard::Event { stream: String::new(), name: text("event").into(), body });
        }
    }
}
