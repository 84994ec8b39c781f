//! Purchases against a local server that answers as Google documents it for its token endpoint and Play's API.

use std::{assert_matches, time::Duration};

use millet::{CallError, all::CallResult, testing::*};
use millet_kit::{
    Code, Kit, KitError,
    purchases::{Credited, GooglePlay, Shop},
    wallet::WalletService,
};

use super::{APP, buyer, catalogue, open, play::Play, stored};
use crate::{game::*, stand_in};

const POLL: Duration = Duration::from_secs(10 * 60);

impl Play {
    fn app(&self) -> GooglePlay {
        GooglePlay::new(APP, &self.key_file()).unwrap().api_url(&self.server.url())
    }

    pub fn sells(&self, shop: Shop) -> Shop {
        shop.google(self.app())
    }

    pub fn shop(&self) -> Shop {
        self.sells(catalogue())
    }

    pub async fn until_set(&self, purchase: &str, state: &str) {
        eventually(async || (self.books().purchases[purchase][state] == 1).then_some(())).await;
    }

    pub fn count(&self, path_end: &str) -> usize {
        self.server.seen().iter().filter(|request| request.path.ends_with(path_end)).count()
    }
}

pub async fn buy(cluster: &Cluster, user: &str, token: &str) -> CallResult<Credited, KitError> {
    buyer(cluster, user).google("gold_100".into(), token.into()).await
}

#[tokio::test(start_paused = true)]
async fn only_a_paid_token_counts_and_an_outage_refuses_none() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    assert_eq!(code(buy(&cluster, "ada", "../t1").await), Code::Invalid);
    assert!(play.server.seen().is_empty());
    for fault in [("/token", 400), ("t1", 403), ("t1", 429), ("t1", 503), ("t1", 0)] {
        play.books().faults.push(fault);
        assert_matches!(buy(&cluster, "ada", "t1").await, Err(CallError::Platform(_)), "{fault:?}");
    }
    play.books().faults = vec![("t1", 200); 2];
    assert_matches!(buy(&cluster, "ada", "t1").await, Err(CallError::Platform(_)));
    assert_eq!(code(buy(&cluster, "ada", "t1").await), Code::Forbidden);
    let cases = [
        (json!({ "purchaseState": 1 }), Code::Conflict),
        (json!({ "purchaseType": 0 }), Code::Forbidden),
        (json!({ "productId": "gold_1" }), Code::Forbidden),
        (json!({ "consumptionState": 1 }), Code::Conflict),
    ];
    for (changes, refusal) in cases {
        play.sell("gold_100", "t1", changes);
        assert_eq!(code(buy(&cluster, "ada", "t1").await), refusal);
    }
    assert_eq!((stored(&cluster).await, play.count(":consume")), (String::new(), 0));

    play.sell("gold_100", "t1", json!({ "quantity": 2 }));
    play.books().revoked = 1;
    assert_eq!(buy(&cluster, "ada", "t1").await.unwrap().purchase.receipt, "GPA.t1");
    play.until_set("gold_100/tokens/t1", "consumptionState").await;
    assert!(!buy(&cluster, "ada", "t1").await.unwrap().is_new);
    assert_eq!(code(buy(&cluster, "bob", "t1").await), Code::Conflict);
    assert_eq!(gold_of(&cluster, "ada").await, 200);
    assert_eq!(play.books().login_count, 2);

    play.sell("gold_100", "t2", json!({}));
    cluster.get::<WalletService>(key("cy")).redeem("t2".into(), gold(100)).await.unwrap();
    eventually(async || buyer(&cluster, "cy").list(None).await.ok()?.pop()).await;
    assert_eq!(code(buy(&cluster, "bob", "t2").await), Code::Conflict);
}

#[tokio::test(start_paused = true)]
async fn a_game_sets_how_long_google_may_take() {
    let play = Play::start();
    play.sell("gold_100", "t1", json!({}));
    let cluster = open(catalogue().google(play.app().timeout(Duration::ZERO))).await;
    assert!(buy(&cluster, "ada", "t1").await.unwrap_err().to_string().contains("has not answered in 0ns"));
}

#[tokio::test(start_paused = true)]
async fn an_acknowledgement_is_retried_until_google_has_it() {
    let play = Play::start();
    let cluster = open(play.shop().allow_sandbox()).await;
    play.sell("no_ads", "hush", json!({ "purchaseType": 0, "orderId": "GPA.1" }));
    play.books().faults = vec![(":acknowledge", 503), (":acknowledge", 409), (":acknowledge", 0)];
    assert!(buyer(&cluster, "ada").google("no_ads".into(), "hush".into()).await.unwrap().purchase.is_sandbox);
    play.until_set("no_ads/tokens/hush", "acknowledgementState").await;
    eventually(async || (!stored(&cluster).await.contains("hush")).then_some(())).await;
    assert_eq!((play.count(":acknowledge"), play.count(":consume")), (4, 0));
}

#[tokio::test(start_paused = true)]
async fn voided_purchases_are_taken_back_once() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    play.sell("gold_100", "many", json!({ "quantity": 5 }));
    play.sell("gold_100", "promo", json!({ "purchaseType": 1, "orderId": null }));
    play.sell("gold_100", "early", json!({}));
    buy(&cluster, "ada", "many").await.unwrap();
    buy(&cluster, "ada", "promo").await.unwrap();
    let unit = |ms: &str| json!({ "orderId": "GPA.many", "voidedQuantity": 1, "voidedTimeMillis": ms });
    let first = json!([unit("1"), { "orderId": "GPA.early" }]);
    play.books().voided = vec![first, json!([unit("1"), unit("2"), { "purchaseToken": "promo" }])];
    play.books().faults.push(("voidedpurchases", 503));
    // Each page is read twice at least.
    while play.count("voidedpurchases") < 6 {
        let count = play.count("voidedpurchases");
        cluster.skip(POLL).await;
        eventually(async || (play.count("voidedpurchases") > count).then_some(())).await;
    }
    eventually(async || (gold_of(&cluster, "ada").await <= 300).then_some(())).await;
    assert_eq!(code(buy(&cluster, "ada", "early").await), Code::Conflict);
    assert_eq!(gold_of(&cluster, "ada").await, 300);
}

#[tokio::test(start_paused = true)]
async fn no_crash_leaves_a_purchase_unconsumed() {
    let play = Play::start();
    let kit = Kit::new().shop(play.shop());
    let scenario = async |trial: &Trial| {
        play.sell("gold_100", "t1", json!({}));
        let work = async {
            answered(async || buy(trial, "ada", "t1").await).await.unwrap();
            play.until_set("gold_100/tokens/t1", "consumptionState").await;
        };
        trial.with_crash(work).await;
        assert_eq!(gold_of(trial, "ada").await, 100);
    };
    assert!(Crashes::new(2, move |node| kit.clone().install(stand_in::reach(node))).run(scenario).await > 0);
}
