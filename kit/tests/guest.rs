//! What one guest can make a cluster keep. The routes come from the services, so a new one is called too.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use millet::{
    core::{
        GrainId, GrainType, KeyKind, Service,
        store::{MessageId, RowRange, Scan},
    },
    rt::runtime::GrainFilter,
    testing::*,
};
use millet_kit::accounts::{AccountService, LoginService};
use serde_json::Value;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::{
    accounts::device,
    game::*,
    reach::{Route, all_routes},
};

/// The default of `node.client_packets_per_second` is 200.
const PAUSE: Duration = Duration::from_millis(5);
/// Each route is called so often between two measurements, which takes about ten seconds.
const ROUNDS: usize = 24;

struct Guest {
    player: Player,
    pace: Interval,
    call_count: usize,
}

impl Guest {
    /// Calls with a key, name and secret that are new. False at the bound of answers, and if `kit.Login` refuses.
    async fn call(&mut self, Route { service, method, mark, keys, arguments }: &Route) -> bool {
        self.call_count += 1;
        let n = self.call_count;
        let argument = |name: &&str| match *name {
            "name" | "user" | "prefix" => json!(format!("name {n:06}")),
            "secret" | "attempt" | "proof" | "transaction" => json!(format!("{n:032}")),
            "password" | "old" | "new" => json!("the guest's long password"),
            "id" if *service == AccountService::NAME => json!(n.to_string()),
            "id" | "limit" | "reach" | "season" | "skip" => json!(1),
            "users" | "party" => json!([]),
            "after" | "before" => Value::Null,
            "create" | "take_over" | "is_open" | "is_muted" => json!(true),
            "token" => json!(format!("{n:032}.{n:032}.user-{n}")),
            "provider" | "product" | "label" | "text" | "reason" => json!("hello"),
            "board" => json!(format!("weekly:{n}")),
            "properties" => json!({}),
            "code" | "client_id" | "redirect_uri" => json!("hello"),
            "relation" => json!("friend"),
            "goods" => json!(gold(1)),
            "queue" => json!("doubles"),
            "role" => json!("officer"),
            _ => panic!("give the guest a value for {name} of {service}.{method}"),
        };
        let key = match (mark == "Any").then_some(keys) {
            None => String::new(),
            Some(KeyKind::Text) => format!("/{}{n}", ["none", "weekly:"][n % 2]),
            Some(_) => format!("/{n}"),
        };
        let route = format!("{service}{key}.{method}");
        let args = Value::from_iter(arguments.iter().copied().zip(arguments.iter().map(argument)));
        self.pace.tick().await;
        let Err(failure) = self.player.call(&route, args).await else { return true };
        assert!(["refused", "Overloaded", "other_user"].contains(&&*failure.error), "{route}: {failure:?}");
        failure.error != "Overloaded" && *service != LoginService::NAME
    }

    /// Repeats these routes until the first one reaches its limit.
    async fn exhaust(&mut self, route: &Route, between: Option<&Route>) {
        let first = self.call_count;
        while self.call(route).await {
            assert!(self.call_count < first + 3_000, "{} has no limit", route.method);
            if let Some(between) = between {
                self.call(between).await;
            }
        }
        assert!(self.call_count > first + 500, "{} is refused before its limit", route.method);
    }

    async fn call_all(&mut self, routes: &[Route]) {
        for route in routes.iter().cycle().take(ROUNDS * routes.len()) {
            self.call(route).await;
        }
    }
}

/// The keys, states and rows that the store has of a type. It includes the keys of cleared states.
pub async fn stored_text(cluster: &Cluster, ty: &str) -> String {
    let (store, ty, mut bytes) = (cluster.store(), GrainType::new(ty).unwrap(), Vec::new());
    for slot in store.slots(&ty).await.unwrap() {
        let mut scan = Scan::all(&ty, &slot);
        while let states @ [.., last] = &store.scan(scan.clone()).await.unwrap().items[..] {
            scan.from = Bound::Excluded(last.key.clone());
            for state in states {
                bytes.extend(state.key.to_string().bytes());
                bytes.extend_from_slice(state.stored.value.as_deref().unwrap_or_default());
                let mut range = RowRange::all(&GrainId::new(ty.clone(), state.key.clone()), &slot);
                while let rows @ [.., (last, _)] = &store.rows(range.clone()).await.unwrap().rows.items[..] {
                    range.start = [&last[..], &[0]].concat().into();
                    rows.iter().for_each(|(key, value)| bytes.extend([&key[..], &value[..]].concat()));
                }
            }
        }
    }
    bytes.into_iter().map(|byte| if byte.is_ascii() { byte.into() } else { '?' }).collect()
}

/// What a cluster keeps. A type that was once active stays in `bytes`.
#[derive(Clone, Default, Debug)]
struct Kept {
    activations: u64,
    bytes: BTreeMap<String, usize>,
}

impl Kept {
    async fn measure(&mut self, cluster: &Cluster) -> (u64, usize) {
        let (store, active) =
            (cluster.store(), cluster.node(0).runtime().count(&GrainFilter::default()).await);
        self.activations = active.iter().map(|(_, count)| count).sum();
        self.bytes.extend(active.iter().map(|(ty, _)| (ty.to_string(), 0)));
        for (ty, bytes) in &mut self.bytes {
            *bytes = stored_text(cluster, ty).await.len();
        }
        for grain in store.due(MessageId::NEVER_MS, None, usize::MAX).await.unwrap().items {
            for message in store.inbox(&grain, MessageId::default(), usize::MAX).await.unwrap().items {
                *self.bytes.entry(grain.ty.to_string()).or_default() += message.body.len();
            }
        }
        let bytes = self.bytes.values().sum();
        println!("{bytes} bytes: {self:?}");
        (self.activations, bytes)
    }
}

#[tokio::test(start_paused = true)]
async fn stored_bytes_and_activations_stop_growing_under_a_guest_who_calls_every_route() {
    let cluster = Cluster::start_at(thursday(), 1, with_all_services).await.unwrap();
    let (mut routes, mut kept) = (all_routes(), Kept::default());
    // It would end the guest's session.
    routes.retain(|route| (route.service, route.method) != ("kit.OwnData", "delete"));
    let mut guest = Guest { player: cluster.player(0), pace: interval(PAUSE), call_count: 0 };
    guest.pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    guest.player.call("kit.Login.device", device("g")).await.unwrap();
    let route = |method| routes.iter().find(|route| route.method == method).unwrap();
    // First, because `change_password_and_unlink` closes the window for links.
    guest.call(route("link_password")).await;
    guest.exhaust(route("link_device"), Some(route("unlink_devices"))).await;
    guest.call_all(&routes).await;
    kept.measure(&cluster).await;

    // Calling all routes in turn would take minutes to reach these limits.
    for method in ["kick", "claim", "find", "say"] {
        guest.exhaust(route(method), None).await;
    }
    guest.call_all(&routes).await;
    let (activations, bytes) = kept.measure(&cluster).await;
    guest.call_all(&routes).await;
    let later = kept.measure(&cluster).await;
    println!(
        "{} calls of {} routes in {:?}",
        guest.call_count,
        routes.len(),
        cluster.now().duration_since(thursday())
    );
    // One route that leaves anything behind would add at least one for each round.
    assert!(later.0 < activations + ROUNDS as u64 / 2, "{activations} activations, and then {kept:?}");
    assert!(later.1 < bytes + ROUNDS, "{bytes} bytes, and then {kept:?}");
}
