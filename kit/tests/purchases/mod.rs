//! A receipt counts once in the whole game. Here are an own shop, refunds, erasure, and the receipts of `redeem`.

mod app_store;
mod apple;
mod google;
mod play;
mod play_tokens;
mod restores;
mod support;

use millet::{all::CallResult, testing::*};
use millet_kit::{
    Code, Kit, KitError,
    desk::{DESK, DeskService},
    gm::{By, GM, GmService},
    purchases::{
        AppStore, CASHIER, CashierService, Credited, GooglePlay, Product, PurchasesRef, PurchasesService,
        Refused, Shop,
    },
    wallet::WalletService,
};

use crate::{game::*, guest::stored_text, stand_in};

const APP: &str = "com.example.game";

fn catalogue() -> Shop {
    Shop::new()
        .product("gold_100", Product::consumable([("gold", 100)]))
        .product("no_ads", Product::permanent([("no_ads", 1)]))
        .own("web")
}

fn kit(apple_root: &[u8], google_key: &str) -> Result<Kit, KitError> {
    let shop = catalogue()
        .apple(AppStore::new("com.example.game", apple_root)?)
        .google(GooglePlay::new("com.example.game", google_key)?)
        .move_on_restore();
    Ok(Kit::new().accounts().shop(shop).shop_token("shop").untradable(["gold"]))
}

async fn open(shop: Shop) -> Cluster {
    let kit = Kit::new().desk().shop(shop);
    start(move |node| kit.clone().install(stand_in::reach(node)).grain::<Hero>().grain::<restores::Patron>())
        .await
}

fn buyer(cluster: &Cluster, user: &str) -> PurchasesRef {
    cluster.get::<PurchasesService>(key(user))
}

async fn sell(cluster: &Cluster, receipt: &str, user: &str) -> CallResult<Credited, KitError> {
    let cashier = cluster.get::<CashierService>(CASHIER);
    cashier.credit("web".into(), receipt.into(), user.into(), "gold_100".into(), 1).await
}

pub async fn erase(cluster: &Cluster, user: &str) {
    let gm = cluster.get::<GmService>(GM);
    gm.erase(By::new("eve", "ticket 7"), user.into()).await.unwrap();
    eventually(async || gm.audit(None, None).await.ok().filter(|log| log[0].is_done)).await;
}

/// The newest refusal with this cause, once the desk has it.
async fn refused(cluster: &Cluster, cause: &str) -> Refused {
    let desk = cluster.get::<DeskService>(DESK);
    eventually(async || {
        desk.refused(None, None).await.ok()??.refused.into_iter().find(|row| row.cause == cause)
    })
    .await
}

/// Starts to log, and returns what reads the log. The test needs a process of its own.
fn start_log() -> impl Fn() -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    tracing_subscriber::fmt().with_env_filter("warn").with_writer(file.reopen().unwrap()).init();
    move || std::fs::read_to_string(file.path()).unwrap()
}

/// All that purchases have stored.
async fn stored(cluster: &Cluster) -> String {
    let mut text = String::new();
    for grain in ["kit.Receipt", "kit.PurchaseHistory", "kit.Purchases"] {
        text += &stored_text(cluster, grain).await;
    }
    text
}

#[test]
fn a_wrong_key_file_is_refused_before_the_start() {
    let why = |root: &[u8], key: &str| kit(root, key).err().unwrap().message;
    assert!(why(b"no certificate", "{}").contains("Apple's root"));
    let key = json!({ "client_email": "a", "private_key": "hush", "token_uri": "http://127.0.0.1/token" });
    let message = why(&app_store::Signer::genuine().root, &key.to_string());
    assert!(message.contains("RSA key") && !message.contains("hush"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn a_receipt_counts_once_also_after_an_erasure() {
    let cluster = open(catalogue().own("kiosk")).await;
    let cashier = cluster.get::<CashierService>(CASHIER);
    let credit = async |shop: &str, product: &str, quantity: u64| {
        cashier.credit(shop.into(), "r1".into(), "zoe".into(), product.into(), quantity).await
    };
    assert_eq!(code(credit("apple", "gold_100", 1).await), Code::NotFound);
    assert_eq!(code(credit("web", "gold_200", 1).await), Code::NotFound);
    assert_eq!(code(credit("web", "gold_100", 0).await), Code::Invalid);
    assert_eq!(code(sell(&cluster, "", "zoe").await), Code::Invalid);
    assert_eq!((cashier.find("r1".into()).await, stored(&cluster).await), (Ok(vec![]), String::new()));

    assert!(sell(&cluster, "r1", "zoe").await.unwrap().is_new);
    assert!(!sell(&cluster, "r1", "zoe").await.unwrap().is_new);
    assert_eq!(code(credit("web", "no_ads", 1).await), Code::Conflict);
    assert_eq!(code(sell(&cluster, "r1", "bob").await), Code::Conflict);
    assert_eq!(cluster.get::<WalletService>(key("zoe")).redeem("r1".into(), gold(1)).await, Ok(false));
    assert!(credit("kiosk", "gold_100", 2).await.unwrap().is_new);
    assert_eq!(gold_of(&cluster, "zoe").await, 300);
    assert_eq!(cashier.find("r1".into()).await, buyer(&cluster, "zoe").list(None).await);

    assert!(stored(&cluster).await.contains("\"zoe\""));
    erase(&cluster, "zoe").await;
    assert_eq!(code(sell(&cluster, "r1", "zoe").await), Code::Conflict);
    assert_eq!(cashier.refund("web".into(), "r1".into()).await.unwrap().unwrap().user, None);
    assert!(!stored(&cluster).await.contains("\"zoe\""));
    assert_eq!(cluster.get::<WalletService>(key("zoe")).ledger(None).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_mistyped_user_does_not_use_the_receipt() {
    let cluster = start(|node| Kit::new().accounts().shop(catalogue()).install(node)).await;
    assert_eq!(code(sell(&cluster, "r1", "nobody").await), Code::NotFound);
    assert_eq!(stored(&cluster).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_refund_takes_the_goods_once_also_before_the_purchase() {
    let cluster = open(catalogue()).await;
    let (cashier, wallet) =
        (cluster.get::<CashierService>(CASHIER), cluster.get::<WalletService>(key("ada")));
    assert_eq!(cashier.refund("web".into(), "early".into()).await, Ok(None));
    assert_eq!(code(sell(&cluster, "early", "ada").await), Code::Conflict);

    sell(&cluster, "r1", "ada").await.unwrap();
    wallet.debit(gold(30)).await.unwrap();
    assert_eq!(code(wallet.reverse(1, "chargeback".into()).await), Code::Conflict);
    for _ in 0..2 {
        cashier.refund("web".into(), "r1".into()).await.unwrap();
        assert!(!sell(&cluster, "r1", "ada").await.unwrap().is_new);
        assert_eq!(wallet.debt().await, Ok(gold(30)));
    }
    let causes = Vec::from_iter(wallet.ledger(None).await.unwrap().into_iter().map(|entry| entry.memo.cause));
    assert_eq!(causes, ["refund", "debit", "purchase"]);
    assert_eq!(buyer(&cluster, "ada").list(None).await.unwrap()[0].refunded, gold(100));
}

#[tokio::test(start_paused = true)]
async fn what_redeem_has_credited_counts_for_nobody_else() {
    let mut cluster = start_alone(Kit::new().gm()).await;
    for n in 10..30 {
        let wallet = cluster.get::<WalletService>(key(&format!("user{n}")));
        wallet.redeem(format!("old{n}"), gold(1)).await.unwrap();
        wallet.debit(gold(1)).await.unwrap();
    }
    deploy(&mut cluster, Kit::new().gm().shop(catalogue())).await;
    erase(&cluster, "user10").await;
    // The last wallet is beyond the import's first step.
    for receipt in ["old29", "old11", "old10"] {
        let refusal = answered(async || sell(&cluster, receipt, "bob").await).await.unwrap_err();
        assert_eq!(refusal.code, Code::Conflict, "{receipt}");
    }
    assert!(!sell(&cluster, "old29", "user29").await.unwrap().is_new);

    cluster.get::<WalletService>(key("ada")).redeem("late".into(), gold(1)).await.unwrap();
    eventually(async || buyer(&cluster, "ada").list(None).await.ok()?.pop()).await;
    assert_eq!(code(sell(&cluster, "late", "bob").await), Code::Conflict);
    assert!(sell(&cluster, "new", "bob").await.unwrap().is_new);
}

#[tokio::test(start_paused = true)]
async fn no_crash_doubles_or_loses_a_purchase_or_its_refund() {
    let scenario = async |trial: &Trial| {
        let cashier = trial.get::<CashierService>(CASHIER);
        let work = async {
            answered(async || sell(trial, "r1", "ada").await).await.unwrap();
            answered(async || sell(trial, "r1", "bob").await).await.unwrap_err();
            answered(async || cashier.refund("web".into(), "r1".into()).await).await.unwrap();
        };
        trial.with_crash(work).await;
        let wallet = trial.get::<WalletService>(key("ada"));
        let entries = answered(async || wallet.ledger(None).await).await.unwrap();
        assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.change.amount("gold"))), [-100, 100]);
        let history = answered(async || buyer(trial, "ada").list(None).await).await.unwrap();
        assert_eq!((history.len(), &history[0].refunded), (1, &gold(100)));
    };
    assert!(Crashes::new(2, |node| Kit::new().shop(catalogue()).install(node)).run(scenario).await >= 10);
}
