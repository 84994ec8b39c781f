//! Authorization on the admin listener. A method that declares no permission is always refused.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
};

pub use millet_ports::security::Level;
use millet_ports::security::{
    Bearer,
    access::{Access, HEALTH, REFLECTION, turned_away, unauthenticated},
};
use millet_proto::{
    permission::{Permission, needed},
    status::cause::StatusCause,
};
use tonic::{Status, body::Body};
use tower::{Layer, Service};

/// These end a refusal's message by naming the source of the caller's level.
const SETTING: &str = "node.admin_permission does not give here";
const TOKEN: &str = "this token's role does not give";

fn allows(level: Level, permission: Permission) -> bool {
    match permission {
        Permission::View => level >= Level::View,
        Permission::Operate => level >= Level::Operate,
        Permission::Destroy => level >= Level::Destroy,
        Permission::Unspecified => false,
    }
}

/// Whether a caller may call this path; `giver` says where the level comes from.
fn decide(level: Level, giver: &str, path: &str) -> Result<(), Status> {
    if path.starts_with(HEALTH) {
        return Ok(());
    }
    let permission = match REFLECTION.iter().any(|r| path.starts_with(r)) {
        true => Permission::View,
        false => needed(path).unwrap_or(Permission::Unspecified),
    };
    if allows(level, permission) {
        return Ok(());
    }
    let wanted = match permission {
        Permission::View => "view",
        Permission::Operate => "operate",
        Permission::Destroy => "destroy",
        Permission::Unspecified => {
            let status = Status::unimplemented(format!("{path:.128} is no method of the admin listener"));
            let is_admin = path.starts_with("/millet.admin.");
            return Err(if is_admin { StatusCause::UnknownAdminMethod.mark(status) } else { status });
        }
    };
    Err(Status::permission_denied(format!("{path} needs the permission {wanted}, which {giver}")))
}

/// Refuses unauthorized calls before they reach a service.
#[derive(Clone)]
pub struct Guard {
    /// The level of all callers if no tokens are configured.
    pub level: Level,
    /// Authenticates callers if tokens are configured.
    pub access: Access,
}

impl Guard {
    /// Authorizes a request. Returns the bearer if a token was required.
    pub(crate) fn decide<B>(&self, request: &http::Request<B>) -> Result<Option<Bearer>, Status> {
        let path = request.uri().path();
        if path.starts_with(HEALTH) {
            return Ok(None);
        }
        let bearer = self.access.bearer(request.headers()).map_err(unauthenticated)?;
        match &bearer {
            None => decide(self.level, SETTING, path)?,
            Some(bearer) => decide(bearer.role.level(), TOKEN, path)?,
        }
        Ok(bearer)
    }
}

impl<S> Layer<S> for Guard {
    type Service = Guarded<S>;
    fn layer(&self, inner: S) -> Guarded<S> {
        Guarded { guard: self.clone(), inner }
    }
}

/// A service behind a [`Guard`].
#[derive(Clone)]
pub struct Guarded<S> {
    guard: Guard,
    inner: S,
}

impl<S> Service<http::Request<Body>> for Guarded<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        match self.guard.decide(&request) {
            Ok(bearer) => {
                if let Some(bearer) = bearer {
                    // For the audit log.
                    request.extensions_mut().insert(bearer);
                }
                Box::pin(self.inner.call(request))
            }
            Err(status) => Box::pin(turned_away(request, status)),
        }
    }
}

#[cfg(test)]
mod tests {
    use millet_proto::permission::declared;
    use tonic::Code;

    use super::*;

    #[test]
    fn every_method_is_open_to_its_level_and_closed_to_the_one_below() {
        let mut seen = 0;
        for (path, permission) in declared() {
            let (below, at) = match permission {
                Permission::View => (Level::None, Level::View),
                Permission::Operate => (Level::View, Level::Operate),
                Permission::Destroy => (Level::Operate, Level::Destroy),
                Permission::Unspecified => panic!("{path} declares nothing"),
            };
            let refused = decide(below, SETTING, path).expect_err(path);
            assert_eq!(refused.code(), Code::PermissionDenied, "{path}");
            assert!(
                decide(at, SETTING, path).is_ok() && decide(Level::Destroy, SETTING, path).is_ok(),
                "{path}"
            );
            seen += 1;
        }
        assert!(seen >= 30, "{seen}");
    }

    #[test]
    fn what_declares_nothing_is_refused_to_everybody() {
        for path in
            ["/millet.v1.Peer/Lane", "/millet.v1.MemberSteps/Retire", "/", "/millet.v1.Inspect/Act", ""]
        {
            assert_eq!(
                decide(Level::Destroy, SETTING, path).expect_err(path).code(),
                Code::Unimplemented,
                "{path}"
            );
        }
        assert!(decide(Level::None, SETTING, "/grpc.health.v1.Health/Check").is_ok());
    }

    #[test]
    fn only_callers_on_this_machine_get_everything_unasked() {
        let (here, outside) = ("127.0.0.1".parse().ok(), "10.0.0.1".parse().ok());
        assert_eq!(Level::parse("", here), Ok(Level::Destroy));
        assert_eq!(Level::parse("", outside), Ok(Level::None));
        assert_eq!(Level::parse("operate", outside), Ok(Level::Operate));
        assert!(Level::parse("root", here).is_err_and(|e| e.contains("operate")));
    }
}
