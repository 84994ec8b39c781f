//! The answers of the fake admin listener: a cluster of three nodes and members, one of them silent.

use millet_proto::{admin::*, wire};

/// 2026-11-21T00:01:11Z.
pub const NOW_MS: u64 = 1_795_219_271_000;
pub const VERSION: &str = "0.4.1";

/// The third does not answer: of it there is what the table of sessions has.
pub fn node(id: u64) -> NodeState {
    let known = NodeState {
        id,
        name: format!("n{id}"),
        session: 70 + id,
        state: if id == 2 { "draining" } else { "alive" }.into(),
        peer_addr: format!("10.0.0.{id}:7400"),
        api_addr: format!("10.0.0.{id}:7401"),
        types: vec!["rank".into(), "realm.Player".into()],
        labels: [("zone", if id == 1 { "a" } else { "b" }), ("disk", "ssd")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        ..Default::default()
    };
    if id == 3 {
        return known;
    }
    NodeState {
        answers: true,
        version: VERSION.into(),
        lag: id - 1,
        session_age_ms: 187_200_000 + id,
        uptime_ms: 187_205_000,
        activations: 40_000 + id,
        turns: 9_000_000,
        ready: true,
        valid_for_ms: 8_000,
        memory_bytes: 812 << 20,
        member: id,
        quarantined: u64::from(id == 2),
        build: format!("1.4.{id}"),
        files: vec![DataFileState {
            path: "prices.csv".into(),
            sha256: format!("{id}f").repeat(32),
            problem: (id == 2).then(|| "line 7 has no price".into()),
        }],
        ..known
    }
}

pub fn nodes() -> Vec<NodeState> {
    [1, 2, 3].map(node).to_vec()
}

fn types() -> Vec<TypeCount> {
    let count = |ty: &str, ownership: &str, shards, active| TypeCount {
        r#type: ty.into(),
        ownership: ownership.into(),
        shards,
        active,
    };
    vec![count("rank", "sharded", 16, 16), count("realm.Player", "leased", 0, 119_990)]
}

pub fn status() -> GetStatusResponse {
    let group = |name: &str, leader| GroupState {
        name: name.into(),
        leader,
        term: 7,
        committed: 88_214,
        applied: 88_213,
    };
    let member = |id| MemberState {
        id,
        addr: format!("10.0.0.{id}:7400"),
        voter: true,
        answers: id != 3,
        lag: vec![0, if id == 3 { 24 } else { 0 }],
    };
    GetStatusResponse {
        failing_links: Vec::new(),
        cluster: "realm-1f3a".into(),
        version: VERSION.into(),
        health: Health::Degraded.into(),
        unowned: Vec::new(),
        revision: 88_214,
        groups: vec![group("meta", 1), group("state", 2)],
        members: [1, 2, 3].map(member).to_vec(),
        nodes: nodes(),
        types: types(),
        warnings: vec!["n3 does not answer: milletctl node show n3".into()],
        leases: Some(119_990),
    }
}

pub fn hashes() -> GetStateHashesResponse {
    let member = |id, hash| StateHash {
        member: id,
        addr: format!("10.0.0.{id}:7400"),
        answers: id != 3,
        revision: 88_214,
        hash,
    };
    let one = 0x00c0_ffee_1234_5678;
    GetStateHashesResponse { members: vec![member(1, one), member(2, one), member(3, 0)], agree: true }
}

pub fn events() -> Vec<Event> {
    let event = |revision, kind: EventKind, what: &str, node: u64, subject: &str| Event {
        revision,
        kind: kind.into(),
        what: what.into(),
        time_ms: NOW_MS + revision,
        node,
        node_name: if node == 0 { String::new() } else { format!("n{node}") },
        session: if node == 0 { 0 } else { 70 + node },
        subject: subject.into(),
        grant: if kind == EventKind::Lease { 5_512 } else { 0 },
        why: if what == "expired" { "its session ended".into() } else { String::new() },
        index: if what == "expired" { 2 } else { 1 },
    };
    vec![
        event(88_101, EventKind::Lease, "granted", 3, "realm.Player/42"),
        event(88_177, EventKind::Session, "ended", 3, ""),
        event(88_177, EventKind::Lease, "expired", 3, "realm.Player/42"),
        event(88_190, EventKind::Leader, "elected", 0, "state"),
        event(88_200, EventKind::Shard, "assigned", 1, "rank/3"),
        event(88_214, EventKind::Member, "joined", 0, "member 4"),
    ]
}

pub fn operations() -> ListOperationsResponse {
    ListOperationsResponse {
        operations: vec![OperationRecord {
            operation_id: "drain-7".into(),
            method: "/millet.admin.v1.NodeService/DrainNode".into(),
            time_ms: NOW_MS,
            from: "127.0.0.1:53412".into(),
            request: r#"{"node":"n2"}"#.into(),
            outcome: "ok".into(),
        }],
    }
}

pub fn node_shown(id: u64) -> GetNodeResponse {
    let figures = [("millet_activations", 40_001.0), ("millet_mailbox_wait_seconds_p99", 0.0021)];
    GetNodeResponse {
        node: Some(node(id)),
        types: types(),
        figures: figures.map(|(name, value)| (name.to_owned(), value)).into(),
        shards: vec!["rank/3".into(), "rank/7".into()],
        notes: Vec::new(),
    }
}

pub fn kinds() -> ListKindsResponse {
    let kind = |ty: &str, ownership: &str, shards, keys: &str, active| Kind {
        r#type: ty.into(),
        ownership: ownership.into(),
        shards,
        generation: 1,
        keys: keys.into(),
        methods: vec!["put".into(), "take".into()],
        nodes: vec!["n1".into(), "n2".into()],
        active,
    };
    ListKindsResponse {
        kinds: vec![
            kind("rank", "sharded", 16, "int", 16),
            kind("realm.Player", "leased", 0, "text", 119_990),
        ],
    }
}

pub fn name(ty: &str, key: &str) -> GrainName {
    GrainName { r#type: ty.into(), key: key.into() }
}

pub fn grains() -> Vec<GrainState> {
    let grain = |ty: &str, key: &str, node: u64, mailbox, running: &str| GrainState {
        name: Some(name(ty, key)),
        node,
        node_name: format!("n{node}"),
        phase: if running.is_empty() { "idle" } else { "running" }.into(),
        mailbox,
        running: running.into(),
        running_ms: if running.is_empty() { 0 } else { 4_100 },
        idle_ms: 310_000,
        session: 70 + node,
        grant: 702,
        generation: 1,
        activation: 2,
        shard: (ty == "rank").then_some(3),
        quarantined_ms: 0,
    };
    vec![
        grain("rank", "3", 2, 41, "settle"),
        grain("realm.Player", "42", 1, 0, ""),
        // A key may hold anything; a terminal must not obey it.
        grain("realm.Player", "\u{1b}[2J\u{9b}2J", 1, 0, ""),
    ]
}

pub fn grain_shown(state: bool) -> GetGrainResponse {
    let states = if state { vec![("gold".to_owned(), r#"{"coins":5}"#.to_owned())] } else { Vec::new() };
    GetGrainResponse {
        owner: Some(owner()),
        grain: grains().first().cloned(),
        states: states.into_iter().collect(),
        failures: vec![GrainFailure {
            ago_ms: 61_000,
            method: "settle".into(),
            what: "panicked (id 7f3a)".into(),
        }],
        notes: vec!["it runs: its state is the one last saved".into()],
    }
}

pub fn owner() -> Owner {
    Owner { node: 2, node_name: "n2".into(), session: 72, grant: 702, generation: 1, shard: Some(3) }
}

pub fn history() -> GetLeaseHistoryResponse {
    let event = |revision, what: &str, node: u64, grant, why: &str| LeaseEvent {
        revision,
        time_ms: if revision < 88_177 { 0 } else { NOW_MS + revision },
        what: what.into(),
        node,
        node_name: format!("n{node}"),
        session: 70 + node,
        grant,
        why: why.into(),
    };
    GetLeaseHistoryResponse {
        events: vec![
            event(88_101, "granted", 2, 5_512, "first call"),
            event(88_177, "expired", 2, 5_512, "the session of n2 ended"),
            event(88_178, "granted", 3, 5_513, "first call"),
        ],
        known_from: 80_000,
        member: 1,
    }
}

pub fn leases() -> ListLeasesResponse {
    let count = |node: u64, leases| LeaseCount {
        node,
        node_name: if node == 0 { String::new() } else { format!("n{node}") },
        session: 70 + node,
        r#type: "realm.Player".into(),
        leases,
    };
    ListLeasesResponse {
        counts: vec![count(1, 60_000), count(2, 59_990), count(0, 3)],
        revision: 88_214,
        dead_rows: 3,
    }
}

pub fn checked() -> CheckLeasesResponse {
    CheckLeasesResponse {
        checked: 119_990,
        strangers: vec![LeaseFinding {
            name: Some(name("realm.Player", "42")),
            node_name: "n3".into(),
            what: "active, held by n1".into(),
        }],
        unused: 12,
        missing: vec!["n3".into()],
    }
}

pub fn shards() -> Vec<ShardInfo> {
    let shard = |shard, state: &str, node: u64, to: &str| ShardInfo {
        r#type: "rank".into(),
        shard,
        state: state.into(),
        node,
        node_name: if node == 0 { String::new() } else { format!("n{node}") },
        grant: 700 * node,
        to_name: to.into(),
        generation: 1,
        pinned_to: if shard == 1 { "n1".into() } else { String::new() },
    };
    vec![shard(0, "assigned", 1, ""), shard(1, "revoking", 2, "n1"), shard(2, "free", 0, "")]
}

pub fn plan(ask: &PlanRingRequest) -> PlanRingResponse {
    PlanRingResponse {
        plans: vec![
            RingPlan {
                r#type: "rank".into(),
                shards: 16,
                moves: 5,
                least: 5,
                skew_before: 1.125,
                skew_after: 1.0,
                leases: 0,
            },
            RingPlan { r#type: "realm.Player".into(), leases: 40_001, ..Default::default() },
        ],
        notes: vec![format!("{} come, {} go", ask.add, ask.remove.join(" and "))],
    }
}

pub fn members() -> wire::MembersStatus {
    let look = |group, leader| {
        let node = |id: u64| wire::GroupNode {
            id,
            addr: format!("10.0.0.{id}:7400"),
            voter: id != 4,
            leaving: false,
            matched: 88_214 - id,
            answers: id != 3,
            ..Default::default()
        };
        wire::GroupLook {
            group,
            leader,
            term: 7,
            applied: 88_213,
            last_log: 88_214,
            nodes: [1, 2, 3, 4].map(node).to_vec(),
            joint: group == 0,
            settled: true,
            members_at: 88_190,
            stage: String::new(),
        }
    };
    wire::MembersStatus {
        cluster: "realm-1f3a".into(),
        member: 1,
        groups: vec![look(0, 1), look(1, 2)],
        change: Some(wire::MemberChange { id: 9, add: 4, addr: "10.0.0.4:7400".into(), remove: 3 }),
        stage: "copying state".into(),
    }
}

/// States of a player: one that cannot be loaded, with its value if it `is_whole`, and one that was never written.
pub fn states(is_whole: bool) -> Vec<StoredState> {
    let json = r#"{"coins":5,"rate":9.50}"#;
    let profile = StoredState {
        name: "profile".into(),
        version: 7,
        stored: true,
        bytes: json.len() as u64,
        value: is_whole.then(|| json.into()),
        problem: "stored state \"profile\" cannot be read: field gold is missing".into(),
    };
    vec![profile, StoredState { name: "purse".into(), ..StoredState::default() }]
}
