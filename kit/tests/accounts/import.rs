//! Users of another system.

use millet_kit::{Code, accounts::ImportedUser};

use super::*;
use crate::guest::stored_text;

// Hashes of `password`, from the test vectors of the crates bcrypt and argon2.
pub const BCRYPT: &str = "$2a$04$UuTkLRZZ6QofpDOlMz32MuuxEHA43WOemOYHPz6.SjsVsyO1tDU96";
const ARGON2: &str = "$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4";

#[tokio::test(start_paused = true)]
async fn an_imported_user_keeps_the_id_and_gets_a_new_hash_at_the_first_login() {
    let cluster = start(describe).await;
    let login = cluster.get::<LoginService>(0);
    for (id, name, hash) in [("17", "ada", BCRYPT), ("18", "bob", ARGON2)] {
        let user = ImportedUser::new(id).password(name, hash);
        assert!(login.import(user.clone()).await.unwrap());
        assert_refused(by_name(&cluster, "password", name, "a guess").await, "wrong");
        assert_eq!(stored::binding(&cluster, "name", name).await.unwrap()["password"]["imported"], hash);
        for _ in 0..2 {
            assert_eq!(by_name(&cluster, "password", name, "password").await.unwrap(), id);
        }
        assert!(!login.import(user).await.unwrap());
        let binding = stored::binding(&cluster, "name", name).await.unwrap();
        assert_eq!(binding["password"]["rounds"], 2);
        assert!(binding["password"]["imported"].is_null());
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_import_stores_nothing() {
    let cluster = start(describe).await;
    let login = cluster.get::<LoginService>(0);
    let with = |id: &str, name: &str, hash: &str| ImportedUser::new(id).password(name, hash);
    for hash in [
        "password".to_owned(),
        BCRYPT.replace("$04$", "$15$"),
        BCRYPT.replace("$2a$", "$2x$"),
        ARGON2.replace("m=256", "m=131073"),
        ARGON2.replace("t=2", "t=2049"),
        ARGON2.replace("p=1", "p=17"),
        ARGON2.replace("argon2id", "scrypt"),
    ] {
        assert_eq!(code(login.import(with("18", "bob", &hash)).await), Code::Invalid, "{hash}");
    }
    for user in [ImportedUser::new("18"), with("kit-1", "bob", BCRYPT), with("18", "<b>", BCRYPT)] {
        assert_eq!(code(login.import(user).await), Code::Invalid);
    }
    login.import(with("17", "ada", BCRYPT)).await.unwrap();
    log_in(&cluster, "device", device("a")).await.unwrap();
    let mut with_taken_device = with("18", "bob", BCRYPT);
    with_taken_device.devices.push("a".repeat(32));
    for user in [with("17", "bob", BCRYPT), with("18", "ADA", BCRYPT), with_taken_device] {
        assert_eq!(code(login.import(user).await), Code::Conflict);
    }
    assert!(!cluster.get::<AccountService>(key("18")).exists().await.unwrap());
    assert_eq!(stored::binding(&cluster, "name", "bob").await, None);
}

#[tokio::test(start_paused = true)]
async fn an_imported_address_logs_in_and_is_no_name() {
    const ADDRESS: &str = "Ada.Lovelace+games@mail.example.com";
    let cluster = start(describe).await;
    let (login, account) = (cluster.get::<LoginService>(0), cluster.get::<AccountService>(key("17")));
    let with = |id: &str, address: &str| ImportedUser::new(id).email_password(address, BCRYPT);
    assert!(login.import(with("17", ADDRESS)).await.unwrap());
    assert!(!login.import(with("17", ADDRESS)).await.unwrap());
    assert_eq!(code(login.import(with("18", &ADDRESS.to_uppercase())).await), Code::Conflict);
    for user in [with("18", "bob"), with("18", "<b>@x"), ImportedUser::new("18").password("b@x", BCRYPT)] {
        assert_eq!(code(login.import(user).await), Code::Invalid);
    }
    assert_refused(by_name(&cluster, "register", "bob@example.com", GOOD).await, "a name has");
    let profile = account.profile().await.unwrap();
    assert_eq!((profile.display_name, profile.login_name), (None, None));
    assert_eq!(profile.email.as_deref(), Some(ADDRESS));

    let (ada, typed) = (cluster.player(0), json!({ "name": ADDRESS.to_lowercase(), "password": "password" }));
    assert_eq!(ask(&ada, "Login.password", typed).await.unwrap(), "17");
    let second = json!({ "name": "ada", "password": GOOD });
    assert_refused(ask(&ada, "Login/0.link_password", second).await, "has a password");
    let change = json!({ "old": "password", "new": GOOD });
    ask(&ada, "Login/0.change_password_and_unlink", change).await.unwrap();
    assert_refused(ask(&ada, "Login/0.link_device", device("a")).await, "needs the password");
    assert_refused(by_name(&cluster, "password", ADDRESS, "password").await, "wrong");
    assert_eq!(by_name(&cluster, "password", ADDRESS, GOOD).await.unwrap(), "17");

    let is_indexed = async || stored_text(&cluster, "kit.Names").await.contains(ADDRESS);
    eventually(async || is_indexed().await.then_some(())).await;
    account.close().await.unwrap();
    assert_eq!(account.profile().await.unwrap().email, None);
    assert_refused(by_name(&cluster, "password", ADDRESS, GOOD).await, "wrong");
    eventually(async || (!is_indexed().await).then_some(())).await;
}
