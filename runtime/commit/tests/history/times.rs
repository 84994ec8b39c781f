//! History and time: the one time of a transaction, reminders, and a retention that changes.

use millet::{
    core::{
        Epoch, Grant, SessionId,
        store::{Change, Commit, Part, TableHeader, Token, Version, Write},
    },
    topics::{GrainChange, Topic, Topics as _},
};
use millet_commit::history::{Head, Position};

use super::*;
use crate::stage::leased;

const CHANGES: Topic<GrainChange> = Topic::new("changes");

impl Stage {
    async fn times(&self, key: u64) -> Vec<u64> {
        let changes = self.changes(key).await;
        assert!(changes.iter().map(|change| change.position.number).eq(1..=changes.len() as u64));
        changes.iter().map(|change| change.position.at_ms).collect()
    }

    /// Leaves the history that a node whose clock shows this time would leave.
    async fn begin_history_at(&self, key: u64, at_ms: u64) {
        let (grain, mut head) = (&grain_id::<ScriptService>(key), Head::default());
        head.last_ms = at_ms;
        let token =
            Token { epoch: Epoch::of(Grant { generation: 1, index: 0 }, 0), session: SessionId(u64::MAX) };
        let write = Write { grain, slot: SLOT, shard: None, token, version: Version(0) };
        let row = (Position::default().key(), Some(serde_json::to_vec(&head).expect("JSON").into()));
        let part = Part::new(write, Change::Save(TableHeader::Rows(1).encode())).with_rows(vec![row]);
        self.cluster.store().commit(Commit::new(vec![part]).expect("it is small")).await.expect("it is new");
    }
}

#[tokio::test(start_paused = true)]
async fn h1_a_transaction_has_one_time_in_all_its_grains_and_in_their_topic() {
    let stage =
        Stage::built(|options| kept(options).publishes_changes(&CHANGES), |node| node.topics(&[&CHANGES]))
            .await;
    let (near, far) = (stage.near().await, stage.far().await);
    let steps = vec![Join(near, vec![Add(1)]), WaitMs(5), Join(far, vec![Add(1)]), WaitMs(5), Add(1)];
    stage.get(1).atomic(steps).await.unwrap();
    let [at_ms] = stage.times(1).await[..] else { panic!("one change") };
    assert_eq!([stage.times(near).await, stage.times(far).await], [[at_ms]; 2]);
    pass(10 * SECOND).await;
    let published = stage.cluster.node(0).topic(&CHANGES).read(0, 0).await.unwrap().messages;
    assert_eq!(Vec::from_iter(published.iter().map(|message| message.value.at_ms)), [at_ms; 3]);
}

#[tokio::test(start_paused = true)]
async fn h1_a_clock_that_is_ahead_leaves_the_times_of_each_grain_in_order() {
    // The commit of a busy grain goes to its node's queue, and that grain gets no verdict.
    for busy_count in [0, 20] {
        let stage = Stage::with(|options| kept(leased(options)).hot()).await;
        let (near, far, ahead_ms) = (stage.near().await, stage.far().await, stage.mark().await + 50_000);
        stage.begin_history_at(2, ahead_ms).await;
        stage.cluster.slow_store(SECOND / 10);
        let busy = async {
            for _ in 0..busy_count {
                join_all((0..4).map(|_| stage.run(far, vec![Add(0), WaitMs(20)]))).await;
            }
        };
        let (one, others) = (stage.get(1), [2, near, far].map(|key| Join(key, vec![Add(1)])));
        tokio::join!(busy, one.atomic([&[Add(1)], &others[..]].concat())).1.unwrap();
        for key in [1, 2, near, far] {
            stage.run(key, vec![Add(2)]).await;
            assert!(stage.times(key).await.ends_with(&[ahead_ms; 2]), "grain {key}");
        }
        assert_eq!(stage.log_at(Time(ahead_ms - 1)).await.unwrap(), [0; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn h5_a_reminder_is_another_side_of_the_change_that_it_has_made() {
    let cluster = Cluster::start(1, |node| node.grain::<Nomad>().reminders()).await.unwrap();
    let nomad = cluster.get::<NomadService>(1);
    nomad.plan_to_dig().await.unwrap();
    cluster.skip(2 * HOUR).await;
    assert_eq!(nomad.dig(1).await, Ok(6));
    let history = HistoryOf(cluster.node(0).runtime().detached(), grain_id::<NomadService>(1));
    history.restore(Before(2), RestoreOptions::default()).await.unwrap();
    assert_refused(history.restore(Before(1), RestoreOptions::default()).await, "a reminder");
    assert_eq!(history.restore(Before(1), ONE_SIDED).await.unwrap().others, ["millet.Reminder/dig"]);
}

#[tokio::test(start_paused = true)]
async fn h2_lower_bounds_remove_nothing_for_a_week() {
    let long: fn(GrainOptions) -> GrainOptions = |options| options.history(30 * 24 * HOUR);
    let short: fn(GrainOptions) -> GrainOptions = |options| options.history(HOUR / 2).history_bytes(4096);
    let mut stage = Stage::with(long).await;
    let start = Time(stage.mark().await);
    for item in 0..40 {
        stage.run(1, vec![Add(item)]).await;
    }
    // The rollback ends the first week, so the second deployment has its own.
    for (options, item) in [(short, 40), (long, 41), (short, 42)] {
        stage.deploy(options).await;
        stage.run(1, vec![Add(item)]).await;
        stage.cluster.skip(6 * 24 * HOUR).await;
        pass(11 * SECOND).await;
        assert_eq!(stage.history_rows().await.len(), item as usize + 2);
        if item == 41 {
            assert_eq!(stage.log_at(start).await.unwrap(), [0; 0]);
        }
    }
    stage.cluster.skip(25 * HOUR).await;
    pass(11 * SECOND).await;
    assert_eq!(stage.history_rows().await.len(), 1);
}
