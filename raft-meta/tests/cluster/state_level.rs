//! The state store while a member's build keeps the feature level below that of commits (R24), checkpoints (S5) or indexes.
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::{
    assert_matches,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
};

use millet_core::{
    SessionId, limits,
    store::{
        Change, Commit, MoveSource, Part, RowRange, StateStore, StoreError, Version, Write,
        index::{IndexId, IndexStore, IndexUpdate},
    },
};
use millet_proto::wire::{
    self,
    bootstrap_client::BootstrapClient,
    bootstrap_server::{Bootstrap, BootstrapServer},
};
use millet_raft_meta::{
    Member,
    client::{ClientOptions, StateClient},
    machine::{CHECKPOINT_LEVEL, COMMIT_LEVEL, INDEX_LEVEL, WIDE_COMMIT_LEVEL},
};
use millet_testkit::{TokioSpawner, until_async, until_ok};
use tonic::{
    Request, Response, Status,
    service::Routes,
    transport::{Server, server::TcpIncoming},
};

use crate::cluster::{
    rig::{LIMIT, Settings, bind, dial, options, player},
    state_store::token,
};

/// A member's `Bootstrap` service, which reports this level as its build's.
struct Reporting(BootstrapClient<Routes>, Arc<AtomicU32>);

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Bootstrap for Reporting {
    async fn inspect(&self, request: Request<wire::InspectRequest>) -> Answer<wire::InspectResponse> {
        let answer = self.0.clone().inspect(request).await?.into_inner();
        Ok(Response::new(wire::InspectResponse { level: self.1.load(Relaxed), ..answer }))
    }
    async fn greet(&self, request: Request<wire::Presence>) -> Answer<wire::Greeting> {
        self.0.clone().greet(request).await.map(|answer| Response::new(answer.into_inner()))
    }
    async fn adopt(&self, request: Request<wire::AdoptRequest>) -> Answer<wire::AdoptResponse> {
        self.0.clone().adopt(request).await.map(|answer| Response::new(answer.into_inner()))
    }
    async fn init(&self, request: Request<wire::InitRequest>) -> Answer<wire::InitResponse> {
        self.0.clone().init(request).await.map(|answer| Response::new(answer.into_inner()))
    }
}

async fn start(dir: &Path, level: &Arc<AtomicU32>, settings: &Settings) -> (Member, String) {
    let listener = bind("127.0.0.1:0").await;
    let addr = listener.local_addr().unwrap().to_string();
    let member = Member::start(options(dir.to_owned(), &addr, settings)).await.unwrap();
    let real = member.services().add_to(Routes::default());
    let reporting = BootstrapServer::new(Reporting(BootstrapClient::new(real.clone()), level.clone()));
    let routes = Routes::new(reporting).into_axum_router().fallback_service(real.into_axum_router());
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    tokio::spawn(Server::builder().add_routes(routes.into()).serve_with_incoming(incoming));
    (member, addr)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r24_commits_seals_and_the_quota_wait_until_every_member_knows_them() {
    let (dir, level) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU32::new(COMMIT_LEVEL - 1)));
    let settings = Settings { state_quota_bytes: 1, ..Settings::default() };
    let ((a, at_a), (b, at_b)) = (
        start(&dir.path().join("a"), &level, &settings).await,
        start(&dir.path().join("b"), &level, &settings).await,
    );
    let addrs = [at_a, at_b];
    let cluster = a.init(&addrs).await.unwrap().cluster;
    // A new client for each request, so that the member that does not lead has to forward it.
    let through = |addr: &String| {
        let (members, spawner) = (vec![addr.clone()], Arc::new(TokioSpawner::current()));
        StateClient::new(&ClientOptions { cluster: cluster.clone(), members, dial: dial(), spawner })
    };
    let (grain, token) = (&player(1), token(SessionId(5), 5));
    let write = Write { grain, slot: "main", shard: None, token, version: Version(0) };
    let part = Part::new(Write { version: Version(1), ..write }, Change::Save("t".into()));
    let commit = Commit::new(vec![part.clone()]).unwrap();
    for addr in &addrs {
        through(addr).save(write, vec![7; 4_000].into()).await.expect("an old entry has no quota");
        for answer in
            [through(addr).commit(commit.clone()).await, through(addr).seal("db", false).await.map(drop)]
        {
            assert_matches!(answer, Err(StoreError::Unsupported(_)));
        }
    }

    level.store(COMMIT_LEVEL, Relaxed);
    let (store, rows) = (through(&addrs[0]), vec![("k".into(), Some(vec![7; 900].into()))]);
    let commit = Commit::new(vec![part.with_rows(rows)]).unwrap();
    until_ok("the level is raised", async || store.commit(commit.clone()).await, LIMIT).await;
    let growth = store.save(Write { slot: "other", ..write }, "x".into()).await.unwrap_err();
    assert!(growth.to_string().contains("quota"), "{growth}");

    let check = |key| Part::new(Write { grain: &player(key), ..write }, Change::Check);
    let [narrow, wide] = [limits::COMMIT_PARTS, limits::TRANSACTION_PARTS]
        .map(|count| Commit::new((2..).take(count).map(check).collect()).unwrap());
    let (refused, beside) = tokio::join!(store.commit(wide.clone()), store.commit(narrow));
    assert!(refused.as_ref().is_err_and(|why| why.to_string().contains("are upgraded")), "{refused:?}");
    assert_eq!(beside, Ok(()));
    level.store(WIDE_COMMIT_LEVEL, Relaxed);
    until_ok("wide commits are taken", async || store.commit(wide.clone()).await, LIMIT).await;

    for addr in &addrs {
        assert_eq!(through(addr).seal("db", false).await, Ok(Some("db".into())));
        let page = through(addr).rows(RowRange::all(grain, "main")).await.unwrap();
        assert_eq!(page.rows.items, [("k".into(), vec![7; 900].into())]);
    }
    let are_alike = async || a.state_rows().is_some_and(|rows| b.state_rows() == Some(rows));
    until_async("both members have the same rows", are_alike, LIMIT).await;
    a.abandon().await;
    b.abandon().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s5_snapshot_files_stay_until_every_member_knows_checkpoints() {
    let (dir, level) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU32::new(CHECKPOINT_LEVEL - 1)));
    let settings = Settings { snapshot_every: 20, ..Settings::default() };
    let (a, at_a) = start(&dir.path().join("a"), &level, &settings).await;
    let (b, at_b) = start(&dir.path().join("b"), &level, &settings).await;
    let (members, spawner) = (vec![at_a, at_b], Arc::new(TokioSpawner::current()));
    let cluster = a.init(&members).await.unwrap().cluster;
    let store = StateClient::new(&ClientOptions { cluster, members, dial: dial(), spawner });
    let count = AtomicU32::new(0);
    let save = async || {
        let (grain, token) = (&player(count.fetch_add(1, Relaxed).into()), token(SessionId(5), 5));
        let write = Write { grain, slot: "main", shard: None, token, version: Version(0) };
        until_ok("a save", async || store.save(write, "gold".into()).await, LIMIT).await;
        [a.sizes()[1], b.sizes()[1]]
    };
    until_async("two snapshots", async || save().await.iter().all(|size| size.snapshots >= 2), LIMIT).await;
    assert!(save().await.iter().all(|size| size.snapshot_bytes > 0), "an earlier build would find no file");
    level.store(CHECKPOINT_LEVEL, Relaxed);
    until_async("the files go", async || save().await.iter().all(|size| size.snapshot_bytes == 0), LIMIT)
        .await;
    a.abandon().await;
    b.abandon().await;
}

/// Until then a member can still be rolled back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r24_only_the_first_index_raises_the_level_and_only_if_every_member_knows_it() {
    let (dir, level) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU32::new(INDEX_LEVEL - 1)));
    let (a, at_a) = start(&dir.path().join("a"), &level, &Settings::default()).await;
    let (b, at_b) = start(&dir.path().join("b"), &level, &Settings::default()).await;
    let (members, spawner) = (vec![at_a, at_b], Arc::new(TokioSpawner::current()));
    let cluster = a.init(&members).await.unwrap().cluster;
    let client = StateClient::new(&ClientOptions { cluster, members, dial: dial(), spawner });
    let (store, ty) = (IndexStore(&client), player(1).ty);
    let update = || IndexUpdate { ty: ty.clone(), id: IndexId(1), registration: None, sources: Vec::new() };
    let is_refused = async || matches!(store.update(update()).await, Err(StoreError::Unsupported(_)));
    until_async("an older member refuses indexes", is_refused, LIMIT).await;

    level.store(INDEX_LEVEL, Relaxed);
    assert!(store.list(&ty).await.is_err(), "a read raises no level");
    assert!(!until_ok("an update", async || store.update(update()).await, LIMIT).await);
    assert_eq!(until_ok("a read", async || store.list(&ty).await, LIMIT).await, []);
    a.abandon().await;
    b.abandon().await;
}
