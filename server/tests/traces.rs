//! A trace that begins outside: every turn that a call leads to, on whatever node, is a span of it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use crate::cluster::{Bumper, BumperService, LIMIT, settings};
use bytes::Bytes;
use millet::{Node, grain, prelude::*, world::Dial, world::World};
use millet_testkit::until_async;
use tonic::Request;
use tracing::{Subscriber, field::Visit, span};
use tracing_subscriber::{Layer, layer::Context, layer::SubscriberExt as _};

/// Calls a bumper from its turn.
pub struct Relay;

impl Grain for Relay {
    type Service = RelayService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[grain(name = "test.Relay", key = int)]
impl Relay {
    /// Bumps, and says which session ran that.
    async fn pass(&mut self, ctx: &Ctx<Self>, to: u64) -> u64 {
        tracing::info!("passing on");
        ctx.get::<BumperService>(to).bump().await.map_or(0, |(_, session)| session)
    }
    /// The same while others read.
    async fn pass_shared(&self, ctx: &Ctx<Self>, to: u64) -> u64 {
        ctx.get::<BumperService>(to).bump().await.map_or(0, |(_, session)| session)
    }
}

type Fields = BTreeMap<&'static str, String>;

/// The fields of every span of a turn, in the order of their starts.
#[derive(Clone, Default)]
struct Turns(Arc<Mutex<Vec<Fields>>>);

impl<S: Subscriber> Layer<S> for Turns {
    fn on_new_span(&self, attributes: &span::Attributes<'_>, _: &span::Id, _: Context<'_, S>) {
        struct Read(Fields);
        impl Visit for Read {
            fn record_debug(&mut self, field: &tracing::field::Field, value: &dyn std::fmt::Debug) {
                self.0.insert(field.name(), format!("{value:?}").trim_matches('"').to_owned());
            }
        }
        if attributes.metadata().target() == "millet::turn" {
            let mut read = Read(Fields::new());
            attributes.record(&mut read);
            self.0.lock().unwrap_or_else(PoisonError::into_inner).push(read.0);
        }
    }
}

impl Turns {
    fn of(&self, trace: &str) -> Vec<Fields> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter(|turn| turn["trace_id"] == trace).cloned().collect()
    }
    fn count(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }
}

/// Two nodes; outside callers reach the first.
async fn two_nodes(dirs: &[tempfile::TempDir; 2]) -> (Node, Node) {
    let hosting = |config| Node::builder().config(config).grain::<Relay>().grain::<Bumper>();
    let mut config = settings(dirs[0].path(), "127.0.0.1:0", &[]);
    config.node.api_listen = "127.0.0.1:0".into();
    let first = hosting(config).start().await.expect("starts");
    let member = first.addresses().peer.expect("listens").to_string();
    let mut config = settings(dirs[1].path(), "127.0.0.1:0", &[member]);
    config.node.roles = vec!["worker".into()];
    let second = hosting(config).start().await.expect("joins");
    (first, second)
}

/// What other systems want to find again with the trace.
const STATE: &str = "rojo=00f067aa0ba902b7";

/// Calls by name with this in the metadata.
async fn pass(node: &Node, method: &str, to: u64, traceparent: Option<&str>) -> u64 {
    let addr = node.addresses().api.expect("listens").to_string();
    let channel = Dial::new(World::here().net).connect(&addr).await.expect("connects");
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.expect("ready");
    let args = rmp_serde::to_vec_named(&BTreeMap::from([("to", to)])).expect("encoded");
    let mut request = Request::new(Bytes::from(args));
    request.metadata_mut().insert("millet-key", "1".parse().expect("ascii"));
    if let Some(text) = traceparent {
        request.metadata_mut().insert("traceparent", text.parse().expect("ascii"));
        request.metadata_mut().insert("tracestate", STATE.parse().expect("ascii"));
    }
    let path = format!("/test.Relay/{method}").parse().expect("a path");
    let answer = client.unary(request, path, raw::Raw).await.expect("answered").into_inner();
    rmp_serde::from_slice(&answer).expect("a number")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_from_outside_carries_its_trace_from_grain_to_grain_and_node_to_node() {
    const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let turns = Turns::default();
    let subscriber = tracing_subscriber::registry().with(turns.clone());
    tracing::subscriber::set_global_default(subscriber).expect("the only one of this process");
    let dirs = [tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder")];
    let (first, second) = two_nodes(&dirs).await;
    let (here, there) = (
        first.directory().session().expect("ready").id().0,
        second.directory().session().expect("ready").id().0,
    );
    // Active where they were called first.
    second.get::<BumperService>(5).bump().await.expect("answered");
    first.get::<RelayService>(1).pass(5).await.expect("answered");
    assert_eq!(turns.count(), 0, "nobody asked for a trace");

    for (method, number) in [("pass", 1), ("pass_shared", 2)] {
        let trace = format!("{TRACE:.30}{number:02}");
        let answered = pass(&first, method, 5, Some(&format!("00-{trace}-00f067aa0ba902b7-01"))).await;
        assert_eq!(answered, there, "the bumper is on the other node");
        until_async("both turns are seen", async || turns.of(&trace).len() == 2, LIMIT).await;
        let [relay, bumper] = &turns.of(&trace)[..] else { panic!("two turns") };
        let wanted = [("grain", "test.Relay/1"), ("method", method), ("parent_id", "00f067aa0ba902b7")];
        assert!(wanted.iter().all(|(field, value)| relay[*field] == *value), "{relay:?}");
        assert_eq!((&*bumper["grain"], &*bumper["method"]), ("test.Bumper/5", "bump"), "{bumper:?}");
        assert_eq!(bumper["parent_id"], relay["span_id"], "one below the other");
        assert_ne!(bumper["span_id"], relay["span_id"]);
        assert_eq!([&relay["trace_state"], &bumper["trace_state"]], [STATE, STATE]);
        assert_eq!([&relay["session"], &bumper["session"]], [&here.to_string(), &there.to_string()]);
    }
    let seen = turns.count();
    // Not sampled, malformed, or none.
    for text in [Some(format!("00-{TRACE}-00f067aa0ba902b7-00")), Some("00-nonsense".to_owned()), None] {
        assert_eq!(pass(&first, "pass", 5, text.as_deref()).await, there);
    }
    assert_eq!(turns.count(), seen, "nobody asked for a trace");
}

mod raw {
    //! Bytes as they are.

    use bytes::{Buf as _, BufMut as _, Bytes};
    use tonic::{
        Status,
        codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    };

    #[derive(Clone, Copy, Default)]
    pub struct Raw;

    impl Codec for Raw {
        type Encode = Bytes;
        type Decode = Bytes;
        type Encoder = Self;
        type Decoder = Self;
        fn encoder(&mut self) -> Self {
            Self
        }
        fn decoder(&mut self) -> Self {
            Self
        }
    }

    impl Encoder for Raw {
        type Item = Bytes;
        type Error = Status;
        fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
            to.put(item);
            Ok(())
        }
    }

    impl Decoder for Raw {
        type Item = Bytes;
        type Error = Status;
        fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
            let left = from.remaining();
            Ok(Some(from.copy_to_bytes(left)))
        }
    }
}
