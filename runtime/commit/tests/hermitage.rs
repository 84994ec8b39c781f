//! The schedules of Martin Kleppmann's Hermitage, which provoke the anomalies of weak isolation.
//! The store is slow, so commits are queued. All schedules run side by side, each on grains of its own.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use millet::{
    Table,
    core::store::StoreError,
    prelude::*,
    testing::{Cluster, StoreFault, Writes, eventually, grain_id, pass},
};
use serde::{Deserialize, Serialize};

use self::Statement::*;

/// From one statement of a schedule to the next.
const BEAT: Duration = Duration::from_millis(50);
const FIRST_ROWS: [(u64, u64); 2] = [(1, 10), (2, 20)];

type Rows = BTreeMap<u64, u64>;
/// What each statement has read, or `None` after a rollback.
type Heard = Option<Vec<Rows>>;
/// Statements, each with the number of its session.
type Schedule = &'static [(u64, Statement)];

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Statement {
    Get(u64),
    MultiplesOf(u64),
    Put(u64, u64),
    RaiseAll(u64),
    DeleteValue(u64),
    Commit,
    Rollback,
}

#[rustfmt::skip]
const SCHEDULES: [(&str, Schedule); 14] = [
    ("G0", &[(0, Put(1, 11)), (1, Put(1, 12)), (0, Put(2, 21)), (0, Commit), (1, Put(2, 22))]),
    ("G1a", &[(0, Put(1, 101)), (1, Get(1)), (0, Rollback), (1, Get(1))]),
    ("G1b", &[(0, Put(1, 101)), (1, Get(1)), (0, Put(1, 11)), (0, Commit), (1, Get(1))]),
    ("G1c", &[(0, Put(1, 11)), (1, Put(2, 22)), (0, Get(2)), (1, Get(1)), (0, Commit), (1, Commit)]),
    ("OTV", &[(0, Put(1, 11)), (0, Put(2, 19)), (1, Put(1, 12)), (0, Commit), (2, Get(1)), (1, Put(2, 18)),
        (2, Get(2)), (1, Commit), (2, Get(2)), (2, Get(1))]),
    ("PMP", &[(0, MultiplesOf(30)), (1, Put(3, 30)), (1, Commit), (0, MultiplesOf(3))]),
    ("PMP write", &[(0, RaiseAll(10)), (1, DeleteValue(20)), (0, Commit), (1, MultiplesOf(20))]),
    ("P4", &[(0, Get(1)), (1, Get(1)), (0, Put(1, 11)), (1, Put(1, 11)), (0, Commit), (1, Commit)]),
    ("G-single", &[(0, Get(1)), (1, Get(1)), (1, Get(2)), (1, Put(1, 12)), (1, Put(2, 18)), (1, Commit),
        (0, Get(2))]),
    ("G-single predicate", &[(0, MultiplesOf(5)), (1, Put(1, 12)), (1, Commit), (0, MultiplesOf(3))]),
    ("G-single write", &[(0, Get(1)), (1, MultiplesOf(1)), (1, Put(1, 12)), (1, Put(2, 18)), (1, Commit),
        (0, DeleteValue(20))]),
    ("G2-item", &[(0, Get(1)), (0, Get(2)), (1, Get(1)), (1, Get(2)), (0, Put(1, 11)), (1, Put(2, 21)),
        (0, Commit), (1, Commit)]),
    ("G2", &[(0, MultiplesOf(3)), (1, MultiplesOf(3)), (0, Put(3, 30)), (1, Put(4, 42)), (0, Commit),
        (1, Commit)]),
    ("G2 two edges", &[(0, MultiplesOf(1)), (1, Get(2)), (1, Put(2, 25)), (1, Commit), (2, MultiplesOf(1)),
        (2, Commit), (0, Put(1, 0))]),
];

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn no_hermitage_schedule_shows_an_anomaly() {
    let refusal = StoreFault::Refuse(StoreError::Invalid("not this one".into()));
    let of_store = [StoreFault::LoseRequest, StoreFault::LoseAnswer, refusal].map(Fault::Store);
    for fault in [Fault::None, Fault::Crash, Fault::Leave].iter().chain(&of_store) {
        // With all rows in one grain, more commits stand on the one that fails.
        let widest = if matches!(fault, Fault::Store(_)) { 1 } else { 2 };
        for width in 1..=widest {
            assert_eq!(anomalies(true, width, fault).await, [""; 0], "{fault:?}, rows in {width} grains");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn plain_calls_show_the_anomalies() {
    // These are serial if each statement takes effect at once.
    let serial = ["G0", "OTV", "PMP write"];
    let others = SCHEDULES.iter().map(|(name, _)| *name).filter(|name| !serial.contains(name));
    assert_eq!(anomalies(false, 2, &Fault::None).await, Vec::from_iter(others));
}

#[derive(Debug)]
enum Fault {
    None,
    /// Meets the first commit of each schedule.
    Store(StoreFault),
    Crash,
    Leave,
}

/// The schedules whose outcome no serial order explains.
async fn anomalies(is_atomic: bool, width: u64, fault: &Fault) -> Vec<&'static str> {
    let mut cluster = Cluster::start(3, |node| node.grain::<Part>()).await.expect("nodes start");
    let caller = cluster.add_caller().await.expect("a node starts");
    let (mut runs, mut traps) = (Vec::new(), Vec::new());
    for (first, (name, schedule)) in (0..).step_by(6).zip(SCHEDULES) {
        // A grain starts on the node that calls it first.
        for key in first..first + 6 {
            let part = cluster.node(key as usize % 3).get::<PartService>(key);
            part.plain(Commit).await.expect("it starts");
        }
        let get = |key: u64| cluster.node(caller).get::<PartService>(key);
        for (row, value) in FIRST_ROWS {
            get(first + row % width).plain(Put(row, value)).await.expect("it is stored");
        }
        let keys = Vec::from_iter(first..first + width);
        if let Fault::Store(fault) = fault {
            let grains = keys.iter().map(|key| grain_id::<PartService>(*key));
            traps.push(cluster.inject(Writes::of_grains(grains), fault.clone()));
        }
        let parts = Vec::from_iter(keys.iter().copied().map(get));
        let sessions = [0, 1, 2].map(|session| {
            let script = Script { is_atomic, keys: keys.clone(), schedule: schedule.to_vec(), session };
            script.ask(get(first + 3 + session), matches!(fault, Fault::Store(_) | Fault::Crash))
        });
        runs.push(async move {
            let (heard, mut last) = (join_all(sessions).await, Rows::new());
            for part in parts {
                last.extend(eventually(async || part.read(MultiplesOf(1)).await.ok()).await);
            }
            (!is_serial(schedule, &heard, &last)).then_some(name)
        });
    }
    if is_atomic {
        cluster.slow_store(4 * BEAT);
    }
    let disturb = async {
        pass(BEAT * 13 / 2).await;
        let host_of_row_1 = 1 % width as usize;
        match fault {
            Fault::Crash => cluster.crash(host_of_row_1),
            Fault::Leave => _ = cluster.leave(host_of_row_1).await,
            Fault::None | Fault::Store(_) => {}
        }
    };
    let (found, ()) = tokio::join!(join_all(runs), disturb);
    assert!(traps.iter().all(|trap| trap.hits().len() == 1), "each schedule meets its fault");
    found.into_iter().flatten().collect()
}

fn is_serial(schedule: Schedule, heard: &[Heard], last: &Rows) -> bool {
    [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]].into_iter().any(|order| {
        let mut rows = Rows::from(FIRST_ROWS);
        let fits = order.into_iter().all(|session| {
            let own = schedule.iter().filter(|(of, _)| *of == session).map(|(_, statement)| statement);
            let commits = !own.clone().any(|statement| matches!(statement, Rollback));
            heard[session as usize]
                == commits.then(|| own.map(|statement| statement.apply(&mut rows)).collect())
        });
        fits && rows == *last
    })
}

impl Statement {
    /// Returns what it has read.
    fn apply(self, rows: &mut Rows) -> Rows {
        match self {
            Get(key) => return rows.clone().into_iter().filter(|row| row.0 == key).collect(),
            MultiplesOf(of) => {
                return rows.clone().into_iter().filter(|row| row.1.is_multiple_of(of)).collect();
            }
            Put(key, value) => _ = rows.insert(key, value),
            RaiseAll(by) => rows.values_mut().for_each(|value| *value += by),
            DeleteValue(gone) => rows.retain(|_, value| *value != gone),
            Commit | Rollback => {}
        }
        Rows::new()
    }
}

/// One session's view of a schedule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Script {
    is_atomic: bool,
    /// The grains that have the rows.
    keys: Vec<u64>,
    schedule: Vec<(u64, Statement)>,
    session: u64,
}

impl Script {
    async fn ask(self, root: PartRef, may_fail: bool) -> Heard {
        eventually(async || {
            let answer = match self.is_atomic {
                true => root.run_atomic(self.session, self.clone()).await,
                false => root.run(self.clone()).await,
            };
            match answer {
                Ok(read) => Some(Some(read)),
                Err(CallError::App(_)) => Some(None),
                Err(_) if may_fail => None,
                Err(error) => panic!("{self:?}: {error:?}"),
            }
        })
        .await
    }
}

/// Keeps a part of the rows, or runs a session.
pub struct Part {
    rows: Table<u64, u64>,
}

impl Grain for Part {
    type Service = PartService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { rows: c.table("rows") }
    }
    millet::states!(rows);
}

#[millet::grain(name = "test.Part", key = int)]
impl Part {
    async fn plain(&mut self, _: &Ctx<Self>, statement: Statement) -> Rows {
        let mut rows = self.rows.iter().map(|(key, value)| (*key, *value)).collect();
        let read = statement.apply(&mut rows);
        self.rows.retain(|key, _| rows.contains_key(key));
        self.rows.extend(rows);
        read
    }

    #[transaction]
    async fn read(&self, _: &Ctx<Self>, statement: Statement) -> Rows {
        statement.apply(&mut self.rows.iter().map(|(key, value)| (*key, *value)).collect())
    }

    #[transaction(join)]
    async fn write(&mut self, ctx: &Ctx<Self>, statement: Statement) -> Rows {
        self.plain(ctx, statement).await
    }

    async fn run(&mut self, ctx: &Ctx<Self>, script: Script) -> Result<Vec<Rows>, CallError<String>> {
        let (mut read, mut last_beat) = (Vec::new(), 0_u32);
        for (beat, (_, statement)) in (0..).zip(script.schedule).filter(|(_, (of, _))| *of == script.session)
        {
            pass(BEAT * (beat - std::mem::replace(&mut last_beat, beat))).await;
            let keys = match statement {
                Get(row) | Put(row, _) => vec![script.keys[row as usize % script.keys.len()]],
                MultiplesOf(_) | RaiseAll(_) | DeleteValue(_) => script.keys.clone(),
                Commit => vec![],
                Rollback => return Err(CallError::App("rolled back".into())),
            };
            let mut rows = Rows::new();
            for key in keys {
                let part = ctx.get::<PartService>(key);
                let answer = match statement {
                    _ if !script.is_atomic => part.plain(statement).await,
                    Get(_) | MultiplesOf(_) => part.read(statement).await,
                    _ => part.write(statement).await,
                };
                rows.extend(answer.map_err(PlatformError::from)?);
            }
            read.push(rows);
        }
        Ok(read)
    }

    #[transaction]
    #[once(_id)]
    async fn run_atomic(
        &mut self,
        ctx: &Ctx<Self>,
        _id: u64,
        script: Script,
    ) -> Result<Vec<Rows>, CallError<String>> {
        self.run(ctx, script).await
    }
}
