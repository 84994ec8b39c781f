//! The cases of inboxes.

use bytes::Bytes;
use millet_core::{
    GrainId, hash, limits,
    store::{Incoming, MessageId, Outgoing, StateStore, StoreError, erase},
};

use super::{
    bytes,
    commits::{commit, look, save},
    grain, stored,
};

pub(super) fn message(to: u64, due_ms: u64, body: &'static str) -> Outgoing {
    Outgoing { to: grain(to), due_ms, body: bytes(body) }
}

async fn inbox(s: &impl StateStore, key: u64) -> Vec<Incoming> {
    s.inbox(&grain(key), MessageId::default(), usize::MAX).await.expect("readable").items
}

pub(super) async fn bodies(s: &impl StateStore, key: u64) -> Vec<Bytes> {
    inbox(s, key).await.into_iter().map(|message| message.body).collect()
}

async fn ids(s: &impl StateStore, key: u64) -> Vec<MessageId> {
    inbox(s, key).await.iter().map(|message| message.id).collect()
}

pub(super) async fn g8_messages_are_added_once_in_order_and_taken_by_their_receiver(s: &impl StateStore) {
    let first =
        save(1, 0, "a").with_sent(vec![message(2, 9, "later"), message(2, 0, "z"), message(2, 0, "y")]);
    commit(s, [first.clone(), save(3, 7, "c")]).await.expect_err("a wrong version");
    assert_eq!(inbox(s, 2).await, []);
    for part in [first.clone(), first, save(1, 1, "a").with_sent(vec![message(2, 0, "")])] {
        commit(s, [part]).await.expect("new or a repeat");
    }
    assert_eq!(bodies(s, 2).await, ["z", "y", "", "later"]);
    let all = ids(s, 2).await;
    let page = s.inbox(&grain(2), all[1], 1).await.expect("readable");
    assert_eq!((page.items, page.has_more), (vec![Incoming { id: all[1], body: bytes("y") }], true));

    commit(s, [save(2, 7, "b").with_taken(all.clone())]).await.expect_err("a wrong version");
    commit(s, [save(3, 0, "c").with_taken(all.clone())]).await.expect("they are not in its inbox");
    commit(s, [save(2, 0, "b").with_taken(vec![all[0], all[2], all[2]])]).await.expect("free");
    assert_eq!(bodies(s, 2).await, ["y", "later"]);
    commit(s, [save(2, 1, "b").with_taken(all.clone())]).await.expect("free");
    commit(s, [save(1, 2, "a").with_sent(vec![message(2, 0, "x")])]).await.expect("free");
    let new = ids(s, 2).await[0];
    assert!(all.iter().all(|old| old.number < new.number), "an emptied inbox counts on");
}

/// Reads one receiver a page.
async fn due(s: &impl StateStore, now_ms: u64) -> Vec<GrainId> {
    let mut found = Vec::new();
    for _ in 0..9 {
        let page = s.due(now_ms, found.last(), 1).await.expect("readable");
        found.extend(page.items);
        if !page.has_more {
            break;
        }
    }
    found.sort();
    found
}

pub(super) async fn receivers_are_due_from_the_time_of_their_first_message(s: &impl StateStore) {
    let sent = [(2, 0), (2, 0), (2, 30), (3, 20), (4, MessageId::NEVER_MS), (5, 10)];
    commit(s, [save(1, 0, "a").with_sent(sent.map(|(to, at)| message(to, at, "m")).into())])
        .await
        .expect("free");
    assert_eq!(due(s, 19).await, [2, 5].map(grain));
    assert_eq!(due(s, 20).await, [2, 3, 5].map(grain));
    let (some, all) = (ids(s, 2).await[..2].to_vec(), ids(s, 5).await);
    commit(s, [save(2, 0, "b").with_taken(some), save(5, 0, "e").with_taken(all)]).await.expect("free");
    assert_eq!(due(s, 20).await, [grain(3)]);
    assert_eq!(due(s, u64::MAX).await, [2, 3, 4].map(grain));

    // Neighbours in a store that orders by hash. The first has more due messages than such a store sorts.
    let near = (10..).filter(|key| hash::grain_hash(&grain(*key)) >> 56 == 0xff).take(4).collect::<Vec<_>>();
    let few = near
        .iter()
        .zip([1, 2, 9_999, 3])
        .flat_map(|(to, at)| [at, MessageId::NEVER_MS].map(|at| message(*to, at, "")));
    let many = (100..2_200).map(|at| message(near[0], at, ""));
    commit(s, [save(1, 1, "a").with_sent(few.chain(many).collect())]).await.expect("free");
    for now_ms in [99, 5_000] {
        assert_eq!(due(s, now_ms).await, [2, 3, near[0], near[1], near[3]].map(grain));
    }
    let mut parked = Vec::new();
    for _ in 0..9 {
        parked.extend(s.parked(parked.last(), 1).await.expect("readable").items);
    }
    for key in near.into_iter().chain([4]) {
        assert_eq!(parked.iter().filter(|found| **found == grain(key)).count(), 1, "{key} in {parked:?}");
    }
}

pub(super) async fn a_full_inbox_refuses_the_whole_commit(s: &impl StateStore) {
    let send = |version, count| save(1, version, "a").with_sent(vec![message(2, 0, "m"); count]);
    for version in [0, 1, 2, 3, 3] {
        commit(s, [send(version, limits::INBOX_MESSAGES / 4)]).await.expect("room, or a repeat");
    }
    assert_eq!(commit(s, [send(4, 1)]).await, Err(StoreError::full_inbox(&grain(2))));
    assert_eq!(look(s, 1).await, stored(4, "a"));
    let receiver =
        save(2, 0, "b").with_taken(ids(s, 2).await[..2].to_vec()).with_sent(vec![message(2, 5, "m")]);
    commit(s, [receiver]).await.expect("a receiver that takes may send to itself");
    commit(s, [send(4, 1)]).await.expect("room for one");
}

pub(super) async fn timed_messages_have_their_own_budget(s: &impl StateStore) {
    const QUARTER: usize = limits::INBOX_MESSAGES / 4;
    let send = |version, due_ms, count| save(1, version, "a").with_sent(vec![message(2, due_ms, "m"); count]);
    let times = [7, 7, 8, 9, 0, 0, 0, MessageId::NEVER_MS];
    for (version, due_ms) in (0..).zip(times) {
        commit(s, [send(version, due_ms, QUARTER)]).await.expect("timed messages take no room of others");
    }
    let both = save(1, 8, "a").with_sent(vec![message(2, 7, "m"), message(2, 0, "m")]);
    assert_eq!(commit(s, [both]).await, Err(StoreError::full_inbox(&grain(2))), "parked messages count");
    commit(s, [send(8, 7, 1)]).await.expect("a full inbox takes a timed message");

    let timed =
        s.inbox(&grain(2), MessageId { due_ms: 7, number: 0 }, 1).await.expect("readable").items[0].id;
    commit(s, [save(2, 0, "b").with_taken(vec![timed])]).await.expect("free");
    assert_eq!(commit(s, [send(9, 0, 1)]).await, Err(StoreError::full_inbox(&grain(2))));
    let receiver = save(2, 1, "b").with_taken(ids(s, 2).await[..1].to_vec());
    commit(s, [receiver.clone()]).await.expect("free");
    commit(s, [send(9, 0, 1)]).await.expect("room for one");

    let erased = erase(s, &grain(2), receiver.write().shard, receiver.write().token).await.expect("free");
    assert_eq!(erased.message_count, 8 * QUARTER as u64, "erasing empties both budgets");
}
