//! The requests to the Google Play Developer API v3: look a purchase up, confirm it, and list the voided ones.
//! Retries are the callers': a client's for a look-up, and a reminder's for the others.

mod answers;
mod service_account;

use std::{sync::Arc, time::Duration};

use answers::VoidedPage;
pub(super) use answers::{LookUp, PlayPurchase, PlayState};
use millet::{
    all::*,
    security::https::{Request, Response, check_url, escape},
};
use service_account::{ServiceAccount, failed, parse};

use super::purchase::Confirmation;
use crate::{Code, KitError, error::check_size};

const API_URL: &str = "https://androidpublisher.googleapis.com";
const TOKEN_BYTES: usize = 2_048;
/// The limit of Google's product ids.
const PRODUCT_BYTES: usize = 150;
/// With the four seconds for an access token, a look-up fits the default deadline of a call.
const TIMEOUT: Duration = Duration::from_secs(6);

/// A game in Google Play.
#[derive(Clone)]
pub struct GooglePlay {
    package: String,
    api_url: String,
    timeout: Duration,
    account: Arc<ServiceAccount>,
}

impl GooglePlay {
    /// Takes the app's package name, and the text of a service account's JSON key file.
    ///
    /// # Errors
    /// `Invalid` if `key_json` is not such a file.
    pub fn new(package: &str, key_json: &str) -> Result<Self, KitError> {
        let account = Arc::new(ServiceAccount::parse(key_json)?);
        Ok(Self { package: package.to_owned(), api_url: API_URL.to_owned(), timeout: TIMEOUT, account })
    }

    /// Asks this server instead of Google's, such as a test's. Access tokens come from the key file's `token_uri`.
    ///
    /// # Panics
    /// Unless it is an `https` URL, or an `http` one on loopback.
    #[must_use]
    pub fn api_url(self, url: &str) -> Self {
        assert!(check_url(url).is_ok(), "Google Play's URL must be https, or http on loopback");
        Self { api_url: url.trim_end_matches('/').to_owned(), ..self }
    }

    /// Waits so long for each answer of the API, instead of six seconds. A client's request may need a longer deadline then.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Looks a client's token up.
    pub(super) async fn purchase(
        &self,
        ctx: &Ctx<impl Grain>,
        product: &str,
        token: &str,
    ) -> CallResult<LookUp, KitError> {
        check_size("the bytes of a purchase token", token.len(), 1..=TOKEN_BYTES)?;
        Code::Invalid.unless(is_segment(token), "this is not a purchase token of Google Play")?;
        let is_product = (1..=PRODUCT_BYTES).contains(&product.len()) && is_segment(product);
        Code::NotFound
            .unless(is_product, "the catalogue has no such product; this call has not used the receipt")?;
        Ok(self.look_up(ctx, product, token).await?)
    }

    /// Consumes or acknowledges a purchase. Safe to retry. False if it is cancelled by now.
    pub(super) async fn confirm(
        &self,
        ctx: &Ctx<impl Grain>,
        confirmation: &Confirmation,
    ) -> Result<bool, PlatformError> {
        let Confirmation { product, token, is_consumable } = confirmation;
        let (verb, body) = if *is_consumable { ("consume", "") } else { ("acknowledge", "{}") };
        let url = format!("{}:{verb}", self.purchase_url(product, token));
        let status = self.send(ctx, Request::post(url, "application/json", body)).await?.status;
        if (200..300).contains(&status) {
            return Ok(true);
        }
        // An earlier try may have succeeded without its answer.
        if (400..500).contains(&status)
            && let LookUp::Found(purchase) = self.look_up(ctx, product, token).await?
        {
            let is_cancelled = purchase.state == PlayState::Cancelled;
            if is_cancelled || purchase.is_confirmed(product, *is_consumable) {
                return Ok(!is_cancelled);
            }
        }
        Err(failed(verb, status))
    }

    /// One page of the purchases that were voided since `from_ms`.
    pub(super) async fn voided(
        &self,
        ctx: &Ctx<impl Grain>,
        from_ms: u64,
        page_token: Option<&str>,
    ) -> Result<VoidedPage, PlatformError> {
        let start = page_token
            .map_or_else(|| format!("startTime={from_ms}"), |token| format!("token={}", escape(token)));
        let path = format!("voidedpurchases?{start}&maxResults=1000&includeQuantityBasedPartialRefund=true");
        parse("the list of voided purchases", &self.send(ctx, Request::get(self.url(&path))).await?)
    }

    async fn look_up(
        &self,
        ctx: &Ctx<impl Grain>,
        product: &str,
        token: &str,
    ) -> Result<LookUp, PlatformError> {
        let read = |response: &Response| LookUp::read(response.status, &response.body, product);
        let url = self.url(&format!("productsv2/tokens/{}", escape(token)));
        let mut response = self.send(ctx, Request::get(url)).await?;
        let is_understood =
            read(&response).map_or(response.status != 200, |it| !matches!(it, LookUp::Unknown));
        // A game's stand-in that was written for 0.1.2 lacks that route.
        if !is_understood && self.api_url != API_URL {
            response = self.send(ctx, Request::get(self.purchase_url(product, token))).await?;
        }
        read(&response).ok_or_else(|| failed("the look-up of a purchase", response.status))
    }

    async fn send(&self, ctx: &Ctx<impl Grain>, request: Request) -> Result<Response, PlatformError> {
        self.account.send(ctx, request.timeout(self.timeout)).await
    }

    fn purchase_url(&self, product: &str, token: &str) -> String {
        self.url(&format!("products/{}/tokens/{}", escape(product), escape(token)))
    }

    fn url(&self, path: &str) -> String {
        format!(
            "{}/androidpublisher/v3/applications/{}/purchases/{path}",
            self.api_url,
            escape(&self.package)
        )
    }
}

/// It becomes a segment of a path, and must have one spelling.
fn is_segment(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) && !text.starts_with('.')
}
