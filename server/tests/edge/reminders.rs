//! Reminders are stored, and fire without a caller.

use millet_testkit::until_async;

use crate::town::*;

#[tokio::test]
async fn e22_a_reminder_outlives_its_node_and_fires_without_a_caller() {
    let town = Town::new();
    let first = town.node(mortal("worker")).await;
    let ada = player(&first, "ada");
    for (name, after_ms, every_ms) in [
        ("cancelled", Some(5_000), None),
        ("cancelled", None, None),
        ("once", Some(5_000), None),
        ("rent", Some(5_000), Some(1_000)),
    ] {
        ada.remind(name.into(), after_ms, every_ms).await.unwrap();
    }
    assert!(
        ada.remind("hasty".into(), Some(0), Some(10)).await.unwrap_err().to_string().contains("use a timer")
    );
    drop((first, ada));
    let second = town.node(config("worker")).await;
    let writes = || {
        second
            .runtime()
            .figures()
            .into_iter()
            .flat_map(|ty| ty.methods)
            .filter(|m| m.name == "write")
            .map(|m| m.calls)
            .sum::<u64>()
    };
    until_async("they fire", async || writes() >= 4, LIMIT).await;
    let mut log = log_until(&second, "ada", "once").await;
    log.retain(|line| line != "rent");
    assert_eq!(log, ["once"]);
}
