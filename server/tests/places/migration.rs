//! Live migration: what goes along, what happens when a hook fails, and which images are used (R23).

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use millet::{
    NodeId, PackedMemory,
    core::{
        MemoryStore,
        store::{StateStore as _, Token, Write},
    },
    prelude::*,
    rt::runtime::{HandedTo, Migrated},
    testing::{Cluster, pass},
};
use millet_directory::{NodeCall, Owners as _};

use crate::places::{SECOND, active, id, session, with};

pub struct Caravan {
    cargo: Vec<u64>,
    ticks: u64,
    /// Which hook fails, and how.
    fault: String,
    behind: Persistent<u64>,
    manual: Persistent<u64>,
}

impl Grain for Caravan {
    type Service = CaravanService;
    const MIGRATES: bool = true;

    fn create(c: &mut Create<'_, Self>) -> Self {
        let behind = c.state_in::<u64>("shared", "behind").write_behind(3_600 * SECOND);
        Self {
            cargo: Vec::new(),
            ticks: 0,
            fault: String::new(),
            behind,
            manual: c.state::<u64>("manual").manual(),
        }
    }
    millet::states!(behind, manual);

    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        let timer =
            ctx.method_timer::<caravan::Tick>("tick", caravan::TickArgs {}, 10 * SECOND, Some(10 * SECOND));
        timer.map(|timer| drop(timer.times(3))).map_err(|e| e.to_string())
    }

    fn pack_memory(&mut self, memory: &mut PackedMemory) -> Result<(), String> {
        fails(&self.fault, "pack")?;
        let padding = if self.fault == "too large" { "x".repeat(5 << 20) } else { String::new() };
        memory.put("all", &(self.cargo.clone(), self.ticks, self.fault.clone(), padding))
    }

    fn unpack_memory(&mut self, memory: &PackedMemory) -> Result<(), String> {
        let _padding: String;
        (self.cargo, self.ticks, self.fault, _padding) = memory.get("all")?.ok_or("nothing is packed")?;
        fails(&self.fault, "unpack")
    }
}

fn fails(fault: &str, hook: &str) -> Result<(), String> {
    match fault.split_once(' ') {
        Some((at, "panics")) if at == hook => panic!("this test panics on purpose"),
        Some((at, _)) if at == hook => Err("it fails".into()),
        _ => Ok(()),
    }
}

#[millet::grain(name = "test.Caravan", key = int)]
impl Caravan {
    async fn load(&mut self, _ctx: &Ctx<Self>, item: u64, ms: u64) {
        pass(Duration::from_millis(ms)).await;
        self.cargo.push(item);
        (*self.behind, *self.manual) = (*self.behind + 1, *self.manual + 1);
    }
    async fn tick(&mut self, _ctx: &Ctx<Self>) {
        self.ticks += 1;
    }
    async fn spoil(&mut self, _ctx: &Ctx<Self>, fault: String) {
        self.fault = fault;
    }
    async fn go(&mut self, ctx: &Ctx<Self>, to: NodeId) -> bool {
        ctx.migrate_to(to)
    }
    /// Node, cargo, and both states.
    async fn look(&self, ctx: &Ctx<Self>) -> (NodeId, Vec<u64>, u64, u64) {
        (ctx.node(), self.cargo.clone(), *self.behind, *self.manual)
    }
    async fn ticks(&self, ctx: &Ctx<Self>) -> (u64, Option<u32>) {
        (self.ticks, ctx.find_timer("tick").and_then(|timer| timer.times_left()))
    }
    /// An image of this grain with other cargo, for its grant or the one before, and for this version of `behind`.
    async fn forge(&self, ctx: &Ctx<Self>, grants_back: u64, version: u64) -> Vec<u8> {
        let (mut grant, mut memory) = (ctx.epoch().grant, PackedMemory::default());
        grant.index -= grants_back;
        memory.put("all", &(vec![99u64], 0u64, String::new(), String::new())).expect("plain");
        let states = [serde_json::json!({ "name": "behind", "version": version, "unsaved": null })];
        NodeCall::encode(
            &serde_json::json!({ "grant": grant, "states": states, "memory": memory, "timers": [] }),
        )
        .into()
    }
}

async fn caravans(nodes: usize) -> (Cluster, CaravanRef, Arc<MemoryStore>) {
    let store = Arc::new(MemoryStore::default());
    let shared = store.clone();
    let cluster = Cluster::start(nodes, move |node| node.store("shared", shared.clone()).grain::<Caravan>());
    let cluster = cluster.await.expect("starts");
    let caravan = cluster.get::<CaravanService>(1);
    caravan.load(1, 0).await.expect("answers");
    (cluster, caravan, store)
}

async fn migrate(cluster: &Cluster, from: usize, to: usize) -> NodeId {
    let (grain, to) = (id::<CaravanService>(1), session(cluster.node(to)));
    match cluster.node(from).runtime().migrate(&grain, to, 20 * SECOND).await {
        Migrated::Handed(HandedTo::Holder(holder)) => holder.node,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn memory_and_unsaved_states_go_along_and_waiting_tells_follow_in_order() {
    let (cluster, caravan, _) = caravans(3).await;
    let far = cluster.node(2).get::<CaravanService>(1);
    far.look().await.expect("now it knows the route");
    for item in 2..=50 {
        let ms = if item == 2 { 1_000 } else { 0 };
        far.tell::<caravan::Load>(caravan::LoadArgs { item, ms }).expect("taken");
    }
    pass(SECOND / 2).await;
    let there = migrate(&cluster, 0, 1).await;
    pass(SECOND).await;
    assert_eq!(caravan.look().await, Ok((there, (1..=50).collect(), 50, 50)));
    let (old, new) = (cluster.node(0).runtime().stats(), cluster.node(1).runtime().stats());
    assert_eq!((old.activations, old.dirty_dropped, old.tells_lost, new.migrated_in), (0, 0, 0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_timer_keeps_its_time_and_its_count_although_nobody_calls() {
    let (cluster, caravan, _) = caravans(2).await;
    pass(14 * SECOND).await;
    migrate(&cluster, 0, 1).await;
    pass(7 * SECOND).await;
    assert_eq!(caravan.ticks().await, Ok((2, Some(1))), "at 10 s and at 20 s");
    pass(20 * SECOND).await;
    migrate(&cluster, 1, 0).await;
    pass(60 * SECOND).await;
    assert_eq!(caravan.ticks().await, Ok((3, None)), "what `activate` sets does not begin it again");
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_fails_means_a_fresh_activation_and_no_error() {
    for fault in ["pack fails", "pack panics", "too large", "unpack fails", "unpack panics"] {
        let (cluster, caravan, _) = caravans(2).await;
        caravan.spoil(fault.into()).await.expect("answers");
        let (there, looked) = tokio::join!(migrate(&cluster, 0, 1), caravan.look());
        assert_eq!(looked, Ok((there, Vec::new(), 1, 0)), "{fault}");
        assert_eq!((0..2).map(|n| cluster.node(n).runtime().stats().images_lost).sum::<u64>(), 1, "{fault}");
    }
}

/// The grain's own image is withheld, so the new node has only the forged one.
#[tokio::test(start_paused = true)]
async fn r23_an_image_is_used_only_for_the_grant_and_the_versions_that_it_names() {
    for (grants_back, version, cargo) in [(0, 1, vec![99]), (1, 1, vec![]), (0, 0, vec![])] {
        let (cluster, caravan, _) = caravans(2).await;
        let image = caravan.forge(grants_back, version).await.expect("answers").into();
        let call = NodeCall::Image { grain: id::<CaravanService>(1), image };
        cluster.node(0).directory().ask_node(session(cluster.node(1)), call, SECOND).await.expect("kept");
        caravan.spoil("pack fails".into()).await.expect("answers");
        let there = migrate(&cluster, 0, 1).await;
        assert_eq!(caravan.look().await, Ok((there, cargo, 1, 0)), "{grants_back}, {version}");
    }
}

/// A save of the old activation lands after its image was made (F22, case 4).
#[tokio::test(start_paused = true)]
async fn r23_a_write_that_the_image_does_not_know_is_not_hidden_by_it() {
    let (cluster, caravan, store) = caravans(2).await;
    let grain = id::<CaravanService>(1);
    let owner = cluster.node(0).directory().owner(&grain).await.expect("answers").expect("held");
    let token = Token { epoch: millet::core::Epoch::of(owner.grant, u32::MAX), session: owner.session };
    let late_save = async {
        let version = loop {
            match store.look(&grain, "behind").await.expect("answers") {
                stored if stored.value.is_some() => break stored.version,
                _ => tokio::task::yield_now().await,
            }
        };
        store.save(Write { grain: &grain, slot: "behind", shard: None, token, version }, "7".into()).await
    };
    let (there, saved) = tokio::join!(migrate(&cluster, 0, 1), late_save);
    saved.expect("before the new node has opened it");
    assert_eq!(caravan.look().await, Ok((there, Vec::new(), 7, 0)));
}

#[tokio::test(start_paused = true)]
async fn r23_an_image_whose_lease_never_comes_is_not_used_by_a_later_activation() {
    let (mut cluster, caravan, _) = caravans(2).await;
    let image = caravan.forge(0, 0).await.expect("answers").into();
    let call = NodeCall::Image { grain: id::<CaravanService>(1), image };
    cluster.node(0).directory().ask_node(session(cluster.node(1)), call, SECOND).await.expect("kept");
    cluster.crash(0);
    let looked = cluster.get::<CaravanService>(1).look().await;
    assert_eq!(looked, Ok((cluster.node(1).id(), Vec::new(), 0, 0)));
    assert_eq!(cluster.node(1).runtime().stats().images_lost, 1);
}

#[tokio::test(start_paused = true)]
async fn memory_goes_to_another_node_if_the_wanted_one_is_full_or_dead() {
    let (mut cluster, caravan, _) = caravans(3).await;
    let full = cluster.add_with(with(|node| node.max_activations = 1)).await.expect("starts");
    let filler = cluster.node(full).get::<CaravanService>(2);
    filler.tell::<caravan::Load>(caravan::LoadArgs { item: 0, ms: 60_000 }).expect("taken");
    pass(SECOND).await;
    let there = migrate(&cluster, 0, full).await;
    assert_eq!(caravan.look().await, Ok((there, vec![1], 1, 1)));
    let other = if there == cluster.node(1).id() { 2 } else { 1 };
    let dead = cluster.node(other).id();
    cluster.crash(other);
    assert_eq!(caravan.go(dead).await, Ok(true));
    assert_eq!(caravan.look().await, Ok((cluster.node(0).id(), vec![1], 1, 1)));
    assert_eq!(caravan.go(dead).await, Ok(false));
}

#[tokio::test(start_paused = true)]
async fn g3_busy_grains_keep_their_memory_while_every_node_is_replaced() {
    let (mut cluster, ..) = caravans(3).await;
    let caller = cluster.add_with(with(|node| node.roles = vec!["gateway".into()])).await.expect("starts");
    let grains: Vec<_> = (10..610).map(|key| cluster.node(caller).get::<CaravanService>(key)).collect();
    let load = tokio::spawn(async move {
        let busy = async |grain: &CaravanRef| {
            for item in 0..12 {
                grain.load(item, 500).await.expect("no call fails");
            }
            grain.look().await.expect("answers")
        };
        join_all(grains.iter().map(busy)).await
    });
    for old in 0..3 {
        pass(SECOND / 2).await;
        assert!(active(cluster.node(old)) > 0 && !load.is_finished());
        cluster.add().await.expect("starts");
        assert!(cluster.leave(old).await.closed);
    }
    for (_, cargo, behind, manual) in load.await.expect("no panic") {
        assert_eq!((cargo, behind, manual), ((0..12).collect(), 12, 12));
    }
}

#[tokio::test(start_paused = true)]
async fn an_operators_drain_that_runs_out_of_time_drops_no_memory_and_the_last_node_says_what_it_drops() {
    let (mut cluster, caravan, _) = caravans(2).await;
    let stuck = cluster.get::<CaravanService>(2);
    stuck.tell::<caravan::Load>(caravan::LoadArgs { item: 7, ms: 3_000 }).expect("taken");
    pass(SECOND / 2).await;
    let (old, clock) = (cluster.node(0), cluster.node(0).runtime().detached());
    assert_eq!(old.directory().drain(clock.clock().boottime().after(SECOND)).await.activations, 1);
    assert_eq!(old.directory().drain(clock.clock().boottime().after(9 * SECOND)).await.activations, 0);
    let there = cluster.node(1).id();
    assert_eq!([caravan.look().await, stuck.look().await], [1, 7].map(|item| Ok((there, vec![item], 1, 1))));
    cluster.leave(0).await;
    let last = cluster.node(1).runtime().clone();
    assert!(cluster.leave(1).await.closed);
    assert_eq!(last.stats().images_lost, 2);
}
