//! A connection's handshake and its one login: by a token, by an open method, or as a resume.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_core::BootTime;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Handshake, Link, Now, Token,
    forms::{Capabilities, ResultBody},
    places::ResumePoint,
};
use crate::{
    Farewell, Reason,
    bans::Refusal,
    connection_id::Stage,
    limits,
    login::{Login, SecretHash, is_name},
    protocol::{Order, Ordered},
    stream::Position,
    wire::{self, Id, Kind},
};

/// A login whose answer the client has not got.
pub(super) struct Pending {
    /// `None` once the driver has taken it.
    login: Option<Login>,
    is_resume: bool,
    origin: LoginOrigin,
    expires_ms: Option<u64>,
    /// What a resume shows, until the streams have begun.
    shown: Option<ResumePoint>,
    grace_ms: Option<u64>,
}

/// A renewal whose token was issued ahead of our clock. The user's grain must know that before a kick (E30).
pub(super) struct Renewal {
    /// `None` once the driver has taken it.
    login: Option<Login>,
    id: Option<Id>,
    answer: String,
}

/// What has begun a login, and so how it is answered.
enum LoginOrigin {
    Handshake,
    Request(Option<Id>),
    /// The answer of an open method.
    Method(Option<Id>, ResultBody),
}

/// The body of `millet.login` and `millet.renew`.
#[derive(Deserialize)]
struct Credentials {
    token: Option<String>,
    resume: Option<Resume>,
    /// The client goes on as this user only.
    user: Option<String>,
}

#[derive(Deserialize)]
struct Resume {
    user: String,
    secrets: Vec<String>,
    #[serde(default)]
    positions: BTreeMap<String, (String, u64)>,
    rooms_version: Option<u64>,
}

impl Link {
    /// The login that the driver is to bring to the user's grain, once.
    pub(crate) fn take_login(&mut self) -> Option<Login> {
        self.pending.as_mut()?.login.take()
    }

    /// The login that the driver is to repeat at the user's grain, once. Then it calls [`Link::renewed`].
    pub(crate) fn take_renewal(&mut self) -> Option<Login> {
        self.renewal.as_mut()?.login.take()
    }

    /// Answers the renewal.
    pub(crate) fn renewed(&mut self) {
        if let Some(renewal) = self.renewal.take().filter(|_| !self.admission.is_closing()) {
            self.answer(renewal.id, &renewal.answer);
        }
    }

    /// The user's grain has refused the login.
    pub(crate) fn refused(&mut self, refusal: Refusal) {
        if self.stage() == Stage::Waiting {
            self.close_for(refusal);
        }
    }

    /// Carries out an order. The answer is [`Link::stage`].
    pub(crate) fn order(&mut self, ordered: Ordered, now: Now) {
        let Ordered { order, last, grace_ms, device, values, banned_until_ms, .. } = ordered;
        values.into_iter().for_each(|values| self.set_values(values));
        match order {
            Order::Ask => {}
            Order::Admit(admit) => match (self.admission.admit(), self.user.clone()) {
                (true, Some(user)) => {
                    self.set_device(device);
                    (self.session, self.revoked_ms) = (Some(admit.session), admit.revoked_ms);
                    self.policy.figures.sessions.fetch_add(1, Relaxed);
                    self.pending.iter_mut().for_each(|pending| pending.grace_ms = grace_ms);
                    let shown = self.pending.as_mut().and_then(|pending| pending.shown.take());
                    self.streams.begin(user, admit, shown);
                }
                _ => self.order(Ordered::new(self.id, Order::Rooms(admit.rooms)), now),
            },
            Order::Rooms(rooms) if !self.admission.is_closing() => self.streams.change(rooms),
            Order::Rooms(_) => {}
            Order::End(farewell) => {
                let farewell = self.with_ban(farewell, banned_until_ms);
                self.close_after(farewell, last, now);
            }
            Order::Name { call, user } => self.calls.name(call, user, device),
        }
    }

    /// Answers the login once each stream's starting point is known. Without those, the client could not resume.
    pub(crate) fn answer_login(&mut self, now: Now) {
        let is_ready = self.session.is_some() && self.admission.may_pass(now.is_valid);
        let Some(pending) = self.pending.take_if(|_| is_ready && self.streams.have_begun()) else { return };
        let figures = &self.policy.figures;
        if pending.is_resume { &figures.resumes } else { &figures.logins }.fetch_add(1, Relaxed);
        self.release_address_quota();
        let user = json!({ "user": self.user, "session": self.session });
        let mut session = user.clone();
        session["expires_in_ms"] = self.expire_at(pending.expires_ms, now).into();
        let (rooms, version) = self.streams.tell_rooms();
        (session["rooms"], session["positions"]) = (rooms, self.streams.positions());
        (session["rooms_version"], session["grace_ms"]) = (version.into(), pending.grace_ms.into());
        if self.repeats {
            // Only after a login: a stranger gets no list of names (E28), and no large answer (E32).
            session["repeatable"] = json!(self.policy.routes.repeatable);
        }
        if let Some(device) = self.device() {
            session["device"] = json!(device);
        }
        if self.confirms {
            session["confirmed"] = true.into();
        }
        match pending.origin {
            LoginOrigin::Handshake => self.answer_handshake(&user, now),
            LoginOrigin::Request(id) => self.answer(id, &session.to_string()),
            LoginOrigin::Method(id, result) => {
                if self.has_extension {
                    self.push("millet.session", &session);
                }
                self.put_result(id, &result);
            }
        }
    }

    /// Tells the client that confirmed pushes wait. One whose login is not answered yet fetches after the answer.
    pub(crate) fn hint(&mut self) {
        let is_ready = self.handshake == Handshake::Done && self.pending.is_none();
        if self.confirms && is_ready && !self.admission.is_closing() {
            self.push("millet.outbox", &json!({}));
        }
    }

    pub(super) fn handle_handshake(&mut self, body: &[u8], now: Now) -> Result<(), Reason> {
        self.handshake = Handshake::Unanswered;
        if self.close_if_banned(now) {
            return Ok(());
        }
        // A frozen gateway refuses the handshake, so that a client does not give up a working connection for it.
        self.early_refusal.or((!now.is_valid).then_some(Reason::Busy)).map_or(Ok(()), Err)?;
        // nano's clients may send nothing.
        let text = wire::read_text(if body.is_empty() { b"{}" } else { body });
        let hello: Value =
            text.and_then(|text| serde_json::from_str(&text).ok()).ok_or(Reason::BadHandshake)?;
        self.has_extension = hello["sys"]["millet"].is_object();
        self.takes_pieces = hello["sys"]["millet"]["pieces"] == true;
        self.capabilities = Capabilities::offered(&hello["sys"]["millet"]);
        self.repeats = hello["sys"]["millet"]["repeats"] == true;
        self.confirms = hello["sys"]["millet"]["confirmed"] == true && self.policy.routes.has_outbox();
        if let Err(text) = self.policy.rules().check_version(hello["user"]["version"].as_str()) {
            self.close(Farewell { reason: Reason::OldClient, text: Some(text) });
            return Ok(());
        }
        if self.screen_handshake(&hello) { self.accept_handshake(&hello, now) } else { Ok(()) }
    }

    /// Answers a handshake that has passed the middleware, or begins its login.
    pub(super) fn accept_handshake(&mut self, hello: &Value, now: Now) -> Result<(), Reason> {
        match hello["user"]["token"].as_str() {
            Some(token) => {
                let shown = Credentials { token: Some(token.into()), resume: None, user: None };
                self.login(LoginOrigin::Handshake, shown, now)
            }
            None => {
                self.deadline = (now.boot.after(limits::ANONYMOUS), Reason::Timeout);
                self.answer_handshake(&json!({}), now);
                Ok(())
            }
        }
    }

    pub(super) fn login_by_request(&mut self, id: Option<Id>, body: &str, now: Now) {
        if self.user.is_some() {
            return self.refuse(id, Reason::OtherUser);
        }
        let credentials = serde_json::from_str(body).map_err(|_| Reason::BadPacket);
        if let Err(reason) = credentials.and_then(|shown| self.login(LoginOrigin::Request(id), shown, now)) {
            self.refuse_login(LoginOrigin::Request(id), reason);
            self.close(reason.into());
        }
    }

    /// An open method has named `user` and succeeded (E23).
    pub(super) fn login_by_method(
        &mut self,
        id: Option<Id>,
        user: Arc<str>,
        device: Option<Arc<str>>,
        result: ResultBody,
        now: Now,
    ) {
        let begun = match &self.user {
            Some(same) if *same == user && self.device() == device.as_ref() && self.pending.is_none() => {
                return self.put_result(id, &result);
            }
            Some(_) => Err(Reason::OtherUser),
            None => self.begin(LoginOrigin::Method(id, result), user, device, None, None, now),
        };
        if let Err(reason) = begun {
            self.policy.count(reason);
            self.fail(id, reason.json(), "yes");
        }
    }

    pub(super) fn renew(&mut self, id: Option<Id>, body: &str, now: Now) {
        if self.session.is_none() || self.pending.is_some() {
            return self.refuse(id, Reason::NotLoggedIn);
        }
        if self.renewal.is_some() {
            return self.refuse(id, Reason::Busy);
        }
        let shown = serde_json::from_str::<Credentials>(body).ok().and_then(|shown| shown.token);
        match self.policy.claims(&shown.unwrap_or_default()).map(|(token, _)| token) {
            Ok(token) if self.user.as_deref() != Some(&token.user) => self.refuse(id, Reason::OtherUser),
            Ok(token) if Some(token.issued_ms) <= self.revoked_ms => self.refuse(id, Reason::TokenRevoked),
            Ok(token) => {
                let left = self.expire_at(Some(token.expires_ms), now);
                let answer = json!({ "expires_in_ms": left }).to_string();
                if token.issued_ms <= now.wall_ms {
                    return self.answer(id, &answer);
                }
                let login = Some(self.login_with(&[], Some(&token)));
                self.renewal = Some(Box::new(Renewal { login, id, answer }));
            }
            Err(reason) => {
                // Not counted against the address: others behind it could not log in.
                self.rate.take(limits::BAD_RENEWAL, now.boot);
                self.refuse(id, reason);
            }
        }
    }

    /// The connection ends before its login was answered.
    pub(super) fn abandon_login(&mut self, reason: Reason) {
        if let Some(pending) = self.pending.take() {
            // A resume without a token may name anybody. It counts also if the client leaves before it is refused.
            let is_unproven = pending.is_resume && pending.expires_ms.is_none() && self.session.is_none();
            if is_unproven && !matches!(reason, Reason::Busy | Reason::Leaving) {
                self.policy.failed(self.address, self.last_seen);
            }
            self.refuse_login(pending.origin, reason);
        }
    }

    fn refuse_login(&mut self, origin: LoginOrigin, reason: Reason) {
        match origin {
            LoginOrigin::Method(id, _) => self.fail(id, reason.json(), "yes"),
            LoginOrigin::Request(id) if !self.has_extension => self.fail(id, reason.json(), "no"),
            // The farewell is the answer.
            LoginOrigin::Request(_) | LoginOrigin::Handshake => {}
        }
    }

    fn login(
        &mut self,
        origin: LoginOrigin,
        Credentials { token, resume, user: expected }: Credentials,
        now: Now,
    ) -> Result<(), Reason> {
        self.policy.may_authenticate(self.address, now.boot)?;
        let token = token.map(|token| self.policy.claims(&token)).transpose();
        // `Busy`: the token names a key that has yet to be fetched.
        if matches!(token, Err(Reason::BadToken | Reason::Busy)) {
            self.policy.failed(self.address, now.boot);
        }
        let (token, claims) = token?.unzip();
        let expected = resume.as_ref().map(|resume| &resume.user).or(expected.as_ref());
        let user = match (&token, &resume) {
            // Without a secret, it would be a login without any proof.
            (_, Some(resume)) if !(1..=limits::SECRETS).contains(&resume.secrets.len()) => {
                return Err(Reason::BadPacket);
            }
            (Some(token), _) if expected.is_some_and(|user| *user != token.user) => {
                return Err(Reason::OtherUser);
            }
            (Some(Token { user, .. }), _) | (None, Some(Resume { user, .. })) => user.as_str().into(),
            (None, None) => return Err(Reason::BadToken),
        };
        if resume.is_none() && self.policy.storm.lock().is_crowded(now.boot) {
            return Err(Reason::Crowded);
        }
        self.begin(origin, user, claims.and_then(|claims| claims.device), token, resume, now)
    }

    fn begin(
        &mut self,
        origin: LoginOrigin,
        user: Arc<str>,
        device: Option<Arc<str>>,
        token: Option<Token>,
        resume: Option<Resume>,
        now: Now,
    ) -> Result<(), Reason> {
        if !self.policy.routes.fits(&user) {
            return Err(Reason::BadUser);
        }
        if !device.as_deref().is_none_or(is_name) {
            return Err(Reason::BadDevice);
        }
        let (secrets, positions, version) =
            resume.map(|resume| (resume.secrets, resume.positions, resume.rooms_version)).unwrap_or_default();
        let parse = |(name, (stream, offset)): (String, (String, u64))| {
            Some((name, Position::parse(&stream, offset)?))
        };
        let shown = positions.into_iter().take(2 * limits::ROOMS).map(parse).collect::<Option<_>>();
        let shown = ResumePoint { positions: shown.ok_or(Reason::BadPacket)?, version };
        if !self.admission.ask() {
            return Err(Reason::Closed);
        }
        self.set_device(device);
        let login = Some(self.login_with(&secrets, token.as_ref()));
        let (is_resume, expires_ms) = (!secrets.is_empty(), token.map(|token| token.expires_ms));
        let shown = is_resume.then_some(shown);
        self.pending =
            Some(Box::new(Pending { login, is_resume, origin, expires_ms, shown, grace_ms: None }));
        (self.user, self.deadline) = (Some(user), (now.boot.after(limits::LOGIN), Reason::Busy));
        Ok(())
    }

    fn login_with(&self, secrets: &[String], token: Option<&Token>) -> Login {
        Login {
            connection: self.id,
            secret: SecretHash::of(&self.secret()),
            resumes: secrets.iter().map(|secret| SecretHash::of(secret)).collect(),
            token_ms: token.map(|token| token.issued_ms),
            hooks: self.policy.routes.hooks.clone(),
        }
    }

    /// Sets the connection's deadline from its token's expiry, and returns the milliseconds until that.
    pub(super) fn expire_at(&mut self, expires_ms: Option<u64>, now: Now) -> Option<u64> {
        let left = |at| {
            (Duration::from_millis(at) + limits::LEEWAY).saturating_sub(Duration::from_millis(now.wall_ms))
        };
        self.deadline =
            (expires_ms.map_or(BootTime::NEVER, |at| now.boot.after(left(at))), Reason::TokenExpired);
        expires_ms.map(|at| at.saturating_sub(now.wall_ms))
    }

    fn answer_handshake(&mut self, user: &Value, now: Now) {
        let mut sys = json!({ "heartbeat": self.policy.settings.heartbeat.as_secs() });
        if self.has_extension {
            sys["millet"] = json!({ "version": 1, "secret": self.secret() });
        }
        self.add_capabilities(&mut sys, now);
        let answer = json!({ "code": 200, "sys": sys, "user": user }).to_string();
        wire::put_packet(&mut self.out, Kind::Handshake, &[wire::escape(&answer).as_bytes()]);
        (self.handshake, self.last_seen) = (Handshake::Answered, now.boot);
    }

    fn secret(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.secret))
    }
}
