//! A full outbox, expiry, and bad input.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use millet::{
    confirmed::{Confirmed, ConfirmedPush, DEFAULT_EXPIRY, OutboxService, is_full},
    prelude::*,
    testing::*,
};
use millet_system_grains::players::MissedPushes;

use crate::outbox::shop::{Gift, ShopService, enter, gifts, node};

/// Shows C3.
#[tokio::test(start_paused = true)]
async fn e18_a_full_outbox_refuses_calls_counts_sends_and_blocks_no_login() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let (shop, user) = (cluster.get::<ShopService>(1), cluster.node(0).user("ada"));
    for _ in 0..2 {
        shop.give_many("ada".into(), 2050, false).await.unwrap();
    }
    let status = eventually(async || user.outbox().await.ok().filter(|status| status.dropped == 4)).await;
    assert_eq!(status.waiting, 4096);
    assert_eq!(cluster.node(0).runtime().resource::<MissedPushes>().unwrap().dropped.load(Relaxed), 4);
    let late = async || user.push_confirmed_once("late", &Gift { number: 0 }).await;
    assert!(is_full(&late().await.unwrap_err()));

    let mut ada = enter(&cluster, "ada").await;
    assert_eq!(ada.event("millet.missed").await, json!({ "expired": 0, "dropped": 4 }));
    assert_eq!(gifts(&mut ada).await, Vec::from_iter(1..=4096));
    assert_eq!((late().await, late().await), (Ok(()), Ok(())));
    assert_eq!(gifts(&mut ada).await, [0]);
    assert_eq!(user.outbox().await, Ok(Default::default()));
}

#[tokio::test(start_paused = true)]
async fn e18_bytes_are_bounded_and_bad_pushes_store_nothing() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let (user, body) = (cluster.node(0).user("ada"), json!({ "number": 7, "text": "\"".repeat(32_000) }));
    let large = Confirmed::json("gift", &body.to_string()).unwrap();
    for id in 0..16 {
        user.push_confirmed_once(&id.to_string(), large.clone()).await.unwrap();
    }
    let refusal = user.push_confirmed_once("16", large).await.unwrap_err();
    assert!(is_full(&refusal) && refusal.ran() == Ran::No, "{refusal}");
    for id in ["", "0", &"x".repeat(256)] {
        let refusal = user.push_confirmed_once(id, &Gift { number: 1 }).await.unwrap_err();
        assert_eq!(refusal.kind().name(), "BadArgument");
    }
    assert!(Confirmed::json("millet.missed", "{}").is_err() && Confirmed::json("gift", "{").is_err());
    let malformed: Confirmed =
        serde_json::from_value(json!({ "message": ["gift", "{"], "lifetime_ms": 9000 })).unwrap();
    let bob = cluster.node(0).user("bob");
    assert_eq!(
        bob.push_confirmed_once("1", malformed.clone()).await.unwrap_err().kind().name(),
        "BadArgument"
    );
    cluster.get::<OutboxService>(Key::text("bob").unwrap()).add(malformed).await.unwrap();
    assert_eq!(bob.outbox().await.map(|status| (status.waiting, status.dropped)), Ok((0, 1)));

    let (mut ada, start) = (enter(&cluster, "ada").await, tokio::time::Instant::now());
    for _ in 0..16 {
        assert_eq!(ada.event("gift").await, body);
    }
    assert!(start.elapsed() > Duration::from_secs(2), "fetched bytes count against the client's rate (E32)");
}

#[tokio::test(start_paused = true)]
async fn e18_an_expired_push_is_told_and_leaves_the_store() -> Result<(), PlatformError> {
    let cluster = Cluster::start(1, node).await.unwrap();
    let node = cluster.node(0);
    let gift = Confirmed::new(&Gift { number: 1 })?.expires_after(Duration::from_secs(3600));
    node.user("ada").push_confirmed_once("order-1042", gift).await?;
    let lasting = Confirmed::new(&Gift { number: 2 })?.expires_after(Duration::MAX);
    node.user("ada").push_confirmed_once("lasting", lasting).await?;
    node.user("bob").push_confirmed_once("never read", &Gift { number: 3 }).await?;
    cluster.skip(Duration::from_secs(3601)).await;
    let mut ada = enter(&cluster, "ada").await;
    assert_eq!(ada.event("millet.missed").await, json!({ "expired": 1, "dropped": 0 }));
    assert_eq!(gifts(&mut ada).await, [2]);

    // A session has a reminder, at which the calendar would stop every five minutes.
    node.user("ada").kick("bye").await?;
    cluster.skip(2 * DEFAULT_EXPIRY).await;
    // Sweeps go on for as long as the store has a push.
    let bob = grain_id::<OutboxService>(Key::text("bob")?);
    assert!(cluster.store().inbox(&bob, Default::default(), 1).await.unwrap().items.is_empty());
    let mut rows = node.stored::<OutboxService>().rows::<u64, serde_json::Value>(bob.key, "pushes");
    assert!(rows.next_page().await.unwrap().unwrap_or_default().is_empty());
    assert_eq!(node.user("bob").outbox().await?.expired, 1);
    assert_eq!(node.runtime().resource::<MissedPushes>().unwrap().expired.load(Relaxed), 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_passes_on_a_refused_push_stores_nothing() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let shop = cluster.get::<ShopService>(1);
    shop.count_and_give("a".repeat(5000)).await.unwrap_err();
    assert_eq!(eventually(async || shop.given().await.ok()).await, 0);
}
