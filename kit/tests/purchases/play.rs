//! A stand-in for Google's token endpoint and Play's API. The torture's live game uses it too.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, Mutex, MutexGuard},
};

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use rcgen::KeyPair;
use serde_json::{Value, json};

use crate::stand_in::{Seen, StandIn};

const PURCHASES: &str = "/androidpublisher/v3/applications/com.example.game/purchases/";
static KEY: LazyLock<KeyPair> = LazyLock::new(|| KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap());

pub struct Play {
    pub server: StandIn,
    books: Arc<Mutex<Books>>,
}

#[derive(Default)]
pub struct Books {
    /// By `PRODUCT/tokens/TOKEN`, as `products.get` answers.
    pub purchases: BTreeMap<String, Value>,
    /// Pages.
    pub voided: Vec<Value>,
    pub login_count: u32,
    /// The access tokens up to this one are refused.
    pub revoked: u32,
    /// The ends of paths, each with a status that it gets once. With 0, the request runs and its answer is lost.
    pub faults: Vec<(&'static str, u16)>,
    /// The `reason` of every error.
    pub reason: &'static str,
    /// It knows only `products.get`.
    pub lacks_version_2: bool,
}

impl Play {
    pub fn start() -> Self {
        let books = Arc::new(Mutex::new(Books::default()));
        let served = books.clone();
        Self { server: StandIn::start(move |request| served.lock().unwrap().serve(request)), books }
    }

    /// The service account's.
    pub fn key_file(&self) -> String {
        let (url, pem) = (self.server.url(), KEY.serialize_pem());
        json!({ "client_email": "game", "private_key": pem, "token_uri": format!("{url}/token") }).to_string()
    }

    pub fn books(&self) -> MutexGuard<'_, Books> {
        self.books.lock().unwrap()
    }

    pub fn sell(&self, product: &str, token: &str, changes: Value) {
        let mut purchase = json!({
            "purchaseState": 0, "consumptionState": 0, "acknowledgementState": 0,
            "orderId": format!("GPA.{token}"), "purchaseTimeMillis": "1800000000000",
        });
        purchase.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        self.books().purchases.insert(format!("{product}/tokens/{token}"), purchase);
    }
}

impl Books {
    fn serve(&mut self, request: &Seen) -> (u16, String) {
        let fault = self.faults.iter().position(|(end, _)| request.path.ends_with(*end));
        let answer = match fault.map(|index| self.faults.remove(index).1) {
            None => self.answer(request),
            Some(0) => {
                let _lost = self.answer(request);
                Err(0)
            }
            Some(status) => Err(status),
        };
        match answer {
            Ok(Value::Null) => (204, String::new()),
            Ok(body) => (200, body.to_string()),
            Err(status) => (
                status,
                json!({ "error": { "code": status, "errors": [{ "reason": self.reason }] } }).to_string(),
            ),
        }
    }

    fn answer(&mut self, request: &Seen) -> Result<Value, u16> {
        if request.path == "/token" {
            return self.log_in(request).ok_or(400);
        }
        let token = request
            .header("authorization")
            .and_then(|text| text.strip_prefix("Bearer ")?.parse::<u32>().ok());
        token.filter(|token| *token > self.revoked).ok_or(401_u16)?;
        let path = request.path.strip_prefix(PURCHASES).unwrap();
        if let Some(name) = path.strip_prefix("productsv2").filter(|_| !self.lacks_version_2) {
            return self.in_version_2(name).ok_or(400);
        }
        let Some(path) = path.strip_prefix("products/") else {
            let page: usize = request.param("token").map_or(0, |token| token.parse().unwrap());
            let next =
                (page + 1 < self.voided.len()).then(|| json!({ "nextPageToken": (page + 1).to_string() }));
            let Some(voided) = self.voided.get(page) else { return Ok(json!({})) };
            return Ok(json!({ "voidedPurchases": voided, "tokenPagination": next }));
        };
        let (name, verb) = path.split_once(':').unwrap_or((path, ""));
        let purchase = self.purchases.get_mut(name).ok_or(400_u16)?;
        let state = match (request.method.as_str(), verb) {
            ("GET", "") => return Ok(purchase.clone()),
            ("POST", "consume") => "consumptionState",
            ("POST", "acknowledge") => "acknowledgementState",
            _ => return Err(404),
        };
        if std::mem::replace(&mut purchase[state], json!(1)) == 1 { Err(400) } else { Ok(Value::Null) }
    }

    /// All products whose names end with `/tokens/TOKEN`, as one purchase.
    fn in_version_2(&self, end: &str) -> Option<Value> {
        let lines = Vec::from_iter(
            self.purchases.iter().filter_map(|(name, it)| Some((name.strip_suffix(end)?, it))),
        );
        let done = |state: &Value, yes, no| if *state == 1 { yes } else { no };
        let items = Vec::from_iter(lines.iter().map(|(product, it)| {
            let state = done(&it["consumptionState"], "CONSUMED", "YET_TO_BE_CONSUMED");
            let offer = json!({ "quantity": it["quantity"], "consumptionState": format!("CONSUMPTION_STATE_{state}") });
            json!({ "productId": it["productId"].as_str().unwrap_or(product), "productOfferDetails": offer })
        }));
        let first = lines.first()?.1;
        let state = ["PURCHASED", "CANCELLED", "PENDING"][first["purchaseState"].as_u64()? as usize];
        let acknowledgement = done(&first["acknowledgementState"], "ACKNOWLEDGED", "PENDING");
        Some(json!({
            "productLineItem": items, "purchaseStateContext": { "purchaseState": state }, "orderId": first["orderId"],
            "acknowledgementState": format!("ACKNOWLEDGEMENT_STATE_{acknowledgement}"),
            "purchaseCompletionTime": (state == "PURCHASED").then_some("2027-01-15T08:00:00Z"),
            "testPurchaseContext": (first["purchaseType"] == 0).then(|| json!({ "fopType": "TEST" })),
        }))
    }

    fn log_in(&mut self, request: &Seen) -> Option<Value> {
        let assertion = request.param("assertion")?;
        let (signed, signature) = assertion.rsplit_once('.')?;
        let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, KEY.public_key_raw());
        key.verify(signed.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
        let decode = |part| serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        let (header, claims) = signed.split_once('.')?;
        let (header, claims) = (decode(header)?, decode(claims)?);
        let is_valid = request.param("grant_type")? == "urn:ietf:params:oauth:grant-type:jwt-bearer"
            && header == json!({ "alg": "RS256", "typ": "JWT" })
            && claims["iss"] == "game"
            && claims["scope"].as_str()?.ends_with("/auth/androidpublisher")
            && claims["aud"].as_str()?.ends_with("/token")
            && claims["exp"].as_u64()? - claims["iat"].as_u64()? <= 3_600;
        self.login_count += 1;
        is_valid.then(|| json!({ "access_token": self.login_count.to_string(), "expires_in": 3_599 }))
    }
}
