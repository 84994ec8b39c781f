//! Logins by providers, refresh tokens and passwords, and what ends each of them.

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    calls::Load,
    devices::{Guest, NO_ACCOUNT},
    facts::Fact,
    outcome::{Answer, Failure, Outcome, granted, require, require_refusal},
    steam::ticket,
};

const LINK: &str = "kit.Login/0.link_provider";
const BY_PROVIDER: &str = "kit.Login.by_provider";
const REFRESH: &str = "kit.Login.refresh";
const REVOKE: &str = "kit.Login.revoke";
const BY_PASSWORD: &str = "kit.Login.password";
const OLD_PASSWORD: &str = "password";
const NEW_PASSWORD: &str = "maple orbit velvet canoe";
/// Cheap hashes of [`OLD_PASSWORD`], from the test vectors of the crates bcrypt and argon2.
const HASHES: [&str; 2] = [
    "$2a$04$UuTkLRZZ6QofpDOlMz32MuuxEHA43WOemOYHPz6.SjsVsyO1tDU96",
    "$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4",
];

/// Two guests race to link one identity. The winner logs in by it, and rotates a refresh token. The loser revokes one.
pub(super) async fn round(load: &Load, n: u64) -> Outcome {
    let (one, two) = tokio::try_join!(load.guest(), load.guest())?;
    let provider = if n.is_multiple_of(2) { "studio" } else { "steam" };
    let proof = || match provider {
        "steam" => ticket(n, load.number()),
        _ => load.stand_ins.issuer.token(&n.to_string()),
    };
    let link = || json!({ "provider": provider, "proof": proof(), "password": null });
    let links =
        tokio::try_join!(load.as_client(Some(&one), LINK, link), load.as_client(Some(&two), LINK, link))?;
    let (winner, loser) = match links {
        (Ok(_), Err(_)) => (one, two),
        (Err(_), Ok(_)) => (two, one),
        both => return Err(Failure::Violation(format!("two links of {n} at {provider} got {both:?}"))),
    };
    for (guest, subjects) in [(&winner, json!([n.to_string()])), (&loser, json!([]))] {
        load.remember(Fact::new(
            format!("kit.Account/{}.links", guest.user),
            json!({}),
            "*.subject",
            subjects,
        ));
    }
    let args = || json!({ "provider": provider, "proof": proof(), "create": false });
    let login = granted(BY_PROVIDER, load.as_client(None, BY_PROVIDER, args).await?)?;
    require(login["user"] == winner.user, || {
        format!("{} has linked {n}, whose login got {login}", winner.user)
    })?;
    rotate(load, &winner).await?;
    let token = first_token(load, &loser).await?;
    granted(REVOKE, load.as_client(None, REVOKE, || json!({ "token": token })).await?)?;
    let answer = refresh(load, &token, 1).await?;
    require(answer.is_err(), || format!("the revoked token {token} got {answer:?}"))
}

/// An imported user changes the password, and unlinks. Unlike a late `link_provider`, a late import restores no link.
pub(super) async fn imported(load: &Load, n: u64) -> Outcome {
    let (user, hash) = (format!("veteran-{n}"), HASHES[n as usize % HASHES.len()]);
    let fields = json!({ "login_name": user, "password_hash": hash, "links": { "studio": user } });
    let guest = load.import(&user, fields).await?;
    check_passwords(load, &user, OLD_PASSWORD, NEW_PASSWORD).await?;
    // The retry of a change or an unlink is refused if an earlier try has run. The logins show the effect.
    let change = || json!({ "old": OLD_PASSWORD, "new": NEW_PASSWORD });
    let _either = load.as_client(Some(&guest), "kit.Login/0.change_password", change).await?;
    check_passwords(load, &user, NEW_PASSWORD, OLD_PASSWORD).await?;

    let issuer = &load.stand_ins.issuer;
    let args = || json!({ "provider": "studio", "proof": issuer.token(&user), "create": false });
    let login = granted(BY_PROVIDER, load.as_client(None, BY_PROVIDER, args).await?)?;
    require(login["user"] == user, || format!("the imported link of {user} got {login}"))?;
    let unlink = || json!({ "provider": "studio" });
    let _either = load.as_client(Some(&guest), "kit.Account.unlink_provider", unlink).await?;
    load.expect(Fact::new(format!("kit.Account/{user}.links"), json!({}), "", json!([]))).await?;
    require_refusal(BY_PROVIDER, &load.as_client(None, BY_PROVIDER, args).await?, NO_ACCOUNT)
}

async fn check_passwords(load: &Load, user: &str, right: &str, wrong: &str) -> Outcome {
    let answer = load.as_client(None, BY_PASSWORD, || json!({ "name": user, "password": wrong })).await?;
    require_refusal(BY_PASSWORD, &answer, "the password is wrong")?;
    let answer = load.as_client(None, BY_PASSWORD, || json!({ "name": user, "password": right })).await?;
    require(answer == Ok(json!(user)), || format!("the password of {user} got {answer:?}"))
}

async fn rotate(load: &Load, guest: &Guest) -> Outcome {
    let (user, first) = (&guest.user, first_token(load, guest).await?);
    let next = granted(REFRESH, refresh(load, &first, 1).await?)?;
    require(next["user"] == *user && next["token"] != first, || format!("a refresh of {user} got {next}"))?;
    let retried = refresh(load, &first, 1).await?;
    require(retried.as_ref() == Ok(&next), || format!("a refresh got {next}, and its retry {retried:?}"))?;
    // If a crash had lost the rotation, the old token would work. Its reuse must end the new one too.
    for token in [&first, &next["token"]] {
        let answer = refresh(load, token, 2).await?;
        require(answer.is_err(), || format!("the ended token {token} got {answer:?}"))?;
    }
    Ok(())
}

/// A fault can end the session between the login and this call, which is then refused.
async fn first_token(load: &Load, guest: &Guest) -> Outcome<Value> {
    let (start, args) = (Instant::now(), || json!({ "label": "phone", "token": null }));
    loop {
        match load.as_client(Some(guest), "kit.Account.remember", args).await? {
            Ok(token) => return Ok(token),
            Err(refusal) => load.pause(start, &refusal).await?,
        }
    }
}

async fn refresh(load: &Load, token: &Value, attempt: u8) -> Outcome<Answer> {
    let args = || json!({ "token": token, "attempt": format!("{attempt:016}"), "take_over": true });
    load.as_client(None, REFRESH, args).await
}
