//! Registers straight in a state store, without any grain: compare-and-set as the store offers it, by
//! token and version. Every operation opens the row under a token of its own, the highest so far, which
//! fences all operations under way; then it writes what it opened. A read only loads, as a sharded grain does.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, Ran, SessionId, ShardId,
    store::{StateStore, StoreError, Stored, Token, Write},
};
use millet_oracle::history::{Call, OpId, Value, Workload};

use crate::{
    ask::{Failed, STORE_TYPE},
    dice::Dice,
    recorder::Recorder,
    settings::{Role, Settings},
    stop::Stop,
};

const SLOT: &str = "register";
/// No session ends these tokens.
const SESSION: SessionId = SessionId(u64::MAX);
/// Above every session, or the store would sweep the floors of empty registers.
const FIRST_GRANT: u64 = 1 << 40;

/// The registers of one store. Share one by `Arc` between all its clients: it hands out the tokens.
pub struct StoreRegisters {
    /// Connections to the one store; a client stays with one of them.
    stores: Vec<Arc<dyn StateStore>>,
    tokens: AtomicU64,
    ty: GrainType,
}

impl From<StoreError> for Failed {
    fn from(e: StoreError) -> Self {
        let ran = match e {
            StoreError::Unavailable(_) | StoreError::TooLarge { .. } | StoreError::Fenced { .. } => Ran::No,
            _ => Ran::Unknown,
        };
        Self { ran, why: e.to_string() }
    }
}

impl StoreRegisters {
    /// Registers in this store.
    pub fn new(store: Arc<dyn StateStore>) -> Arc<Self> {
        Self::over(vec![store])
    }

    /// The same over several connections, which may follow different leaders.
    pub fn over(stores: Vec<Arc<dyn StateStore>>) -> Arc<Self> {
        let ty = GrainType::new(STORE_TYPE).expect("a valid type name");
        Arc::new(Self { stores, tokens: AtomicU64::new(FIRST_GRANT), ty })
    }

    /// Carries out one operation and records it.
    pub(crate) async fn perform(
        &self,
        recorder: &Recorder,
        client: u32,
        key: u64,
        call: impl FnOnce(OpId) -> Call,
    ) -> Option<Value> {
        let (op, call) = recorder.invoke(client, Workload::Store, (STORE_TYPE, key), call);
        let end = self.carry_out(&*self.stores[client as usize % self.stores.len()], key, &call).await;
        match &end {
            Ok(value) => recorder.ok(op, None, value.clone()),
            Err(failed) => failed.record(recorder, op),
        }
        end.ok()
    }

    async fn carry_out(&self, store: &dyn StateStore, key: u64, call: &Call) -> Result<Value, Failed> {
        let grain = GrainId::new(self.ty.clone(), key);
        let grant = Grant { generation: 1, index: self.tokens.fetch_add(1, Ordering::Relaxed) };
        let token = Token { epoch: Epoch { grant, activation: 1 }, session: SESSION };
        let stored = match call {
            Call::Read => store.load(&grain, SLOT, ShardId(0), token).await,
            _ => store.open(&grain, SLOT, token).await,
        };
        // An open that may have been done has written nothing that a register holds.
        let Stored { version, value } = stored.map_err(|e| Failed::not_run(e.to_string()))?;
        let held = value.map_or(Ok(0), |bytes| decode(&bytes))?;
        let write = |value: u64| {
            let write = Write { grain: &grain, slot: SLOT, shard: None, token, version };
            store.save(write, Bytes::copy_from_slice(&value.to_le_bytes()))
        };
        match *call {
            Call::Read => Ok(Value::Register { value: held }),
            Call::Write { value } => Ok(write(value).await.map(|_| Value::Done)?),
            Call::Cas { from, to } if from == held => {
                Ok(write(to).await.map(|_| Value::Swapped { done: true, seen: held })?)
            }
            Call::Cas { .. } => Ok(Value::Swapped { done: false, seen: held }),
            ref other => Err(Failed::not_run(format!("a store has no {other:?}"))),
        }
    }
}

fn decode(bytes: &[u8]) -> Result<u64, Failed> {
    let bytes = bytes.try_into().map_err(|_| Failed::not_run(format!("a row of {} bytes", bytes.len())))?;
    Ok(u64::from_le_bytes(bytes))
}

/// Runs one client of the store's registers until it is stopped.
///
/// Cancel safety: dropping it leaves its operation without an end in the history: it may have run.
pub async fn store_client(
    role: Role,
    stores: Arc<StoreRegisters>,
    settings: Arc<Settings>,
    recorder: Arc<Recorder>,
    mut stop: Stop,
) {
    let mut dice = Dice::new(settings.seed, u64::from(role.client));
    let (mut steps, mut last_seen) = (0, (0, 0));
    while !*stop.borrow() {
        let key = settings.first_key(Workload::Store, steps) + dice.below(settings.keys);
        let expected = if last_seen.0 == key { last_seen.1 } else { 0 };
        let act = if settings.split && role.client % 2 == 1 { 0 } else { dice.below(10) };
        let call = |op| match act {
            0..=3 => Call::Read,
            4..=6 => Call::Write { value: op },
            _ => Call::Cas { from: expected, to: op },
        };
        if let Some(Value::Register { value: seen } | Value::Swapped { seen, .. }) =
            stores.perform(&recorder, role.client, key, call).await
        {
            last_seen = (key, seen);
        }
        steps += 1;
        let pause = settings.draw_pause(settings.pause, &mut dice, recorder.now());
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            stopped = stop.changed() => if stopped.is_err() { return },
        }
    }
}
