//! What queries find, and what bad input gets.

use std::ops::Bound;

use millet::{all::*, testing::*};
use millet_test_postgres::Server;

use super::shop::*;

async fn ranges_pages_and_counts(mut cluster: Cluster) {
    let odd = "'; drop table heads; --\0";
    for (key, total, tags) in
        [(1, 300, &["red", "big", "red"][..]), (2, -5, &["red\0"]), (3, 100, &["red"]), (4, 100, &[odd])]
    {
        cluster.get::<OrderService>(key).set(details(total, tags)).await.unwrap();
    }
    cluster
        .get::<OrderService>(2)
        .add(vec![(7, "axe".into()), (8, "bow".into()), (9, "axe".into())])
        .await
        .unwrap();
    cluster.crash(0);
    cluster.add().await.unwrap();
    let node = node(&cluster);
    let (totals, tags) = (BY_TOTAL.query(node), Order::BY_TAG.query(node));
    for size in [1, 3, 1024] {
        assert_eq!(grains(totals.clone(), size).await.unwrap(), [2, 3, 4, 1]);
        assert_eq!(grains(totals.clone().range(100..).rev(), size).await.unwrap(), [1, 4, 3]);
    }
    assert_eq!(grains(totals.clone().range(..100), 9).await.unwrap(), [2]);
    assert_eq!(
        grains(totals.clone().range((Bound::Excluded(100), Bound::Included(300))), 9).await.unwrap(),
        [1]
    );
    assert_eq!(
        grains(totals.clone().range((Bound::Included(9), Bound::Excluded(1))), 9).await.unwrap(),
        [0; 0]
    );
    assert_eq!(grains(tags.clone().starting_with("red".to_owned()).rev(), 1).await.unwrap(), [1, 3]);
    let red = || tags.clone().starting_with("red".to_owned());
    assert_eq!(grains(red().range(("red".to_owned(), 101)..), 9).await.unwrap(), [1], "filters narrow");
    assert_eq!(grains(totals.clone().key(100).key(300), 9).await.unwrap(), [0; 0]);
    assert_eq!(grains(tags.clone().key((odd.into(), 100)), 9).await.unwrap(), [4]);
    assert_eq!((tags.clone().count(99).await.unwrap(), tags.count(2).await.unwrap()), (5, 2));

    let first = &totals.page(1).await.unwrap().entries[0];
    assert_eq!(
        (first.address.to_string().as_str(), first.key, &first.shown[..]),
        ("test.Order/2", -5, "buyer of -5")
    );
    let axes = Order::BY_ITEM.query(node).key("axe".into()).page(9).await.unwrap().entries;
    assert_eq!(Vec::from_iter(axes.iter().map(|axe| axe.row::<u64>())), [Some(7), Some(9)]);
    for key in 1..=4 {
        assert_eq!(cluster.node_of::<OrderService>(key).await.filter(|host| cluster.is_running(*host)), None);
    }
    assert_eq!(eventually(async || node.at(&first.address).total().await.ok()).await, -5);
}

/// Shows G16.
#[tokio::test(start_paused = true)]
async fn k2_a_query_finds_keys_in_order_and_activates_nothing() {
    ranges_pages_and_counts(Cluster::start(1, indexed::grains).await.unwrap()).await;
}

/// Shows G16.
#[tokio::test(start_paused = true)]
async fn k1_postgres_orders_the_entries_of_all_grains() {
    let Some(server) = Server::start() else { return };
    ranges_pages_and_counts(Cluster::start_on_postgres(&server.url(), 1, indexed::grains).await.unwrap())
        .await;
}

#[tokio::test(start_paused = true)]
async fn k2_a_grain_that_does_not_change_is_on_exactly_one_page() {
    let cluster = Cluster::start(2, indexed::grains).await.unwrap();
    for key in 0..20 {
        set(&cluster, key, 5).await;
    }
    let (query, mut cursor, mut seen) = (BY_TOTAL.query(node(&cluster)), None, Vec::new());
    for round in 0.. {
        let page = query.clone().after(cursor).page(3).await.unwrap();
        seen.extend(page.entries.iter().map(|entry| entry.address.key().clone()));
        set(&cluster, 2 * round + 1, 0).await;
        set(&cluster, 101 + 2 * round, 1).await;
        cursor = page.next;
        if cursor.is_none() {
            break;
        }
    }
    seen.retain(|key| matches!(key, Key::Int(key) if key % 2 == 0));
    assert_eq!(seen, Vec::from_iter((0..10).map(|key| Key::Int(2 * key))));
}

#[tokio::test(start_paused = true)]
async fn k5_an_erased_grain_and_a_cleared_table_are_not_found() {
    let cluster = Cluster::start(2, indexed::grains).await.unwrap();
    for key in 1..=3 {
        set(&cluster, key, 5).await;
        let items = (0..if key == 2 { 1500 } else { 1 }).map(|row| (row, "axe".to_owned()));
        cluster.get::<OrderService>(key).add(items.collect()).await.unwrap();
    }
    node(&cluster).stored::<OrderService>().erase(1).await.unwrap();
    assert_eq!(by_total(&cluster).await, [2, 3]);
    // So large a table is only marked as void, and its rows go later.
    let purge = cluster.inject(Writes::of::<OrderService>(2).skip(1), StoreFault::Hold);
    cluster.get::<OrderService>(2).empty().await.unwrap();
    purge.hit().await;
    let axes = Order::BY_ITEM.query(node(&cluster));
    assert_eq!((grains(axes.clone(), 50).await.unwrap(), axes.count(9999).await.unwrap()), (vec![3], 1));
}

#[tokio::test(start_paused = true)]
async fn bad_input_gets_a_clear_error_and_changes_nothing() {
    let cluster = Cluster::start(1, indexed::grains).await.unwrap();
    set(&cluster, 1, 10).await;
    set(&cluster, 2, 20).await;
    let (long, many) = ("x".repeat(600), Vec::from_iter((0..65).map(|tag| tag.to_string())));
    for (details, says) in [
        (details(99, &[&long]), "a key of the index by_tag may have 512 bytes"),
        (Details { tags: many, ..details(99, &[]) }, "may have 64 keys in the index by_tag"),
        (
            Details { buyer: long.repeat(2), ..details(99, &[]) },
            "a projection of the index by_total may have 1024",
        ),
    ] {
        let error = cluster.get::<OrderService>(1).set(details).await.unwrap_err().to_string();
        assert!(error.contains(says), "{error}");
        assert_eq!(eventually(async || cluster.get::<OrderService>(1).total().await.ok()).await, 10);
    }
    assert_eq!(by_total(&cluster).await, [1, 2]);

    let (totals, tags) = (BY_TOTAL.query(node(&cluster)), Order::BY_TAG.query(node(&cluster)));
    let cursor = totals.clone().page(1).await.unwrap().next;
    for (refused, says) in [
        (totals.clone().rev().after(cursor.clone()).page(1).await.map(drop), "another query"),
        (totals.clone().range(5..).after(cursor.clone()).page(1).await.map(drop), "another query"),
        (tags.clone().after(cursor).page(1).await.map(drop), "another query"),
        (totals.clone().after(Some("?".into())).page(1).await.map(drop), "another query"),
        (totals.page(0).await.map(drop), "1 to 1024 entries"),
        (tags.starting_with(long).page(1).await.map(drop), "512"),
        (
            doubled::Order::BY_TOTAL.query(node(&cluster)).page(1).await.map(drop),
            "by_total of test.Order is unknown",
        ),
    ] {
        let error = refused.unwrap_err().to_string();
        assert!(error.contains(says), "{error}");
    }
}
