//! The short form: `#[derive(Grain)]`, methods without a context, plain keys and `CallResult`.

use std::{marker::PhantomData, sync::Arc, time::Duration};

use millet::{
    all::*,
    core::callee::IntoKey,
    testing::{Cluster, eventually},
};

struct Bonus(u64);

#[derive(Grain)]
#[grain(options = GrainOptions::sharded(4))]
struct Purse {
    #[state("coins", formerly = "gold", secret)]
    balance: Persistent<u64>,
    #[state("notes", store = "default")]
    notes: Table<u64, String>,
    #[state("log", never_restored)]
    log: PagedTable<u64, String>,
    #[state("seen", upgrade(2, widen), write_behind(Duration::from_secs(1)))]
    seen: Persistent<u64>,
}

fn widen(old: u8) -> u64 {
    old.into()
}

#[millet::grain(name = "short.Purse")]
impl Purse {
    async fn add(&mut self, #[formerly(gold)] coins: u64) -> CallResult<u64> {
        *self.balance = self.balance.checked_add(coins).ok_or("too many coins")?;
        Ok(*self.balance)
    }
}

/// The same grain in the long form.
mod long {
    use super::{Duration, widen};
    use millet::{PagedTable, Table, prelude::*};

    pub struct Purse {
        balance: Persistent<u64>,
        notes: Table<u64, String>,
        log: PagedTable<u64, String>,
        seen: Persistent<u64>,
    }

    impl Grain for Purse {
        type Service = PurseService;
        fn options() -> GrainOptions {
            GrainOptions::sharded(4)
        }
        fn create(c: &mut Create<'_, Self>) -> Self {
            Self {
                balance: c.formerly("gold").state::<u64>("coins").secret(),
                notes: c.table("notes"),
                log: c.paged_table("log").never_restored(),
                seen: c.state::<u64>("seen").upgrade(2, widen).write_behind(Duration::from_secs(1)),
            }
        }
        millet::states!(balance, notes, log, seen);
    }

    #[millet::grain(name = "short.Purse")]
    impl Purse {
        async fn add(
            &mut self,
            _: &Ctx<Self>,
            #[formerly(gold)] coins: u64,
        ) -> Result<u64, CallError<String>> {
            Ok(coins)
        }
    }
}

#[derive(Grain)]
#[grain(activate = Self::start, deactivate = Self::stop)]
struct Teller {
    #[state("stops")]
    stops: Persistent<u64>,
    #[resource]
    bonus: Arc<Bonus>,
    #[init(100)]
    limit: u64,
    starts: u64,
}

impl Teller {
    async fn start(&mut self, _: &Ctx<Self>) -> Result<(), String> {
        self.starts += 1;
        Ok(())
    }

    async fn stop(&mut self, _: &Ctx<Self>, _: EndReason) {
        *self.stops += 1;
    }
}

#[millet::grain(name = "short.Teller", key = int)]
impl Teller {
    async fn fields(&self) -> Vec<u64> {
        vec![self.bonus.0, self.limit, self.starts, *self.stops]
    }

    async fn pay(&self, ctx: &Ctx<Self>, to: String, coins: u64) -> CallResult<u64> {
        ctx.get::<Purse>(&to).add(coins).await
    }

    async fn post(&mut self, ctx: &Ctx<Self>, to: String) -> CallResult<()> {
        Ok(ctx.send::<Purse>(to).add(1)?)
    }

    #[transaction]
    async fn seat(&mut self, ctx: &Ctx<Self>) -> CallResult<bool> {
        Ok(ctx.room("hall").join("ada").await?)
    }
}

async fn cluster() -> Cluster {
    Cluster::start(3, |node| node.resource(Bonus(7)).grain::<Purse>().grain::<Teller>())
        .await
        .expect("it starts")
}

#[test]
fn both_forms_have_the_same_manifest() {
    let [short, long] = [Node::builder().grain::<Purse>(), Node::builder().grain::<long::Purse>()]
        .map(|node| node.manifest().unwrap().to_json());
    assert_eq!(short, long);
    assert!(short.contains("\"seen\""), "{short}");
}

#[tokio::test(start_paused = true)]
async fn derived_fields_get_their_values_and_hooks_run() {
    let mut cluster = cluster().await;
    assert_eq!(cluster.get::<Teller>(0).fields().await.unwrap(), [7, 100, 1, 0]);
    let host = cluster.node_of::<Teller>(0).await.unwrap();
    cluster.leave(host).await;
    assert_eq!(eventually(async || cluster.get::<Teller>(0).fields().await.ok()).await, [7, 100, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn every_way_to_write_a_key_reaches_the_same_grain() {
    let (cluster, key) = (cluster().await, Key::text("ada").unwrap());
    assert_eq!(cluster.get::<Teller>(0).pay("ada".into(), 1).await, Ok(1));
    assert_eq!(cluster.get::<PurseService>("ada").add(1).await, Ok(2));
    assert_eq!(cluster.get::<Purse>(&key).add(1).await, Ok(3));
    assert_eq!(cluster.get::<Purse>(key).add(1).await, Ok(4));
    cluster.get::<Teller>(0).post("ada".into()).await.unwrap();
    eventually(async || (cluster.get::<Purse>("ada").add(0).await == Ok(5)).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_bad_key_stays_a_platform_error_and_a_text_becomes_a_refusal() {
    let cluster = cluster().await;
    let teller = cluster.get::<Teller>(0);
    for error in
        [cluster.get::<Purse>("").add(1).await.unwrap_err(), teller.post("a\n".into()).await.unwrap_err()]
    {
        assert!(
            matches!(&error, CallError::Platform(e) if matches!(e.kind(), ErrorKind::BadKey { .. })),
            "{error}"
        );
    }
    teller.pay("ada".into(), u64::MAX).await.unwrap();
    assert_eq!(teller.pay("ada".into(), 1).await, Err(CallError::App("too many coins".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn joining_a_room_in_a_transaction_says_what_to_do() {
    let cluster =
        Cluster::start(1, |node| node.clients().resource(Bonus(7)).grain::<Teller>()).await.unwrap();
    let error = format!("{:?}", cluster.get::<Teller>(0).seat().await.unwrap_err());
    assert!(error.contains("to a method without #[transaction]"), "{error}");
}

/// Whether `get::<G>(key)` compiles for a key of type `K`. The inherent constant hides the trait's.
struct Get<G, K>(PhantomData<(G, K)>);

impl<G, K: IntoKey<G>> Get<G, K> {
    const COMPILES: bool = true;
}

trait Otherwise {
    const COMPILES: bool = false;
}

impl<G, K> Otherwise for Get<G, K> {}

#[test]
fn a_wrong_kind_of_key_does_not_compile() {
    assert_eq!([Get::<Purse, &str>::COMPILES, Get::<Purse, u64>::COMPILES], [true, false]);
    assert_eq!([Get::<Teller, u64>::COMPILES, Get::<Teller, String>::COMPILES], [true, false]);
    // Released programs may pass any `Into<Key>` to any service.
    assert_eq!([Get::<PurseService, u64>::COMPILES, Get::<TellerService, &str>::COMPILES], [true, false]);
}
