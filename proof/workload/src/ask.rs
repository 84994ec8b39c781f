//! One operation: the call, and what its end means. The outcome is exactly what `ran()` says: no is
//! `fail`, all else that is no answer is `unknown`.

use std::time::Duration;

use millet::{CallError, Key, Ran, core::Service as _};
use millet_oracle::history::{Account, Call, OpId, Sent, Served, Value, Workload};

use crate::{
    grains::{
        Appended, Pages,
        account::{AccountService, OPENING, Statement, account},
        alarm::{AlarmService, alarm},
        counter::{CounterService, counter},
        diary::{DiaryService, diary},
        issuer::{IssuerService, issuer},
        nomad::{NomadService, nomad},
        register::{RegisterService, register},
        singleton::{SingletonService, singleton},
        sleeper::{SleeperService, sleeper},
    },
    recorder::Recorder,
    way::Way,
};

/// Answers come by their deadline (G5); one that does not for so much longer, on a clock that may be
/// 10 % slower than the caller's, is given up, and that is recorded.
const GRACE: Duration = Duration::from_secs(2);

/// The type of the store's registers. Its rows belong to no grain.
pub(crate) const STORE_TYPE: &str = "proof.Store";

/// Why there is no answer.
pub(crate) struct Failed {
    pub(crate) ran: Ran,
    pub(crate) why: String,
}

impl Failed {
    pub(crate) fn not_run(why: String) -> Self {
        Self { ran: Ran::No, why }
    }

    /// Writes it as the end of an operation.
    pub(crate) fn record(&self, recorder: &Recorder, op: OpId) {
        match self.ran {
            Ran::No => recorder.fail(op, self.why.clone()),
            Ran::Yes | Ran::Unknown => recorder.unknown(op, self.why.clone()),
        }
    }
}

impl<E: std::fmt::Display> From<CallError<E>> for Failed {
    fn from(e: CallError<E>) -> Self {
        Self { ran: e.ran(), why: e.to_string() }
    }
}

/// The type name of a workload's grains; that of the store's registers names no type.
pub(crate) fn type_name(workload: Workload) -> &'static str {
    match workload {
        Workload::Counter => CounterService::NAME,
        Workload::Account => AccountService::NAME,
        Workload::Register => RegisterService::NAME,
        Workload::Store => STORE_TYPE,
        Workload::Singleton => SingletonService::NAME,
        Workload::Idle => SleeperService::NAME,
        Workload::WriteBehind => DiaryService::NAME,
        Workload::Nomad => NomadService::NAME,
        Workload::Reminder => AlarmService::NAME,
        Workload::Snowflake => IssuerService::NAME,
    }
}

/// Sends an operation and records its beginning and its end.
pub(crate) async fn perform<W: Way>(
    way: &W,
    recorder: &Recorder,
    (client, workload, key): (u32, Workload, u64),
    call: impl FnOnce(OpId) -> Call,
    deadline: Duration,
) -> Result<Value, Failed> {
    let (op, call) = recorder.invoke(client, workload, (type_name(workload), key), call);
    let end = ask(way, workload, key, op, &call, deadline).await;
    record(recorder, op, end)
}

/// Writes the end of an operation.
pub(crate) fn record(
    recorder: &Recorder,
    op: OpId,
    end: Result<(Served, Value), Failed>,
) -> Result<Value, Failed> {
    let (served, value) = end.inspect_err(|failed| failed.record(recorder, op))?;
    recorder.ok(op, Some(served), value.clone());
    Ok(value)
}

/// One attempt at an operation.
pub(crate) async fn ask<W: Way>(
    way: &W,
    workload: Workload,
    key: u64,
    op: OpId,
    call: &Call,
    deadline: Duration,
) -> Result<(Served, Value), Failed> {
    in_time((workload, key), op, deadline, dispatch(way, workload, key, op, call, deadline)).await
}

/// Has a counter's neighbour tell it an append. Nobody answers a tell: unless it never left, it may have run.
pub(crate) async fn tell<W: Way>(
    way: &W,
    (neighbour, to): (u64, u64),
    op: OpId,
    deadline: Duration,
) -> Failed {
    let args = counter::PassOnArgs { op, to };
    let asked = async { Ok(way.call::<counter::PassOn>(Key::Int(neighbour), args, deadline).await?) };
    match in_time((Workload::Counter, to), op, deadline, asked).await {
        Ok(true) => Failed { ran: Ran::Unknown, why: "told".into() },
        Ok(false) => Failed { ran: Ran::No, why: "the tell did not leave".into() },
        Err(failed) => failed,
    }
}

/// Has an alarm set a reminder.
pub(crate) async fn remind<W: Way>(
    way: &W,
    key: u64,
    args: alarm::SetArgs,
    deadline: Duration,
) -> Result<(Served, Value), Failed> {
    let op = args.op;
    let set = way.call::<alarm::Set>(Key::Int(key), args, deadline);
    in_time((Workload::Reminder, key), op, deadline, async { Ok((set.await?, Value::Done)) }).await
}

/// What a call ends with, or that it does not end.
async fn in_time<T>(
    (workload, key): (Workload, u64),
    op: OpId,
    deadline: Duration,
    call: impl Future<Output = Result<T, Failed>>,
) -> Result<T, Failed> {
    let limit = deadline + deadline / 5 + GRACE;
    match tokio::time::timeout(limit, call).await {
        Ok(end) => end,
        Err(_) => {
            let why = format!("no end at all {limit:?} after a call with a deadline of {deadline:?}");
            tracing::error!(op, ?workload, key, "{why}");
            Err(Failed { ran: Ran::Unknown, why })
        }
    }
}

async fn dispatch<W: Way>(
    way: &W,
    workload: Workload,
    key: u64,
    op: OpId,
    call: &Call,
    d: Duration,
) -> Result<(Served, Value), Failed> {
    let k = Key::Int(key);
    Ok(match (workload, call) {
        (Workload::Counter, Call::Append) => {
            appended(way.call::<counter::Append>(k, counter::AppendArgs { op }, d).await?)
        }
        (Workload::Singleton, Call::Append) => {
            appended(way.call::<singleton::Append>(k, singleton::AppendArgs { op }, d).await?)
        }
        (Workload::Idle, Call::Append) => {
            appended(way.call::<sleeper::Append>(k, sleeper::AppendArgs { op }, d).await?)
        }
        (Workload::WriteBehind, Call::Append) => {
            appended(way.call::<diary::Append>(k, diary::AppendArgs { op }, d).await?)
        }
        (Workload::WriteBehind, Call::Ledger) => {
            pages(way.call::<diary::Read>(k, diary::ReadArgs {}, d).await?)
        }
        (Workload::Counter, Call::Ledger) => {
            pages(way.call::<counter::Read>(k, counter::ReadArgs {}, d).await?)
        }
        (Workload::Singleton, Call::Ledger) => {
            pages(way.call::<singleton::Read>(k, singleton::ReadArgs {}, d).await?)
        }
        (Workload::Idle, Call::Ledger) => pages(way.call::<sleeper::Read>(k, sleeper::ReadArgs {}, d).await?),
        (Workload::Nomad, _) => nomad(way, k, op, call, d).await?,
        (Workload::Reminder, Call::Ledger) => pages(way.call::<alarm::Read>(k, alarm::ReadArgs {}, d).await?),
        (Workload::Counter, Call::StepDown) => {
            (way.call::<counter::StepDown>(k, counter::StepDownArgs {}, d).await?, Value::Done)
        }
        (Workload::Singleton, Call::StepDown) => {
            (way.call::<singleton::StepDown>(k, singleton::StepDownArgs {}, d).await?, Value::Done)
        }
        (Workload::Account, Call::Transfer { to, amount }) => {
            let to = to.rsplit('/').next().and_then(|key| key.parse().ok()).unwrap_or(key);
            let args = account::TransferArgs { op, to, amount: *amount };
            let made = way.call::<account::Transfer>(k, args, d).await?;
            (made.by, made.refused.map_or(Value::Done, |why| Value::Refused { why }))
        }
        (Workload::Account, Call::Account) => {
            statement(way.call::<account::Settle>(k, account::SettleArgs {}, d).await?)
        }
        (Workload::Register, Call::Read) => {
            let held = way.call::<register::Read>(k, register::ReadArgs {}, d).await?;
            (held.by, Value::Register { value: held.value })
        }
        (Workload::Register, &Call::Write { value }) => {
            (way.call::<register::Write>(k, register::WriteArgs { value }, d).await?.by, Value::Done)
        }
        (Workload::Register, &Call::Cas { from, to }) => {
            let held = way.call::<register::Cas>(k, register::CasArgs { from, to }, d).await?;
            (held.by, Value::Swapped { done: held.value == from, seen: held.value })
        }
        (Workload::Snowflake, &Call::Ids { count }) => {
            let issued = way.call::<issuer::Issue>(k, issuer::IssueArgs { count }, d).await?;
            match issued.refused {
                Some(why) if issued.ids.is_empty() => (issued.by, Value::Refused { why }),
                _ => (issued.by, Value::Ids { ids: issued.ids }),
            }
        }
        _ => return Err(Failed::not_run(format!("{workload:?} has no {call:?}: the workload is wrong"))),
    })
}

async fn nomad<W: Way>(
    way: &W,
    k: Key,
    op: OpId,
    call: &Call,
    d: Duration,
) -> Result<(Served, Value), Failed> {
    Ok(match call {
        Call::Append => appended(way.call::<nomad::Append>(k, nomad::AppendArgs { op }, d).await?),
        Call::Ledger => pages(way.call::<nomad::Read>(k, nomad::ReadArgs {}, d).await?),
        Call::Migrate => (way.call::<nomad::Wander>(k, nomad::WanderArgs {}, d).await?, Value::Done),
        Call::StepDown => (way.call::<nomad::StepDown>(k, nomad::StepDownArgs {}, d).await?, Value::Done),
        _ => return Err(Failed::not_run(format!("a nomad has no {call:?}: the workload is wrong"))),
    })
}

fn appended(Appended { by, position, version }: Appended) -> (Served, Value) {
    (by, Value::Appended { position, version })
}

fn pages(Pages { by, entries }: Pages) -> (Served, Value) {
    (by, Value::Ledger { entries })
}

fn statement(s: Statement) -> (Served, Value) {
    let name = |key: u64| format!("{}/{key}", AccountService::NAME);
    let sent = s.sent.into_iter().map(|l| Sent { op: l.op, to: name(l.to), amount: l.amount });
    let account = Account {
        opening: OPENING,
        balance: s.balance,
        sent: sent.collect(),
        received: s.received.into_iter().map(|(from, r)| (name(from), r)).collect(),
        pending: s.pending,
    };
    (s.by, Value::Account(account))
}
