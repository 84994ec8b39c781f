//! A bot's session over its connections: login, resume, and the move of E24.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, future::OptionFuture};
use millet_core::{BoxFuture, Ran, wait::Backoff};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

use super::{
    Failure, Heard, IN_FLIGHT, Options,
    confirmed::Confirmed,
    line::{Hello, Incoming, Line},
    views::Views,
};
use crate::{
    Reason, limits,
    wire::{self, Id},
};

/// The first tries come at once. Then the wait is random, up to these pauses.
const BACKOFF: Backoff = Backoff::from_millis(50, 2_000);
/// A move waits this long for open answers.
const SETTLE: Duration = Duration::from_secs(1);

pub(super) struct Call {
    pub(super) request: Option<String>,
    pub(super) route: String,
    pub(super) body: Payload,
    /// Dropping it says that the outcome is unknown.
    pub(super) reply: oneshot::Sender<Result<Payload, Failure>>,
}

/// Arguments, or a result.
pub(super) enum Payload {
    Json(Value),
    Binary(Vec<u8>),
}

/// How a connection's use ends.
enum End {
    Broken,
    Farewell(Value),
    /// The next connection is ready.
    Move(Box<Line>),
    /// Nobody holds the bot any more.
    Dropped,
}

pub(super) struct Driver {
    options: Arc<Options>,
    hello: Hello,
    heard: Box<dyn FnMut(Heard) + Send>,
    calls: mpsc::Receiver<Call>,
    /// Calls that have not run and go out first, and those that wait for answers.
    again: VecDeque<Call>,
    sent: Vec<(Id, Call)>,
    /// The connection before a move, while it owes answers. It gives the calls that have not run.
    old: Option<BoxFuture<'static, Vec<Call>>>,
    /// The login that waits for its answer.
    login: Option<Id>,
    user: Option<Value>,
    secrets: Vec<Value>,
    positions: BTreeMap<String, (String, u64)>,
    rooms_version: Value,
    /// The stream that pushes belong to.
    stream: String,
    confirmed: Confirmed,
    pub(super) views: Arc<Mutex<Views>>,
    is_online: bool,
    tries: u32,
    rng_state: u64,
}

impl Driver {
    pub(super) fn new(
        options: Options,
        hello: Hello,
        calls: mpsc::Receiver<Call>,
        heard: Box<dyn FnMut(Heard) + Send>,
    ) -> Self {
        Self {
            rng_state: options.seed,
            options: Arc::new(options),
            hello,
            heard,
            calls,
            again: VecDeque::new(),
            sent: Vec::new(),
            old: None,
            login: None,
            user: None,
            secrets: Vec::new(),
            positions: BTreeMap::new(),
            rooms_version: Value::Null,
            stream: String::new(),
            confirmed: Confirmed::default(),
            views: Arc::default(),
            is_online: false,
            tries: 0,
        }
    }

    pub(super) async fn run(mut self) {
        let mut next = None;
        while !self.calls.is_closed() {
            let Some(mut line) = next.take() else {
                next = self.dial().await;
                continue;
            };
            if line.is_too_old {
                return self.end(Reason::OldClient.name());
            }
            match self.serve(&mut line).await {
                End::Dropped => return,
                End::Move(new) => {
                    let sent = std::mem::take(&mut self.sent);
                    self.old = self
                        .old
                        .take()
                        .or_else(|| (!sent.is_empty()).then(|| last_answers(line, sent).boxed()));
                    next = Some(*new);
                    continue;
                }
                End::Broken => self.sent.clear(),
                End::Farewell(farewell) => {
                    self.again.extend(self.sent.drain(..).map(|(_, call)| call));
                    let error = farewell["error"].as_str().unwrap_or_default();
                    let needs_help =
                        [Reason::SessionEnded, Reason::TokenExpired].iter().any(|why| why.name() == error);
                    if farewell["reconnect"] != true || needs_help {
                        return self.end(error);
                    }
                    if error == Reason::Crowded.name() {
                        drop(line);
                        sleep(Duration::from_millis(farewell["retry_after_ms"].as_u64().unwrap_or_default()))
                            .await;
                    }
                }
            }
            if std::mem::take(&mut self.is_online) {
                (self.heard)(Heard::Lost);
            }
        }
    }

    fn end(mut self, error: &str) {
        (self.heard)(Heard::Offline { error: error.into() });
        self.calls.close();
        for call in self.again.into_iter().chain(std::iter::from_fn(|| self.calls.try_recv().ok())) {
            let _gave_up = call.reply.send(Err(Failure::offline()));
        }
    }

    fn dial(&mut self) -> BoxFuture<'static, Option<Line>> {
        // Knuth's linear congruential generator: enough to spread a crowd.
        self.rng_state =
            self.rng_state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let limit = self.tries.checked_sub(2).map_or(Duration::ZERO, |n| BACKOFF.after(n));
        let (wait, options) =
            (limit * u32::from(self.rng_state.to_be_bytes()[0]) / 255, self.options.clone());
        self.tries = self.tries.saturating_add(1);
        let hello = self.hello.clone();
        sleep(wait).then(move |()| Line::open(options, hello)).boxed()
    }

    async fn serve(&mut self, line: &mut Line) -> End {
        self.confirmed.reset();
        self.log_in(line);
        let mut moving: Option<BoxFuture<'static, Option<Line>>> = None;
        loop {
            let may_send = self.login.is_none() && self.old.is_none();
            while let Some(call) = self.again.pop_front_if(|_| may_send) {
                self.send(line, call);
            }
            self.confirmed.fetch_if_due(line);
            if self.login.is_none() {
                self.views.lock().watch_if_due(line);
            }
            tokio::select! {
                biased;
                Some(unrun) = OptionFuture::from(self.old.as_mut()) => {
                    self.again.extend(unrun);
                    self.old = None;
                }
                Some(new) = OptionFuture::from(moving.as_mut()) => match new {
                    Some(new) => return self.settle(line).await.unwrap_or(End::Move(Box::new(new))),
                    None => moving = Some(self.dial()),
                },
                Some(()) = OptionFuture::from(self.confirmed.pause.as_mut()) => self.confirmed.pause = None,
                call = self.calls.recv(), if may_send && self.sent.len() < IN_FLIGHT => match call {
                    Some(call) => self.send(line, call),
                    None => return End::Dropped,
                },
                incoming = line.next() => match incoming {
                    Incoming::Push(name, _) if name == "millet.move" => moving = moving.or_else(|| Some(self.dial())),
                    incoming => if let Some(end) = self.take(incoming, line) {
                        return end;
                    },
                },
            }
        }
    }

    /// Waits a moment for open answers. Without a session it waits for all: one may be a login.
    async fn settle(&mut self, line: &mut Line) -> Option<End> {
        let limit = if self.is_online { SETTLE } else { limits::LOGIN };
        let answered = async {
            while !self.sent.is_empty() || self.login.is_some() {
                if let end @ Some(_) = self.take(line.next().await, line) {
                    return end;
                }
            }
            None
        };
        timeout(limit, answered).await.ok()?
    }

    fn log_in(&mut self, line: &mut Line) {
        let resume = self.user.as_ref().map(|user| {
            let (positions, version) = (&self.positions, &self.rooms_version);
            json!({ "user": user, "secrets": self.secrets, "positions": positions, "rooms_version": version })
        });
        let body = json!({ "token": self.options.token, "resume": resume }).to_string();
        self.login = (resume.is_some() || self.options.token.is_some())
            .then(|| line.request(None, "millet.login", &body));
        if self.secrets.len() == limits::SECRETS {
            self.secrets.remove(limits::SECRETS / 2);
        }
        self.secrets.push(line.secret.clone());
    }

    fn send(&mut self, line: &mut Line, call: Call) {
        let id = match &call.body {
            _ if call.reply.is_closed() => return,
            Payload::Json(args) => {
                Some(line.request(call.request.as_deref(), &call.route, &args.to_string()))
            }
            Payload::Binary(args) => line.binary_request(&call.route, args),
        };
        match id {
            Some(id) => self.sent.push((id, call)),
            None => drop(call.reply.send(Err(Failure::new(
                "bad_request",
                "the gateway takes only JSON",
                Ran::No,
            )))),
        }
    }

    fn take(&mut self, incoming: Incoming, line: &Line) -> Option<End> {
        match incoming {
            Incoming::Answer(id, Ok(session)) if Some(id) == self.login => self.logged_in(&session, line),
            Incoming::Answer(id, result) if Some(id) == self.confirmed.asked => {
                self.confirmed.answered(result, &mut self.heard)
            }
            Incoming::Answer(id, result) => {
                self.views.lock().answered(id, &result);
                answer(&mut self.sent, id, result.map(Payload::Json));
            }
            Incoming::Bytes(id, result) => answer(&mut self.sent, id, Ok(Payload::Binary(result))),
            Incoming::View(body) => self.views.lock().take(&body),
            Incoming::Push(name, session) if name == "millet.session" => self.logged_in(&session, line),
            Incoming::Push(name, body) if name == "millet.rooms" => self.keep_rooms(&body),
            Incoming::Push(name, _) if name == "millet.outbox" => self.confirmed.is_due = true,
            Incoming::Push(name, _) if name.starts_with(wire::OWN_ROUTES) => {}
            Incoming::Push(name, body) => {
                self.positions.get_mut(&self.stream).into_iter().for_each(|(_, offset)| *offset += 1);
                (self.heard)(Heard::Event { stream: self.stream.clone(), name, body });
            }
            Incoming::Position(at) => {
                self.stream = at[0].as_str()?.into();
                self.positions.insert(self.stream.clone(), (at[1].as_str()?.into(), at[2].as_u64()?));
                if at[3] == "gap" {
                    (self.heard)(Heard::Gap { stream: self.stream.clone() });
                }
            }
            Incoming::Farewell(farewell) => return Some(End::Farewell(farewell)),
            Incoming::Handshake(_) | Incoming::Broken => return Some(End::Broken),
        }
        None
    }

    fn logged_in(&mut self, session: &Value, line: &Line) {
        let resumed = self.user.replace(session["user"].clone()).is_some();
        (self.login, self.secrets, self.is_online, self.tries) = (None, vec![line.secret.clone()], true, 0);
        self.positions = serde_json::from_value(session["positions"].clone()).unwrap_or_default();
        self.rooms_version = session["rooms_version"].clone();
        self.confirmed.is_due = session["confirmed"] == true;
        self.views.lock().are_due = resumed;
        (self.heard)(Heard::Online { session: session["session"].as_u64().unwrap_or_default(), resumed });
    }

    fn keep_rooms(&mut self, told: &Value) {
        self.rooms_version = told["rooms_version"].clone();
        let rooms = told["rooms"].as_array().map_or(&[][..], Vec::as_slice);
        self.positions.retain(|stream, _| stream.is_empty() || rooms.iter().any(|room| room == stream));
    }
}

/// Takes the answers that a connection still owes, and gives the calls that have not run.
async fn last_answers(mut line: Line, mut sent: Vec<(Id, Call)>) -> Vec<Call> {
    let answered = async {
        while !sent.is_empty() {
            match line.next().await {
                Incoming::Answer(id, result) => answer(&mut sent, id, result.map(Payload::Json)),
                Incoming::Bytes(id, result) => answer(&mut sent, id, Ok(Payload::Binary(result))),
                Incoming::Farewell(_) => break,
                Incoming::Broken => sent.clear(),
                Incoming::Handshake(_) | Incoming::Push(..) | Incoming::Position(_) | Incoming::View(_) => {}
            }
        }
        sent.into_iter().map(|(_, call)| call).collect()
    };
    timeout(limits::CALL_DEADLINE + SETTLE, answered).await.unwrap_or_default()
}

fn answer(sent: &mut Vec<(Id, Call)>, id: Id, result: Result<Payload, Value>) {
    let Some(at) = sent.iter().position(|(other, _)| *other == id) else { return };
    let failure = |error: Value| {
        let text = |field| error[field].as_str().unwrap_or_default();
        let ran = [("no", Ran::No), ("yes", Ran::Yes)].into_iter().find(|(name, _)| *name == text("ran"));
        Failure::new(text("error"), text("message"), ran.map_or(Ran::Unknown, |(_, ran)| ran))
    };
    let _gave_up = sent.remove(at).1.reply.send(result.map_err(failure));
}
