//! The wallet's ledger: entries, reversals, debts, its bound, and a node that knows none of them.

use std::time::Duration;

use millet::testing::*;
use millet_kit::{
    Code, Goods, Kit,
    gm::{By, GM, GmService},
    mail::{Letter, MailboxService},
    org::MemberService,
    wallet::{Amounts, LedgerFilter, Memo, WalletRef, WalletService},
};
use millet_test_postgres::Server;

use crate::{game::*, guest::stored_text};

/// The newest entries, oldest first: change of gold, balance, cause, party and note.
async fn lines(wallet: &WalletRef) -> Vec<String> {
    let entries = answered(async || wallet.ledger(None).await).await.unwrap();
    Vec::from_iter(entries.into_iter().rev().map(|entry| {
        let Memo { cause, party, note, .. } = entry.memo;
        let memo = Vec::from_iter([Some(cause), party, note].into_iter().flatten()).join(", ");
        format!("{:+} = {} {memo}", entry.change.amount("gold"), entry.balance.amount("gold"))
    }))
}

fn doubled(from_ms: u64, until_ms: u64) -> LedgerFilter {
    LedgerFilter::new("quest", [("gold", 20)], from_ms..=until_ms)
}

/// Pays a quest, and returns the time of its entry. The next entry has a later one.
async fn quest(wallet: &WalletRef, amount: u64) -> u64 {
    wallet.credit_for(gold(amount), Memo::new("quest")).await.unwrap();
    pass(Duration::from_millis(2)).await;
    wallet.ledger(None).await.unwrap()[0].at_ms
}

#[tokio::test(start_paused = true)]
async fn every_change_by_the_kit_has_an_entry_until_the_erasure() {
    let cluster = start(describe).await;
    let (wallet, gm) = (cluster.get::<WalletService>(key("ada")), cluster.get::<GmService>(GM));
    let (member, mailbox) =
        (cluster.get::<MemberService>(key("ada")), cluster.get::<MailboxService>(key("ada")));
    let (by, hero) = (|| By::new("eve", "ticket 7"), cluster.get::<HeroService>(key("ada")));
    wallet.credit(gold(100)).await.unwrap();
    wallet.debit(gold(1)).await.unwrap();
    wallet.redeem("r1".into(), gold(2)).await.unwrap();
    gm.grant(by(), "ada".into(), gold(3)).await.unwrap();
    gm.revoke(by(), "ada".into(), gold(4)).await.unwrap();
    mailbox.deliver(Letter::new("Sorry", "").with(gold(5))).await.unwrap();
    mailbox.claim(1).await.unwrap();
    member.found("Owls".into()).await.unwrap();
    member.deposit(gold(9)).await.unwrap();
    member.pay_out("ada".into(), gold(7)).await.unwrap();
    member.leave().await.unwrap();
    hero.give("bob".into(), gold(105)).await.unwrap();

    // These change nothing.
    wallet.redeem("r1".into(), gold(2)).await.unwrap();
    wallet.credit(gold(0)).await.unwrap();
    assert_eq!(code(wallet.debit(gold(1)).await), Code::Insufficient);
    for memo in [Memo::new(""), Memo::new("a").party("p".repeat(513)), Memo::new("a").note("n".repeat(256))] {
        assert_eq!(code(wallet.credit_for(gold(1), memo).await), Code::Invalid);
    }
    let wanted = [
        "+100 = 100 credit",
        "-1 = 99 debit",
        "+2 = 101 purchase, r1",
        "+3 = 104 grant, eve, audit record 1",
        "-4 = 100 revoke, eve, audit record 2",
        "+5 = 105 mail, Sorry",
        "-9 = 96 deposit, owls",
        "+7 = 103 pay_out, owls",
        "+2 = 105 org_end, owls",
        "-105 = 0 gift, bob",
    ];
    assert_eq!(lines(&wallet).await, wanted);

    wallet.reverse(3, "chargeback".into()).await.unwrap();
    assert_eq!(wallet.redeem("r1".into(), gold(2)).await, Ok(false));
    assert_eq!(enter(&cluster, "ada").await.call("kit.Wallet.debt", json!({})).await, Ok(json!(gold(2))));
    assert!(stored_text(&cluster, "kit.Wallet").await.contains("Sorry"));
    gm.erase(by(), "ada".into()).await.unwrap();
    eventually(async || gm.audit(None, None).await.ok().filter(|log| log[0].is_done)).await;
    assert_eq!((lines(&wallet).await, wallet.debt().await), (vec![], Ok(Goods::default())));
    assert!(!stored_text(&cluster, "kit.Wallet").await.contains("Sorry"));
}

#[tokio::test(start_paused = true)]
async fn an_entry_is_reversed_once_also_into_debt() {
    reverse_and_correct(start(|node| Kit::new().wallets().install(node)).await).await;
}

#[tokio::test(start_paused = true)]
async fn an_entry_is_reversed_once_on_postgres() {
    let Some(server) = Server::start() else { return };
    let cluster =
        Cluster::start_on_postgres(&server.url(), 1, |node| Kit::new().wallets().install(node)).await;
    reverse_and_correct(cluster.unwrap()).await;
}

async fn reverse_and_correct(cluster: Cluster) {
    let wallet = cluster.get::<WalletService>(key("ada"));
    let reverse = async |id| wallet.reverse(id, "bug".into()).await;
    let correct = async |wrong, amount| wallet.correct(wrong, [("gold", amount)].into(), "bug".into()).await;
    quest(&wallet, 20).await;
    let from = quest(&wallet, 20).await;
    quest(&wallet, 10).await;
    wallet.credit(gold(20)).await.unwrap();
    quest(&wallet, 20).await;
    let until = quest(&wallet, 20).await;
    quest(&wallet, 20).await;
    wallet.debit(gold(125)).await.unwrap();

    assert_eq!(reverse(5).await.unwrap().balance, Amounts::from([("gold", -15)]));
    assert_eq!(code(reverse(5).await), Code::Conflict);
    assert_eq!([code(reverse(0).await), code(reverse(99).await)], [Code::NotFound; 2]);
    assert_eq!(code(wallet.reverse(1, String::new()).await), Code::Invalid);
    assert_eq!(code(correct(doubled(until, from), 10).await), Code::Invalid);
    assert_eq!(code(correct(doubled(from, until), 20).await), Code::Invalid);
    assert_eq!(code(correct(doubled(from, until), (1 << 53) - 1).await), Code::Limit);
    assert_eq!(correct(doubled(0, 1), 10).await, Ok(None));
    assert_eq!(correct(doubled(from, until), 10).await.unwrap().unwrap().reverses, [2, 6]);
    assert_eq!(correct(doubled(from, until), 10).await, Ok(None));
    assert_eq!(code(reverse(6).await), Code::Conflict);

    wallet.credit(Goods::from([("gold", 5), ("gems", 7)])).await.unwrap();
    assert_eq!((wallet.balance().await, wallet.debt().await), (Ok([("gems", 7)].into()), Ok(gold(30))));
    assert_eq!(code(wallet.debit(gold(1)).await), Code::Insufficient);
    wallet.debit([("gems", 7)].into()).await.unwrap();
    // The correction was a mistake, and is made again with another amount.
    let reinstatement = reverse(10).await.unwrap().id;
    assert_eq!([code(reverse(10).await), code(reverse(reinstatement).await)], [Code::Conflict; 2]);
    assert_eq!(correct(doubled(from, until), 15).await.unwrap().unwrap().reverses, [2, 6]);
    reverse(8).await.unwrap();
    assert_eq!((wallet.balance().await, wallet.debt().await), (Ok(gold(105)), Ok(Goods::default())));
}

#[tokio::test(start_paused = true)]
async fn a_ledger_keeps_its_newest_entries_and_corrects_only_times_that_it_covers() {
    let mut cluster = start_alone(Kit::new().wallets().ledger_entries(140)).await;
    let wallet = cluster.get::<WalletService>(key("ada"));
    let first = quest(&wallet, 20).await;
    for _ in 0..140 {
        wallet.credit_for(gold(20), Memo::new("quest")).await.unwrap();
    }
    assert_eq!(code(wallet.reverse(1, "bug".into()).await), Code::NotFound);
    let correct =
        async |from| wallet.correct(doubled(from, u64::MAX), Amounts::default(), "bug".into()).await;
    assert_eq!(code(correct(first).await), Code::Limit);
    assert_eq!(correct(first + 1).await.unwrap().unwrap().reverses, Vec::from_iter(2..=141));
    assert_eq!(Vec::from_iter(wallet.ledger(Some(5)).await.unwrap().iter().map(|entry| entry.id)), [4, 3]);

    deploy(&mut cluster, Kit::new().wallets().ledger_entries(2)).await;
    let wallet = cluster.get::<WalletService>(key("ada"));
    for _ in 0..2 {
        wallet.debit_for(gold(10), Memo::new("gift").party("bob")).await.unwrap();
    }
    wallet.reverse(144, "bug".into()).await.unwrap();
    // The stored form, with T for each time.
    let mut stored = stored_text(&cluster, "kit.Wallet").await;
    while let Some(at) = stored.find("18144000") {
        stored.replace_range(at..at + 13, "T");
    }
    for row in [
        r#"{"head":{"last_id":145,"balance":{"gold":10},"removed_id":143,"removed_until_ms":T}}"#,
        r#"{"entry":{"id":144,"at_ms":T,"change":{"gold":-10},"balance":{"gold":0},"memo":{"cause":"gift","party":"bob"},"reversed_by":145}}"#,
        r#"{"entry":{"id":145,"at_ms":T,"change":{"gold":10},"balance":{"gold":10},"memo":{"cause":"reversal","note":"bug"},"reverses":[144]}}"#,
    ] {
        assert!(stored.contains(row), "{stored}");
    }
    assert_eq!(stored.matches("entry").count(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_changes_as_many_wallets_as_without_ledgers() {
    let cluster = Cluster::start(1, |node| Kit::new().wallets().install(node).grain::<Hero>()).await.unwrap();
    cluster.get::<HeroService>(key("ada")).pay_all(127, 1).await.unwrap();
    cluster.get::<HeroService>(key("ada")).pay_all(127, 0).await.unwrap();
    cluster.get::<HeroService>(key("ada")).redeem_all(128).await.unwrap();
    assert_eq!(
        lines(&cluster.get::<WalletService>(key("126"))).await,
        ["+1 = 1 credit, game.Hero/ada", "+1 = 2 purchase, game.Hero/ada, order"]
    );
}

#[tokio::test(start_paused = true)]
async fn an_erasure_takes_the_users_own_ledger_and_leaves_those_of_others_as_it_leaves_the_audit() {
    let cluster = start(describe).await;
    let [ada, bob] = ["ada", "bob"].map(|user| cluster.get::<WalletService>(key(user)));
    ada.credit_for(gold(1), Memo::new("gift").party("bob")).await.unwrap();
    bob.credit_for(gold(2), Memo::new("gift").party("ada")).await.unwrap();
    cluster.get::<GmService>(GM).erase(By::new("eve", "asked"), "ada".into()).await.unwrap();
    eventually(async || lines(&ada).await.is_empty().then_some(())).await;
    assert_eq!(lines(&bob).await, ["+2 = 2 gift, ada"]);
}

#[tokio::test(start_paused = true)]
async fn t3_a_change_of_only_the_debt_raises_the_version_that_transactions_check() {
    let cluster = start_alone(Kit::new().wallets()).await;
    let (wallet, grain) = (cluster.get::<WalletService>(key("ada")), grain_id::<WalletService>(key("ada")));
    wallet.credit(gold(5)).await.unwrap();
    wallet.debit(gold(5)).await.unwrap();
    let before = cluster.store().look(&grain, "goods").await.unwrap();
    wallet.reverse(1, "bug".into()).await.unwrap();
    let after = cluster.store().look(&grain, "goods").await.unwrap();
    assert_eq!((after.value, after.version), (before.value, before.version.next()));
}

#[tokio::test(start_paused = true)]
async fn a_wallet_without_a_ledger_serves_the_kit_and_loses_no_debt() {
    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    let mail = |node: millet::NodeBuilder| node.grain::<millet_kit::mail::Mailbox>().offer::<WalletService>();
    cluster.add_with(mail).await.unwrap();
    cluster.add_with(|node| node.grain::<released::Wallet>()).await.unwrap();
    let (wallet, mailbox) =
        (cluster.get::<WalletService>(key("ada")), cluster.get::<MailboxService>(key("ada")));
    mailbox.deliver(Letter::new("Welcome", "").with(gold(5))).await.unwrap();
    mailbox.claim(1).await.unwrap();

    deploy(&mut cluster, Kit::new().wallets()).await;
    quest(&wallet, 20).await;
    wallet.debit(gold(25)).await.unwrap();
    wallet.reverse(2, "bug".into()).await.unwrap();

    let old = cluster.add_with(|node| node.grain::<released::Wallet>()).await.unwrap();
    cluster.leave(old - 1).await;
    wallet.credit(gold(8)).await.unwrap();

    deploy(&mut cluster, Kit::new().wallets()).await;
    assert_eq!((wallet.balance().await, wallet.debt().await), (Ok(Goods::default()), Ok(gold(12))));
    assert_eq!(code(wallet.debit(gold(1)).await), Code::Insufficient);
    quest(&wallet, 20).await;
    let wanted = [
        "+5 = 5 opening",
        "+20 = 25 quest",
        "-25 = 0 debit",
        "-20 = -20 reversal, bug",
        "+8 = -12 unrecorded",
        "+20 = 8 quest",
    ];
    assert_eq!(lines(&wallet).await, wanted);
}

/// The state `goods` and the method `credit`, as 0.1.1 has them.
mod released {
    use millet::prelude::*;
    use millet_kit::{Goods, KitError};

    pub struct Wallet {
        goods: Persistent<Goods>,
    }

    impl Grain for Wallet {
        type Service = WalletService;
        fn options() -> GrainOptions {
            GrainOptions::sharded(64)
        }
        fn create(c: &mut Create<'_, Self>) -> Self {
            Self { goods: c.state("goods") }
        }
        millet::states!(goods);
    }

    #[millet::grain(name = "kit.Wallet", key = text)]
    impl Wallet {
        #[transaction]
        async fn credit(&mut self, _: &Ctx<Self>, goods: Goods) -> Result<(), KitError> {
            for (kind, amount) in goods.0 {
                *self.goods.0.entry(kind).or_default() += amount;
            }
            Ok(())
        }
    }
}
