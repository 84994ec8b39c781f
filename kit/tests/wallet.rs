//! Purchases and trades.

use millet::testing::*;
use millet_kit::{Code, Goods, wallet::WalletService};

use crate::game::*;

#[tokio::test(start_paused = true)]
async fn a_receipt_counts_once_and_a_refused_gift_changes_nothing() {
    let cluster = start(describe).await;
    let (wallet, ada) = (cluster.get::<WalletService>(key("ada")), cluster.get::<HeroService>(key("ada")));
    assert_eq!(wallet.redeem("r1".into(), gold(10)).await, Ok(true));
    cluster.skip(WEEK).await;
    assert_eq!(wallet.redeem("r1".into(), gold(10)).await, Ok(false));

    cluster.get::<WalletService>(key("rich")).credit(gold((1 << 53) - 1)).await.unwrap();
    assert_eq!(code(ada.give("rich".into(), gold(1)).await), Code::Limit);
    assert_eq!(
        code(ada.give("bob".into(), Goods::from([("gold", 1), ("sword", 1)])).await),
        Code::Insufficient
    );
    let bob = enter(&cluster, "bob").await;
    ada.give("bob".into(), gold(10)).await.unwrap();
    assert_eq!(bob.watch("kit.Wallet.goods").await.unwrap().next().await, Ok(json!({ "gold": 10 })));
    assert_eq!(wallet.balance().await, Ok(Goods::default()));
}
