//! Friends with their chat, presence and board, and guilds with their chat and their board.

use serde_json::json;
use tokio::time::Instant;

use super::{
    calls::{DEADLINE, Load},
    facts::Fact,
    outcome::{Outcome, require},
};

/// A friendship stays, ends by a block, or is removed.
pub(super) const ENDINGS: u64 = 3;

/// Two users ask each other at once, and write to each other.
pub(super) async fn friends(load: &Load, n: u64) -> Outcome {
    let [ann, bob, cat] = ["ann", "bob", "cat"].map(|name| format!("{name}-{n}"));
    for user in [&ann, &bob, &cat] {
        load.call(&format!("kit.Friends/{user}.enroll"), json!({})).await?;
    }
    let asks = [&ann, &bob].map(|user| format!("kit.Friends/{user}.request"));
    tokio::try_join!(
        load.call(&asks[0], json!({ "user": bob })),
        load.call(&asks[1], json!({ "user": ann }))
    )?;
    let friendship = relations(&ann, &bob, [Some("friend"); 2]);
    load.check(&friendship).await?;
    for (from, to) in [(&ann, &bob), (&bob, &ann)] {
        load.once(&format!("kit.Chat/{from}.say"), json!({ "user": to, "text": from })).await?;
    }
    for (own, other) in [(&ann, &bob), (&bob, &ann)] {
        let args = json!({ "user": other, "before": null });
        let history = Fact::new(format!("kit.Chat/{own}.history"), args, "*.text", json!([bob, ann]));
        load.check(&history).await?;
        if n.is_multiple_of(ENDINGS) {
            load.remember(history);
        }
    }
    read_and_mute(load, &ann, &bob).await?;
    match n % ENDINGS {
        0 => load.remember(friendship),
        1 => {
            load.call(&format!("kit.Friends/{ann}.block"), json!({ "user": bob })).await?;
            load.refused(&format!("kit.Chat/{bob}.say"), json!({ "user": ann, "text": "why" }), "forbidden")
                .await?;
            load.expect(relations(&ann, &bob, [Some("blocked"), None])).await?;
        }
        _ => without_retry(load, &ann, &bob, ["remove", "request"]).await?,
    }
    for acts in [["request", "request"], ["remove", "request"], ["accept", "remove"]] {
        without_retry(load, &bob, &cat, acts).await?;
    }
    Ok(())
}

/// Each has one unread message of the other. A muted one counts in its conversation, but not in the sum.
async fn read_and_mute(load: &Load, ann: &str, bob: &str) -> Outcome {
    let sum = |due: u64| Fact::new(format!("proof.Broker/{ann}.unread"), json!({}), "", json!(due));
    load.check(&sum(1)).await?;
    load.call(&format!("kit.Chat/{ann}.mute"), json!({ "user": bob, "is_muted": true })).await?;
    load.expect(sum(0)).await?;
    let listed = load.call(&format!("kit.Chat/{bob}.conversations"), json!({})).await?;
    require(listed[0]["unread_count"] == 1, || format!("{bob} has one unread message, and lists {listed}"))?;
    load.call(&format!("kit.Chat/{bob}.mark_read"), json!({ "user": ann, "id": listed[0]["last_id"] }))
        .await?;
    for (user, due) in [(ann, 1), (bob, 0)] {
        let route = format!("kit.Chat/{user}.conversations");
        load.check(&Fact::new(route, json!({}), "*.unread_count", json!([due]))).await?;
    }
    Ok(())
}

/// Two friends see each other on a board. One comes and goes, and a season ends meanwhile.
pub(super) async fn presence(load: &Load, n: u64) -> Outcome {
    let [dan, eve] = ["dan", "eve"].map(|name| format!("{name}-{n}"));
    let (guest, _) = tokio::try_join!(load.import(&dan, json!({})), load.import(&eve, json!({})))?;
    load.once("kit.Rank/sprint.submit_once", json!({ "id": dan, "user": dan, "score": n })).await?;
    for (own, other) in [(&dan, &eve), (&eve, &dan)] {
        load.call(&format!("kit.Friends/{own}.request"), json!({ "user": other })).await?;
    }
    league(load, [&dan, &eve]).await?;
    let (board, args) = (format!("kit.Friends/{eve}.board"), json!({ "board": "league", "skip": null }));
    load.expect(Fact::new(&board, args.clone(), "rows.*.subscore", json!([1, 0]))).await?;
    // A row lacks its name whenever the account answers late.
    let names = json!([eve.to_uppercase(), dan.to_uppercase()]);
    load.wait_for(&Fact::new(board, args, "rows.*.name", names)).await?;

    let nobody = Fact::new(format!("kit.Friends/{eve}.online"), json!({}), "", json!([]));
    load.check(&nobody).await?;
    // A session outlasts its connection by the grace period. That can pass in a fault, so each try logs in.
    let start = Instant::now();
    loop {
        let _profile = load.as_client(Some(&guest), "kit.Account.profile", || json!({})).await?;
        if load.call(&nobody.route, json!({})).await? == json!([dan]) {
            break;
        }
        load.pause(start, &format!("{eve} does not see {dan} online")).await?;
    }
    load.wait_for(&nobody).await?;
    season_ends(load, &dan, n).await
}

/// The board keeps 20 seasons of a minute, so the audit cannot read this again.
async fn season_ends(load: &Load, user: &str, score: u64) -> Outcome {
    let top = load.call("kit.Leaderboard/0.top", json!({ "board": "sprint", "limit": 1 })).await?;
    let is_on_time = top["ends_ms"].as_u64().is_some_and(|ms| ms.is_multiple_of(60_000));
    require(is_on_time, || format!("a season must end at a full minute: {top}"))?;
    let (route, args) = ("kit.Rank/sprint.user_scores", json!({ "user": user }));
    load.wait_for(&Fact::new(route, args.clone(), "*.is_current", json!([false]))).await?;
    load.check(&Fact::new(route, args, "*.row.score", json!([score]))).await
}

/// Two users act at once, and no retry mends what a crash has left. Whatever has run, both sides must agree.
async fn without_retry(load: &Load, one: &str, two: &str, [first, second]: [&str; 2]) -> Outcome {
    let act = async |user: &str, act: &str, other: &str| {
        let (way, args) = (load.way().without_repeats(), json!({ "user": other }).to_string());
        let _any_outcome = way.call_json("kit.Friends", user, act, &args, DEADLINE).await;
    };
    tokio::join!(act(one, first, two), act(two, second, one));
    let agreed = relations(one, two, [None; 2]).or(json!(["friend", "friend"]));
    load.expect(agreed.or(json!(["sent", "received"])).or(json!(["received", "sent"]))).await
}

fn relations(one: &str, two: &str, due: [Option<&str>; 2]) -> Fact {
    Fact::new(format!("proof.Broker/{one}.relations"), json!({ "other": two }), "", json!(due))
}

/// Two users join an open guild at once, and one of them is banned.
pub(super) async fn guild(load: &Load, n: u64) -> Outcome {
    let [guild, leader, member, rogue] =
        ["guild", "leader", "member", "rogue"].map(|name| format!("{name}-{n}"));
    let (of, name) =
        (|user: &str, method: &str| format!("kit.Member/{user}.{method}"), || json!({ "name": guild }));
    load.once(&of(&leader, "found"), name()).await?;
    load.once(&of(&leader, "set_open"), json!({ "is_open": true })).await?;
    let applies = [of(&member, "apply"), of(&rogue, "apply")];
    tokio::try_join!(load.once(&applies[0], name()), load.once(&applies[1], name()))?;
    for user in [&member, &rogue] {
        load.once(&format!("kit.Chat/{user}.say_in_org"), json!({ "text": user })).await?;
    }
    load.once(&of(&leader, "ban"), json!({ "user": rogue })).await?;
    load.refused(&applies[1], name(), "forbidden").await?;
    let roster = json!({ (leader.clone()): "leader", (member.clone()): "member" });
    load.expect(Fact::new(of(&member, "details"), json!({}), "roster.*.role", roster)).await?;
    load.remember(Fact::new(of(&rogue, "membership"), json!({}), "", json!(null)));
    let chat = format!("kit.Chat/{leader}.org_history");
    load.expect(Fact::new(chat, json!({ "before": null }), "*.text", json!([rogue, member]))).await?;
    load.check(&Fact::new(format!("kit.Chat/{leader}.org_status"), json!({}), "unread_count", json!(2)))
        .await?;
    league(load, [&leader, &member]).await
}

/// Equal scores, of which the later one has the better subscore. The board adds up, so a doubled score shows.
async fn league(load: &Load, users: [&String; 2]) -> Outcome {
    for (subscore, user) in users.into_iter().enumerate() {
        let score = json!({ "score": 5, "subscore": subscore, "metadata": { "of": user } });
        load.once("kit.Rank/league.submit_with_once", json!({ "id": user, "user": user, "score": score }))
            .await?;
    }
    for (path, due) in [("rows.*.score", json!([5, 5])), ("rows.*.metadata.of", json!([users[1], users[0]]))]
    {
        let args = json!({ "board": "league", "users": users });
        load.expect(Fact::new("kit.Leaderboard/0.among", args, path, due)).await?;
    }
    Ok(())
}
