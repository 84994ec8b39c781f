//! Reminders and messages on their way to another cluster, with long pauses between the steps. The clock is the test's.

use std::{collections::BTreeMap, time::Duration};

use millet::{
    GrainId, GrainType,
    core::{
        KeyKind, Method, limits,
        store::{Change, Commit, Outgoing, Part, Token, Version, Write},
    },
    prelude::*,
    reminders::Schedule,
    rt::runtime::commit::inbox::Message,
    testing::{Cluster, grain_id, pass},
};
use millet_system_grains::data::{DataError, ImportOptions, Pass, WorkOptions};

use super::hero::DAY;

/// Longer than the time between two sweeps.
const SWEEP: Duration = Duration::from_secs(12);

/// The series and the effect key of each call, by reminder.
type Rings = BTreeMap<u64, Vec<(u64, String)>>;

pub struct Diary {
    notes: Persistent<Vec<u64>>,
    rings: Persistent<Rings>,
}

impl Grain for Diary {
    type Service = DiaryService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { notes: c.state("notes"), rings: c.state("rings") }
    }
    millet::states!(notes, rings);
}

#[millet::grain(name = "game.Diary", key = int)]
impl Diary {
    async fn note(&mut self, _ctx: &Ctx<Self>, number: u64) {
        self.notes.push(number);
    }

    async fn relay(&mut self, ctx: &Ctx<Self>, number: u64) -> Result<(), PlatformError> {
        ctx.send::<DiaryService>(2).note(number)
    }

    async fn plan(&mut self, ctx: &Ctx<Self>, set: Vec<u64>, cancel: Vec<u64>) -> Result<(), PlatformError> {
        for number in set {
            let args = diary::RingArgs { number };
            ctx.reminder(number.to_string()).set_in_commit::<diary::Ring>(ctx, args, Schedule::after(DAY))?;
        }
        cancel.iter().try_for_each(|number| ctx.reminder(number.to_string()).cancel_in_commit(ctx))
    }

    async fn ring(&mut self, ctx: &Ctx<Self>, number: u64) {
        let series = ctx.reminded().expect("a reminder's call").series;
        self.rings.entry(number).or_default().push((series, ctx.effect_key(0).to_string()));
    }

    async fn read(&self, _ctx: &Ctx<Self>) -> (Vec<u64>, Rings) {
        (self.notes.clone(), self.rings.clone())
    }
}

async fn cluster() -> Cluster {
    Cluster::start(2, |node| node.grain::<Diary>().reminders()).await.expect("starts")
}

async fn read(cluster: &Cluster, key: u64) -> (Vec<u64>, Rings) {
    cluster.get::<DiaryService>(key).read().await.expect("an answer")
}

/// From diary 1, in a player's call.
fn message<M: Method>(to: u64, request: u64, args: &M::Args) -> Outgoing {
    let mut message =
        Message::new(grain_id::<DiaryService>(1), M::INFO.name, M::encode_args(args).expect("small"), 0);
    (message.request, message.context) = (request.into(), vec![("millet.connection".into(), "3.7".into())]);
    Outgoing { to: grain_id::<DiaryService>(to), due_ms: 0, body: message.encode() }
}

/// Wakes no receiver.
async fn store(cluster: &Cluster, sent: &[Outgoing]) {
    for (key, sent) in (0_u64..).zip(sent.chunks(limits::COMMIT_MESSAGES)) {
        let grain = &GrainId::new(GrainType::new("game.Ghost").expect("a name"), key);
        let write = Write { grain, slot: "s", shard: None, token: Token::ABOVE_ALL, version: Version(0) };
        let commit = Commit::new(vec![Part::new(write, Change::Clear).with_sent(sent.into())]);
        cluster.store().commit(commit.expect("small")).await.expect("stored");
    }
}

async fn export(cluster: &Cluster) -> String {
    let (stores, mut lines, mut token) = (
        millet_system_grains::data::stores(&cluster.node(0).runtime().detached()),
        String::new(),
        String::new(),
    );
    loop {
        let part =
            millet_system_grains::data::export_work(&stores, None, "old", &token).await.expect("an answer");
        (lines, token) = (lines + &part.lines, part.token);
        if token.is_empty() {
            return lines;
        }
    }
}

/// Returns how many lines were written.
async fn import(cluster: &Cluster, id: &str, mut lines: &str, which: Pass) -> Result<u64, DataError> {
    let (node, mut token, mut written) = (cluster.node(0).runtime().detached(), String::new(), 0);
    while !lines.is_empty() {
        let options = WorkOptions { pass: which, overwrite: false, rerun: 0 };
        let done = millet_system_grains::data::import_work(
            &node,
            (lines, &token),
            id,
            &|_| Some(KeyKind::Int),
            options,
        )
        .await?;
        (lines, token, written) = (&lines[done.taken_bytes..], done.token, written + done.counts.written);
    }
    pass(SWEEP).await;
    Ok(written)
}

#[tokio::test(start_paused = true)]
async fn imported_messages_run_once_and_in_order_although_the_import_is_interrupted_and_retried() {
    let (old, mut new) = (cluster().await, cluster().await);
    let notes = (1..=4).map(|number| message::<diary::Note>(2, number, &diary::NoteArgs { number }));
    store(
        &old,
        &Vec::from_iter(notes.chain([message::<diary::Relay>(1, 5, &diary::RelayArgs { number: 5 })])),
    )
    .await;
    let lines = export(&old).await;
    assert_eq!(
        import(&new, "new", &String::from_iter(lines.split_inclusive('\n').take(3)), Pass::Store).await,
        Ok(3)
    );
    new.crash(1);
    pass(SWEEP).await;
    assert_eq!(import(&new, "new", &lines.repeat(2), Pass::Store).await, Ok(2));
    assert_eq!(export(&new).await, lines, "nothing has run");
    let inbox = new.store().inbox(&grain_id::<DiaryService>(2), Default::default(), 2).await.unwrap();
    assert_eq!(
        Message::decode(&inbox.items[1].body).unwrap().context[0].1,
        "0.0",
        "no other player's connection"
    );
    for (cluster, id) in [(&new, "new"), (&old, "old")] {
        for which in [Pass::Start, Pass::Store, Pass::Start] {
            assert_eq!(import(cluster, id, &lines, which).await, Ok(0));
            assert_eq!(read(cluster, 2).await.0, [1, 2, 3, 4, 5]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_inbox_above_its_limit_is_copied_whole() {
    let (new, old, count) = (cluster().await, cluster().await, limits::INBOX_MESSAGES as u64 + 300);
    store(
        &old,
        &Vec::from_iter(
            (1..=count).map(|number| message::<diary::Note>(2, number, &diary::NoteArgs { number })),
        ),
    )
    .await;
    let lines = export(&old).await;
    old.store_down(true);
    assert_eq!(import(&new, "new", &lines, Pass::Store).await, Ok(count));
    assert!(export(&new).await == lines);
}

#[tokio::test(start_paused = true)]
async fn imported_reminders_keep_their_series_and_effect_keys_and_new_ones_are_above_them() {
    let (old, new) = (cluster().await, cluster().await);
    // They take two pages. The last changes wait in their root's inbox.
    old.get::<DiaryService>(1).plan(Vec::from_iter(0..40), vec![0]).await.unwrap();
    pass(SWEEP).await;
    let root = |key: u64| GrainId::new(GrainType::new("millet.Reminders").unwrap(), key);
    let pause = |key| Outgoing { to: root(key), due_ms: 0, body: "paused by milletctl data import".into() };
    store(&old, &Vec::from_iter((16..32).map(pause))).await;
    old.get::<DiaryService>(1).plan(vec![40], vec![39]).await.unwrap();
    let lines = export(&old).await;
    assert_eq!(lines.matches(r#""of":["game.Diary","1"]"#).count(), 2);
    for (which, written) in [(Pass::Check, 41), (Pass::Store, 41), (Pass::Start, 0)] {
        assert_eq!(import(&new, "new", &lines, which).await, Ok(written));
    }
    new.get::<DiaryService>(1).plan(Vec::from_iter(41..70), vec![1]).await.unwrap();
    pass(SWEEP).await;
    old.skip(2 * DAY).await;
    new.skip(2 * DAY).await;
    assert_eq!(import(&new, "new", &lines, Pass::Store).await, Ok(0));
    let (before, after) = (read(&old, 1).await.1, read(&new, 1).await.1);
    assert_eq!(Vec::from_iter(after.keys().copied()), Vec::from_iter((2..39).chain(40..70)));
    assert!(before.range(2..39).eq(after.range(2..39)));
    assert!(after.range(40..).all(|(_, rings)| before.values().all(|old| old[0].0 < rings[0].0)));
}

#[tokio::test(start_paused = true)]
async fn an_overdue_reminder_waits_for_the_start_and_bad_work_is_refused_by_line() {
    let new = cluster().await;
    let lines = include_str!("work.jsonl");
    for (from, to, says) in [
        (r#""era":0"#, r#""era":4095"#, "line 1: write the era"),
        (r#""count":1"#, r#""count":0"#, "line 2: its count"),
        (r#""Never""#, r#"{"Cron":{"text":"soon","zone":"UTC"}}"#, "line 2: \"soon\" is no cron text"),
        (r#""series""#, r#""later":1,"series""#, "line 2: write \"value\""),
        (r#""note""#, r#""relay""#, "line 3: the value is no message"),
        (r#""due_ms":0"#, r#""due_ms":0,"parked":true"#, "line 3: write either"),
    ] {
        let error = import(&new, "new", &lines.replace(from, to), Pass::Check).await.unwrap_err();
        assert!(error.to_string().starts_with(says), "{error}");
    }
    // As a released milletctl sends them.
    let (node, options) = (new.node(0).runtime().detached(), ImportOptions::default());
    let refusal =
        millet_system_grains::data::import(&node, (lines, true), "", &|_| Some(KeyKind::Int), options).await;
    assert!(refusal.unwrap_err().to_string().contains("use one of 0.1.2"));

    for (which, run_count) in [(Pass::Store, 0), (Pass::Start, 1)] {
        import(&new, "new", lines, which).await.unwrap();
        assert!(!export(&new).await.contains(r#""parked":true"#), "a copy would keep the pause");
        let (notes, rings) = read(&new, 1).await;
        assert_eq!((notes.len(), rings.len()), (run_count, run_count));
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_does_not_start_a_reminder_that_was_parked_since_its_export() {
    let (new, lines) = (cluster().await, include_str!("work.jsonl"));
    import(&new, "new", &lines.replace(r#""parked":false"#, r#""parked":true"#), Pass::Store).await.unwrap();
    import(&new, "new", lines, Pass::Start).await.unwrap();
    assert_eq!(read(&new, 1).await.1, Rings::new());
}
