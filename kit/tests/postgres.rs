//! The manual's trade on a real PostgreSQL server.

use millet::{prelude::*, testing::*};
use millet_kit::{Goods, wallet::WalletService};
use millet_test_postgres::{PASSWORD, Server};

use crate::{
    game::{gold, gold_of, key},
    trade::{TraderService, grains},
};

const SCHEMAS: &str = "select nspname from pg_namespace where nspname like 'millet%'";

async fn a_trade_is_whole_or_undone(trial: &Trial) {
    let trader = |user| trial.get::<TraderService>(Key::text(user).unwrap());
    let wallet = |user| trial.get::<WalletService>(Key::text(user).unwrap());
    let (sword, gold) = (Goods::from([("sword", 1)]), Goods::from([("gold", 30)]));
    wallet("ada").credit(sword.clone()).await.unwrap();
    wallet("bob").credit(gold.clone()).await.unwrap();
    trader("ada").offer("bob".into(), sword.clone(), gold.clone()).await.unwrap();

    let answer = trial.with_crash(trader("bob").accept("ada".into(), sword.clone(), gold.clone())).await;

    let ada = eventually(async || wallet("ada").balance().await.ok()).await;
    let bob = eventually(async || wallet("bob").balance().await.ok()).await;
    let is_traded = answer.is_ok() || bob == sword;
    assert_eq!((ada, bob), if is_traded { (gold, sword) } else { (sword, gold) });
}

#[tokio::test(start_paused = true)]
async fn a_trade_survives_every_crash() {
    let Some(server) = Server::start() else { return };
    let url = server.url();
    let crashes = Crashes::new(2, grains).on_postgres(&url).run(a_trade_is_whole_or_undone).await;
    assert_eq!((crashes, server.sql(SCHEMAS)), (5, String::new()));
    server.until("select xact_commit > 100 from pg_stat_database where datname = 'millet'");
}

#[tokio::test(start_paused = true)]
async fn a_trapped_write_is_in_a_schema_that_ends_with_the_cluster() {
    let Some(server) = Server::start() else { return };
    let refused = Cluster::start_on_postgres(&server.url().replace(PASSWORD, "hush"), 0, grains).await;
    assert!(refused.err().unwrap().to_string().contains("password"));

    server.sql("create schema live; create table live.kept as select 7");
    let url = format!("{}?schema=live", server.url());
    let mut cluster = Cluster::start_on_postgres(&url, 2, grains).await.unwrap();
    let caller = cluster.add_caller().await.unwrap();
    let trap = cluster.inject(Writes::of_type::<WalletService>(), StoreFault::Crash(CrashAt::During));
    cluster.node(caller).get::<WalletService>(key("ada")).credit(gold(5)).await.unwrap_err();
    assert!(!cluster.is_running(trap.hit().await.node));
    assert_eq!(gold_of(&cluster, "ada").await, 5);
    let schema = server.sql(SCHEMAS);
    assert_eq!(
        server.sql(&format!("select distinct key from {schema}.states where type = 'kit.Wallet'")),
        "ada"
    );

    drop(cluster);
    assert_eq!(server.sql(&format!("{SCHEMAS}; table live.kept")), "7");
}
