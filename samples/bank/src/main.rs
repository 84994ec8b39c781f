//! Two customers and an auditor, on one node in memory.

use std::{error::Error, time::Duration};

use bank::{Account, AccountService, LEDGER, Ledger, LedgerService};
use millet::Node;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::builder().in_memory().turn_limit(std::time::Duration::from_secs(60));
    let node = node.grain::<Account>().grain::<Ledger>().start().await?;
    let (ada, bob) = (node.get::<AccountService>(1), node.get::<AccountService>(2));
    let ledger = node.get::<LedgerService>(LEDGER);

    println!("Ada deposits, and has {}", ada.deposit("cheque 7".into(), 100).await?);
    println!("She shows the cheque again, and has {}", ada.deposit("cheque 7".into(), 100).await?);
    println!("Bob deposits, and has {}", bob.deposit("cheque 8".into(), 50).await?);

    let (hers, audit, his) = tokio::join!(ada.pay(2, 30), ledger.audit(vec![1, 2]), bob.pay(1, 5));
    println!("They pay each other at once: {hers:?}, {his:?}");
    println!("An audit meanwhile counts {} coins", audit?.iter().sum::<u64>());
    println!("Bob pays more than he has: {:?}", bob.pay(1, 1000).await);
    println!("The balances are {:?}", ledger.audit(vec![1, 2]).await?);

    // Sends arrive a moment after their commit.
    while ledger.lines().await?.len() < 4 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    println!("The ledger says {:#?}", ledger.lines().await?);
    node.shutdown().await;
    Ok(())
}
