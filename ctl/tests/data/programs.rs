//! Programs read stored data, and grains erase themselves and expire. The clock is the test's.

use std::time::Duration;

use millet::{
    GrainId, GrainType, Key,
    core::{MethodId, envelope::no_context},
    data::DataError,
    rt::runtime::data::METHOD,
    testing::{Cluster, pass},
};

use super::hero::{DAY, Hero, HeroService, IS_SHARDED};

const FAILOVER: Duration = Duration::from_secs(15);

/// Three nodes, and the heroes 0 to 5 with 500 gold for each step of their key, two items and a reminder.
async fn start(is_sharded: bool) -> Cluster {
    IS_SHARDED.set(is_sharded);
    let cluster = Cluster::start(3, |node| node.grain::<Hero>().reminders()).await.expect("starts");
    for key in 0..6 {
        cluster.get::<HeroService>(key).earn(500 * key, 2).await.expect("an answer");
        cluster.get::<HeroService>(key).invest().await.expect("an answer");
    }
    cluster
}

async fn stored(cluster: &Cluster) -> Vec<Key> {
    let page =
        cluster.node(0).stored::<HeroService>().states::<bool>("born").next_page().await.expect("an answer");
    page.into_iter().flatten().map(|(key, _)| key).collect()
}

/// The call of an expiry's reminder, at a time when none is due.
async fn fire(cluster: &Cluster, key: u64) -> bool {
    let to = (GrainId::new(GrainType::new("game.Hero").expect("a name"), key), MethodId::of(METHOD));
    cluster.node(0).runtime().detached().call(to, Default::default(), no_context(), FAILOVER).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn a_grain_expires_across_crashes_unless_it_is_renewed_cancelled_or_new() {
    for is_sharded in [false, true] {
        let mut cluster = start(is_sharded).await;
        let heroes: Vec<_> = (0..6).map(|key| cluster.get::<HeroService>(key)).collect();
        for hero in &heroes {
            hero.play_as_guest().await.unwrap();
        }
        cluster.skip(29 * DAY).await;
        assert_eq!(stored(&cluster).await.len(), 6);
        heroes[1].play_as_guest().await.unwrap();
        heroes[2].register().await.unwrap();
        (1..3).for_each(|node| cluster.crash(node));
        pass(FAILOVER).await;
        cluster.skip(2 * DAY).await;
        assert_eq!(stored(&cluster).await, [1, 2].map(Key::Int));

        assert_eq!(heroes[3].earn(7, 1).await.unwrap(), (7, 1), "a new life");
        for key in 0..4 {
            assert_eq!(fire(&cluster, key).await, key != 1, "only a reminder that is early is repeated");
        }
        heroes[2].earn(0, 0).await.unwrap();
        let (renewed, _) = tokio::join!(heroes[2].play_as_guest(), fire(&cluster, 2));
        renewed.expect("the firing waits for this turn, and must then look again");
        heroes[2].register().await.unwrap();
        assert_eq!(stored(&cluster).await, [1, 2, 3].map(Key::Int));
        cluster.skip(100 * DAY).await;
        assert_eq!(stored(&cluster).await, [2, 3].map(Key::Int));
        assert_eq!(heroes[2].earn(0, 0).await.unwrap(), (1001, 2));
        assert_eq!(heroes[3].earn(0, 0).await.unwrap(), (7, 1), "the reminder went with the old life");
    }
}

#[tokio::test(start_paused = true)]
async fn a_grain_that_erases_itself_is_new_for_its_next_call_and_gone_after_a_crash() {
    for is_sharded in [false, true] {
        let mut cluster = start(is_sharded).await;
        for key in 0..6 {
            let hero = cluster.get::<HeroService>(key);
            let (deleted, next) = tokio::join!(hero.delete_account(), hero.earn(1, 0));
            assert_eq!((deleted.unwrap(), next.unwrap()), ((), (1, 0)));
        }
        pass(FAILOVER).await;
        assert_eq!(stored(&cluster).await.len(), 6, "no new life was erased");
        for key in 0..6 {
            cluster.node(1).get::<HeroService>(key).delete_account().await.unwrap();
        }
        (1..3).for_each(|node| cluster.crash(node));
        pass(FAILOVER).await;
        assert_eq!(stored(&cluster).await, []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_program_pages_through_states_and_rows_and_erases_without_reminders() {
    let cluster = Cluster::start(1, |node| node.grain::<Hero>()).await.unwrap();
    let (hero, heroes) =
        (|key: u64| cluster.get::<HeroService>(key), cluster.node(0).stored::<HeroService>());
    for (key, gold, items) in [(1, 5, 1100), (2, 2000, 0), (3, 7, 0)] {
        hero(key).earn(gold, items).await.unwrap();
    }
    assert_eq!(hero(1).count_the_rich().await.unwrap(), 1);
    let mut small = heroes.states::<u8>("gold");
    assert_eq!(small.next_page().await, Ok(Some(vec![(Key::Int(1), 5)])));
    let Err(DataError::Invalid(why)) = small.next_page().await else { panic!("2000 is no u8") };
    assert!(why.contains("game.Hero/2") && !why.contains("2000"), "a value may be secret: {why}");
    let why = heroes.rows::<u64, u8>(1, "bag").next_page().await.unwrap_err().to_string();
    assert!(!why.contains("item"), "{why}");
    assert_eq!(small.next_page().await, Ok(Some(vec![(Key::Int(3), 7)])));
    assert_eq!(small.next_page().await, Ok(None));

    let (mut rows, mut keys) = (heroes.rows::<u64, String>(1, "bag"), Vec::new());
    while let Some(page) = rows.next_page().await.unwrap() {
        assert_eq!(rows.has_changed(), !keys.is_empty());
        keys.extend(page.into_iter().map(|(key, _)| key));
        hero(1).earn(0, 1).await.unwrap();
    }
    assert!(keys.into_iter().eq(0..1101));

    assert!(hero(1).play_as_guest().await.unwrap_err().to_string().contains(".reminders()"));
    assert_eq!(heroes.erase(1).await.map(|erased| (erased.state_count, erased.row_count)), Ok((3, 1102)));
    pass(FAILOVER).await;
    assert_eq!(stored(&cluster).await, [2, 3].map(Key::Int));
}
