//! An `Err` fails its turn however the method's return type is spelled, and callers keep their released types.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]
#![allow(unused_parens, reason = "parentheses are one of the spellings")]

use std::{collections::BTreeMap, convert::Infallible, result::Result as Renamed, time::Duration};

use millet::{
    CallError, ErrorKind, PlatformError,
    prelude::*,
    reminders::Schedule,
    rt::{Method, codec},
    stream::Page,
    testing::*,
    topics::{Batch, Start, Topic, TopicCtx as _},
};

type Res<T = ()> = Result<T, String>;
type Called<T = ()> = Result<T, CallError<String>>;
type Trouble = PlatformError;

mod short {
    pub type Result<T = ()> = std::result::Result<T, String>;
}

mod game {
    #[derive(PartialEq, Debug, serde::Serialize, serde::Deserialize)]
    pub enum Result {
        Err(u8),
    }
    #[derive(PartialEq, Debug, serde::Serialize, serde::Deserialize)]
    pub struct PlatformError(pub u8);
}

pub trait Rules {
    type Verdict;
}
impl Rules for u8 {
    type Verdict = Res;
}

macro_rules! made {
    () => { Result<(), String> };
}

const GIFTS: Topic<u8> = Topic::new("gifts");

pub struct Purse {
    gold: Persistent<u64>,
    tries: u32,
}

impl Grain for Purse {
    type Service = PurseService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state("gold"), tries: 0 }
    }
    millet::states!(gold);
}

fn poor<T>() -> Res<T> {
    Err("too poor".into())
}

impl Purse {
    async fn overdraw(&mut self, ctx: &Ctx<Self>) -> Res {
        *self.gold += 1;
        ctx.get::<PurseService>(2).credit().await.map_err(|e| e.to_string())??;
        poor()
    }

    fn succeed_at_third_try(&mut self) -> Res {
        *self.gold += 1;
        self.tries += 1;
        if self.tries < 3 { poor() } else { Ok(()) }
    }
}

#[millet::grain(name = "aliases.Purse", key = int)]
impl Purse {
    async fn gold_and_tries(&self, _: &Ctx<Self>) -> (u64, u32) {
        (*self.gold, self.tries)
    }
    #[transaction]
    async fn credit(&mut self, _: &Ctx<Self>) -> Res<u64> {
        *self.gold += 100;
        Ok(*self.gold)
    }
    #[transaction]
    #[client(open)]
    async fn pay(&mut self, ctx: &Ctx<Self>) -> Res {
        self.overdraw(ctx).await
    }
    #[transaction]
    async fn pay_renamed(&mut self, ctx: &Ctx<Self>) -> Renamed<(), String> {
        self.overdraw(ctx).await
    }
    #[transaction]
    async fn pay_associated(&mut self, ctx: &Ctx<Self>) -> <u8 as Rules>::Verdict {
        self.overdraw(ctx).await
    }
    #[transaction]
    async fn pay_made(&mut self, ctx: &Ctx<Self>) -> made!() {
        self.overdraw(ctx).await
    }
    #[transaction]
    async fn pay_enclosed(&mut self, ctx: &Ctx<Self>) -> (Result<(), String>) {
        self.overdraw(ctx).await
    }
    #[transaction]
    #[once(_order)]
    async fn pay_once(&mut self, ctx: &Ctx<Self>, _order: u8) -> Res {
        self.overdraw(ctx).await
    }
    #[transaction]
    async fn pay_short(&mut self, ctx: &Ctx<Self>) -> short::Result {
        self.overdraw(ctx).await
    }
    #[transaction]
    async fn pay_passing(&mut self, ctx: &Ctx<Self>) -> Called {
        self.overdraw(ctx).await.map_err(CallError::App)
    }
    #[transaction]
    async fn ignore_a_joined_err(&mut self, ctx: &Ctx<Self>) {
        drop(ctx.get::<PurseService>(3).pay().await);
    }

    #[client(open)]
    async fn flaky(&mut self, _: &Ctx<Self>) -> Res {
        self.succeed_at_third_try()
    }
    #[once(_order)]
    async fn flaky_once(&mut self, _: &Ctx<Self>, _order: u8) -> Res {
        self.succeed_at_third_try()
    }
    #[transaction]
    async fn flaky_transaction(&mut self, _: &Ctx<Self>) -> Res {
        self.succeed_at_third_try()
    }
    async fn flaky_subscriber(&mut self, _: &Ctx<Self>, _batch: Batch<u8>) -> Res {
        self.succeed_at_third_try()
    }
    async fn send_all(&mut self, ctx: &Ctx<Self>) -> Result<(), Trouble> {
        ctx.topic(&GIFTS).subscribe::<purse::FlakySubscriber>(Start::First).await?;
        ctx.topic(&GIFTS).publish("key", &1)?;
        ctx.send::<PurseService>(2).flaky()?;
        ctx.send::<PurseService>(3).flaky_once(1)?;
        ctx.send::<PurseService>(4).flaky_transaction()
    }
    async fn remind(&mut self, ctx: &Ctx<Self>, repeats: bool) -> Result<(), Trouble> {
        let soon = Schedule::after(Duration::ZERO);
        ctx.remind::<purse::Flaky>(
            "r",
            purse::FlakyArgs {},
            if repeats { soon.repeat_on_error() } else { soon },
        )
        .await
    }
    async fn remind_once(&mut self, ctx: &Ctx<Self>) -> Result<(), Trouble> {
        ctx.remind::<purse::FlakyOnce>(
            "r",
            purse::FlakyOnceArgs { _order: 1 },
            Schedule::after(Duration::ZERO),
        )
        .await
    }

    async fn cycle(&self, ctx: &Ctx<Self>) -> Called {
        ctx.get::<PurseService>(ctx.int_key())
            .flaky()
            .await
            .map_err(PlatformError::from)?
            .map_err(CallError::App)
    }
    async fn cycle_renamed(&mut self, ctx: &Ctx<Self>) -> Renamed<Res, Trouble> {
        Ok(ctx.get::<PurseService>(ctx.int_key()).flaky().await?)
    }
    #[stream]
    async fn history(&self, _: &Ctx<Self>, from: u8) -> Res<Page<u8, purse::HistoryArgs>> {
        if from == 0 { Ok(Page::more(vec![7], purse::HistoryArgs { from: 1 })) } else { poor() }
    }
    #[transaction]
    async fn own_result(&mut self, _: &Ctx<Self>) -> game::Result {
        *self.gold += 1;
        game::Result::Err(1)
    }
    async fn own_error(&self, _: &Ctx<Self>) -> Result<(), game::PlatformError> {
        Err(game::PlatformError(1))
    }
}

/// Purse 1 is on node 0, and purse 2 on node 1.
async fn start() -> Cluster {
    let cluster =
        Cluster::start(2, |node| node.grain::<Purse>().reminders().topics(&[&GIFTS])).await.unwrap();
    for (node, key) in [(0, 1), (1, 2)] {
        cluster.node(node).get::<PurseService>(key).gold_and_tries().await.unwrap();
    }
    cluster
}

async fn gold_after(cluster: &Cluster, key: u64, tries: u32) -> u64 {
    let purse = cluster.get::<PurseService>(key);
    eventually(async || purse.gold_and_tries().await.ok().filter(|found| found.1 == tries)).await.0
}

#[tokio::test(start_paused = true)]
async fn a_transaction_rolls_back_its_err_under_every_spelling() {
    let cluster = start().await;
    for purse in [0, 1].map(|node| cluster.node(node).get::<PurseService>(1)) {
        let nested: Result<Res, CallError<Infallible>> = Ok(poor());
        assert_eq!(purse.pay().await, nested);
        assert_eq!(purse.call::<purse::Pay>(purse::PayArgs {}).await, nested);
        assert_eq!(purse.pay_renamed().await, nested);
        assert_eq!(purse.pay_associated().await, nested);
        assert_eq!(purse.pay_made().await, nested);
        assert_eq!(purse.pay_enclosed().await, nested);
        assert_eq!(purse.pay_once(1).await, nested);
        assert_eq!(purse.pay_short().await, poor().map_err(CallError::App));
        assert_eq!(purse.pay_passing().await, poor().map_err(CallError::App));
        drop(purse.ignore_a_joined_err().await);
    }
    for key in 1..=3 {
        assert_eq!(gold_after(&cluster, key, 0).await, 0, "purse {key}");
    }
    assert_eq!(cluster.get::<PurseService>(2).credit().await, Ok(Ok(100)));
}

#[tokio::test(start_paused = true)]
async fn a_message_or_a_topics_batch_with_an_aliased_err_is_rolled_back_and_retried() {
    let cluster = start().await;
    cluster.get::<PurseService>(1).send_all().await.unwrap();
    for key in 1..=4 {
        assert_eq!(gold_after(&cluster, key, 3).await, 1, "purse {key}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reminder_with_an_aliased_err_is_repeated_if_it_asks_for_that() {
    let cluster = start().await;
    cluster.get::<PurseService>(1).remind(false).await.unwrap();
    cluster.get::<PurseService>(2).remind(true).await.unwrap();
    assert_eq!((gold_after(&cluster, 2, 3).await, gold_after(&cluster, 1, 1).await), (3, 1));
}

#[tokio::test(start_paused = true)]
async fn an_aliased_err_is_the_stored_answer_of_a_call_or_a_reminder() {
    let cluster = start().await;
    assert_eq!(cluster.get::<PurseService>(1).flaky_once(1).await, Ok(poor()));
    cluster.get::<PurseService>(2).remind_once().await.unwrap();
    for key in [1, 2] {
        gold_after(&cluster, key, 1).await;
        assert_eq!(cluster.get::<PurseService>(key).flaky_once(1).await, Ok(poor()));
        assert_eq!(gold_after(&cluster, key, 1).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn json_callers_get_a_transactions_err_as_an_error_and_a_plain_one_as_released() {
    let cluster = start().await;
    let player = cluster.player(0);
    assert_eq!(player.call("aliases.Purse/1.flaky", json!({})).await, Ok(json!({ "Err": "too poor" })));
    let failure = player.call("aliases.Purse/1.pay", json!({})).await.unwrap_err();
    assert!(failure.message.contains("too poor"), "{failure:?}");
}

#[test]
fn the_released_encodings_of_an_alias_stay() {
    let released = |side| Ok(codec::encode_named(&BTreeMap::from([(side, "too poor")]), "").unwrap());
    assert_eq!(purse::Flaky::encode_result(Ok(poor())), released("Err"));
    assert_eq!(purse::FlakyOnce::encode_result(Ok(poor())), released("Err"));
    assert_eq!(purse::PayOnce::decode_result(released("Err")), Ok(poor()));
    assert_eq!(purse::Credit::encode_result(Ok(Ok(7))), Ok(b"\x81\xa2Ok\x07"[..].into()));
    // The caller's build does not have `#[transaction]` yet.
    assert_eq!(purse::Flaky::decode_result(purse::Pay::encode_result(Ok(poor()))), Ok(poor()));
}

#[tokio::test(start_paused = true)]
async fn aliases_pass_errors_on_and_end_streams_as_the_spelled_types_do() {
    fn is_cycle<T, E>(answer: Result<T, CallError<E>>) -> bool {
        matches!(answer, Err(CallError::Platform(e)) if matches!(e.kind(), ErrorKind::CallCycle { .. }))
    }
    let cluster = start().await;
    for purse in [1, 2].map(|key| cluster.get::<PurseService>(key)) {
        assert!(is_cycle(purse.cycle().await) && is_cycle(purse.cycle_renamed().await));
        let mut history = purse.history(0);
        assert_eq!(history.next().await, Some(Ok(7)));
        assert_eq!(history.next().await, Some(poor().map_err(CallError::App)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_programs_own_types_are_not_mistaken_for_their_namesakes() {
    let cluster = start().await;
    let purse = cluster.get::<PurseService>(2);
    assert_eq!(purse.own_result().await, Ok(game::Result::Err(1)));
    assert_eq!(purse.own_error().await, Err(CallError::App(game::PlatformError(1))));
    assert_eq!(gold_after(&cluster, 2, 0).await, 1);
}
