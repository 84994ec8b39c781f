//! The parts of Millet's API that a library of grains needs.

use std::assert_matches;

use millet::{prelude::*, testing::*};
use millet_kit::Code;

use crate::game::*;

#[tokio::test(start_paused = true)]
async fn random_numbers_follow_the_seed_whatever_the_nodes_draw() {
    let mut cluster = start(|node| node.grain::<Hero>()).await;
    let hero = cluster.get::<HeroService>(key("ada"));
    let roll = async || hero.roll().await.unwrap();
    let (first, second) = (roll().await, roll().await);
    assert_ne!(first, second);
    cluster.seed_random(0);
    cluster.add().await.unwrap();
    assert_eq!((roll().await, roll().await), (first, second));
    cluster.seed_random(1);
    assert_ne!(roll().await, first);
}

#[tokio::test(start_paused = true)]
async fn a_grain_can_be_ensured_often_but_registered_once() {
    let cluster = start(|node| node.ensure_grain::<Hero>().grain::<Hero>().ensure_grain::<Hero>()).await;
    cluster.get::<HeroService>(key("ada")).matches().await.unwrap();
    let twice = Cluster::start(1, |node| node.grain::<Hero>().grain::<Hero>()).await;
    assert!(twice.is_err_and(|error| error.to_string().contains("registered twice")));
}

#[tokio::test(start_paused = true)]
async fn a_games_method_passes_on_a_bad_key_and_refuses_as_the_kit_does() {
    let cluster = start(describe).await;
    let hero = cluster.get::<HeroService>(key("ada"));
    assert_eq!(code(hero.give("ada".into(), gold(0)).await), Code::Invalid);
    let error = hero.give(String::new(), gold(0)).await.unwrap_err();
    assert_matches!(&error, CallError::Platform(error) if error.to_string().contains("bad key"), "{error}");
}

#[test]
#[should_panic = "remove its mark `outside`"]
fn a_method_for_every_token_cannot_be_kept_for_some() {
    _ = Node::builder().open_to::<hero::Caller>(&["shop"]);
}

#[test]
fn a_manifest_shows_the_states_of_every_type_of_the_kit() {
    let manifest = describe(Node::builder()).manifest().unwrap();
    let report = millet::manifest::compare(&manifest, &manifest).unwrap();
    println!("{report}");
    assert!(report.is_safe() && report.findings().all(|found| !found.subject.ends_with(" states")));
    assert!(manifest.to_json().contains("kit.Wallet"));
}
