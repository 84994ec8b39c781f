//! The pages that a program has added to the console: their files, their list, and their calls of grains.
//!
//! This is all that the role `support` reaches. A call runs through the service of the port `api`, and only if a page
//! has named its method.

use bytes::Bytes;
use http::{Request, StatusCode, request::Parts};
use http_body_util::{BodyExt as _, Full};
use millet_ports::{
    api::{Api, PlainPost},
    grpc::Authenticated,
    security::access::unauthenticated,
};
use millet_world::{World, supervisor};
use serde_json::json;
use tokio::sync::Semaphore;
use tonic::{Status, body::Body};
use tower::{Layer as _, ServiceExt as _};

use super::{files, origin};
use crate::service::{GrainCalls, Guard, Level, REQUEST_ID};

/// A POST here lists the pages. One to `PREFIX/TYPE/KEY/METHOD` calls a grain.
pub(super) const PREFIX: &str = "/console/api/pages";
/// Calls that run at once; others wait.
const CALLS: usize = 32;
/// Shorter than the limit of the console's requests, so that the call's own error is shown.
const CALL_TIMEOUT_MS: u32 = 8000;

/// One page of a program.
pub struct ProgramPage {
    /// Its name in addresses.
    pub name: &'static str,
    /// Its name in the navigation.
    pub title: &'static str,
    /// The name and text of each file.
    pub files: Vec<(&'static str, &'static str)>,
    /// The interface and name of each method that it may call.
    pub methods: Vec<(&'static str, &'static str)>,
}

/// All pages of a program. By default there is none.
pub struct ProgramPages {
    pages: Vec<ProgramPage>,
    node: Option<(GrainCalls, World)>,
    turns: Semaphore,
}

/// A request that its caller may make.
pub(super) enum Admitted {
    /// With its answer.
    List(Bytes),
    /// With its head for the port `api`.
    Call(Box<Request<()>>),
}

impl Default for ProgramPages {
    fn default() -> Self {
        Self { pages: Vec::new(), node: None, turns: Semaphore::new(CALLS) }
    }
}

impl ProgramPages {
    /// Pages whose calls go through `calls`.
    pub fn new(pages: Vec<ProgramPage>, calls: GrainCalls, world: &World) -> Self {
        Self { pages, node: Some((calls, world.clone())), ..Self::default() }
    }

    /// The content type and text of `pages/PAGE/FILE`.
    pub(super) fn file(&self, path: &str) -> Option<(&'static str, &'static str)> {
        let (name, file) = path.strip_prefix("pages/")?.split_once('/')?;
        files::find_in(&self.pages.iter().find(|page| page.name == name)?.files, file)
    }

    /// Decides by the head alone, so that no byte of a refused body is kept.
    pub(super) fn admit(&self, head: &Parts, guard: &Guard) -> Result<Admitted, Status> {
        let token = guard.access.authenticate(&head.headers).map_err(unauthenticated)?;
        origin::check(head, token.is_some()).map_err(Status::permission_denied)?;
        let may_use = match &token {
            Some(token) => matches!(token.role, "support" | "destroy"),
            None => guard.level == Level::Destroy && self.is_local(),
        };
        match head.uri.path().strip_prefix(PREFIX).unwrap_or_default() {
            "" => Ok(Admitted::List(self.list(token.as_ref(), may_use))),
            path if may_use => Ok(Admitted::Call(Box::new(self.head_of_call(path, head, token)?))),
            _ => Err(Status::permission_denied(
                "a program's pages need a token with the role support or destroy",
            )),
        }
    }

    /// The status and the JSON of the response. A call's error is that of the port `api`.
    pub(super) async fn answer(
        &self,
        admitted: Admitted,
        json: Vec<u8>,
    ) -> Result<(StatusCode, Bytes), Status> {
        let request = match admitted {
            Admitted::List(list) => return Ok((StatusCode::OK, list)),
            Admitted::Call(head) => (*head).map(|()| Body::new(Full::<Bytes>::from(json))),
        };
        let _turn = self.turns.acquire().await;
        let api = self.api().ok_or_else(|| Status::unavailable("this node is stopping; ask another"))?;
        let Ok(response) = PlainPost::new(&[]).layer(api).oneshot(request).await;
        let status = match response.status() {
            // Proxies retry a 503, and a grain's own 401 would sign the user out.
            status if status.is_server_error() => StatusCode::INTERNAL_SERVER_ERROR,
            StatusCode::UNAUTHORIZED => StatusCode::FORBIDDEN,
            status => status,
        };
        Ok((status, response.into_body().collect().await?.to_bytes()))
    }

    /// Whether a caller without a token could call every method at the port `api`.
    fn is_local(&self) -> bool {
        self.node.as_ref().is_some_and(|(calls, _)| !calls.is_secured && !calls.needs_token)
    }

    fn list(&self, token: Option<&Authenticated>, may_use: bool) -> Bytes {
        let pages = Vec::from_iter(self.pages.iter().filter(|_| may_use).map(|page| {
            let files = Vec::from_iter(page.files.iter().map(|(name, _)| *name));
            json!({ "name": page.name, "title": page.title, "files": files })
        }));
        let (name, role) = token.map_or(("", ""), |token| (token.name.as_str(), token.role));
        let mut list = json!({ "name": name, "role": role, "pages": pages });
        if let Some(address) = supervisor::player_page() {
            list["player"] = address.into();
        }
        list.to_string().into()
    }

    fn head_of_call(
        &self,
        path: &str,
        asked: &Parts,
        token: Option<Authenticated>,
    ) -> Result<Request<()>, Status> {
        let mut methods = self.pages.iter().flat_map(|page| &page.methods);
        let is_named = match Vec::from_iter(path.split('/'))[..] {
            ["", ty, _key, method] => methods.any(|named| named.0 == ty && named.1 == method),
            _ => false,
        };
        if !is_named {
            return Err(Status::permission_denied(format!(
                "no page may call {path:.128}; name its method with ConsolePage::method"
            )));
        }
        let mut head = Request::post(path).header("connect-timeout-ms", CALL_TIMEOUT_MS);
        if let Some(id) = asked.headers.get(REQUEST_ID) {
            head = head.header(REQUEST_ID, id.clone());
        }
        if let Some(token) = token {
            if token.name.is_empty() {
                return Err(Status::permission_denied("pages must know who acts; give this token a name"));
            }
            // Grains see a `Role`, which cannot get another variant.
            let role = if token.role == "support" { "call" } else { token.role };
            head = head.extension(Authenticated { role, ..token });
        }
        head.body(()).map_err(|e| Status::invalid_argument(format!("this names no grain: {e}")))
    }

    /// It refuses no method, because `admit` has decided.
    fn api(&self) -> Option<Api> {
        let (GrainCalls { interfaces, caller, .. }, world) = self.node.as_ref()?;
        Some(Api::new(
            interfaces.clone(),
            caller.upgrade()?,
            world.clock.clone(),
            world.entropy.clone(),
            false,
        ))
    }
}
