//! The search through the histories of a type.

use std::{collections::BTreeSet, time::Duration};

use millet_core::store::KeyPart;
use millet_runtime::commit::history::{Head, SLOT};

use super::*;
use crate::data::{
    history::{Filter, entries::History, find::find},
    replace::{Image, Replacement, Wanted},
};

#[tokio::test]
async fn a_slow_search_takes_more_steps_and_reads_each_grain_once() {
    let ((stores, store), mut head) = (stores(), Head::default());
    // Each history has lost entries, so the search names its grain.
    head.since_ms = 5;
    let row = (KeyPart::encode(&[0u64.into()]), Some(serde_json::to_vec(&head).unwrap().into()));
    let image = Image::from([(Place::in_default(SLOT), Wanted::Rows([row].into()))]);
    for grain in (0..70).map(grain) {
        let held = held(&grain, 1);
        let plan = Replacement::plan(&stores, &grain, Some(held.token), &image, &BTreeSet::new()).await;
        plan.unwrap().write(held).await.unwrap();
    }

    let any = History { store: &*store, grain: &grain(0), keep_ms: 10, now_ms: 10 };
    for (elapsed, steps) in [(Duration::ZERO, 1), (Duration::from_secs(2), 3)] {
        let (mut token, mut named) = (String::new(), Vec::new());
        for step in 1..=steps {
            let found = find(any, &Filter::default(), &token, || elapsed).await.unwrap();
            named.extend(found.incomplete);
            token = found.token;
            assert_eq!(token.is_empty(), step == steps);
        }
        assert_eq!(named, Vec::from_iter((0..70).map(Key::Int)));
    }
}
