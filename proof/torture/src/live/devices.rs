//! Players' clients, on WebSockets over TLS. Each try is a new connection, as after the restart of an app.

use super::{
    calls::{DEADLINE, Load, Try},
    outcome::{Answer, Failure, Outcome, granted},
};
use millet::edge::bot::{self, Bot};
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::timeout};

const BY_DEVICE: &str = "kit.Login.by_device";
const DELETE: &str = "kit.OwnData/0.delete";
/// How a login is refused whose device or identity is unknown.
pub(super) const NO_ACCOUNT: &str = "linked to no account";

/// An account with one device.
pub(super) struct Guest {
    pub(super) user: String,
    secret: String,
}

impl Load {
    /// Makes an account.
    pub(super) async fn guest(&self) -> Outcome<Guest> {
        let secret = format!("{:032x}", self.ways[0].new_request().0);
        let answer = self.as_client(None, BY_DEVICE, || json!({ "secret": secret, "create": true })).await?;
        let login = granted(BY_DEVICE, answer)?;
        let user =
            login["user"].as_str().ok_or_else(|| Failure::Violation(format!("a login got {login}")))?;
        Ok(Guest { user: user.to_owned(), secret })
    }

    /// Imports an account with a device and these further fields. Its display name is its id in capitals.
    pub(super) async fn import(&self, user: &str, mut fields: Value) -> Outcome<Guest> {
        let secret = format!("{user:_>32}");
        fields["id"] = json!(user);
        fields["display_name"] = json!(user.to_uppercase());
        fields["devices"] = json!([secret]);
        self.call("kit.Login/0.import", json!({ "user": fields })).await?;
        Ok(Guest { user: user.to_owned(), secret })
    }

    /// Asks for the guest's deletion. After a lost answer, the retry may find the account gone.
    pub(super) async fn delete(&self, guest: &Guest) -> Outcome {
        let attempt = || async move {
            match self.visit(Some(guest), DELETE, json!({ "password": null })).await {
                Try::Broken(why) if why.contains(NO_ACCOUNT) => Try::Answered(Ok(Value::Null)),
                other => other,
            }
        };
        granted(DELETE, self.insist(DELETE, attempt).await?).map(drop)
    }

    /// Calls a route until it is answered, after a login if there is a `guest`. Each try gets its own `args`.
    pub(super) async fn as_client(
        &self,
        guest: Option<&Guest>,
        route: &str,
        args: impl Fn() -> Value,
    ) -> Outcome<Answer> {
        self.insist(route, || self.visit(guest, route, args())).await
    }

    async fn visit(&self, guest: Option<&Guest>, route: &str, args: Value) -> Try {
        let seed = self.number();
        let options = bot::Options { dial: self.gateways.dial(seed), token: None, patience: DEADLINE, seed };
        let ((bot, connection), mut tasks) = (Bot::new(options, drop), JoinSet::new());
        tasks.spawn(connection);
        if let Some(Guest { user, secret }) = guest {
            match ask(&bot, BY_DEVICE, json!({ "secret": secret, "create": false })).await {
                Try::Answered(Ok(login)) if login["user"] == *user => {}
                Try::Answered(other) => return Try::Broken(format!("the device of {user} got {other:?}")),
                unanswered => return unanswered,
            }
        }
        ask(&bot, route, args).await
    }
}

async fn ask(bot: &Bot, route: &str, args: Value) -> Try {
    match timeout(DEADLINE, bot.call(route, args)).await {
        Ok(Ok(result)) => Try::Answered(Ok(result)),
        Ok(Err(failure)) => match failure.error.as_str() {
            "refused" => Try::Answered(Err(failure.message)),
            "BadArgument" | "NoSuchMethod" | "Panicked" => Try::Broken(failure.message),
            _ => Try::Unknown(format!("{failure:?}")),
        },
        Err(elapsed) => Try::Unknown(elapsed.to_string()),
    }
}
