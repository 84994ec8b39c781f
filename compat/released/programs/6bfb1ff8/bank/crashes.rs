//! Crashes the bank at every commit.

use bank::{Account, AccountService, LEDGER, Ledger, LedgerService};
use millet::{Ran, testing::*};

#[tokio::test(start_paused = true)]
async fn no_crash_loses_or_doubles_a_coin_or_a_line() {
    let crashes = Crashes::new(2, |node| node.grain::<Account>().grain::<Ledger>());
    let crash_count = crashes.run(deposit_and_pay).await;
    assert!(crash_count >= 15, "five points at each of three commits or more, not {crash_count}");
}

async fn deposit_and_pay(trial: &Trial) {
    let (ada, ledger) = (trial.get::<AccountService>(1), trial.get::<LedgerService>(LEDGER));
    // Payer and payee start on different nodes.
    for key in 1..=2 {
        assert_eq!(trial.node(key).get::<AccountService>(key as u64).balance().await, Ok(0));
        assert_eq!(trial.node_of::<AccountService>(key as u64).await, Some(key));
    }
    let work = async {
        assert_eq!(eventually(async || ada.deposit("cheque".into(), 100).await.ok()).await, 100);
        ada.pay(2, 30).await
    };
    let heard = trial.with_crash(work).await;

    let balances = eventually(async || ledger.audit(vec![1, 2]).await.ok()).await;
    let is_paid = match heard {
        Err(error) if error.ran() == Ran::Unknown => balances[1] > 0,
        heard => heard.is_ok(),
    };
    assert_eq!(balances, if is_paid { [70, 30] } else { [100, 0] });
    let expected = &["1 deposits 100 by cheque", "1 pays 30 to 2"][..=usize::from(is_paid)];
    let lines = eventually(async || ledger.lines().await.ok().filter(|lines| lines.len() >= expected.len()));
    assert_eq!(lines.await, expected);
}
