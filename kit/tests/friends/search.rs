//! Finding a friend by name.

use millet_kit::accounts::{AccountService, ImportedUser, LoginService};

use super::*;

async fn find(player: &Player, name: &str) -> Result<Value, Failure> {
    player.call("kit.Friends.find", json!({ "name": name })).await
}

#[tokio::test(start_paused = true)]
async fn a_whole_login_or_display_name_finds_a_friend_and_an_address_finds_nobody() {
    let cluster = start(social).await;
    for (id, login_name, display_name) in
        [("1", "one", "Red Fox"), ("2", "red fox", "Two"), ("3", "three", "Red Foxes")]
    {
        let mut user = ImportedUser::new(id);
        (user.login_name, user.display_name) = (Some(login_name.into()), Some(display_name.into()));
        user.email = Some(format!("{id}@example.com"));
        cluster.get::<LoginService>(0).import(user).await.unwrap();
    }
    let ada = enter(&cluster, "ada").await;
    cluster.get::<AccountService>(key("ada")).rename("Red Fox".into()).await.unwrap();
    let is_indexed = async |text| stored_text(&cluster, "kit.Names").await.contains(text);
    eventually(async || (is_indexed("ada").await && is_indexed("3@example.com").await).then_some(())).await;

    let both = json!([{ "user": "2", "display_name": "Two" }, { "user": "1", "display_name": "Red Fox" }]);
    assert_eq!(find(&ada, " RED fox ").await.unwrap(), both);
    for name in ["Red", "1@example.com", "<b>", &"x".repeat(200)] {
        assert_eq!(find(&ada, name).await.unwrap(), json!([]), "{name}");
    }
    assert_eq!(ada.call("kit.Friends.request", json!({ "user": both[1]["user"] })).await.unwrap(), "sent");
    assert!(find(&ada, " ").await.unwrap_err().message.contains("1 to 512"));
    for _ in 5..60 {
        find(&ada, "one").await.unwrap();
    }
    assert!(find(&ada, "one").await.unwrap_err().message.contains("too many searches"));
}

#[tokio::test(start_paused = true)]
async fn a_search_needs_accounts() {
    let cluster = start(only_friends).await;
    assert_eq!(code(cluster.get::<FriendsService>("ada").find("bob".into()).await), Code::NotFound);
}
