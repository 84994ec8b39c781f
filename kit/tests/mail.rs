//! Letters wait, expire, and are claimed once.

use millet::testing::*;
use millet_kit::{
    Code, Kit,
    mail::{BULLETIN, BulletinService, Letter, MailboxService},
};

use crate::game::*;

fn gift(amount: u64) -> Letter {
    Letter::new("A gift", "").with(gold(amount))
}

#[tokio::test(start_paused = true)]
async fn a_client_claims_what_came_while_it_was_away() {
    let cluster = start(describe).await;
    let (mailbox, bulletin) =
        (cluster.get::<MailboxService>(key("ada")), cluster.get::<BulletinService>(BULLETIN));
    mailbox.deliver(gift(1).expires_after(WEEK)).await.unwrap();
    mailbox.deliver(gift(2)).await.unwrap();
    bulletin.post(gift(4).expires_after(WEEK)).await.unwrap();
    bulletin.post(gift(8)).await.unwrap();
    cluster.skip(2 * WEEK).await;
    assert_eq!(code(mailbox.claim(1).await), Code::NotFound);
    assert_eq!(code(mailbox.delete(2).await), Code::Conflict);

    let ada = enter(&cluster, "ada").await;
    let list = async || ada.call("kit.Mailbox.list", json!({ "before": null })).await.unwrap();
    let mut unread = ada.watch("kit.Mailbox.unread").await.unwrap();
    assert_eq!(unread.next().await, Ok(json!(1)));
    for mail in list().await.as_array().unwrap() {
        let id = json!({ "id": mail["id"] });
        for _ in 0..2 {
            assert_eq!(
                ada.call_as(&id.to_string(), "kit.Mailbox.claim", id.clone()).await.unwrap(),
                mail["letter"]["goods"]
            );
        }
        assert_eq!(
            ada.call("kit.Mailbox.claim", id.clone()).await.unwrap_err().message,
            "this letter is claimed already"
        );
        ada.call("kit.Mailbox.delete", id).await.unwrap();
    }
    unread.until(|count| count == 0).await;
    assert_eq!((list().await, gold_of(&cluster, "ada").await), (json!([]), 10));
}

#[tokio::test(start_paused = true)]
async fn a_full_mailbox_drops_no_goods() {
    let cluster = Cluster::start(1, |node| Kit::new().mail().install(node)).await.unwrap();
    let mailbox = cluster.get::<MailboxService>(key("ada"));
    for _ in 0..200 {
        mailbox.deliver(gift(1)).await.unwrap();
    }
    assert_eq!(code(mailbox.deliver(gift(1)).await), Code::Limit);
    cluster.get::<BulletinService>(BULLETIN).post(gift(5)).await.unwrap();
    assert_eq!(mailbox.list(None).await.unwrap()[0].id, 200);
    mailbox.claim(2).await.unwrap();
    assert_eq!(mailbox.list(None).await.unwrap()[0].letter, gift(5));
    assert_eq!(Vec::from_iter(mailbox.list(Some(4)).await.unwrap().iter().map(|mail| mail.id)), [3, 1]);
}

#[tokio::test(start_paused = true)]
async fn no_crash_doubles_a_letter_to_all() {
    let scenario = async |trial: &Trial| {
        let mailbox = trial.get::<MailboxService>(key("ada"));
        trial.get::<BulletinService>(BULLETIN).post(gift(5)).await.unwrap();
        let claim_all = async || {
            for mail in eventually(async || mailbox.list(None).await.ok()).await {
                _ = answered(async || mailbox.claim(mail.id).await).await;
            }
        };
        trial.with_crash(claim_all()).await;
        claim_all().await;
        assert_eq!(gold_of(trial, "ada").await, 5);
    };
    Crashes::new(2, |node| Kit::new().mail().install(node)).run(scenario).await;
}
