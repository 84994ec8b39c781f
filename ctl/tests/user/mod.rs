//! `milletctl user import` as a process, against a node that hosts the kit. The files follow Nakama's schema and the
//! forms of `firebase auth:export`; neither product has written them.

#![expect(clippy::unwrap_used, reason = "the steps of tests are functions that they call")]

use std::{fs, time::Duration};

use millet::{Key, Node};
use millet_kit::{
    Kit,
    accounts::{AccountRef, AccountService, LoginService, providers::Provider},
};
use millet_testkit::{until_async, until_ok};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{closed, ctl, purse, refused};

const PATIENCE: Duration = Duration::from_secs(60);
const TOKEN: &str = "0123456789abcdef0123456789abcdef";
const NAKAMA: &str = include_str!("nakama.csv");
const FIREBASE: &str = include_str!("firebase.csv");
/// From the example in Firebase's description of its scrypt.
const HASH_CONFIG: &str = "hash_config {
  algorithm: SCRYPT,
  base64_signer_key: jxspr8Ki0RYycVU8zykbdLGjFQ3McFUH0uiiTvC8pVMXAn210wjLNmdZJzxUECKbm0QsEmYUSDzZvpjeJ9WmXA==,
  base64_salt_separator: Bw==,
  rounds: 8,
  mem_cost: 14,
}";

struct Game {
    node: Node,
    dir: TempDir,
}

impl Game {
    /// An import asks no provider, so their addresses are never dialled.
    async fn start() -> Self {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), crate::steady::steady());
        config.node.data_dir = dir.path().join("data").display().to_string();
        config.node.peer_listen = "127.0.0.1:0".into();
        config.node.api_listen = "127.0.0.1:0".into();
        config.node.admin_listen = String::new();
        fs::write(dir.path().join("tokens"), format!("call {TOKEN} migration\n")).unwrap();
        config.security.tokens_file = dir.path().join("tokens").display().to_string();
        let kit =
            Kit::new().import_token("migration").provider("steam", Provider::steam(480, "key", "login"));
        let kit = kit.provider("google", Provider::google("game")).password_rounds(2);
        let game = Self { node: kit.install(Node::builder().config(config)).start().await.unwrap(), dir };
        let dry_run = async || {
            let answer = game.import("id,login_name\nprobe,probe", &["--dry-run"]).await;
            if answer.0 == 0 { Ok(()) } else { Err(answer) }
        };
        until_ok("the node serves", dry_run, PATIENCE).await;
        game
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.dir.path().join(name);
        fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    /// The exit code, the results, and standard error.
    async fn import(&self, content: impl AsRef<[u8]>, options: &[&str]) -> (i32, Vec<Value>, String) {
        let (file, api) = (self.write("users", content), self.node.addresses().api.unwrap().to_string());
        let token = self.write("token", TOKEN);
        let command = ["--endpoint", &api, "--token-file", &token, "-o", "jsonl", "user", "import", &file];
        let output = ctl(&[&command, options].concat()).await;
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        (
            output.status.code().unwrap(),
            out.lines().map(|line| serde_json::from_str(line).unwrap()).collect(),
            err,
        )
    }

    fn account(&self, id: &str) -> AccountRef {
        self.node.get::<AccountService>(Key::text(id).unwrap())
    }

    /// The kit checks the password first. Only then does it miss the client that it should log in.
    async fn has_password(&self, name: &str, password: &str) -> bool {
        let answer = self.node.get::<LoginService>(0).password(name.into(), password.into()).await;
        let text = format!("{answer:?}");
        assert!(text.contains("is wrong") || text.contains("client"), "{text}");
        !text.contains("is wrong")
    }

    async fn await_ban(&self, id: &str) {
        let is_banned = async || self.node.user(id).status().await.is_ok_and(|status| status.ban.is_some());
        until_async("the ban holds", is_banned, PATIENCE).await;
    }
}

fn results(rows: &[Value]) -> String {
    Vec::from_iter(rows.iter().map(|row| row["result"].as_str().unwrap())).join(" ")
}

fn nakama_id(n: usize) -> String {
    format!("{}-1111-4222-8333-444455556666", n.to_string().repeat(8))
}

#[tokio::test(flavor = "multi_thread")]
async fn nakamas_users_are_imported_once_however_the_file_is_saved() {
    let game = Game::start().await;
    let (code, planned, said) = game.import(NAKAMA, &["--dry-run"]).await;
    assert_eq!((code, results(&planned).as_str()), (0, "skipped created created merged created"), "{said}");
    assert!(said.contains("not imported: lang_tag") && said.contains("nothing was stored"), "{said}");
    assert!(!game.account(&nakama_id(1)).exists().await.unwrap());

    assert_eq!(game.import(NAKAMA, &[]).await.1, planned);
    assert_eq!(
        planned[4],
        json!({ "row": 6, "id": nakama_id(3), "result": "created", "notes": ["left out facebook_id"] })
    );
    let name = game.account(&nakama_id(1)).display_name().await.unwrap();
    assert_eq!(name.as_deref(), Some("[TAG] Fox, Jr. 🦊"));
    assert!(game.has_password("fox@example.com", "password").await);
    assert!(!game.has_password("red.fox", "a guess").await);
    let guest = game.account(&nakama_id(2));
    assert_eq!(guest.devices().await.unwrap().len(), 2);
    assert_eq!(guest.links().await.unwrap()[0].subject, "76561197960287930");
    game.await_ban(&nakama_id(3)).await;
    assert_eq!(game.node.user(nakama_id(1)).status().await.unwrap().ban, None);

    // Any value that is read in another way would make its row `updated` or `refused`.
    let (header, body) = NAKAMA.split_once('\n').unwrap();
    let separated = |sign| NAKAMA.replace(',', sign).replace(&format!("Fox{sign}"), "Fox,");
    for variant in [
        separated(";").into_bytes(),
        format!("sep=|\n{}", separated("|")).into(),
        format!("\u{feff}{}", NAKAMA.replace('\n', "\r\n")).into(),
        format!("\u{feff}{}", separated("\t")).encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("{}\n{body}", header.to_uppercase().replace('_', " ")).into(),
        format!("\"Players, 4 January,,,\n\n{}", NAKAMA.replace('\n', "\n\n,,,\n")).into(),
        NAKAMA.replace(",,,", ",NULL,\\N,").replace(",7656", ",'7656").into(),
    ] {
        let (code, rows, said) = game.import(&variant, &[]).await;
        let shown = String::from_utf8_lossy(&variant);
        assert_eq!(
            (code, results(&rows).as_str()),
            (0, "skipped unchanged unchanged merged unchanged"),
            "{shown}{said}"
        );
    }
    let account = json!({ "account": {
        "user": { "id": nakama_id(2), "username": "QwErTyUiOp", "steam_id": "76561197960287930" },
        "devices": [{ "id": "0123456789abcdef" }, { "id": "a third device" }], "disable_time": {},
    } });
    let (code, rows, _) = game.import(format!("Players\n\n{account}\n{{\"id\": \n[1]\n"), &[]).await;
    assert_eq!((code, results(&rows).as_str(), &rows[1]["row"]), (7, "updated refused refused", &json!(4)));
    assert_eq!(guest.devices().await.unwrap().len(), 3);
    game.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn firebases_csv_and_json_give_the_same_accounts() {
    let game = Game::start().await;
    let config = game.write("hash-config", HASH_CONFIG);
    let options = ["--firebase-hash-config", &config];
    let (code, rows, said) = game.import(FIREBASE, &options).await;
    assert_eq!((code, results(&rows).as_str()), (0, "created created"), "{said}");
    assert!(game.has_password("user1@example.com", "user1password").await);
    game.await_ban("fb-2").await;

    let cells = Vec::from_iter(FIREBASE.split(','));
    let users = json!({ "users": [
        { "localId": "fb-1", "email": cells[1], "passwordHash": cells[3], "salt": cells[4], "displayName": "User, One" },
        { "localId": "fb-2", "email": "two@example.com", "displayName": "Two", "disabled": true, "providerUserInfo": [
            { "providerId": "google.com", "rawId": "110169484474386276334", "email": "other@example.com" },
            { "providerId": "facebook.com", "rawId": "10158" },
        ] },
    ] });
    let (_, rows, _) = game.import(format!("{users:#}"), &options).await;
    assert_eq!(
        (results(&rows).as_str(), &rows[1]["notes"]),
        ("unchanged unchanged", &json!(["left out facebook_id"]))
    );
    assert_eq!(game.account("fb-2").links().await.unwrap()[0].provider, "google");
    game.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rounded_number_and_each_other_bad_row_is_refused_by_row_and_column() {
    let game = Game::start().await;
    let lines = [
        ("Player;Steam ID;Login;Banned until", ""),
        ("1;76561197960287930;ada;", ""),
        ("2;7,65612E+16;;", "column Steam ID: 7,65612E+16 is a rounded number"),
        ("3;76561197960287900;;", "column Steam ID: it ends in zeros"),
        ("", ""),
        ("1.23457E+17;;bob;", "column Player: 1.23457E+17 is a rounded number"),
        ("4.711;;bob;", "column Player: a spreadsheet has formatted"),
        ("5;N/A;;", "links.steam: this stands for a missing value"),
        ("6;;ADA;", "row 2 has the same login name"),
        ("1;;eve;", "row 2 has the same id"),
        ("7;;eve;01/02/2031", "column Banned until: write a time"),
        ("8;;eve;;more", "more than 4 cells"),
        (";;eve;", "no id"),
        ("9;STEAM_0:1:5;eve;2931-12-24", ""),
        ("10;;\"open;\n11;;hidden;", "a quote is not closed"),
    ];
    let file = lines.map(|(line, _)| line).join("\n");
    for (options, exit) in [(&["--map", "player=id", "--dry-run"][..], 1), (&["--map", "player=id"], 7)] {
        let (code, rows, said) = game.import(&file, options).await;
        assert_eq!((code, rows.len()), (exit, 13), "{said}");
        for row in rows {
            let why = lines[row["row"].as_u64().unwrap() as usize - 1].1;
            assert_eq!(row["result"], if why.is_empty() { "created" } else { "refused" }, "{row}");
            assert!(row["notes"].to_string().contains(why), "{row} lacks {why}");
        }
    }
    game.await_ban("9").await;
    let (_, rows, _) = game.import(&file, &["--map", "player=id", "--exact-numbers"]).await;
    assert_eq!(results(&rows[..3]), "unchanged refused created");

    let (_, rows, _) = game.import(r#"{"id": 12, "links": {"steam": 76561197960287940}}"#, &[]).await;
    assert!(rows[0]["notes"].to_string().contains("column links.steam: a script may have"), "{rows:?}");
    let (_, rows, _) = game.import("id,device,name\n13,half-a-device", &[]).await;
    assert!(rows[0]["notes"].to_string().contains("the file ends within this row"), "{rows:?}");
    // Among 100 true ids, one ends in two zeros.
    let many = String::from_iter((0..100).map(|n| format!("p{n},{}\n", 76_561_197_970_000_000_u64 + n)));
    assert_eq!(game.import(format!("id,steam\n{many}"), &["--dry-run"]).await.0, 0);
    game.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_file_or_cluster_is_one_error() {
    let dir = tempfile::tempdir().unwrap();
    let ((node, api), nowhere) = (purse::node(&dir.path().join("data")).await, closed());
    for (content, endpoint, exit, why) in [
        (&b""[..], &nowhere, 2, "no header"),
        (b"id,email\n", &nowhere, 2, "no users"),
        (b"id,name\n1,Zo\xeb\n", &nowhere, 2, "not UTF-8 in line 2"),
        (b"PK\x03\x04", &nowhere, 2, "save its sheet as CSV"),
        (b"{\"users\": [\n{\n\"id\": 1", &nowhere, 2, "broken in line 3"),
        (b"id,name\n1,Zoe\n", &nowhere, 4, "stopped at row 2"),
        (b"id,name\n1,Zoe\n", &api, 3, "kit.Login"),
    ] {
        let file = dir.path().join("users");
        fs::write(&file, content).unwrap();
        let (code, [what, ..]) =
            refused(&ctl(&["--endpoint", endpoint, "user", "import", file.to_str().unwrap()]).await);
        assert!(code == Some(exit) && what.contains(why), "{code:?} {what} lacks {why}");
    }
    node.shutdown().await;
}
