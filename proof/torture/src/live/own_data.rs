//! A player claims mailed gems, which cannot be traded. The player then exports and deletes the account.

use serde_json::json;
use tokio::time::Instant;

use super::{
    calls::Load,
    facts::Fact,
    outcome::{Outcome, granted, require, require_refusal},
};

const MAIL: &str = "kit.Gm/0.mail";
const EXPORT: &str = "kit.OwnData/0.export";

pub(super) async fn round(load: &Load, n: u64) -> Outcome {
    let guest = load.guest().await?;
    let (user, nobody, gems) = (guest.user.as_str(), format!("nobody-{n}"), json!({ "gems": n }));
    let by = json!({ "operator": "gm", "reason": "torture" });
    let letter = |to: &str| json!({ "by": by, "user": to, "letter": { "subject": "Gift", "goods": gems } });
    load.refused(MAIL, letter(&nobody), "not_found").await?;
    load.remember(Fact::new(format!("kit.Mailbox/{nobody}.contents"), json!({}), "", json!([])));
    load.once(MAIL, letter(user)).await?;
    load.once(&format!("kit.Mailbox/{user}.claim"), json!({ "id": 1 })).await?;
    let give = format!("proof.Broker/{user}.give");
    let answer = load.answer(&give, &json!({ "to": nobody, "goods": gems })).await?;
    require_refusal(&give, &answer, "cannot be traded")?;

    let export = granted(EXPORT, load.as_client(Some(&guest), EXPORT, || json!({})).await?)?;
    let has_one_letter = export["mail"].as_array().is_some_and(|mail| mail.len() == 1);
    require(export["user"] == user && export["goods"] == gems && has_one_letter, || {
        format!("{user} has claimed one letter with {gems}, and exports {export}")
    })?;
    load.delete(&guest).await?;
    until_erased(load, user).await?;
    load.expect(Fact::new(format!("kit.Wallet/{user}.balance"), json!({}), "", json!({}))).await?;
    load.expect(Fact::new(format!("kit.Mailbox/{user}.contents"), json!({}), "", json!([]))).await?;
    load.expect(Fact::new(format!("kit.Account/{user}.devices"), json!({}), "", json!([]))).await
}

/// Retries can record several erasures. The newest one counts.
async fn until_erased(load: &Load, user: &str) -> Outcome {
    let start = Instant::now();
    loop {
        let records = load.call("kit.Gm/0.audit", json!({ "user": user, "before": null })).await?;
        require(records[0]["act"]["kind"] == "erase", || format!("{user} is deleted, and has {records}"))?;
        if records[0]["is_done"] == json!(true) {
            return Ok(());
        }
        load.pause(start, &format!("the erasure of {user} is not done")).await?;
    }
}
