//! Calls from nodes of 0.1.1, which give nested calls their ids by position.

use std::sync::{Arc, atomic::Ordering};

use millet_core::{Envelope, Epoch, SessionId, envelope::Sender};
use millet_directory::Residents;
use millet_runtime::REPEATED_CALL;

use crate::common::{A, Bench, envelope};

/// On one thread, so that a turn starts only when its call is awaited.
#[tokio::test]
async fn t14_work_of_an_old_node_keeps_its_ids_when_the_last_one_leaves() {
    let bench = Bench::of::<A>();
    let keys = async |call: Envelope, [at_arrival, in_turn]: [bool; 2]| {
        bench.owners.has_old_nodes.store(at_arrival, Ordering::SeqCst);
        let answer = bench.runtime.dispatch(call);
        bench.owners.has_old_nodes.store(in_turn, Ordering::SeqCst);
        answer.await.expect("runs");
        std::mem::take(&mut *bench.hooks.effects.lock())
    };
    let relay = || envelope::<A>(1, "Relay", 2);
    let sender = Some(Sender { session: SessionId(9), epoch: Some(Epoch::default()) });
    let context = Arc::new(vec![(REPEATED_CALL.to_owned(), String::new())]);

    let old = keys(relay(), [true, true]).await;
    assert_eq!(keys(Envelope { sender, ..relay() }, [true, false]).await, old, "a grain's call");
    assert_eq!(keys(Envelope { context, ..relay() }, [false, false]).await, old, "a reminder's call");
    assert_ne!(keys(relay(), [true, false]).await, old, "a call from outside is not marked");
    assert_ne!(keys(Envelope { sender, ..relay() }, [false, false]).await, old);
}
