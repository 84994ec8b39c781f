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

    async fn take(&mut self, name: String) {
        *self.name = Some(name);
    }

    async fn claim_alone(&mut self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        Self::BY_NAME.claim(ctx, &"any".into()).await
    }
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

    let write =
        StateWrite { state: "name".into(), value: Some(r#""ada""#.into()), if_version: None, unread: false };
    let id = grain_id::<PlayerService>(7);
    let refused =
        cluster.node(0).runtime().write_state(&id, write, Duration::from_secs(9)).await.unwrap_err();
    assert!(refused.to_string().contains("test.Player/1 has the key"), "{refused}");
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
