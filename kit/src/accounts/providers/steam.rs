//! Asks Steam whose ticket this is: `ISteamUserAuth/AuthenticateUserTicket` of the Steamworks Web API.

use millet::security::https::{Https, Request, Response, escape};
use serde_json::Value;

const URL: &str = "https://partner.steam-api.com/ISteamUserAuth/AuthenticateUserTicket/v1/";
/// Steam answers "Invalid parameter" to text that is no ticket.
const INVALID_PARAMETER: u64 = 3;
/// The codes from here on concern the ticket, such as 101, "Invalid ticket". Lower ones count as Steam's own failures.
const FIRST_TICKET_ERROR: u64 = 100;
const OTHER_APP: u64 = 102;
/// A ticket can cost a request for each, and a login has five seconds.
const MAX_APPS: usize = 4;

#[derive(Clone)]
pub(super) struct Steam {
    pub(super) url: String,
    app_ids: Vec<u32>,
    /// All of the query but the app and the ticket. It holds the publisher's key.
    query: String,
}

/// No text quotes Steam's answer, because an error page may repeat the URL with the key.
pub(super) enum TicketError {
    OtherApp,
    Refused(String),
    Unavailable(String),
}

impl Steam {
    pub(super) fn new(app_id: u32, key: &str, identity: &str) -> Self {
        Self {
            url: URL.into(),
            app_ids: vec![app_id],
            query: format!("key={}&identity={}", escape(key), escape(identity)),
        }
    }

    pub(super) fn add_app(&mut self, app_id: u32) {
        assert!(self.app_ids.len() < MAX_APPS, "Steam takes up to {MAX_APPS} app ids");
        self.app_ids.push(app_id);
    }

    /// The player's 64-bit Steam id, in decimal. For a borrowed game it is not the owner's.
    pub(super) async fn player(&self, https: &Https, ticket: &str) -> Result<String, TicketError> {
        for app_id in &self.app_ids {
            let url = format!("{}?{}&appid={app_id}&ticket={}", self.url, self.query, escape(ticket));
            let answer = https.send(Request::get(url)).await;
            match read(&answer.map_err(|error| TicketError::Unavailable(error.to_string()))?) {
                Err(TicketError::OtherApp) => {}
                verdict => return verdict,
            }
        }
        Err(TicketError::OtherApp)
    }
}

fn read(answer: &Response) -> Result<String, TicketError> {
    use TicketError::{Refused, Unavailable};
    match answer.status {
        200 => {}
        401 | 403 => {
            return Err(Unavailable("Steam refuses the publisher's key; check it and the app id".into()));
        }
        status => return Err(Unavailable(format!("Steam answers {status}"))),
    }
    let page: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let params = &page["response"]["params"];
    let id = params["steamid"].as_str().and_then(|id| id.parse::<u64>().ok());
    match (page["response"]["error"]["errorcode"].as_u64(), id) {
        (Some(OTHER_APP), _) => Err(TicketError::OtherApp),
        (Some(code @ (INVALID_PARAMETER | FIRST_TICKET_ERROR..)), _) => {
            Err(Refused(format!("Steam answers with the error {code}; get a new ticket")))
        }
        (Some(code), _) => Err(Unavailable(format!("Steam answers with the error {code}"))),
        (None, Some(id)) if id != 0 && params["result"] == "OK" => Ok(id.to_string()),
        (None, _) => Err(Unavailable("Steam's answer has neither a player nor an error".into())),
    }
}
