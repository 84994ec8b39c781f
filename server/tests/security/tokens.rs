//! Callers: what each role may do, what they are told otherwise, and that no secret is ever written.

use std::time::Duration;

use aws_lc_rs::hmac;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::{
    CallError, ErrorKind, Node,
    client::{BadAddress, Client, Options, Tls},
    core::Secret,
};
use millet_proto::admin::{
    DrainNodeRequest, GetStatusRequest, UndrainNodeRequest, cluster_service_client::ClusterServiceClient,
    node_service_client::NodeServiceClient,
};
use tonic::{Code, Request, transport::Endpoint};

use crate::cluster::{builder, settings};
use crate::security::{
    House, house,
    log::Log,
    papers::{Authority, Files, files_with, page},
};

const CALL: Duration = Duration::from_secs(10);
/// A token need not be ASCII.
const CALLER: &str = "canary-caller-ñ-3f9d1c";
const VIEWER: &str = "canary-viewer-77aa02";
const SCRAPER: &str = "canary-scraper-5c4a9e";
const OPERATOR: &str = "canary-operator-c0ffee";
const UNKNOWN: &str = "canary-unknown-bad5ad";
const SIGNER: &str = "canary-signing-secret-of-the-issuer-0001";

/// A signed token with these claims.
fn signed(claims: &str) -> String {
    signed_by(SIGNER, claims)
}

fn signed_by(signer: &str, claims: &str) -> String {
    let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
    let text = format!("{}.{}", encode(br#"{"alg":"HS256","typ":"JWT"}"#), encode(claims.as_bytes()));
    let key = hmac::Key::new(hmac::HMAC_SHA256, signer.as_bytes());
    format!("{text}.{}", encode(hmac::sign(&key, text.as_bytes()).as_ref()))
}

struct Guarded {
    node: Node,
    files: Files,
    authority: Authority,
    dir: tempfile::TempDir,
}

async fn guarded() -> Guarded {
    let authority = Authority::new("ours");
    let files = Files::new(&[&authority], &authority.issue("127.0.0.1", 2099));
    files.write(
        "tokens",
        &format!("call {CALLER} shop\nview {VIEWER}\noperate {OPERATOR} ann\nmetrics {SCRAPER}\n"),
    );
    files.write("signer", &format!("hs256:{SIGNER}\n"));
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.api_listen = "127.0.0.1:0".into();
    config.security = files.settings();
    config.security.tokens_file = files.path("tokens");
    config.security.jwt_key_file = files.path("signer");
    let node = builder(config).grain::<House>().start().await.unwrap_or_else(|e| panic!("{e}"));
    Guarded { node, files, authority, dir }
}

impl Guarded {
    fn client(&self, token: Option<&str>) -> Client {
        let mut options = Options::default();
        options.authority = Some(self.authority.pem.clone().into_bytes());
        options.token = token.map(Secret::new);
        Client::with([self.node.addresses().api.expect("listens").to_string()], &options).expect("an address")
    }

    async fn knock(&self, token: Option<&str>) -> Result<String, CallError<std::convert::Infallible>> {
        self.client(token).call::<house::Knock>(1, house::KnockArgs {}, CALL).await
    }

    async fn admin(&self) -> tonic::transport::Channel {
        let addr = self.node.addresses().admin.expect("listens");
        let tls = Tls::new(self.authority.pem.as_bytes()).expect("a certificate");
        tls.connect(&Endpoint::from_shared(format!("http://{addr}")).expect("an address"))
            .await
            .expect("connects")
    }

    async fn get(&self, path: &str, token: Option<&str>) -> String {
        page(&self.files.world(), self.node.addresses().admin.expect("listens"), path, token).await
    }
}

fn show<T>(message: T, token: Option<&str>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        request
            .metadata_mut()
            .insert("authorization", format!("Bearer {token}").into_bytes().try_into().expect("a header"));
    }
    request
}

fn kind<T: std::fmt::Debug, E: std::fmt::Debug>(answer: Result<T, CallError<E>>) -> ErrorKind {
    match answer {
        Err(CallError::Platform(e)) => e.kind().clone(),
        other => panic!("not refused: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_does_what_it_may_and_no_secret_is_ever_written() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let log = Log::start();
    let here = guarded().await;
    let now = millet::core::Clock::wall_ms(&millet::world::OsClock) / 1000;
    let fresh = signed(&format!(r#"{{"exp":{},"role":"call","sub":"canary-free"}}"#, now + 600));
    let stale = signed(&format!(r#"{{"exp":{},"role":"call"}}"#, now - 600));

    // Calls.
    for token in [CALLER, OPERATOR, &fresh] {
        assert_eq!(here.knock(Some(token)).await.expect("let in"), "who is there?");
    }
    for token in [None, Some(UNKNOWN), Some(&*stale)] {
        assert_eq!(kind(here.knock(token).await), ErrorKind::Unauthenticated);
    }
    log.has(&["WARN", "api", "a caller was not let in"]);
    let denied = |method: &str| ErrorKind::PermissionDenied { method: method.into() };
    assert_eq!(kind(here.knock(Some(VIEWER)).await), denied("test.House.knock"));
    let inner = here.client(Some(OPERATOR)).call::<house::OpenSafe>(1, house::OpenSafeArgs {}, CALL).await;
    assert_eq!(kind(inner), denied("test.House.open_safe"));
    log.has(&["WARN", "test.House.open_safe", "for grains only"]);

    // Administration.
    let mut cluster = ClusterServiceClient::new(here.admin().await);
    let mut status = async |token| {
        let answer = cluster.get_status(show(GetStatusRequest::default(), token)).await;
        answer.map(drop).map_err(|status| (status.code(), status.message().to_owned()))
    };
    assert_eq!(status(Some(VIEWER)).await, Ok(()));
    let (code, said) = status(None).await.expect_err("no token");
    assert!(code == Code::Unauthenticated && said.contains("authorization: Bearer"), "{said}");
    let (code, said) = status(Some(&stale)).await.expect_err("expired");
    assert!(code == Code::Unauthenticated && said.contains("the token has expired"), "{said}");
    log.has(&["WARN", "admin listener", "a caller was not let in"]);
    let (code, said) = status(Some(CALLER)).await.expect_err("for calls only");
    assert!(code == Code::PermissionDenied && said.contains("this token's role"), "{said}");
    let drain = show(DrainNodeRequest::default(), Some(VIEWER));
    let refused = NodeServiceClient::new(here.admin().await).drain_node(drain).await.expect_err("looks only");
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
    let node = here.node.id().to_string();
    // The metadata store takes it once all its members have said that they know it.
    let undrain = async || {
        let request = UndrainNodeRequest { node: node.clone(), ..UndrainNodeRequest::default() };
        NodeServiceClient::new(here.admin().await).undrain_node(show(request, Some(OPERATOR))).await.is_ok()
    };
    millet_testkit::until_async("may change something", undrain, CALL).await;
    log.has(&["audit", "UndrainNode", "from=\"127.0.0.1:", " ann\""]);

    // Pages: signs of life for everybody, metrics for who may look.
    for page in ["/livez", "/readyz", "/startupz"] {
        // The pages learn of readiness four times a second.
        let is_good = async || here.get(page, None).await.starts_with("HTTP/1.1 200");
        millet_testkit::until_async(page, is_good, CALL).await;
    }
    let refused = here.get("/metrics", None).await;
    assert!(refused.starts_with("HTTP/1.1 401") && refused.contains("www-authenticate: Bearer"), "{refused}");
    assert!(here.get("/metrics", Some(CALLER)).await.starts_with("HTTP/1.1 403"));
    assert!(here.get("/metrics", Some(VIEWER)).await.contains("\nmillet_"));
    assert!(here.get("/metrics", Some(SCRAPER)).await.contains("\nmillet_"));
    assert!(status(Some(SCRAPER)).await.is_err_and(|(_, said)| said.contains("for /metrics")));
    assert_eq!(kind(here.knock(Some(SCRAPER)).await), denied("test.House.knock"));

    // A list that is broken is refused and changes nothing; a good one counts.
    here.files.write("tokens", &format!("king {UNKNOWN}\n"));
    let refused = async || log.text().contains("has no role in line 1").then_some(());
    millet_testkit::until_some("the list is refused", refused, CALL).await;
    assert!(here.knock(Some(CALLER)).await.is_ok(), "the old list stays");
    here.files.write("tokens", &format!("view {UNKNOWN}\ndestroy {UNKNOWN}\n"));
    let refused = async || log.text().contains("has one token in lines 1 and 2").then_some(());
    millet_testkit::until_some("one token with two roles is refused", refused, CALL).await;
    assert!(here.knock(Some(CALLER)).await.is_ok(), "the old list stays");
    here.files.write("tokens", &format!("call {UNKNOWN}\n"));
    let taken = async || here.knock(Some(UNKNOWN)).await;
    millet_testkit::until_ok("the new list counts", taken, CALL).await;
    assert_eq!(kind(here.knock(Some(CALLER)).await), ErrorKind::Unauthenticated, "taken off");

    // Nothing of it stands anywhere.
    here.node.shutdown().await;
    let key = std::fs::read_to_string(here.files.path("key.pem")).expect("there");
    let key = key.lines().nth(1).expect("a line of the key");
    let text = log.text();
    assert!(text.len() > 10_000, "the log was on");
    for secret in [CALLER, VIEWER, OPERATOR, UNKNOWN, SIGNER, &fresh, &stale, key] {
        let line = text.lines().find(|line| line.contains(secret));
        assert_eq!(line, None, "{secret} was logged");
        assert_eq!(files_with(here.dir.path(), secret), [""; 0], "{secret} was stored");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_changes_its_key_without_a_refused_call() {
    const NEXT: &str = "canary-signing-secret-of-the-issuer-0002";
    let here = guarded().await;
    let now = millet::core::Clock::wall_ms(&millet::world::OsClock) / 1000;
    let claims = format!(r#"{{"exp":{},"role":"call"}}"#, now + 600);
    let (old, new) = (signed(&claims), signed_by(NEXT, &claims));
    here.knock(Some(&old)).await.expect("let in");
    here.files.write("signer", &format!("hs256:{SIGNER}\nhs256:{NEXT}\n"));
    let both = async || {
        here.knock(Some(&old)).await.expect("at every moment");
        here.knock(Some(&new)).await.ok()
    };
    millet_testkit::until_some("the new key counts", both, CALL).await;
    here.files.write("signer", &format!("hs256:{NEXT}\n"));
    let gone = async || {
        here.knock(Some(&new)).await.expect("at every moment");
        here.knock(Some(&old)).await.err()
    };
    let refused = millet_testkit::until_some("the old key is gone", gone, CALL).await;
    assert_eq!(kind::<(), _>(Err(refused)), ErrorKind::Unauthenticated);
    here.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_leaves_this_machine_in_tls_only() {
    let mut options = Options::default();
    options.token = Some(Secret::new(CALLER));
    for here in ["127.0.0.1:7401", "localhost:7401", "http://[::1]:7401"] {
        assert!(Client::with([here], &options).is_ok(), "{here}");
    }
    for far in ["10.0.0.1:7401", "http://node-1:7401", "localhost.example:7401"] {
        let Err(e) = Client::with(["127.0.0.1:7401", far], &options) else { panic!("{far} may see it") };
        assert!(matches!(&e, BadAddress::Exposed { address } if address == far), "{e}");
        let later = Client::connect([far]).expect("without a token").set_token(&Secret::new(CALLER));
        assert!(matches!(later, Err(BadAddress::Exposed { .. })), "{far}");
    }
    let odd = Client::with(["127.0.0.1@node-1:7401"], &options);
    assert!(matches!(odd, Err(BadAddress::Malformed { .. })), "no host of this machine");
    options.authority = Some(Authority::new("ours").pem.into_bytes());
    assert!(Client::with(["10.0.0.1:7401"], &options).is_ok(), "over TLS");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_api_that_is_advertised_to_other_machines_opens_only_what_is_for_outside() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.api_listen = "127.0.0.1:0".into();
    config.node.api_advertise = "millet.example:443".into();
    let node = builder(config).grain::<House>().start().await.unwrap_or_else(|e| panic!("{e}"));
    let client = Client::connect([node.addresses().api.expect("listens").to_string()]).expect("an address");
    assert!(client.call::<house::Knock>(1, house::KnockArgs {}, CALL).await.is_ok());
    let inner = client.call::<house::OpenSafe>(1, house::OpenSafeArgs {}, CALL).await;
    assert_eq!(kind(inner), ErrorKind::PermissionDenied { method: "test.House.open_safe".into() });
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_of_a_build_needs_view_for_manifests_and_operate_for_data() {
    let guarded = guarded().await;
    let admin = guarded.node.addresses().admin.expect("listens");
    let mut options = millet::manifest::CheckOptions::new(admin.to_string());
    options.authority = Some(guarded.authority.pem.clone().into_bytes());
    for (token, limit, passes) in
        [(SCRAPER, Some(0), false), (VIEWER, Some(0), true), (VIEWER, None, false), (OPERATOR, None, true)]
    {
        (options.token, options.limit) = (Some(Secret::new(token)), limit);
        let checked = builder(Default::default()).grain::<House>().check_cluster(&options).await;
        assert_eq!(checked.as_ref().ok().map(|it| it.is_safe()), passes.then_some(true), "{checked:?}");
        // The node has not named its build, so it calls no `create` for a manifest.
        assert!(checked.iter().all(|report| report.to_string().contains(".build_name(")), "{checked:?}");
    }
}

/// The client waits for the port's first byte, and a port with TLS waits for the client's first call.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_in_plaintext_is_told_that_the_port_speaks_tls() {
    let guarded = guarded().await;
    let address = guarded.node.addresses().api.expect("listens").to_string();
    let is_told = async || {
        let client = Client::connect([&address]).expect("an address");
        let answer = client.call::<house::Knock>(1, house::KnockArgs {}, CALL).await;
        kind(answer).to_string().contains("this port speaks TLS")
    };
    // On a busy machine the port may refuse before the call has left.
    millet_testkit::until_async("it is told", is_told, 6 * CALL).await;
}
