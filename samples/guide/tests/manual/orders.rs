//! The list page and the unique names of docs/queries.md.

use guide::orders::{Buyer, Office, Order};
use millet::{all::*, testing::Cluster};

fn shop(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Order>().grain::<Office>().grain::<Buyer>()
}

#[tokio::test(start_paused = true)]
async fn a_list_has_each_large_order_once_and_a_paid_one_is_not_counted() {
    let cluster = Cluster::start(2, shop).await.unwrap();
    for key in 0..80 {
        let buyer = if key < 3 { "ada" } else { "adam" };
        cluster.get::<Order>(key).place(buyer.into(), 10 * key).await.unwrap();
    }
    let office = cluster.get::<Office>(0);
    let first = office.list(100, None).await.unwrap();
    let last = office.list(100, first.next.clone()).await.unwrap();
    assert_eq!((first.rows.len(), last.next), (50, None));
    let rows = first.rows.iter().chain(&last.rows);
    assert_eq!(
        Vec::from_iter(rows.map(|(order, total, buyer)| format!("{order} {total} {buyer}"))),
        Vec::from_iter((10..80).rev().map(|key| format!("guide.Order/{key} {} adam", 10 * key)))
    );
    let refused = office.list(0, first.next).await.map(drop).unwrap_err();
    assert!(refused.to_string().contains("another query"), "{refused}");

    assert_eq!(office.unpaid("ada".into()).await, Ok(3));
    cluster.get::<Order>(1).pay().await.unwrap();
    assert_eq!(office.unpaid("ada".into()).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_name_is_taken_until_its_buyer_has_another() {
    let cluster = Cluster::start(2, shop).await.unwrap();
    let rename = async |buyer: u64, name: &str| cluster.get::<Buyer>(buyer).rename(name.into()).await;
    rename(1, "ada").await.unwrap();
    assert_eq!(rename(2, "ada").await, Err(CallError::App("ada is taken".into())));
    rename(1, "bo").await.unwrap();
    rename(2, "ada").await.unwrap();
}
