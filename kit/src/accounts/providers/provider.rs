//! How a game describes an identity provider.

use millet::security::{https::check_url, issuer::Issuer};

use super::{
    apple::{self, AppleKey},
    steam::Steam,
    subjects::Subjects,
};

/// An identity provider, for [`Kit::provider`](crate::Kit::provider). It has no `Debug`, because it may hold a key.
#[derive(Clone)]
#[must_use = "pass it to `Kit::provider`"]
pub struct Provider {
    pub(super) protocol: Protocol,
    pub(super) subjects: Subjects,
    pub(super) may_repeat: bool,
    pub(super) needs_nonce: bool,
    apple_key: Option<AppleKey>,
}

#[derive(Clone)]
pub(super) enum Protocol {
    OpenId(OpenId),
    Steam(Steam),
}

#[derive(Clone)]
pub(super) struct OpenId {
    issuer: String,
    alias: Option<&'static str>,
    client_ids: Vec<String>,
    keys_url: Option<String>,
}

impl Provider {
    /// Sign in with Apple, for this bundle id or services id. The proof is the identity token.
    ///
    /// # Panics
    /// If the id is empty.
    pub fn apple(client_id: &str) -> Self {
        Self::of_issuer(apple::ISSUER, None, Subjects::Apple)
            .client_id(client_id)
            .url("https://appleid.apple.com/auth/keys")
    }

    /// Sign in with Google, for this OAuth client id. The proof is the ID token.
    ///
    /// # Panics
    /// If the id is empty.
    pub fn google(client_id: &str) -> Self {
        Self::of_issuer("https://accounts.google.com", Some("accounts.google.com"), Subjects::Google)
            .client_id(client_id)
            .url("https://www.googleapis.com/oauth2/v3/certs")
    }

    /// Steam, with a publisher's Web API key. The proof is the ticket of `GetAuthTicketForWebApi(identity)`, in hex.
    ///
    /// # Panics
    /// If the key or the identity is empty.
    pub fn steam(app_id: u32, publisher_key: &str, identity: &str) -> Self {
        assert!(!publisher_key.trim().is_empty(), "Steam needs a publisher's Web API key");
        assert!(!identity.is_empty(), "Steam needs an identity, or tickets for other services would count");
        Self::new(Protocol::Steam(Steam::new(app_id, publisher_key.trim(), identity)), Subjects::Steam)
    }

    /// The OpenID Connect issuer whose tokens have exactly this `iss`. The proof is an ID token for `client_id`.
    ///
    /// # Panics
    /// If the id is empty, or the issuer is no URL that [`url`](Self::url) takes.
    pub fn openid(issuer: &str, client_id: &str) -> Self {
        Self::of_issuer(issuer, None, Subjects::Any).client_id(client_id)
    }

    /// Also accepts tokens for this client id, such as that of the game's web page.
    ///
    /// # Panics
    /// If the id is empty, and for Steam.
    pub fn client_id(mut self, id: &str) -> Self {
        assert!(!id.is_empty(), "a provider's client id must not be empty");
        match &mut self.protocol {
            Protocol::OpenId(openid) => openid.client_ids.push(id.to_owned()),
            Protocol::Steam(_) => panic!("Steam has no client ids"),
        }
        self
    }

    /// Also accepts Steam's tickets for this app, such as a demo or a playtest. Its players have the same accounts.
    ///
    /// # Panics
    /// For another provider, and beyond four apps.
    pub fn app_id(mut self, app_id: u32) -> Self {
        match &mut self.protocol {
            Protocol::Steam(steam) => steam.add_app(app_id),
            Protocol::OpenId(_) => panic!("only Steam has app ids; call client_id"),
        }
        self
    }

    /// Lets a proof count until it expires, however often and by whomever it is shown.
    pub fn allow_repeats(self) -> Self {
        Self { may_repeat: true, ..self }
    }

    /// Takes only tokens whose `nonce` is the SHA-256 of the call's `attempt`, in hex. A stolen token is then useless.
    ///
    /// # Panics
    /// For Steam.
    pub fn require_nonce(self) -> Self {
        assert!(matches!(self.protocol, Protocol::OpenId(_)), "Steam's tickets have no nonce");
        Self { needs_nonce: true, ..self }
    }

    /// Revokes a user's token at Apple after a deletion or an unlink, if the client has called `keep_apple_code`.
    /// `p8` is the text of the file of a key for Sign in with Apple.
    ///
    /// # Panics
    /// For another provider, an empty id, or a text that is no such key.
    pub fn apple_key(self, team_id: &str, key_id: &str, p8: &str) -> Self {
        assert!(matches!(self.subjects, Subjects::Apple), "only Provider::apple takes Apple's key");
        let (team_id, key_id) = (team_id.trim(), key_id.trim());
        assert!(!team_id.is_empty() && !key_id.is_empty(), "Apple's key needs the team's id and its own");
        let apple_key = AppleKey::new(team_id, key_id, p8);
        assert!(apple_key.is_some(), "Apple's key must be the text of a .p8 file");
        Self { apple_key, ..self }
    }

    /// Replaces the URL of the issuer's keys, or that of Steam's `AuthenticateUserTicket`. Apple's `token` and `revoke`
    /// are beside its keys.
    ///
    /// # Panics
    /// Unless it is `https`, or `http` to this machine.
    pub fn url(mut self, url: &str) -> Self {
        match &mut self.protocol {
            Protocol::OpenId(openid) => openid.keys_url = Some(checked(url)),
            Protocol::Steam(steam) => steam.url = checked(url),
        }
        self
    }

    /// The key, the URL before `/token` and `/revoke`, and the client ids.
    pub(super) fn apple_api(&self) -> Option<(&AppleKey, &str, &[String])> {
        let Protocol::OpenId(openid) = &self.protocol else { return None };
        let (url, _keys) = openid.keys_url.as_ref()?.rsplit_once('/')?;
        Some((self.apple_key.as_ref()?, url, &openid.client_ids))
    }

    fn new(protocol: Protocol, subjects: Subjects) -> Self {
        Self { protocol, subjects, may_repeat: false, needs_nonce: false, apple_key: None }
    }

    fn of_issuer(issuer: &str, alias: Option<&'static str>, subjects: Subjects) -> Self {
        let openid = OpenId { issuer: checked(issuer), alias, client_ids: Vec::new(), keys_url: None };
        Self::new(Protocol::OpenId(openid), subjects)
    }
}

impl OpenId {
    /// An issuer whose keys are not fetched yet.
    pub(super) fn issuer(&self) -> Issuer {
        let issuer = self.alias.into_iter().fold(Issuer::new(&self.issuer), Issuer::alias);
        let issuer = self.client_ids.iter().fold(issuer, |issuer, id| issuer.audience(id));
        match &self.keys_url {
            Some(url) => issuer.keys_url(url),
            None => issuer,
        }
    }
}

fn checked(url: &str) -> String {
    check_url(url).unwrap_or_else(|error| panic!("a provider cannot be used: {error}"));
    url.to_owned()
}
