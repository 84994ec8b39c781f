//! The views that a bot watches. It asks for them again on each new connection.

use std::collections::BTreeMap;

use millet_core::Ran;
use serde_json::{Value, json};

use super::{Bot, Failure, line::Line};
use crate::{
    view::packet::{self, Part},
    wire::Id,
};

#[derive(Default)]
pub(super) struct Views {
    last: u16,
    all: BTreeMap<u16, Watch>,
    /// A new connection does not know them yet.
    pub(super) are_due: bool,
}

struct Watch {
    request: Value,
    /// The repeated request that waits for its answer.
    asked: Option<Id>,
    value: Option<millet_codec::patch::Value>,
    show: Box<dyn FnMut(Result<Value, Failure>) + Send>,
}

impl Bot {
    /// Watches a view after the login, and returns the id for [`Bot::unwatch`]. `show` gets each value, or why there is
    /// none; `bad_patch` if the gateway's bytes cannot be applied.
    ///
    /// # Errors
    /// As [`Bot::call`].
    ///
    /// Cancel safety: the watch may go on.
    pub async fn watch(
        &self,
        view: &str,
        show: impl FnMut(Result<Value, Failure>) + Send + 'static,
    ) -> Result<u16, Failure> {
        let (id, request) = {
            let views = &mut *self.1.lock();
            let free =
                (1..=u16::MAX).map(|n| views.last.wrapping_add(n)).find(|id| !views.all.contains_key(id));
            views.last =
                free.ok_or_else(|| Failure::new("bad_request", "no id is free for a watch", Ran::No))?;
            let request = json!({ "id": views.last, "view": view });
            views.all.insert(
                views.last,
                Watch { request: request.clone(), asked: None, value: None, show: Box::new(show) },
            );
            (views.last, request)
        };
        self.call("millet.watch", request)
            .await
            .map(|_| id)
            .inspect_err(|_| drop(self.1.lock().all.remove(&id)))
    }

    /// Ends a watch.
    ///
    /// # Errors
    /// As [`Bot::call`]. Nothing more is shown all the same.
    pub async fn unwatch(&self, id: u16) -> Result<(), Failure> {
        self.1.lock().all.remove(&id);
        self.call("millet.unwatch", json!({ "id": id })).await.map(drop)
    }
}

impl Views {
    pub(super) fn watch_if_due(&mut self, line: &mut Line) {
        if std::mem::take(&mut self.are_due) {
            for watch in self.all.values_mut() {
                watch.asked = Some(line.request(None, "millet.watch", &watch.request.to_string()));
            }
        }
    }

    /// Shows that a new gateway has refused a watch.
    pub(super) fn answered(&mut self, id: Id, answer: &Result<Value, Value>) {
        for watch in self.all.values_mut() {
            if let (Some(_), Err(error)) = (watch.asked.take_if(|asked| *asked == id), answer) {
                (watch.show)(Err(failure(error)));
            }
        }
    }

    pub(super) fn take(&mut self, body: &[u8]) {
        let Some((id, part, payload)) = packet::read(body) else { return };
        let Some(watch) = self.all.get_mut(&id) else { return };
        watch.value = match (part, watch.value.take()) {
            (Part::Snapshot, _) => millet_codec::patch::Value::from_snapshot(payload).ok(),
            (Part::Patch, old) => old.and_then(|old| old.apply(payload).ok()),
            (Part::Failure, _) => {
                return (watch.show)(Err(failure(&serde_json::from_slice(payload).unwrap_or_default())));
            }
        };
        let value = watch.value.as_ref().and_then(|value| serde_json::from_str(&value.to_json()).ok());
        (watch.show)(
            value.ok_or_else(|| Failure::new("bad_patch", "a view's bytes cannot be applied", Ran::No)),
        );
    }
}

fn failure(error: &Value) -> Failure {
    let text = |field| error[field].as_str().unwrap_or_default();
    Failure::new(text("error"), text("message"), Ran::No)
}
