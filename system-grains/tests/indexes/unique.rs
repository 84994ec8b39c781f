//! Unique keys (K4).

use std::time::Duration;

use futures::future::join_all;
use millet::{all::*, rt::runtime::StateWrite, testing::*};
use millet_test_postgres::Server;

#[derive(Grain)]
pub struct Player {
    #[state("name")]
    #[index(BY_NAME: String = |name| name.clone(), unique)]
    name: Persistent<Option<String>>,
    #[state("bag")]
    #[index(BY_SERIAL: u64 = |(_, serial)| [*serial], unique)]
    bag: Table<u64, u64>,
}

#[millet::grain(name = "test.Player", key = int)]
impl Player {
    #[transaction]
    async fn rename(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        if !Self::BY_NAME.claim(ctx, &name).await? {
            return Err(CallError::App(format!("{name} is taken")));
        }
        *self.name = Some(name);
        Ok(())
    }

    #[transaction]
    async fn rename_late(&mut self, ctx: &Ctx<Self>, name: String, pause: Duration) -> CallResult<()> {
        pass(pause).await;
        self.rename(ctx, name).await
    }

    /// Renames itself and another player. With `gives_up`, it then fails.
    #[transaction]
    async fn rename_both(
        &mut self,
        ctx: &Ctx<Self>,
        other: u64,
        names: [String; 2],
        gives_up: bool,
    ) -> CallResult<()> {
        let [own, theirs] = names;
        self.rename(ctx, own).await?;
        ctx.get::<PlayerService>(other).rename(theirs).await?;
        if gives_up { Err(CallError::App("no".into())) } else { Ok(()) }
    }

    #[transaction]
    async fn find(&mut self, ctx: &Ctx<Self>, serial: u64) -> Result<bool, PlatformError> {
        Ok(Self::BY_SERIAL.claim(ctx, &serial).await? && self.bag.insert(0, serial).is_none())
    }

    async fn tidy_bag(&mut self) {
        let moved = self.bag.remove(&0).map(|serial| (1, serial));
        self.bag.extend(moved);
    }

    async fn take(&mut self, name: String) {
        *self.name = Some(name);
    }

    async fn claim_alone(&mut self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        Self::BY_NAME.claim(ctx, &"any".into()).await
    }
}

/// The same type with the next version of its index.
mod next {
    use super::*;

    #[derive(Grain)]
    pub struct Player {
        #[state("name")]
        #[index(BY_NAME: String = |name| name.clone(), unique, version = 2)]
        name: Persistent<Option<String>>,
    }

    #[millet::grain(name = "test.Player", key = int)]
    impl Player {
        #[transaction]
        async fn rename(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
            if !Self::BY_NAME.claim(ctx, &name).await? {
                return Err(CallError::App(format!("{name} is taken")));
            }
            *self.name = Some(name);
            Ok(())
        }
    }
}

/// Sets a name as an operator does.
async fn write(cluster: &Cluster, key: u64, json: &str, unread: bool) -> Result<(), String> {
    let write =
        StateWrite { state: "name".into(), value: Some(json.to_owned().into()), if_version: None, unread };
    let (runtime, id) = (cluster.node(0).runtime(), grain_id::<PlayerService>(key));
    runtime
        .write_state(&id, write, Duration::from_secs(30))
        .await
        .map(drop)
        .map_err(|error| error.to_string())
}

fn grains(node: NodeBuilder) -> NodeBuilder {
    node.reminders().grain::<Player>()
}

async fn names(cluster: &Cluster) -> String {
    let page = Player::BY_NAME.query(super::shop::node(cluster)).page(99).await.unwrap();
    Vec::from_iter(page.entries.iter().map(|entry| format!("{}:{}", entry.key, entry.address.key())))
        .join(" ")
}

async fn one_of_many_gets_the_name(cluster: Cluster) {
    assert_eq!(names(&cluster).await, "");
    cluster.slow_store(Duration::from_millis(50));
    let _slow =
        cluster.inject(Writes::any().times(usize::MAX), StoreFault::Delay(Duration::from_millis(300)));
    // The older transactions come later and wait, so the first one lets go of the key's grain before it is stored.
    let rename = async |key: u64| {
        pass(Duration::from_millis(key)).await;
        cluster
            .get::<PlayerService>(key)
            .rename_late("ada".into(), Duration::from_millis(3 * (12 - key)))
            .await
    };
    let tries = join_all((0..12).map(rename)).await;
    let winners = Vec::from_iter((0..12).filter(|key| tries[*key].is_ok()));
    assert_eq!((winners.len(), names(&cluster).await), (1, format!("ada:{}", winners[0])), "{tries:?}");
    assert!(tries.iter().all(|tried| matches!(tried, Ok(()) | Err(CallError::App(_)))), "{tries:?}");
}

#[tokio::test(start_paused = true)]
async fn k4_a_claim_waits_for_the_commit_of_the_one_before() {
    one_of_many_gets_the_name(Cluster::start(1, grains).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn k4_one_of_many_gets_a_key_on_postgres() {
    let Some(server) = Server::start() else { return };
    one_of_many_gets_the_name(Cluster::start_on_postgres(&server.url(), 3, grains).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn k4_a_key_is_free_after_an_abort_a_change_and_an_erasure() {
    let cluster = Cluster::start(2, grains).await.unwrap();
    let player = |key: u64| cluster.get::<PlayerService>(key);
    player(1).rename_both(2, ["ada".into(), "bob".into()], true).await.unwrap_err();
    let twice = player(1).rename_both(2, ["ada".into(), "ada".into()], false).await.unwrap_err();
    assert!(twice.to_string().contains("ada is taken"), "{twice}");
    assert_eq!(names(&cluster).await, "");

    for (key, name) in [(3, "ada"), (3, "ada"), (3, "bob"), (4, "ada")] {
        player(key).rename(name.into()).await.unwrap();
    }
    player(5).rename("bob".into()).await.unwrap_err();
    cluster.node(0).stored::<PlayerService>().erase(3).await.unwrap();
    player(5).rename("bob".into()).await.unwrap();
    assert_eq!(names(&cluster).await, "ada:4 bob:5");
}

#[tokio::test(start_paused = true)]
async fn k4_a_key_that_is_not_claimed_is_not_stored() {
    let cluster = Cluster::start(1, grains).await.unwrap();
    let player = |key: u64| cluster.get::<PlayerService>(key);
    player(1).rename("ada".into()).await.unwrap();
    player(2).rename_both(3, ["bob".into(), "cy".into()], true).await.unwrap_err();
    for name in ["ada", "bob"] {
        let error = eventually(async || player(2).take(name.into()).await.err()).await.to_string();
        assert!(error.contains("call `BY_NAME.claim(ctx, &key)`"), "{error}");
    }
    let error = player(1).claim_alone().await.unwrap_err().to_string();
    assert!(error.contains("in a #[transaction]"), "{error}");

    let refused = write(&cluster, 7, r#""ada""#, false).await.unwrap_err();
    assert!(
        refused.contains("test.Player/1 has the key") && refused.contains("test.Player/7 cannot"),
        "{refused}"
    );
    assert_eq!(names(&cluster).await, "ada:1");
}

#[tokio::test(start_paused = true)]
async fn k4_no_crash_gives_a_key_to_two() {
    let scenario = async |trial: &Trial| {
        let rename = async |key: u64| trial.get::<PlayerService>(key).rename("ada".into()).await;
        drop(trial.with_crash(join_all([rename(1), rename(2)])).await);
        eventually(async || {
            rename(3).await.map_or_else(|error| matches!(error, CallError::App(_)), |()| true).then_some(())
        })
        .await;
        pass(Duration::from_secs(60)).await;
        assert_eq!(names(trial).await.matches("ada").count(), 1);
    };
    assert!(Crashes::new(3, grains).run(scenario).await > 0);
}

#[tokio::test(start_paused = true)]
async fn k4_operators_writes_and_a_claim_at_once_give_a_key_to_one() {
    let cluster = Cluster::start(1, grains).await.unwrap();
    assert_eq!(names(&cluster).await, "");
    cluster.slow_store(Duration::from_millis(20));
    for round in 0..16 {
        let (name, first) = (format!("n{round}x"), 3 * round);
        let rename = async {
            pass(Duration::from_millis(20 * round)).await;
            cluster.get::<PlayerService>(first).rename(name.clone()).await.is_ok()
        };
        let json = format!("{name:?}");
        let done = tokio::join!(
            rename,
            write(&cluster, first + 1, &json, false),
            write(&cluster, first + 2, &json, false)
        );
        assert_eq!(
            [done.0, done.1.is_ok(), done.2.is_ok()].iter().filter(|is_done| **is_done).count(),
            1,
            "{done:?}"
        );
        assert_eq!(names(&cluster).await.matches(&name).count(), 1);
    }
    write(&cluster, 99, r#""ada""#, false).await.unwrap();
    write(&cluster, 99, "null", false).await.unwrap();
    cluster.get::<PlayerService>(98).rename("ada".into()).await.expect("the reservation has ended");
}

#[tokio::test(start_paused = true)]
async fn k4_two_versions_of_an_index_share_their_claims() {
    let mut cluster = Cluster::start(1, grains).await.unwrap();
    cluster.use_build(|node| node.reminders().grain::<next::Player>());
    cluster.add().await.unwrap();
    pass(Duration::from_secs(9)).await;
    cluster.slow_store(Duration::from_millis(20));
    // A leased grain starts beside its first caller.
    let player = |key: u64| cluster.node(key as usize % 2).get::<PlayerService>(key);
    let tries = join_all((0..16).map(async |key| player(key).rename("ada".into()).await)).await;
    let hosts = join_all((0..16).map(|key| cluster.node_of::<PlayerService>(key))).await;
    assert!(hosts.contains(&Some(0)) && hosts.contains(&Some(1)), "{hosts:?}");
    assert_eq!(tries.iter().filter(|tried| tried.is_ok()).count(), 1, "{tries:?}");
}

#[tokio::test(start_paused = true)]
async fn k4_a_key_moves_within_its_grain_and_a_refused_claim_says_why() {
    let cluster = Cluster::start(1, grains).await.unwrap();
    let player = |key: u64| cluster.get::<PlayerService>(key);
    assert!(player(1).find(77).await.unwrap());
    player(1).tidy_bag().await.unwrap();
    assert!(!player(2).find(77).await.unwrap());

    write(&cluster, 3, "[]", true).await.unwrap();
    let error = player(1).rename("ada".into()).await.unwrap_err().to_string();
    assert!(error.contains("lacks the entries of test.Player/3"), "{error}");
    write(&cluster, 3, r#""bob""#, false).await.expect("its own mark does not stop it");
    player(1).rename("ada".into()).await.unwrap();
}
