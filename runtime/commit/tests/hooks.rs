//! Every kind of turn, seen and refused.

use std::{assert_matches, time::Duration};

use millet::{
    hooks::{Denial, End, Turn, TurnHook},
    prelude::*,
    testing::*,
};

use crate::lines::Lines;

const SECOND: Duration = Duration::from_secs(1);

struct Rights;

impl TurnHook for Rights {
    fn before(&self, turn: &Turn) -> Result<(), Denial> {
        match (turn.method, turn.context("role")) {
            ("add" | "redeem" | "peek", Some("guest")) => Err(Denial::PermissionDenied),
            _ => Ok(()),
        }
    }

    fn after(&self, turn: &Turn, end: &End, took: Duration) {
        tracing::debug!(grain = %turn.grain, turn.method, ?turn.cause, ?end, ?took);
    }
}

struct Faulty;

impl TurnHook for Faulty {
    fn before(&self, turn: &Turn) -> Result<(), Denial> {
        assert_ne!(turn.context("role"), Some("panics before"));
        Ok(())
    }

    fn after(&self, turn: &Turn, _: &End, _: Duration) {
        assert_ne!(turn.context("role"), Some("panics after"));
    }
}

impl TurnHook for Lines {
    fn after(&self, Turn { grain, method, cause, .. }: &Turn, end: &End, took: Duration) {
        let end = if let End::Failed(kind) = end { kind.name().to_owned() } else { format!("{end:?}") };
        self.push(format!("{}.{method} {cause:?} {end} {}", grain.key, took.as_secs()));
    }
}

struct Purse {
    coins: Persistent<u64>,
}

thread_local!(static IS_HOT: std::cell::Cell<bool> = const { std::cell::Cell::new(false) });

impl Grain for Purse {
    type Service = PurseService;
    fn options() -> GrainOptions {
        if IS_HOT.get() { GrainOptions::sharded(4).hot() } else { GrainOptions::sharded(4) }
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { coins: c.state("coins") }
    }
    millet::states!(coins);
}

#[millet::grain(name = "hooks.Purse", key = int)]
impl Purse {
    async fn add(&mut self, _: &Ctx<Self>, coins: u64) -> Result<(), String> {
        assert_ne!(coins, 13);
        *self.coins += coins;
        if coins == 0 { Err("nothing".into()) } else { Ok(()) }
    }

    async fn peek(&self, _: &Ctx<Self>, seconds: u32) -> u64 {
        if seconds > 0 {
            pass(seconds * SECOND).await;
        }
        *self.coins
    }

    #[transaction]
    #[once(receipt)]
    async fn redeem(&mut self, _: &Ctx<Self>, receipt: u64) {
        *self.coins += receipt;
    }

    #[transaction]
    async fn join(&mut self, ctx: &Ctx<Self>, receipt: u64) -> Result<(), PlatformError> {
        Ok(ctx.get::<PurseService>(2).redeem(receipt).await?)
    }

    async fn mail(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.send::<PurseService>(2).add(1)
    }
}

async fn start() -> (Cluster, Lines) {
    let seen = Lines::default();
    let hook = seen.clone();
    let cluster =
        Cluster::start(1, move |node| node.grain::<Purse>().hook(hook.clone()).hook(Rights).hook(Faulty));
    (cluster.await.expect("it starts"), seen)
}

fn in_role(purse: &PurseRef, role: &str) -> PurseRef {
    (**purse).clone().with_context("role", role).into()
}

#[tokio::test(start_paused = true)]
async fn hooks_see_every_kind_of_turn_once_with_its_end_and_length() {
    for is_hot in [false, true] {
        IS_HOT.set(is_hot);
        let (cluster, seen) = start().await;
        let purse = cluster.get::<PurseService>(1);
        // Enough for the method to run on its caller's stack, also as the first call of a grain.
        for key in 0..200 {
            cluster.get::<PurseService>(key / 2).peek(0).await.unwrap();
        }
        assert_eq!(seen.take().await.len(), 200);

        purse.tell::<purse::Add>(purse::AddArgs { coins: 1 }).unwrap();
        let _answers = (purse.add(1).await, purse.add(0).await, purse.add(13).await);
        assert_eq!(
            seen.take().await,
            ["1.add Call AppError 0", "1.add Call Done 0", "1.add Call Panicked 0", "1.add Tell Done 0"]
        );
        assert_eq!(tokio::join!(purse.peek(3), purse.peek(2)), (Ok(2), Ok(2)));
        assert_eq!(seen.take().await, ["1.peek Call Done 2", "1.peek Call Done 3"]);
        purse.join(5).await.unwrap();
        assert_eq!(seen.take().await, ["1.join Call Done 0", "2.redeem Joined Done 0"]);
        purse.mail().await.unwrap();
        assert_eq!(seen.take().await, ["1.mail Call Done 0", "2.add Message Done 0"]);

        let _trap = cluster.inject(Writes::any(), StoreFault::LoseAnswer);
        purse.add(1).await.unwrap_err();
        assert_eq!(seen.take().await, ["1.add Call Unknown 0"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_denial_stops_every_kind_of_turn_and_hides_a_stored_answer() {
    let (mut cluster, seen) = start().await;
    let caller = cluster.add_caller().await.unwrap();
    let purse = cluster.node(caller).get::<PurseService>(1);
    let guest = in_role(&purse, "guest");
    assert_eq!((purse.redeem(5).await, purse.join(7).await), (Ok(()), Ok(())));
    seen.take().await;

    assert!(guest.add(1).await.unwrap_err().to_string().contains("not allowed to call hooks.Purse.add"));
    guest.tell::<purse::Add>(purse::AddArgs { coins: 1 }).unwrap();
    guest.redeem(5).await.unwrap_err();
    assert_eq!(seen.take().await, ["1.add Call Denied 0", "1.add Tell Denied 0", "1.redeem Call Denied 0"]);
    assert_matches!(tokio::join!(purse.peek(1), guest.peek(0)), (Ok(5), Err(_)));
    assert_eq!(seen.take().await, ["1.peek Call Denied 0", "1.peek Call Done 1"]);
    for receipt in [8, 7] {
        assert!(guest.join(receipt).await.is_err(), "receipt {receipt}");
        assert_eq!(seen.take().await, ["1.join Call Aborted 0", "2.redeem Joined Denied 0"]);
    }
    guest.mail().await.unwrap();
    assert_eq!(seen.take().await[..2], ["1.mail Call Done 0", "2.add Message Denied 0"]);
    assert_eq!(cluster.get::<PurseService>(2).peek(0).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_panics_refuses_its_turn_at_most() {
    let (cluster, seen) = start().await;
    let purse = cluster.get::<PurseService>(1);
    assert!(
        in_role(&purse, "panics before").add(1).await.unwrap_err().to_string().contains("a hook panicked")
    );
    assert_eq!(in_role(&purse, "panics after").add(2).await, Ok(()));
    assert_eq!(seen.take().await, ["1.add Call Denied 0", "1.add Call Done 0"]);
    assert_eq!((purse.peek(0).await, cluster.node(0).runtime().stats().panics), (Ok(2), 0));
}

#[tokio::test(start_paused = true)]
async fn slow_turns_are_logged_once_in_ten_seconds() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let logged = Lines::of_log("millet_runtime=warn");
    let mut config = millet::config::Config::default();
    config.node.slow_turn_ms = 2000;
    let cluster = Cluster::start(1, move |node| node.config(config.clone()).grain::<Purse>()).await.unwrap();
    let purse = cluster.get::<PurseService>(1);
    for seconds in [0, 1, 3, 3, 3] {
        purse.peek(seconds).await.unwrap();
        pass(SECOND).await;
    }
    let lines = logged.take().await;
    assert!(
        matches!(&lines[..], [one] if one.contains(r#"hooks.Purse/1 method="peek" took=3"#)),
        "{lines:?}"
    );

    // A turn that does not end, and a call that is not to blame for its wait.
    purse.tell::<purse::Peek>(purse::PeekArgs { seconds: 3600 }).unwrap();
    purse.add(1).await.unwrap_err();
    let lines = logged.take().await;
    assert_matches!(&lines[..], [one] if one.contains("running=true skipped=2"), "{lines:?}");
}
