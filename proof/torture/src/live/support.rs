//! A GM grants a sword, which a thief gets in a trade. The desk returns it, and the GM erases the thief.
//! Each act must take effect once, and have one record in the audit log.

use serde_json::{Value, json};

use super::{
    calls::Load,
    facts::Fact,
    outcome::Outcome,
    purchases::{CREDIT, expect_wallet, sale},
};

const AUDIT: &str = "kit.Gm/0.audit";

pub(super) async fn round(load: &Load, n: u64) -> Outcome {
    let (victim, thief) = tokio::try_join!(load.guest(), load.guest())?;
    let (victim, thief, by) = (victim.user, thief.user, json!({ "operator": "gm", "reason": "torture" }));
    load.once("kit.Gm/0.grant", json!({ "by": by, "user": victim, "goods": { "sword": 1 } })).await?;
    load.once(&format!("proof.Broker/{victim}.give"), json!({ "to": thief, "goods": { "sword": 1 } }))
        .await?;
    let ledger = load.call("kit.Desk/0.ledger", json!({ "user": victim, "before": null })).await?;
    submit(load, &victim, json!({ "reverse": ledger["entries"][0]["id"] })).await?;
    expect_wallet(load, &thief, json!({})).await?;

    let (receipt, name) = (format!("complaint-{n}"), format!("Hero {n:05}"));
    load.call(CREDIT, sale(&receipt, &victim, 3)).await?;
    submit(load, &victim, json!({ "refund": { "shop": "web", "receipt": receipt } })).await?;
    submit(load, &victim, json!({ "grant": { "gold": 7 } })).await?;
    submit(load, &victim, json!({ "rename": name })).await?;
    expect_wallet(load, &victim, json!({ "sword": 1, "gold": 7 })).await?;
    load.remember(Fact::new(format!("kit.Account/{victim}.display_name"), json!({}), "", json!(name)));
    expect_records(load, &victim, &["rename", "grant", "refund", "reverse", "grant"]).await?;
    let found = |text: &str| {
        let args = json!({ "text": text, "after": null });
        Fact::new("kit.Desk/0.search", args, "found.*.user", json!([victim]))
    };
    load.check(&found(&victim)).await?;
    load.check(&found(&receipt)).await?;
    // A send brings the name to the index.
    load.wait_for(&found(&name)).await?;

    // The thief's wallet must be empty in the audit, so the erasure has to remove this.
    submit(load, &thief, json!({ "grant": { "gold": 1 } })).await?;
    submit(load, &thief, json!({ "ban": { "seconds": 86_400, "message": "theft" } })).await?;
    load.once("kit.Gm/0.erase", json!({ "by": by, "user": thief })).await?;
    expect_records(load, &thief, &["erase", "ban", "grant", "reverse"]).await?;
    load.expect(Fact::new(format!("proof.Broker/{thief}.is_banned"), json!({}), "", json!(true))).await?;
    load.expect(Fact::new(format!("kit.Account/{thief}.devices"), json!({}), "", json!([]))).await
}

async fn submit(load: &Load, user: &str, order: Value) -> Outcome {
    let id = load.number().to_string();
    load.once("kit.Desk/0.submit", json!({ "id": id, "user": user, "reason": "torture", "order": order }))
        .await
}

/// The newest first. Waits until all are carried out.
async fn expect_records(load: &Load, user: &str, kinds: &[&str]) -> Outcome {
    let args = json!({ "user": user, "before": null });
    load.expect(Fact::new(AUDIT, args.clone(), "*.act.kind", json!(kinds))).await?;
    load.expect_soon(Fact::new(AUDIT, args, "*.is_done", json!(vec![true; kinds.len()]))).await
}
