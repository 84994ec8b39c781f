//! The layers of the admin port: HTTP pages in front, then gRPC.

use millet_ports::{
    grpc::{Repair, Repaired},
    listen::{ADMIN_STREAMS, inner_repair, server},
};
use tonic::{service::Routes, transport::Server};
use tower::{
    Layer as _,
    layer::util::{Identity, Stack},
};

use crate::{
    http::{HttpLayer, WithPages},
    service::{Guard, Guarded},
};

/// The admin port's service: HTTP pages in front, then gRPC behind `guard`.
pub fn admin(pages: &HttpLayer, guard: &Guard, routes: Routes) -> WithPages<Repaired<Guarded<Routes>>> {
    pages.layer(inner_repair().layer(guard.layer(routes.prepare())))
}

/// The admin port's layers: HTTP in front of gRPC.
pub type Admin = Stack<Repair, Stack<HttpLayer, Identity>>;

/// A gRPC server for the admin port that also answers plain HTTP.
pub fn admin_server(http: HttpLayer) -> Server<Admin> {
    server().accept_http1(true).max_concurrent_streams(ADMIN_STREAMS).layer(http).layer(inner_repair())
}
