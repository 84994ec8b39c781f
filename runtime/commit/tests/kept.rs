//! References and handles that a grain keeps beyond the turn that has made them.

use std::sync::OnceLock;

use millet::{
    all::*,
    testing::{Cluster, eventually, pass},
};
use serde_json::json;

use crate::stage::SECOND;

/// Whom the till has taken for its caller.
type Charged = Result<Option<String>, PlatformError>;

#[derive(Grain)]
pub struct Booth {
    till: OnceLock<TillRef>,
    handles: Option<(millet::clients::RoomHandle, millet::clients::UserHandle)>,
    background: Vec<Option<String>>,
    is_broken_once: bool,
}

impl Booth {
    /// The booth `detached` keeps a detached reference, and every other one keeps what `get` returns.
    fn till(&self, ctx: &Ctx<Self>) -> &TillRef {
        self.till.get_or_init(|| match (ctx.get::<Till>(0), ctx.text_key()) {
            (till, "detached") => (*till).clone().detached().into(),
            (till, _) => till,
        })
    }

    fn charge_in_background(&self, ctx: &Ctx<Self>, till: TillRef) {
        let work = async move {
            pass(SECOND).await;
            till.charge().await.expect("the till answers")
        };
        ctx.spawn(work, |booth, _, charged| booth.background.push(charged));
    }
}

#[millet::grain(name = "test.Booth", key = text)]
impl Booth {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        Ok(ctx.client().login(name).await?)
    }

    #[client(any)]
    async fn buy(&mut self, ctx: &Ctx<Self>) -> Charged {
        Ok(self.till(ctx).charge().await?)
    }

    #[transaction]
    async fn buy_atomically(&mut self, ctx: &Ctx<Self>) -> Charged {
        Ok(self.till(ctx).charge_atomically().await?)
    }

    /// Waits before it takes the reference from its field, and after that.
    async fn browse(&self, ctx: &Ctx<Self>, before_s: u32, after_s: u32) -> Charged {
        pass(before_s * SECOND).await;
        let till = self.till(ctx);
        pass(after_s * SECOND).await;
        Ok(till.charge().await?)
    }

    async fn buy_by_tell(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.till(ctx).tell::<till::Charge>(till::ChargeArgs {})
    }

    async fn buy_by_timer(&mut self, ctx: &Ctx<Self>) {
        self.till(ctx);
        ctx.timer(SECOND, None, |booth, ctx| {
            Box::pin(async move {
                let charged = booth.till(ctx).charge().await;
                booth.background.push(charged.expect("the till answers"));
            })
        });
    }

    async fn buy_in_background(&mut self, ctx: &Ctx<Self>, detaches: bool) {
        let till = self.till(ctx).clone();
        self.charge_in_background(ctx, if detaches { (*till).clone().detached().into() } else { till });
    }

    async fn background(&self) -> Vec<Option<String>> {
        self.background.clone()
    }

    async fn close(&mut self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        Ok(self.till(ctx).settle(ctx.text_key().into()).await?)
    }

    /// Buys four times: in spawned work and in a task, through references that are detached here or there.
    async fn call_back_from_beside(&mut self, ctx: &Ctx<Self>) {
        let buy = |is_detached_here: bool| {
            let me = (*ctx.get::<Booth>(ctx.key().clone())).clone();
            let me = if is_detached_here { me.detached() } else { me };
            async move {
                let me = if is_detached_here { me } else { me.detached() };
                BoothRef::from(me).buy().await.expect("the call waits for the turn, and is no cycle");
            }
        };
        for is_detached_here in [true, false] {
            ctx.spawn(buy(is_detached_here), |_, _, ()| ());
            tokio::spawn(buy(is_detached_here));
        }
        pass(SECOND).await;
    }

    async fn seconds_left(&mut self, ctx: &Ctx<Self>) -> Result<u64, PlatformError> {
        Ok(self.till(ctx).seconds_left().await?)
    }

    async fn order(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.is_broken_once = true;
        ctx.send::<Booth>(ctx.key().clone()).deliver()
    }

    async fn deliver(&mut self, ctx: &Ctx<Self>) -> CallResult<(), String> {
        self.till(ctx).charge_once().await.map_err(PlatformError::from)?;
        if std::mem::take(&mut self.is_broken_once) { Err(CallError::App("no".into())) } else { Ok(()) }
    }

    async fn announce(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let (room, user) = self.handles.get_or_insert_with(|| (ctx.room("hall"), ctx.user("ada")));
        room.publish_json("test.Sale", "{}").await?;
        user.status().await.map(drop)
    }
}

#[derive(Grain)]
pub struct Till {
    charged: Vec<Option<String>>,
}

#[millet::grain(name = "test.Till", key = int)]
impl Till {
    async fn charge(&mut self, ctx: &Ctx<Self>) -> Option<String> {
        self.charged.push(ctx.client().user().map(String::from));
        ctx.client().user().map(String::from)
    }

    #[transaction]
    async fn charge_atomically(&mut self, ctx: &Ctx<Self>) -> Option<String> {
        self.charge(ctx).await
    }

    #[once]
    async fn charge_once(&mut self, ctx: &Ctx<Self>) {
        self.charge(ctx).await;
    }

    async fn charged(&self) -> Vec<Option<String>> {
        self.charged.clone()
    }

    /// Calls the booth back. True if that is refused as a cycle.
    async fn settle(&mut self, ctx: &Ctx<Self>, booth: String) -> bool {
        let answer = ctx.get::<Booth>(booth).background().await.map_err(PlatformError::from);
        answer.is_err_and(|error| matches!(error.kind(), ErrorKind::CallCycle { .. }))
    }

    /// Calls the till with the next lower key, down to 0. Returns the number of calls.
    async fn count_down(&mut self, ctx: &Ctx<Self>) -> Result<u64, PlatformError> {
        let Some(next) = ctx.int_key().checked_sub(1) else { return Ok(0) };
        Ok(TillRef::from((*ctx.get::<Till>(next)).clone().detached()).count_down().await? + 1)
    }

    async fn seconds_left(&self, ctx: &Ctx<Self>) -> u64 {
        ctx.deadline_left().as_secs()
    }
}

const BOOTHS: [&str; 2] = ["detached", "plain"];

async fn start() -> Cluster {
    Cluster::start(1, |node| node.grain::<Booth>().grain::<Till>()).await.expect("a node starts")
}

/// The booth, as the gateway calls it for this user.
fn called_by(cluster: &Cluster, booth: &str, user: &str) -> BoothRef {
    (*cluster.get::<Booth>(booth)).clone().with_context("millet.user", user).into()
}

fn user(name: &str) -> Option<String> {
    Some(name.into())
}

#[tokio::test(start_paused = true)]
async fn a_kept_reference_charges_the_player_who_buys() {
    let cluster = start().await;
    for name in ["ada", "bob"] {
        let player = cluster.player(0);
        player.call("test.Booth.enter", json!({ "name": name })).await.expect("the login succeeds");
        for booth in BOOTHS {
            let charged = player.call(&format!("test.Booth/{booth}.buy"), json!({})).await;
            assert_eq!(charged.expect("the purchase succeeds"), json!(name), "{booth}");
        }
    }
    for booth in BOOTHS {
        assert_eq!(cluster.get::<Booth>(booth).buy().await, Ok(None), "{booth}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_kept_reference_follows_tells_transactions_and_timers() {
    for booth in BOOTHS {
        let cluster = start().await;
        called_by(&cluster, booth, "ada").buy_by_timer().await.expect("the timer is set");
        called_by(&cluster, booth, "bob").buy_by_tell().await.expect("the tell leaves");
        pass(2 * SECOND).await;
        called_by(&cluster, booth, "cyd").buy_atomically().await.expect("the transaction commits");
        assert_eq!(
            cluster.get::<Till>(0).charged().await,
            Ok(vec![user("bob"), None, user("cyd")]),
            "{booth}"
        );
    }
}

/// Bob's turn begins before there is a kept reference, and uses the one of Ada's turn while that still runs.
#[tokio::test(start_paused = true)]
async fn overlapping_readers_share_a_reference_and_not_their_callers() {
    for booth in BOOTHS {
        let cluster = start().await;
        let (ada, bob) = (called_by(&cluster, booth, "ada"), called_by(&cluster, booth, "bob"));
        let charged = tokio::join!(bob.browse(2, 0), ada.browse(1, 2));
        assert_eq!(charged, (Ok(user("bob")), Ok(user("ada"))), "{booth}");
    }
}

#[tokio::test(start_paused = true)]
async fn spawned_work_acts_for_the_turn_that_has_detached_its_reference_or_for_nobody() {
    for booth in BOOTHS {
        let cluster = start().await;
        for (name, detaches) in [("ada", true), ("bob", true), ("cyd", false)] {
            called_by(&cluster, booth, name).buy_in_background(detaches).await.expect("the work begins");
            pass(2 * SECOND).await;
        }
        let charged = cluster.get::<Booth>(booth).background().await;
        assert_eq!(charged, Ok(vec![user("ada"), user("bob"), None]), "{booth}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_ring_through_a_kept_reference_is_a_call_cycle() {
    let cluster = start().await;
    for booth in BOOTHS {
        for turn in ["that makes the reference", "that finds it"] {
            assert_eq!(cluster.get::<Booth>(booth).close().await, Ok(true), "{booth}, in the turn {turn}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn work_and_tasks_call_back_through_a_detached_reference_while_their_turn_runs() {
    let booth = start().await;
    booth.get::<Booth>("plain").call_back_from_beside().await.expect("the turn ends");
    let charged = async || booth.get::<Till>(0).charged().await.ok().filter(|charged| charged.len() == 4);
    eventually(charged).await;
}

#[tokio::test(start_paused = true)]
async fn detached_references_make_calls_deeper_than_a_chain() {
    assert_eq!(start().await.get::<Till>(100).count_down().await, Ok(100));
}

#[tokio::test(start_paused = true)]
async fn kept_references_and_handles_have_the_deadline_of_the_turn_that_uses_them() {
    let cluster = start().await;
    for booth in BOOTHS {
        let booth = cluster.get::<Booth>(booth);
        booth.buy().await.expect("the purchase succeeds");
        booth.announce().await.expect("the handles are new");
        pass(60 * SECOND).await;
        booth.announce().await.expect("the handles still work");
        let hurried = BoothRef::from((*booth).clone().with_deadline(3 * SECOND));
        let left = hurried.seconds_left().await.expect("the reference still works");
        assert!(left <= 3, "{left} s");
    }
}

/// The first try makes the reference, and the second finds it in the field.
#[tokio::test(start_paused = true)]
async fn a_message_that_runs_again_pays_once_through_a_kept_reference() {
    for booth in BOOTHS {
        let cluster = start().await;
        let till = cluster.get::<Till>(0);
        for (name, count) in [("ada", 1), ("bob", 2)] {
            called_by(&cluster, booth, name).order().await.expect("the order is stored");
            eventually(async || till.charged().await.ok().filter(|charged| charged.len() >= count)).await;
            pass(30 * SECOND).await;
        }
        assert_eq!(till.charged().await, Ok(vec![user("ada"), user("bob")]), "{booth}");
    }
}
