//! Which names users and orgs can have, and which count as the same.

use super::*;

#[tokio::test(start_paused = true)]
async fn words_of_many_scripts_are_names() {
    let cluster = start(describe).await;
    let words = "योद्धा ผู้กล้า น้ำแข็ง தமிழ் যোদ্ধা မြန်မာ ខ្មែរ བསྒྲུབས བཀྲ་ཤིས ジョン・ス Cafe\u{301} 龍騎士 ㅋㅋ ශ්\u{200d}රී جنگ\u{200c}جو";
    for name in words.split(' ') {
        let (player, named) = (cluster.player(0), || json!({ "name": name }));
        let user =
            ask(&player, "Login.register", json!({ "name": name, "password": GOOD })).await.expect(name);
        ask(&player, "Account.rename", named()).await.unwrap();
        ask(&player, "Member.found", named()).await.unwrap();
        assert_eq!(ask(&player, "Member.summary", named()).await.unwrap()["leader"], user);
        let search = async || ask(&player, "Member.search", json!({ "prefix": name })).await.unwrap();
        eventually(async || search().await.get(0).cloned()).await;
        ask(&player, "Login/0.change_password", json!({ "old": GOOD, "new": "second one" })).await.unwrap();
        assert_eq!(by_name(&cluster, "password", name, "second one").await, Ok(user));
    }
}

#[tokio::test(start_paused = true)]
async fn invisible_letters_and_loose_marks_are_refused() {
    let cluster = start(describe).await;
    let ada = enter(&cluster, "ada").await;
    let (stack, phrases) = (format!("ax{}", "\u{363}".repeat(7)), "\u{fdfa}".repeat(32));
    for name in [
        "\u{3164}\u{3164}",
        "Owls\u{3164}",
        "Owls\u{fe0f}",
        "Ow\u{200d}ls",
        "\u{301}Owls",
        "e\u{301}",
        &stack,
        &phrases,
    ] {
        assert_refused(by_name(&cluster, "register", name, GOOD).await, "name");
        for route in ["Account.rename", "Member.found"] {
            assert_refused(ask(&ada, route, json!({ "name": name })).await, "name");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_spellings_of_a_name_have_one_owner() {
    let cluster = start(describe).await;
    let (ada, bob) = (enter(&cluster, "ada").await, enter(&cluster, "bob").await);
    for (name, twin) in [
        ("용사", "\u{110b}\u{116d}\u{11bc}\u{1109}\u{1161}"),
        ("Cafe\u{301}", "CAF\u{c9}"),
        ("Owls", "Ｏｗｌｓ"),
        ("Ｂａｔｓ", "bats"),
        ("جنگ\u{200c}جو", "جنگجو"),
    ] {
        let user = by_name(&cluster, "register", name, GOOD).await.unwrap();
        assert_refused(by_name(&cluster, "register", twin, GOOD).await, "taken");
        assert_eq!(by_name(&cluster, "password", twin, GOOD).await, Ok(user));
        ask(&ada, "Member.found", json!({ "name": name })).await.unwrap();
        assert_refused(ask(&bob, "Member.found", json!({ "name": twin })).await, "taken");
        ask(&bob, "Member.apply", json!({ "name": twin })).await.unwrap();
        for player in [&bob, &ada] {
            ask(player, "Member.leave", json!({})).await.unwrap();
        }
    }
}
