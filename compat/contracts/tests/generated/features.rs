//! The contracts of `proto`, one feature a file. That each is accepted and compiles, with warnings as errors, is most
//! of the test.
#![deny(warnings)]
#![allow(missing_docs, reason = "a test's types")]

use std::time::Duration;

use millet::{
    client::Client,
    prelude::*,
    rt::{CallError, ServiceInfo, prost_types},
};

use super::live::gateway;

/// Every package, in modules as its name is.
pub mod pb {
    millet::include_grains!();
}
/// What one file alone brings along.
pub mod alone {
    include!(concat!(env!("OUT_DIR"), "/alone/all-packages.rs"));
}
/// Packages by the names that their contracts have.
pub mod by_name {
    pub mod apart {
        millet::include_grains!("apart");
    }
    pub mod chairs {
        millet::include_grains!("apart.room");
    }
    pub mod scores {
        millet::include_grains!("MyGame.Match");
    }
    pub mod scores_too {
        millet::include_grains!("my_game.r#match");
    }
    pub mod coins {
        millet::include_grains!("");
    }
}

/// Whether a type exists, for the compiler to say.
fn is_there<T>() -> bool {
    !std::any::type_name::<T>().is_empty()
}

#[test]
fn what_a_contract_names_keeps_its_name_and_what_is_generated_makes_room() {
    use pb::{apart, chat, game, keywords::r::r#type as keywords, meeting};
    let said = chat::ChatMsg { text: "hi".into() };
    assert!(is_there::<chat::ChatMsg_>() && is_there::<chat::ChatRef_>() && said.text == "hi");
    assert!(
        is_there::<chat::HallRef>() && is_there::<chat::HallRef_>() && is_there::<chat::hall::AddGold_>()
    );
    assert!(is_there::<game::lobby::Ticket>() && is_there::<game::lobby_::Join>());
    assert!(is_there::<game::player::Players>() && is_there::<game::player_::Side>());
    assert!(is_there::<apart::room::Chair>() && is_there::<apart::room_::Enter>());
    assert!(is_there::<by_name::apart::room::Enter>(), "the package of that name is elsewhere");
    assert!(
        is_there::<keywords::Gen>() && is_there::<keywords::super_::Crate>() && is_there::<keywords::Self_>()
    );
    assert!(is_there::<meeting::FooBar_>() && is_there::<meeting::foo_bar_::Kind>());
    assert_eq!(meeting::foo_bar_::Kind::A_.as_str_name(), "A", "by the name that the contract has");
}

#[test]
fn services_of_imports_can_still_be_used() {
    #[allow(deprecated)]
    let old = is_there::<alone::marks::GuildRef>();
    assert!(old && is_there::<alone::imports::HallRef>() && is_there::<alone::streams::Note>());
}

#[test]
fn what_only_proto2_has_means_what_it_says() {
    let old = pb::second::Old::default();
    assert_eq!(
        (old.level(), old.most(), old.least()),
        (pb::second::Level::Low, f64::INFINITY, f32::NEG_INFINITY)
    );
    assert_eq!((old.raw(), old.text(), old.on()), (&b"\0\x7f\"\\\n'\xc3\xa9"[..], "a\"b\\c\n", true));
    assert_eq!(by_name::coins::Coin::default().value(), 7);
}

#[derive(Default)]
struct Hero;
impl Grain for Hero {
    type Service = pb::well_known::Heroes;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}
impl pb::well_known::HeroesGrain for Hero {
    async fn get(
        &mut self,
        _: &Ctx<Self>,
        req: pb::well_known::Hero,
    ) -> Result<pb::well_known::Hero, Refusal> {
        Ok(req)
    }
    async fn born(
        &mut self,
        _: &Ctx<Self>,
        req: prost_types::Timestamp,
    ) -> Result<prost_types::Duration, Refusal> {
        Ok(prost_types::Duration { seconds: req.seconds, nanos: req.nanos })
    }
    async fn count(&mut self, _: &Ctx<Self>, (): ()) -> Result<i64, Refusal> {
        Ok(3)
    }
    async fn settings(&mut self, _: &Ctx<Self>, _: prost_types::Struct) -> Result<prost_types::Any, Refusal> {
        Ok(prost_types::Any::default())
    }
}

struct Feed;
impl Grain for Feed {
    type Service = pb::streams::Feed;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}
impl pb::streams::FeedGrain for Feed {
    async fn post(&mut self, _: &Ctx<Self>, req: pb::streams::Note) -> Result<pb::streams::Note, Refusal> {
        Ok(req)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn well_known_types_have_their_json_and_methods_left_out_say_why() {
    let node = Node::builder().in_memory().grain::<Hero>().grain::<Feed>().start().await.expect("starts");
    let services = [ServiceInfo::of::<pb::well_known::Heroes>(), ServiceInfo::of::<pb::streams::Feed>()];
    let client = Client::connect([gateway(&node, services).await]).expect("an address");
    let json = async |service, method, args| {
        client.call_json(service, "k", method, args, Duration::from_secs(5)).await
    };
    let hero = r#"{"born":"2024-01-02T03:04:05Z","played":"1.500s","note":"x","visits":["1970-01-01T00:00:00Z"],"quests":{"a":"2s"},"settings":{"a":[1.0,null]},"mask":"a,b","rank":"5","marker":{},"nothing":null,"values":[true,"a",null]}"#;
    let answer = json("well_known.Heroes", "Get", hero).await.expect("an answer");
    let read = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("JSON");
    assert_eq!(read(&answer), read(hero));
    assert_eq!(
        json("well_known.Heroes", "Born", r#""1970-01-01T00:00:07Z""#).await.as_deref(),
        Ok(r#""7s""#)
    );
    assert_eq!(json("well_known.Heroes", "Count", "").await.as_deref(), Ok(r#""3""#));
    assert_eq!(json("streams.Feed", "Post", r#"{"text":"a"}"#).await.as_deref(), Ok(r#"{"text":"a"}"#));
    for (service, method) in [("streams.Feed", "Watch"), ("streams.Log", "Follow")] {
        let Err(CallError::Platform(error)) = json(service, method, "").await else {
            panic!("{method} streams")
        };
        assert!(error.to_string().contains("it streams, and this build has left it out"), "{error}");
    }
    node.shutdown().await;
}
