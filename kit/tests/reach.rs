//! What clients can call. A new route must be added here on purpose.

use millet::{core::Service, testing::*};
use millet_kit::{accounts::*, gm::*, mail::*, matchmaking::*, org::*, rank::*, wallet::*};

use crate::game::*;

fn routes<S: Service>(mark: &str) -> Vec<String> {
    let marked = S::CLIENT.iter().filter(|(_, has)| format!("{has:?}") == mark);
    let methods = Vec::from_iter(marked.map(|(method, _)| *method));
    Vec::from_iter((!methods.is_empty()).then(|| format!("{}: {}", S::NAME, methods.join(" "))))
}

#[test]
fn clients_have_only_these_routes() {
    let services = [
        routes::<LoginService>,
        routes::<AccountService>,
        routes::<RankService>,
        routes::<WalletService>,
        routes::<MailboxService>,
        routes::<BulletinService>,
        routes::<MemberService>,
        routes::<OrgService>,
        routes::<SeekerService>,
        routes::<QueueService>,
        routes::<GmService>,
    ];
    let marked = |mark| services.map(|routes| routes(mark)).concat();
    assert_eq!(marked("Open"), ["kit.Login: by_device device register password"]);
    let any = [
        "kit.Login: link_device add_device link_password change_password change_password_and_unlink",
        "kit.Account: display_name",
        "kit.Rank: top mine place around among seasons page place_in",
    ];
    assert_eq!(marked("Any"), any);
    let own = [
        "kit.Account: profile rename devices unlink_device unlink_devices",
        "kit.Wallet: balance",
        "kit.Mailbox: list mark_read claim delete",
        "kit.Member: membership search summary details found apply accept kick set_role leave deposit pay_out",
        "kit.Seeker: status find leave",
    ];
    assert_eq!(marked("Own"), own);
}

#[tokio::test(start_paused = true)]
async fn the_gateway_refuses_inner_grains_and_those_of_other_users() {
    let cluster = start(describe).await;
    let ada = enter(&cluster, "ada").await;
    for route in
        ["kit.Wallet.credit", "kit.Names/1.search", "kit.Credential/x.begin_try", "kit.Hasher/0.derive"]
    {
        assert_eq!(ada.call(route, json!({})).await.unwrap_err().error, "unknown_route", "{route}");
    }
    assert_eq!(ada.call("kit.Member/bob.leave", json!({})).await.unwrap_err().error, "other_key");
}
