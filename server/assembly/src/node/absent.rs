//! What stands in for the ports `api` and `admin` in a build without the feature `cluster`.

use std::sync::Arc;

use millet_world::{World, config::Config};
use tonic::service::Routes;

use super::{
    StartError,
    health::Reporter,
    listeners::Listeners,
    parts::Assembly,
    stores::{Joining, Stores},
};

#[derive(Clone)]
pub(super) struct Outside;

impl Outside {
    pub(super) fn new(_: &Assembly<'_>) -> Self {
        Self
    }

    pub(super) async fn while_opening<T>(
        _: &World,
        _: &mut Listeners,
        opening: impl Future<Output = T>,
    ) -> T {
        opening.await
    }

    pub(super) fn for_peers(&self, routes: Routes) -> Routes {
        routes
    }

    pub(super) fn serve(&self, node: &Assembly<'_>, _: &mut Listeners) -> Result<Vec<Reporter>, StartError> {
        node.api.closed.cancel();
        Ok(Vec::new())
    }

    pub(super) fn running(&self) -> millet_core::BoxFuture<'static, crate::deploys::build::Running> {
        Box::pin(async { (Vec::new(), vec!["asking other nodes takes the feature `cluster`".into()]) })
    }

    pub(super) fn joined(&self, _: String) {}
}
