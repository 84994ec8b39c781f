//! The cases of rows, and of erasing a grain.

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, Key, limits,
    store::{
        Change, Erased, INBOX_SLOT, Part, RowChange, RowRange, StateStore, TableHeader, Version, Write, erase,
    },
};

use super::{
    assert_fenced, bytes,
    commits::{commit, look, part, save},
    grain,
    inboxes::{bodies, message},
    stored, token, write,
};

pub(super) fn row(key: &'static str, value: &'static str) -> RowChange {
    (bytes(key), Some(bytes(value)))
}

fn table(key: u64) -> RowRange {
    RowRange::all(&grain(key), "profile")
}

/// The values of all pages.
async fn values(s: &impl StateStore, mut range: RowRange) -> Vec<Bytes> {
    let mut values = Vec::new();
    loop {
        let page = s.rows(range.clone()).await.expect("readable").rows;
        assert!(page.items.len() <= range.limit.min(limits::PAGE_ITEMS), "a page is too long");
        assert!(values.is_empty() || !page.items.is_empty(), "a page has promised more");
        values.extend(page.items.iter().map(|(_, value)| value.clone()));
        if !page.has_more {
            return values;
        }
        range.skip_past(&page.items.last().expect("a page with more has a row").0);
    }
}

pub(super) async fn rows_are_read_in_order_in_both_directions(s: &impl StateStore) {
    assert!(s.has_tables());
    let highest = (Bytes::from_static(b"\xff\xff"), Some(bytes("5")));
    let rows = vec![row("", "1"), row("B", "2"), row("a", "3"), row("a\0", "4"), highest];
    let others = [0, 2].map(|key| save(key, 0, "t").with_rows(vec![row("a", "other")]));
    commit(s, [&others[..], &[save(1, 0, "t").with_rows(rows)]].concat()).await.expect("free");
    for (start, end, expected) in [
        ("", None, "12345"),
        ("B", Some("a\0"), "23"),
        ("C", None, "345"),
        ("a", Some("a\0"), "3"),
        ("C", Some("C\0"), ""),
        ("a", Some("a"), ""),
        ("b", Some("a"), ""),
    ] {
        for (is_reverse, limit) in [(false, 1), (false, 9), (true, 2), (true, usize::MAX)] {
            let range = RowRange { start: bytes(start), end: end.map(bytes), is_reverse, limit, ..table(1) };
            let mut found = values(s, range.clone()).await.concat();
            if is_reverse {
                found.reverse();
            }
            assert_eq!(found, expected.as_bytes(), "{range:?}");
        }
    }
    // Grain "a" with row "bc" is not grain "ab" with row "c".
    let [short, long] = ["a", "ab"].map(|key| GrainId::new(super::ty(), Key::text(key).expect("a good key")));
    let part = Part::new(write(&long, token(5, 1), 0), Change::Save(bytes("t")));
    commit(s, [part.with_rows(vec![row("c", "1")])]).await.expect("free");
    assert_eq!(s.rows(RowRange::all(&short, "profile")).await, Ok(Default::default()));
    assert_eq!(s.rows(RowRange::all(&long, "other")).await, Ok(Default::default()));
}

pub(super) async fn g8_rows_are_stored_with_their_commit_or_not_at_all(s: &impl StateStore) {
    commit(s, [save(1, 0, "t").with_rows(vec![row("a", "1"), row("b", "2")])]).await.expect("free");
    let change =
        save(1, 1, "t").with_rows(vec![(bytes("a"), None), row("b", ""), row("c", "3"), (bytes("d"), None)]);
    commit(s, [change.clone(), save(2, 7, "b")]).await.expect_err("a wrong version");
    assert_eq!(values(s, table(1)).await, ["1", "2"]);
    for _ in 0..2 {
        commit(s, [change.clone()]).await.expect("free, and then a repeat");
    }
    s.open(&grain(1), "profile", token(9, 1)).await.expect("higher");
    assert_fenced("rows of an old owner", commit(s, [save(1, 2, "t").with_rows(vec![row("e", "4")])]).await);
    assert_eq!(values(s, table(1)).await, ["", "3"]);
    let beyond = s.rows(RowRange { start: bytes("z"), ..table(1) }).await.expect("readable");
    assert_eq!(beyond.version, Version(2), "an empty page has the version too");
}

pub(super) async fn the_longest_keys_and_values_fit_and_pages_are_bounded(s: &impl StateStore) {
    // Without a pattern, so that compression cannot shorten the keys.
    let letters = |count: usize| -> String {
        let states = std::iter::successors(Some(count as u64), |n| Some(n * 48_271 % 0x7fff_ffff));
        states.take(count).map(|n| char::from(b'a' + (n % 26) as u8)).collect()
    };
    let ty = GrainType::new(&letters(limits::TYPE_NAME_BYTES)).expect("a good name");
    let grain = GrainId::new(ty, Key::text(&letters(limits::KEY_BYTES)).expect("a good key"));
    let slot = &letters(limits::SLOT_BYTES);
    let large = Bytes::from(vec![7; limits::STATE_BYTES]);
    let rows =
        vec![(letters(limits::ROW_KEY_BYTES).to_uppercase().into(), Some(large.clone())), row("z", "1")];
    let part = Part::new(Write { slot, ..write(&grain, token(5, 1), 0) }, Change::Save(bytes("t")));
    commit(s, [part.with_rows(rows)]).await.expect("within the limits");
    let page = s.rows(RowRange::all(&grain, slot)).await.expect("readable").rows;
    assert_eq!((page.items.len(), page.has_more), (1, true));
    assert!(page.items[0].1 == large, "the value has changed");
}

pub(super) async fn erasing_leaves_nothing_of_one_grain_and_all_of_others(s: &impl StateStore) {
    let row_count = limits::PAGE_ITEMS as u64 + 5;
    let rows = (0..row_count).map(|key| (key.to_be_bytes().to_vec().into(), Some(bytes("1")))).collect();
    let large = part(1, 0, Change::Save(TableHeader::Rows(row_count).encode())).with_rows(rows);
    let plain = Part::new(Write { slot: "wallet", ..large.write() }, Change::Save(bytes("5")));
    let other = save(2, 0, "b")
        .with_rows(vec![row("a", "2")])
        .with_sent(vec![message(1, 0, "x"), message(2, 0, "y")]);
    commit(s, [large, plain, other]).await.expect("free");
    assert_eq!(values(s, RowRange { limit: usize::MAX, ..table(1) }).await.len() as u64, row_count);

    assert_fenced("an old owner's erase", erase(s, &grain(1), None, token(4, 1)).await);
    for expected in [Erased { state_count: 2, row_count, message_count: 1 }, Erased::default()] {
        assert_eq!(erase(s, &grain(1), None, token(6, 1)).await, Ok(expected));
    }
    for slot in ["profile", "wallet"] {
        assert_eq!(s.look(&grain(1), slot).await.expect("readable").value, None);
    }
    assert_eq!((values(s, table(1)).await.len(), bodies(s, 1).await.len()), (0, 0));
    assert_eq!(look(s, 2).await, stored(1, "b"));
    assert_eq!([values(s, table(2)).await, bodies(s, 2).await], [["2"], ["y"]]);

    // An inbox's own value is no state of the grain. Grain 2 has a message, and grain 3 has none.
    for (key, state_count) in [(2, 1), (3, 0)] {
        let own = save(key, 0, "");
        let inbox = Part::new(Write { slot: INBOX_SLOT, ..own.write() }, Change::Save(bytes("tries")));
        commit(s, [inbox]).await.expect("free");
        assert_eq!(erase(s, &grain(key), None, token(9, 1)).await.expect("free").state_count, state_count);
        assert_eq!(s.look(&grain(key), INBOX_SLOT).await.expect("readable").value, None);
    }
}
