//! The suite that every store passes.

use std::sync::Arc;

use millet_core::{
    MemoryStore,
    store::{Database as _, MovePhase},
};
use millet_postgres::PostgresStore;
use millet_test_postgres::Server;
use millet_testkit::{store_suite, until_async};

use crate::rig::*;

/// A store that is moving has no indexes.
async fn conforms(has_indexes: bool, make: impl AsyncFn() -> Arc<PostgresStore>) {
    let make = async || {
        let mut store = Some(make().await);
        let mut own = None;
        // The store's task holds it during each look.
        let take = async || {
            own = store.take().and_then(|shared| Arc::try_unwrap(shared).map_err(|it| store = Some(it)).ok());
            own.is_some()
        };
        until_async("the store is ours alone", take, PATIENCE).await;
        own.expect("waited for")
    };
    store_suite::run(&make).await;
    store_suite::run_commits(&make).await;
    store_suite::run_tables(&make).await;
    store_suite::run_budgets(&make).await;
    if has_indexes {
        store_suite::run_indexes(&make).await;
    }
}

/// Shows G8.
#[tokio::test]
async fn the_store_conforms_on_any_server() {
    let Some(server) = AnyServer::find() else { return };
    conforms(true, async || store(&server.new_schema())).await;
    server.clean().await;
}

#[tokio::test]
async fn p7_it_conforms_behind_pgbouncer_during_a_move_whatever_the_isolation_and_collation() {
    let Some(server) = Server::start_with(&["default_transaction_isolation=serializable"]) else { return };
    server.admin(
        "\\c postgres\n drop database millet; \
         create database millet owner millet template template0 locale_provider icu icu_locale 'en'",
    );
    let Some(bouncer) = server.bouncer() else { return };
    conforms(false, async || {
        let built_in = Arc::new(MemoryStore::new());
        commit(&built_in, part(1, 5, 0, "old")).await.unwrap();
        let store = node(&new_schema(&bouncer.url()), "one", &built_in, deps());
        assert_eq!(store.move_some(&[]).await.unwrap().phase, MovePhase::Moving);
        store
    })
    .await;
}
