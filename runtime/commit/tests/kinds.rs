//! The rules of state, over every kind of turn: all store the same for the same changes.

use std::sync::Arc;

use millet::{
    core::{
        Epoch, Grant, SessionId,
        store::{StateStore, StoreError, Stored, Token, Version, Write},
    },
    prelude::GrainOptions,
    testing::{StoreFault, Writes, grain_id, pass},
};
use millet_testkit::MemoryStore;

use crate::stage::{SECOND, ScriptService, Stage, Step, Step::*, outside};

/// The steps with which grain 1 gives grain 2 a turn of this kind.
type Kind = fn(Vec<Step>) -> Step;
const KINDS: [(&str, Kind); 8] = [
    ("plain", |steps| Call(2, steps)),
    ("sending", |steps| Call(2, [vec![PostAfter(3, 3600, vec![])], steps].concat())),
    ("timer", |steps| Call(2, vec![NamedTimer(steps)])),
    ("once", |steps| Pay(2, steps)),
    ("transaction", |steps| Join(2, steps)),
    ("joined", |steps| Join(3, vec![Join(2, steps)])),
    ("message", |steps| PostAfter(2, 1, steps)),
    ("sent transaction", |steps| PostAtomic(2, steps)),
];
const OPTIONS: [fn(GrainOptions) -> GrainOptions; 2] = [|options| options, GrainOptions::hot];

struct Turns {
    stage: Stage,
    kind: Kind,
}

impl Turns {
    /// Returns whether the turn's caller has heard no error.
    async fn take(&self, steps: Vec<Step>) -> bool {
        let heard = self.stage.get(1).plain(vec![(self.kind)(steps)]).await;
        pass(6 * SECOND).await;
        heard.is_ok()
    }

    async fn stored(&self) -> [Stored; 2] {
        let store = self.stage.cluster.store();
        [look(&*store, "log").await, look(&*store, "whole").await]
    }
}

async fn look(store: &dyn StateStore, slot: &str) -> Stored {
    store.look(&grain_id::<ScriptService>(2), slot).await.expect("it is in memory")
}

fn kinds() -> impl Iterator<Item = (Kind, fn(GrainOptions) -> GrainOptions)> {
    let all = KINDS.into_iter().flat_map(|kind| OPTIONS.map(|options| (kind, options)));
    all.map(|((name, kind), options)| {
        println!("{name}, hot: {}", options(GrainOptions::default()).is_hot);
        (kind, options)
    })
}

async fn in_every_kind(test: impl AsyncFn(Turns)) {
    for (kind, options) in kinds() {
        test(Turns { stage: Stage::with(options).await, kind }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_that_is_stored_already_is_not_written() {
    in_every_kind(async |turns| {
        assert!(turns.take(vec![Add(1)]).await);
        let stored = turns.stored().await;
        assert!(turns.take(vec![Rewrite]).await);
        // The next activation knows only what it has loaded.
        assert!(turns.stage.get(2).plain(vec![Panic]).await.is_err());
        assert!(turns.take(vec![Rewrite]).await);
        assert_eq!((turns.stored().await, turns.stage.log(2).await), (stored, vec![1]));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn clear_removes_the_value_unless_the_turn_changes_it_again() {
    in_every_kind(async |turns| {
        assert!(turns.take(vec![Add(1)]).await && turns.take(vec![Clear, Add(2)]).await);
        assert_eq!(turns.stage.log(2).await, [2]);
        assert!(turns.take(vec![Clear]).await);
        assert_eq!(turns.stored().await[0].value, None);
        assert!(turns.take(vec![Add(2)]).await);
        assert_eq!(turns.stage.log(2).await, [2]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_large_table_is_cleared_and_filled_again() {
    in_every_kind(async |turns| {
        turns.stage.run(2, vec![Times(1001, vec![Add(1)])]).await;
        turns.stage.run(1, vec![(turns.kind)(vec![Clear])]).await;
        assert!(turns.take(vec![Clear]).await && turns.take(vec![Add(2)]).await);
        assert_eq!(turns.stage.log(2).await, [2]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_cleared_state_that_is_swept_after_its_load_is_saved() {
    for (kind, options) in kinds() {
        let (store, grain) = (Arc::new(MemoryStore::new()), &grain_id::<ScriptService>(2));
        let token = Token { epoch: Epoch { grant: Grant::default(), activation: 1 }, session: SessionId(0) };
        for slot in ["log", "whole", "manual"] {
            store.clear(Write { grain, slot, shard: None, token, version: Version(0) }).await.unwrap();
        }
        let own = store.clone();
        let turns = Turns {
            stage: Stage::built(options, move |node| node.store("default", own.clone())).await,
            kind,
        };
        turns.stage.run(1, vec![Call(2, vec![]), Call(3, vec![])]).await;
        store.oldest_living(SessionId(1));
        assert_eq!(look(&*store, "log").await, Stored::default());
        assert!(turns.take(vec![Add(1)]).await);
        assert_eq!(look(&*store, "log").await, Stored { version: Version(1), value: Some("[1]".into()) });
        assert_eq!(outside(|outside| outside.created_count), 3, "no activation has ended");
    }
}

/// Shows G8.
#[tokio::test(start_paused = true)]
async fn g8_memory_and_store_agree_after_every_end_of_a_write() {
    in_every_kind(async |turns| {
        let unavailable = StoreFault::Refuse(StoreError::Unavailable("for a moment".into()));
        for (fault, is_stored) in
            [(unavailable, true), (StoreFault::LoseAnswer, true), (StoreFault::TimeOut, false)]
        {
            let count = turns.stage.log(2).await.len();
            let trap = turns.stage.cluster.inject(Writes::of::<ScriptService>(2), fault);
            turns.take(vec![Add(1)]).await;
            let log = turns.stage.log(2).await;
            assert_eq!(trap.hits().len(), 1);
            assert!(is_stored || trap.release().await.iter().all(Result::is_err), "a late write is fenced");
            assert_eq!(turns.stage.log(2).await, log);
            assert!(log.len() == count + 1 || (!is_stored && log.len() == count));
        }
    })
    .await;
}
