//! Reminders are stored, and fire without a caller.

use std::time::Duration;

use millet::prelude::*;
use millet_testkit::until_async;

use crate::edge::town::*;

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

/// Its reminder panics.
struct Clumsy;

impl Grain for Clumsy {
    type Service = ClumsyService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Clumsy", key = int)]
impl Clumsy {
    async fn set(&self, ctx: &Ctx<Self>) {
        ctx.reminder("fall")
            .set::<clumsy::Fall>(clumsy::FallArgs {}, Duration::ZERO, None)
            .await
            .expect("set");
    }

    async fn fall(&self, _ctx: &Ctx<Self>) {
        panic!("this test panics on purpose")
    }
}

#[tokio::test]
async fn a_reminder_that_panics_does_not_put_its_grain_into_quarantine() {
    let node = Town::new().node_with(config("worker"), |builder| builder.grain::<Clumsy>()).await;
    node.get::<ClumsyService>(1).set().await.unwrap();
    // By then other failed calls have been repeated three times.
    player(&node, "ada").remind("later".into(), Some(4_500), None).await.unwrap();
    log_until(&node, "ada", "later").await;
    let stats = node.runtime().stats();
    assert_eq!((stats.panics > 0, stats.quarantined), (true, 0));
}
