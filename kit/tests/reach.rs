//! What clients can call. A new route must be added here on purpose.

use millet::{
    core::{KeyKind, Service},
    testing::*,
};
use millet_kit::{
    accounts::*,
    chat::ChatService,
    desk::DeskService,
    friends::FriendsService,
    gm::*,
    mail::*,
    matchmaking::*,
    org::*,
    own_data::OwnDataService,
    purchases::{CashierService, PurchasesService},
    rank::*,
    wallet::*,
};

use crate::game::*;

/// A method that clients can call.
pub struct Route {
    pub service: &'static str,
    pub method: &'static str,
    /// Who may call it: `Open`, `Any` or `Own`.
    pub mark: String,
    pub keys: KeyKind,
    pub arguments: &'static [&'static str],
}

fn routes<S: Service>() -> Vec<Route> {
    let route = |(method, &arguments): (&'static str, _)| {
        let mark = format!("{:?}", S::CLIENT.iter().find(|(name, _)| *name == method)?.1);
        let is_route = ["Open", "Any", "Own"].contains(&&*mark);
        is_route.then_some(Route { service: S::NAME, method, mark, keys: S::KEYS, arguments })
    };
    S::METHODS.iter().map(|method| method.name).zip(S::ARGUMENTS).filter_map(route).collect()
}

/// The routes of the kit's public services.
pub fn all_routes() -> Vec<Route> {
    let services = [
        routes::<LoginService>,
        routes::<AccountService>,
        routes::<OwnDataService>,
        routes::<RankService>,
        routes::<LeaderboardService>,
        routes::<WalletService>,
        routes::<MailboxService>,
        routes::<BulletinService>,
        routes::<MemberService>,
        routes::<OrgService>,
        routes::<SeekerService>,
        routes::<QueueService>,
        routes::<PurchasesService>,
        routes::<CashierService>,
        routes::<FriendsService>,
        routes::<ChatService>,
        routes::<GmService>,
        routes::<DeskService>,
    ];
    services.iter().flat_map(|routes| routes()).collect()
}

#[test]
fn clients_have_only_these_routes() {
    let marked = |mark: &str| {
        let routes = Vec::from_iter(all_routes().into_iter().filter(|route| route.mark == mark));
        Vec::from_iter(routes.chunk_by(|a, b| a.service == b.service).map(|routes| {
            let methods = Vec::from_iter(routes.iter().map(|route| route.method));
            format!("{}: {}", routes[0].service, methods.join(" "))
        }))
    };
    assert_eq!(marked("Open"), ["kit.Login: by_device device register password by_provider refresh revoke"]);
    let any = [
        "kit.Login: link_provider keep_apple_code link_device add_device link_password change_password \
         change_password_and_unlink",
        "kit.Account: display_name",
        "kit.OwnData: export delete",
        "kit.Rank: top mine place around among seasons page place_in",
        "kit.Leaderboard: top page around_me",
    ];
    assert_eq!(marked("Any"), any);
    let own = [
        "kit.Account: profile rename remember sessions end_session links unlink_provider devices unlink_device unlink_devices",
        "kit.Wallet: balance debt",
        "kit.Mailbox: list mark_read claim delete",
        "kit.Member: membership search summary details found apply accept kick set_role leave deposit pay_out \
         set_open set_description ban unban bans",
        "kit.Seeker: status find find_with leave",
        "kit.Purchases: catalogue account_token apple google list",
        "kit.Friends: list names online board find request accept remove block unblock",
        "kit.Chat: say say_in_org history org_history conversations org_status mark_read mark_org_read mute \
         muted mute_org report",
    ];
    assert_eq!(marked("Own"), own);
}

#[tokio::test(start_paused = true)]
async fn the_gateway_refuses_inner_grains_and_those_of_other_users() {
    let cluster = start(with_all_services).await;
    let ada = enter(&cluster, "ada").await;
    for route in [
        "kit.Wallet.credit",
        "kit.Names/1.search",
        "kit.Credential/x.begin_try",
        "kit.Hasher/0.derive",
        "kit.Login/0.import",
        "kit.Receipt/x.claim",
        "kit.Online/0.among",
        "kit.ChatLog/x.page",
    ] {
        assert_eq!(ada.call(route, json!({})).await.unwrap_err().error, "unknown_route", "{route}");
    }
    assert_eq!(ada.call("kit.Member/bob.leave", json!({})).await.unwrap_err().error, "other_key");
}
