//! Everything a server mounts on its API listener.

use tonic::service::Routes;

use crate::{
    api::{Api, InterfaceError},
    grpc::{Health, Repair, add_reflection},
};

/// Routes to the dynamic service, health and, if `reflection` is set, reflection, all behind a [`Repair`]. Health
/// reports NOT_SERVING until [`Health::set_serving`].
///
/// # Errors
/// The interfaces' descriptor sets contradict each other.
pub fn router(api: Api, reflection: bool) -> Result<(Routes, Health), InterfaceError> {
    let names = std::iter::once("").chain(api.interfaces().names()).map(str::to_owned);
    let health = Health::new(names);
    let mut routes = Routes::new(health.service());
    if reflection {
        let set = api.interfaces().descriptors();
        let failed = |e: prost::DecodeError| InterfaceError { name: "reflection".into(), why: e.to_string() };
        routes = add_reflection(routes, [&set[..], tonic_health::pb::FILE_DESCRIPTOR_SET]).map_err(failed)?;
    }
    let router = routes.into_axum_router().fallback_service(api).layer(Repair::default());
    Ok((Routes::from(router).prepare(), health))
}
