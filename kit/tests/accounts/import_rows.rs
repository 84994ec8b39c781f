//! The rows that other systems really have, repeated imports, and dry runs.

use millet::CallError;
use millet_kit::{
    Code, KitError,
    accounts::{
        ImportOutcome::{self, Created, Unchanged, Updated},
        ImportReport, ImportedUser,
        providers::Provider,
    },
};

use super::{import::BCRYPT, *};
use crate::guest::stored_text;

/// Hashes of `password` by Python's `hashlib`: a PHC string, Passlib's form, and two of Django's.
const PBKDF2: [&str; 4] = [
    "$pbkdf2-sha256$i=10,l=32$++++IHNhbHT//w$PHrNRowDsRs2a9MKZe/lXJWENCWytNdpjLa6SyGkxy0",
    "$pbkdf2-sha512$10$....IHNhbHT//w$U76zyZYAvs5tA7H6KGYz2XhJGYV2oIb9Uvt1SscaVYI2DCAAffczP16ysuxCk./QNKntko4516acqPiko0TjOg",
    "pbkdf2_sha256$10$seasalt$5rmNRFiRuUP33Ej2pkHvsHJP9Yky6yHqLYGPG7nFNEE=",
    "pbkdf2_sha1$10$seasalt$jUdUmJ2ewMjW1DYjALN3gZkDXIQ=",
];
/// The hash of `user1password`, from the example in Firebase's description of its scrypt.
const FIREBASE: &str = "$firescrypt$ln=14,r=8,p=1$42xEC+ixf3L2lw==\
    $lSrfV15cpx95/sZS2W9c9Kp6i/LVgQNDNC/qzrCnh1SAyZvqmZqAjTdn3aoItz+VHjoZilo78198JAdRuid5lQ==$Bw==\
    $jxspr8Ki0RYycVU8zykbdLGjFQ3McFUH0uiiTvC8pVMXAn210wjLNmdZJzxUECKbm0QsEmYUSDzZvpjeJ9WmXA==";

async fn try_import(
    cluster: &Cluster,
    row: Value,
    dry_run: bool,
) -> Result<ImportReport, CallError<KitError>> {
    cluster
        .get::<LoginService>(0)
        .import_user(serde_json::from_value::<ImportedUser>(row).unwrap(), dry_run)
        .await
}

async fn import(cluster: &Cluster, row: Value) -> ImportOutcome {
    try_import(cluster, row, false).await.unwrap().outcome
}

async fn by_device(cluster: &Cluster, secret: &str) -> Result<Value, String> {
    Ok(log_in(cluster, "by_device", json!({ "secret": secret, "create": false })).await?["user"].clone())
}

#[tokio::test(start_paused = true)]
async fn a_name_and_an_address_share_one_password() {
    let cluster = start(describe).await;
    let row =
        json!({ "id": "1", "login_name": "red.fox", "email": "fox@example.com", "password_hash": BCRYPT });
    assert_eq!(import(&cluster, row).await, Created);
    assert_eq!(by_name(&cluster, "password", "Red.Fox", "password").await.unwrap(), "1");
    let fox = cluster.player(0);
    ask(&fox, "Login.password", json!({ "name": "FOX@example.com", "password": "password" })).await.unwrap();
    ask(&fox, "Login/0.change_password", json!({ "old": "password", "new": GOOD })).await.unwrap();
    for name in ["red.fox", "fox@example.com"] {
        assert_refused(by_name(&cluster, "password", name, "password").await, "wrong");
        assert_eq!(by_name(&cluster, "password", name, GOOD).await.unwrap(), "1");
    }
    assert_refused(by_name(&cluster, "register", "blue.fox", GOOD).await, "a name has");
    cluster.get::<AccountService>(key("1")).close().await.unwrap();
    for (kind, text) in [("name", "red.fox"), ("email", "fox@example.com")] {
        assert_eq!(stored::binding(&cluster, kind, text).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_or_an_address_without_a_password_is_kept_until_it_gets_one() {
    let cluster = start(describe).await;
    for (id, name) in [("a", "ada.l"), ("b", "bob")] {
        import(&cluster, json!({ "id": id, "login_name": name, "devices": [id.repeat(32)] })).await;
        assert_refused(by_name(&cluster, "password", name, "").await, "wrong");
    }
    assert_refused(by_name(&cluster, "register", "Bob", GOOD).await, "taken");
    for (id, name) in [("a", "ada.l"), ("b", "robert")] {
        let player = cluster.player(0);
        ask(&player, "Login.device", device(id)).await.unwrap();
        assert_eq!(ask(&player, "Account.profile", json!({})).await.unwrap()["lacks_password"], true);
        assert_refused(ask(&player, "Account.unlink_devices", json!({})).await, "link a password first");
        ask(&player, "Login/0.link_password", json!({ "name": name, "password": GOOD })).await.unwrap();
        ask(&player, "Account.unlink_devices", json!({})).await.unwrap();
        assert_eq!(by_name(&cluster, "password", name, GOOD).await.unwrap(), id);
    }
    by_name(&cluster, "register", "Bob", GOOD).await.unwrap();

    let report = try_import(&cluster, json!({ "id": "c", "email": "c@example.com" }), false).await.unwrap();
    assert!(report.notes[0].contains("reset_password"), "{report:?}");
    cluster.get::<LoginService>(0).reset_password("c".into(), GOOD.into()).await.unwrap();
    assert_eq!(by_name(&cluster, "password", "c@example.com", GOOD).await.unwrap(), "c");
}

#[tokio::test(start_paused = true)]
async fn no_account_is_lost_for_a_name_that_it_does_not_need() {
    let cluster = start(describe).await;
    let (long, cut) = ("x".repeat(255), "x".repeat(32));
    let names = [
        ("red.fox", Some("red.fox")),
        ("[TAG] fox", Some("[TAG] fox")),
        ("fox 🦊👩\u{200d}💻❤\u{fe0f}", Some("fox 🦊👩\u{200d}💻❤\u{fe0f}")),
        ("a\u{202e}b\r\n c", Some("ab c")),
        (&long, Some(&cut)),
        ("\u{3164}\u{200d}", None),
    ];
    for (n, (typed, kept)) in names.into_iter().enumerate() {
        let row = json!({ "id": n.to_string(), "display_name": typed, "devices": [format!("{n:032}")] });
        let report = try_import(&cluster, row, false).await.unwrap();
        assert_eq!(report.notes.is_empty(), kept == Some(typed), "{report:?}");
        let account = cluster.get::<AccountService>(key(&n.to_string()));
        assert_eq!(account.display_name().await.unwrap().as_deref(), kept);
    }
    let row = json!({ "id": "a", "login_name": "<ada>", "email": "a@example.com", "password_hash": BCRYPT });
    assert!(try_import(&cluster, row, false).await.unwrap().notes[0].starts_with("left out login_name"));
    assert_eq!(by_name(&cluster, "password", "a@example.com", "password").await.unwrap(), "a");
}

#[tokio::test(start_paused = true)]
async fn a_short_secret_logs_in_only_if_it_was_imported_and_guesses_are_counted() {
    let cluster = start(|node| Kit::new().accounts().wrong_passwords_per_address(2).install(node)).await;
    import(&cluster, json!({ "id": "1", "devices": ["0123456789abcdef"] })).await;
    for _ in 0..3 {
        assert_eq!(by_device(&cluster, "0123456789abcdef").await.unwrap(), "1");
    }
    for why in ["32 to 256", "32 to 256", "too many"] {
        assert_refused(log_in(&cluster, "device", json!({ "secret": "0123456789abcdee" })).await, why);
    }
    assert_eq!(
        code(try_import(&cluster, json!({ "id": "2", "devices": ["012345678"] }), false).await),
        Code::Invalid
    );
}

#[tokio::test(start_paused = true)]
async fn hashes_of_pbkdf2_and_firebase_log_in_unless_they_cost_too_much() {
    let cluster = start(describe).await;
    let row = |name: &str, hash: &str| json!({ "id": name, "login_name": name, "password_hash": hash });
    let hashes = PBKDF2.map(|hash| (hash, "password")).into_iter().chain([(FIREBASE, "user1password")]);
    for (n, (hash, password)) in hashes.enumerate() {
        let name = format!("user{n}");
        import(&cluster, row(&name, hash)).await;
        assert_refused(by_name(&cluster, "password", &name, "a guess").await, "wrong");
        assert_eq!(by_name(&cluster, "password", &name, password).await.unwrap(), name);
    }
    for hash in [
        PBKDF2[0].replace("i=10", "i=2000001"),
        PBKDF2[0].replace("i=10", "i=0"),
        PBKDF2[2].replace("sha256", "md5"),
        "pbkdf2_sha256$10$seasalt$".into(),
        FIREBASE.replace("ln=14", "ln=15"),
        FIREBASE.replace("r=8", "r=9"),
        FIREBASE.replace("lSrf", ""),
    ] {
        assert_eq!(code(try_import(&cluster, row("bob", &hash), false).await), Code::Invalid, "{hash}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_subject_that_its_provider_never_issues_is_refused() {
    let kit = Kit::new().provider("steam", Provider::steam(480, "key", "login"));
    let kit = kit.provider("google", Provider::google("game")).provider("apple", Provider::apple("game"));
    let cluster = start(move |node| kit.clone().install(node)).await;
    for (provider, subject) in [
        ("steam", "7.65612E+16"),
        ("steam", "NULL"),
        ("steam", "22202"),
        ("steam", "76561197960265728"),
        ("steam", "103582791429521412"),
        ("steam", "STEAM_0:2:11101"),
        ("google", "1,10169E+20"),
        ("google", "ada@gmail.com"),
        ("apple", "\\N"),
        ("apple", "x@privaterelay.appleid.com"),
    ] {
        let answer = try_import(&cluster, json!({ "id": "1", "links": { provider: subject } }), false).await;
        assert!(format!("{answer:?}").contains(&format!("links.{provider}: ")), "{answer:?}");
        assert_eq!(code(answer), Code::Invalid, "{subject}");
    }
    let links =
        json!({ "google": "110169484474386276334", "apple": "001234.5f4dcc3b5aa765d61d8327deb882cf99.0912" });
    assert_eq!(import(&cluster, json!({ "id": "1", "links": links })).await, Created);
}

#[tokio::test(start_paused = true)]
async fn a_repeat_adds_what_it_brings_until_the_first_login_and_restores_nothing() {
    let cluster = start(describe).await;
    let [d, e, f] = ["d", "e", "f"].map(|letter| letter.repeat(32));
    let first = json!({ "id": "7", "display_name": "Ada", "login_name": "ada", "devices": [d] });
    let mut second = json!({ "id": "7", "login_name": "ada", "password_hash": FIREBASE, "devices": [d, e] });
    assert_eq!(import(&cluster, first.clone()).await, Created);
    assert_eq!(import(&cluster, second.clone()).await, Updated);
    second["password_hash"] = json!(BCRYPT);
    assert_eq!(import(&cluster, second.clone()).await, Updated);
    assert_eq!(import(&cluster, second.clone()).await, Unchanged);
    assert_eq!(by_device(&cluster, &e).await.unwrap(), "7");

    let ada = cluster.player(0);
    ask(&ada, "Login.password", ada_with("password")).await.unwrap();
    ask(&ada, "Account.rename", json!({ "name": "Countess" })).await.unwrap();
    ask(&ada, "Account.unlink_devices", json!({})).await.unwrap();
    for row in [&first, &second] {
        assert_eq!(import(&cluster, row.clone()).await, Unchanged);
    }
    second["devices"] = json!([d, f]);
    assert_eq!(code(try_import(&cluster, second, false).await), Code::Conflict);
    for secret in [d, f] {
        assert_refused(by_device(&cluster, &secret).await, "no account");
    }
    assert_eq!(ask(&ada, "Account.profile", json!({})).await.unwrap()["display_name"], "Countess");
}

#[tokio::test(start_paused = true)]
async fn an_imported_ban_holds_and_a_repeat_does_not_undo_its_lifting() {
    let cluster = start(describe).await;
    let row = |ban: Value| json!({ "id": "1", "devices": ["a".repeat(32)], "ban": ban });
    assert_eq!(
        code(try_import(&cluster, row(json!({ "until_ms": 2_000_000_000 })), false).await),
        Code::Invalid
    );
    let ended = try_import(&cluster, row(json!({ "until_ms": 1_500_000_000_000_u64 })), false).await.unwrap();
    assert_eq!(ended.notes, ["left out ban: it has ended"]);
    assert_eq!(import(&cluster, row(json!({ "message": "cheating" }))).await, Updated);
    let user = cluster.node(0).user("1");
    assert_eq!(eventually(async || user.status().await.ok()?.ban).await.reason, "cheating");
    by_device(&cluster, &"a".repeat(32)).await.unwrap_err();
    user.unban().await.unwrap();
    assert_eq!(import(&cluster, row(json!({ "message": "cheating" }))).await, Unchanged);
    assert_eq!(by_device(&cluster, &"a".repeat(32)).await.unwrap(), "1");
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_meets_the_refusals_and_stores_nothing() {
    let cluster = start(describe).await;
    let row = |id: &str| json!({ "id": id, "login_name": format!("name{id}"), "devices": ["a".repeat(32)], "ban": {} });
    assert_eq!(try_import(&cluster, row("1"), true).await.unwrap().outcome, Created);
    pass(Duration::from_secs(5)).await;
    for ty in ["kit.Account", "kit.Credential", "kit.Names"] {
        assert_eq!(stored_text(&cluster, ty).await, "", "{ty}");
    }
    assert_eq!(cluster.node(0).user("1").status().await.unwrap().ban, None);
    assert_eq!(import(&cluster, row("1")).await, Created);
    assert_eq!(try_import(&cluster, row("1"), true).await.unwrap().outcome, Unchanged);
    assert_eq!(code(try_import(&cluster, row("2"), true).await), Code::Conflict);
}
