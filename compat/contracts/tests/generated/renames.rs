//! Calls that one build encodes and another decodes, where a parameter was renamed between them (T15).

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

use std::time::Duration;

use millet::{
    ErrorKind, PlatformError, Ran,
    core::store::MessageId,
    prelude::*,
    reminders::Schedule,
    rt::{Bytes, Method, ServiceInfo, codec},
    testing::*,
};
use millet_ports::api::{Interfaces, JsonMethod};

const LATER: Duration = Duration::from_secs(20);

/// One build of the game, in which the reward's parameter has this name.
macro_rules! build {
    ($module:ident: $(#[$former:meta])? $amount:ident) => {
        mod $module {
            use super::*;

            pub struct Hero {
                paid: Persistent<Vec<u64>>,
                mood: u8,
            }

            impl Grain for Hero {
                type Service = HeroService;
                fn create(c: &mut Create<'_, Self>) -> Self {
                    Self { paid: c.state("paid"), mood: 0 }
                }
                millet::states!(paid);
                millet::migrates!(mood);
            }

            #[millet::grain(name = "renames.Hero", key = int)]
            impl Hero {
                #[client(open)]
                async fn reward(&mut self, _: &Ctx<Self>, $(#[$former])? $amount: u64) {
                    self.paid.push($amount);
                }
                async fn tip(&mut self, _: &Ctx<Self>, $(#[$former])? $amount: Option<u128>, r#type: u8) {
                    let _ = ($amount, r#type);
                }
                #[once(order)]
                async fn redeem(&mut self, _: &Ctx<Self>, order: u8, $(#[$former])? $amount: u64) -> u8 {
                    self.paid.push($amount);
                    order
                }
                async fn promise(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
                    ctx.send_after::<HeroService>(1, LATER).reward(500)?;
                    ctx.method_timer::<hero::Reward>("t", hero::RewardArgs { $amount: 600 }, LATER, None)?;
                    ctx.remind::<hero::Reward>("r", hero::RewardArgs { $amount: 700 }, Schedule::after(LATER)).await
                }
                async fn paid(&self, _: &Ctx<Self>) -> Vec<u64> {
                    self.paid.clone()
                }
            }
        }
    };
}
build!(first: coins);
build!(careless: gold);
build!(underscored: _coins);
build!(careful: #[formerly(coins, money)] gold);

async fn start<G: Grain>() -> Cluster {
    let mut cluster = Cluster::start(0, |node| node.reminders()).await.unwrap();
    cluster.add_with(|node| node.grain::<G>()).await.unwrap();
    cluster
}

async fn deploy<G: Grain>(cluster: &mut Cluster) {
    let new = cluster.add_with(|node| node.grain::<G>()).await.unwrap();
    cluster.leave(new - 1).await;
}

async fn paid(cluster: &Cluster, count: usize) -> Vec<u64> {
    let mut paid =
        eventually(async || hero(cluster).paid().await.ok().filter(|paid| paid.len() >= count)).await;
    paid.sort_unstable();
    paid
}

fn hero(cluster: &Cluster) -> first::HeroRef {
    cluster.get::<first::HeroService>(1)
}

#[track_caller]
fn assert_names_both(error: &str, lacking: &str, unread: &str) {
    let both = format!("lacks `{lacking}` and has `{unread}`");
    assert!(error.contains(&both) && error.contains("#[formerly("), "{error}");
}

#[tokio::test(start_paused = true)]
async fn t15_stored_calls_with_a_renamed_parameter_do_not_run_and_stay_stored() {
    let mut cluster = start::<first::Hero>().await;
    hero(&cluster).promise().await.unwrap();
    deploy::<careless::Hero>(&mut cluster).await;
    pass(3 * LATER).await;
    let grain = grain_id::<first::HeroService>(1);
    let waiting = cluster.store().inbox(&grain, MessageId::default(), 1).await.unwrap().items;
    assert!(waiting[0].id.due_ms < MessageId::NEVER_MS, "it is not parked");
    assert!(paid(&cluster, 0).await.is_empty());

    deploy::<careful::Hero>(&mut cluster).await;
    assert_eq!(paid(&cluster, 2).await, [500, 700], "the message and the reminder have waited");
}

#[tokio::test(start_paused = true)]
async fn a_former_name_carries_stored_calls_and_answers_through_an_upgrade_and_a_rollback() {
    async fn change<Old: Grain, New: Grain>() {
        let mut cluster = start::<Old>().await;
        hero(&cluster).promise().await.unwrap();
        assert_eq!(hero(&cluster).redeem(1, 9).await, Ok(1));
        deploy::<New>(&mut cluster).await;
        assert_eq!(hero(&cluster).redeem(1, 9).await, Ok(1));
        assert_eq!(paid(&cluster, 4).await, [9, 500, 600, 700]);
    }
    change::<first::Hero, careful::Hero>().await;
    change::<careful::Hero, first::Hero>().await;
}

#[tokio::test(start_paused = true)]
async fn t15_a_call_from_another_build_runs_with_its_argument_or_not_at_all() {
    let mut cluster = start::<first::Hero>().await;
    hero(&cluster).reward(1).await.unwrap();

    let node = cluster.add_with(|node| node.grain::<careless::Hero>()).await.unwrap();
    let hero = cluster.node(node).get::<careless::HeroService>(1);
    for error in [hero.reward(9).await.unwrap_err(), hero.redeem(1, 9).await.unwrap_err()] {
        assert_names_both(&error.to_string(), "coins", "gold");
        assert_eq!(error.ran(), Ran::No);
    }

    let node = cluster.add_with(|node| node.grain::<underscored::Hero>()).await.unwrap();
    cluster.node(node).get::<underscored::HeroService>(1).reward(2).await.unwrap();

    let node = cluster.add_with(|node| node.grain::<careful::Hero>()).await.unwrap();
    cluster.node(node).get::<careful::HeroService>(1).reward(3).await.unwrap();
    let (player, route) = (cluster.player(node), "renames.Hero/1.reward");
    for arguments in [json!({ "coins": 4 }), json!({ "money": 5 }), json!({ "gold": 6 })] {
        player.call(route, arguments).await.unwrap();
    }
    let twice = player.call(route, json!({ "coins": 9, "gold": 9 })).await.unwrap_err();
    assert!(twice.message.contains("twice"), "{twice:?}");
    assert_eq!(paid(&cluster, 6).await, [1, 2, 3, 4, 5, 6]);
}

#[test]
fn t15_json_from_another_builds_gateway_does_not_lose_an_optional_argument() {
    let interfaces = Interfaces::new([ServiceInfo::of::<careless::HeroService>()]).unwrap();
    let tip = JsonMethod::new(&interfaces, "renames.Hero", "tip").unwrap();
    let sent = tip.arguments(&format!(r#"{{"gold": {}, "type": 1}}"#, u128::MAX)).unwrap();
    assert_names_both(&refusal::<first::hero::Tip>(sent.clone()), "coins", "gold");
    assert_eq!(careful::hero::Tip::decode_args(sent).unwrap().gold, Some(u128::MAX));
    assert_eq!(first::hero::Tip::decode_args(tip.arguments(r#"{"type": 1}"#).unwrap()).unwrap().coins, None);
}

fn refusal<M: Method>(args: Bytes) -> String {
    let Err(ErrorKind::BadArgument { why }) = M::decode_args(args) else { panic!("not refused") };
    why
}

fn encoded(arguments: &serde_json::Value) -> Bytes {
    codec::encode_named(arguments, "test").unwrap()
}

#[test]
fn the_exact_name_wins_and_an_error_names_what_was_sent() {
    let read = |sent| careful::hero::Reward::decode_args(encoded(&sent)).unwrap().gold;
    assert_eq!(read(json!({ "_coins": 1, "coins": 2, "gold": 3 })), 2);
    assert_eq!(read(json!({ "_gold": 3, "season": 1 })), 3);
    assert_eq!(underscored::hero::Reward::decode_args(encoded(&json!({ "coins": 2 }))).unwrap()._coins, 2);
    assert!(refusal::<careful::hero::Reward>(encoded(&json!({ "gold": "much" }))).contains("field gold"));

    let many = (0..2_000).map(|number| (format!("{number:0200}"), 0)).collect();
    assert!(refusal::<first::hero::Reward>(encoded(&many)).len() < 1_000);
}
