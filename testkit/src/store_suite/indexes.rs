//! The cases of indexes (G16), which only Millet's own stores have. Grains and tokens are those of `commits`.

use bytes::Bytes;
use millet_core::{
    Key,
    store::{
        Change, RowChange, RowRange, StateStore, TableHeader,
        index::{EntryRange, Filled, IndexId, IndexStore, IndexUpdate, PURGED, Phase, Registration},
        listing::{self, Brought, ENTRY, MARK, RECORD, SAME, VOID},
    },
};

use super::{
    bytes,
    commits::{commit, part, save},
    grain, ty,
};

const ID: IndexId = IndexId(u64::MAX - 7);
const OTHER: IndexId = IndexId(8);

/// Runs the cases of indexes, each on a fresh store.
///
/// # Panics
/// At the first thing the store does wrong.
#[doc(hidden)]
pub async fn run_indexes<S: StateStore>(make: impl AsyncFn() -> S) {
    k1_entries_change_with_their_commit_and_are_read_in_order(&make().await).await;
    k1_a_save_brings_entries_as_a_commit_does(&make().await).await;
    k3_a_save_that_keeps_its_entries_speaks_for_no_other(&make().await).await;
    k3_a_write_without_entries_leaves_a_mark(&make().await).await;
    k3_a_fill_counts_only_for_the_value_that_it_has_read(&make().await).await;
    k5_rows_take_their_entries_along(&make().await).await;
    a_dropped_index_leaves_nothing(&make().await).await;
}

fn listing_of(keys: &[&str]) -> Vec<u8> {
    let mut listing = Vec::new();
    // The value is long enough to be compressed in the built-in store's log.
    keys.iter().for_each(|key| {
        listing::push_entry(&mut listing, key.as_bytes(), &key.repeat(600).into_bytes()[..600])
    });
    listing
}

/// The row that brings these keys for a source, behind those of another index.
fn record(row: &str, keys: &[&str]) -> RowChange {
    let mut record = Vec::new();
    for (id, keys) in [(OTHER, &["other"][..]), (ID, keys)] {
        let write = |listing: &mut Vec<u8>| {
            listing.extend(listing_of(keys));
            Ok::<_, ()>(())
        };
        listing::push_listing(&mut record, id, write).expect("it cannot fail");
    }
    ([RECORD, row.as_bytes()].concat().into(), Some(record.into()))
}

async fn update(s: &impl StateStore, change: Option<(Option<u64>, Phase)>, sources: Vec<Filled>) -> bool {
    let registration = change.map(|(expected, phase)| {
        let revision = expected.map_or(1, |revision| revision + 1);
        (expected, Registration { id: ID, slot: "profile".into(), phase, revision, notes: bytes("notes") })
    });
    IndexStore(s).update(IndexUpdate { ty: ty(), id: ID, registration, sources }).await.expect("writable")
}

async fn register(s: &impl StateStore) {
    assert!(update(s, Some((None, Phase::Ready)), Vec::new()).await);
}

fn all() -> EntryRange {
    let (start, end) = (Bytes::from_static(&[ENTRY]), Bytes::from_static(&[MARK]));
    EntryRange { ty: ty(), id: ID, start, end, is_reverse: false, limit: usize::MAX }
}

/// Each entry as `KEY:GRAIN` and its row, each mark as `?GRAIN` and its row, and each void table as `-GRAIN`.
async fn shown(s: &impl StateStore, range: EntryRange) -> String {
    let page = IndexStore(s).read(range).await.expect("readable");
    let owner = |owner: &[u8]| format!("{}{}", owner[8], String::from_utf8_lossy(&owner[9..]));
    // A store may keep the old entries of a marked source.
    let is_marked =
        |position: &Bytes| page.marks.iter().any(|mark| mark[0] == MARK && position.ends_with(&mark[1..]));
    let entries =
        page.entries.items.iter().filter(|(position, _)| !is_marked(position)).map(|(position, value)| {
            let end = position[1..].iter().position(|byte| *byte == 0).expect("the key ends") + 1;
            assert!(value.len() == 600 && value.starts_with(&position[1..end]), "the value of {position:?}");
            format!("{}:{}", String::from_utf8_lossy(&position[1..end]), owner(&position[end + 1..]))
        });
    let marks = page
        .marks
        .iter()
        .map(|mark| format!("{}{}", if mark[0] == VOID { '-' } else { '?' }, owner(&mark[1..])));
    let more = page.entries.has_more.then(|| "…".to_owned());
    Vec::from_iter(entries.chain(more).chain(marks)).join(" ")
}

async fn k1_entries_change_with_their_commit_and_are_read_in_order(s: &impl StateStore) {
    register(s).await;
    let (first, second) = (save(1, 0, "1").with_rows(vec![record("", &["b", "d"])]), save(2, 0, "2"));
    commit(s, [first, second.with_rows(vec![record("", &["a", "b"])])]).await.expect("free");
    assert_eq!(shown(s, all()).await, "a:2 b:1 b:2 d:1");
    assert_eq!(shown(s, EntryRange { is_reverse: true, limit: 2, ..all() }).await, "d:1 b:2 …");
    assert_eq!(shown(s, EntryRange { start: bytes("\0b"), end: bytes("\0c"), ..all() }).await, "b:1 b:2");
    assert_eq!(s.rows(RowRange::all(&grain(1), "profile")).await.expect("readable").rows.items, []);

    let changed = save(1, 1, "3").with_rows(vec![record("", &["c", "d"])]);
    commit(s, [changed.clone(), save(2, 0, "stale")]).await.expect_err("an old version");
    assert_eq!(shown(s, all()).await, "a:2 b:1 b:2 d:1");
    let same = (Bytes::from_static(SAME), Some(ID.0.to_be_bytes().to_vec().into()));
    commit(s, [changed, save(2, 1, "4").with_rows(vec![same])]).await.expect("current");
    assert_eq!(shown(s, all()).await, "a:2 b:2 c:1 d:1");
    let other = IndexStore(s).read(EntryRange { id: OTHER, ..all() }).await.expect("readable");
    assert_eq!(other, Default::default(), "an index that is not registered");
}

async fn k1_a_save_brings_entries_as_a_commit_does(s: &impl StateStore) {
    register(s).await;
    let listed = async |version, entries: &Brought| {
        s.save_listed(save(1, version, "").write(), bytes("value"), entries.clone())
            .await
            .map(|saved| saved.0)
    };
    let keys = |keys| Brought::of(&[record("", keys)]).expect("a short record");
    assert_eq!(listed(0, &keys(&["a", "b"])).await, Ok(1));
    assert_eq!(listed(0, &keys(&["a", "b"])).await, Ok(1), "a repeat");
    listed(7, &keys(&["c"])).await.expect_err("another version");
    let same = |id: IndexId| Brought { is_same: true, bytes: id.0.to_be_bytes().to_vec().into() };
    assert_eq!(listed(1, &same(ID)).await, Ok(2));
    assert_eq!(shown(s, all()).await, "a:1 b:1");
    assert_eq!(listed(2, &keys(&["b", "c"])).await, Ok(3));
    assert_eq!(shown(s, all()).await, "b:1 c:1");
    assert_eq!(listed(3, &same(OTHER)).await, Ok(4));
    assert_eq!(shown(s, all()).await, "?1");
    assert_eq!(s.rows(RowRange::all(&grain(1), "profile")).await.expect("readable").rows.items, []);
}

async fn k3_a_save_that_keeps_its_entries_speaks_for_no_other(s: &impl StateStore) {
    register(s).await;
    let same = || vec![(Bytes::from_static(SAME), Some(ID.0.to_be_bytes().to_vec().into()))];
    commit(s, [1, 2, 3, 4].map(|key| save(key, 0, "a").with_rows(vec![record("", &["a"])])))
        .await
        .expect("free");
    commit(s, [1, 2].map(|key| save(key, 1, "b").with_rows(same()))).await.expect("current");
    assert_eq!(shown(s, all()).await, "a:1 a:2 a:3 a:4");
    commit(s, [save(1, 2, "c").with_rows(same()), save(3, 1, "c")]).await.expect("current");
    commit(s, [save(2, 2, "c"), save(4, 1, "c").with_rows(same())]).await.expect("current");
    assert_eq!(shown(s, all()).await, "a:1 a:4 ?2 ?3");
}

async fn k3_a_write_without_entries_leaves_a_mark(s: &impl StateStore) {
    commit(s, [save(1, 0, "before")]).await.expect("free");
    register(s).await;
    commit(s, [save(2, 0, "1").with_rows(vec![record("", &["a"])])]).await.expect("free");
    for (key, version) in [(1, 1), (2, 1), (3, 0)] {
        s.save(save(key, version, "").write(), bytes("2")).await.expect("current");
    }
    assert_eq!(shown(s, all()).await, "?1 ?2 ?3");
    s.clear(save(1, 2, "").write()).await.expect("current");
    commit(s, [save(2, 2, "3").with_rows(vec![record("", &["b"])])]).await.expect("current");
    assert_eq!(shown(s, all()).await, "b:2 ?3");
}

async fn k3_a_fill_counts_only_for_the_value_that_it_has_read(s: &impl StateStore) {
    let large: &'static str = "large".repeat(200).leak();
    commit(s, [save(1, 0, large), save(2, 0, "new")]).await.expect("free");
    let read = |key, value| Filled {
        key: Key::Int(key),
        row: Bytes::new(),
        value: Some(bytes(value)),
        listing: listing_of(&["k"]).into(),
    };
    let sources = || vec![read(1, large), read(2, "old"), read(3, "gone")];
    assert!(!update(s, None, sources()).await, "it is not registered");
    assert!(update(s, Some((None, Phase::Filling)), Vec::new()).await);
    for stale in [None, Some(2)] {
        assert!(!update(s, Some((stale, Phase::Ready)), sources()).await);
    }
    assert_eq!(shown(s, all()).await, "");
    assert!(update(s, Some((Some(1), Phase::Ready)), sources()).await);
    assert_eq!(shown(s, all()).await, "k:1 ?2");
    assert!(update(s, None, vec![read(2, "new")]).await);
    assert_eq!(shown(s, all()).await, "k:1 k:2");
    // A store may refuse a source that comes twice, but must not fail.
    update(s, None, vec![read(2, "new"), read(2, "new")]).await;
    assert_eq!(shown(s, all()).await, "k:1 k:2");
    let stored = Registration {
        id: ID,
        slot: "profile".into(),
        phase: Phase::Ready,
        revision: 2,
        notes: bytes("notes"),
    };
    assert_eq!(IndexStore(s).list(&ty()).await, Ok(vec![stored]));
}

async fn k5_rows_take_their_entries_along(s: &impl StateStore) {
    register(s).await;
    let table =
        |version, header: TableHeader, rows| part(1, version, Change::Save(header.encode())).with_rows(rows);
    let (set, removed) = (|row| (bytes(row), Some(bytes("1"))), |row| (bytes(row), None));
    let rows = vec![set("x"), set("y"), set("z"), record("x", &["b"]), record("z", &["a", "b"])];
    commit(s, [table(0, TableHeader::Rows(3), rows)]).await.expect("free");
    assert_eq!(shown(s, all()).await, "a:1z b:1x b:1z ?1y");
    assert_eq!(s.rows(RowRange::all(&grain(1), "profile")).await.expect("readable").rows.items.len(), 3);

    let (row, value, listing) = (bytes("y"), Some(bytes("1")), listing_of(&["c"]).into());
    assert!(update(s, None, vec![Filled { key: Key::Int(1), row, value, listing }]).await);
    // The record of an earlier turn may be left in a merged commit.
    commit(s, [table(1, TableHeader::Rows(2), vec![removed("z"), record("z", &["d"])])])
        .await
        .expect("current");
    assert_eq!(shown(s, all()).await, "b:1x c:1y");
    commit(s, [table(2, TableHeader::Void, vec![removed("x")])]).await.expect("current");
    assert_eq!(shown(s, all()).await, "c:1y -1");
    commit(s, [part(1, 3, Change::Clear).with_rows(vec![removed("y")])]).await.expect("current");
    assert_eq!(shown(s, all()).await, "");
}

async fn a_dropped_index_leaves_nothing(s: &impl StateStore) {
    register(s).await;
    let keys = Vec::from_iter((0..PURGED + 9).map(|key| format!("{key:04}")));
    let keys = Vec::from_iter(keys.iter().map(String::as_str));
    commit(s, [save(1, 0, "1").with_rows(vec![record("", &keys)])]).await.expect("free");
    assert_eq!(IndexStore(s).purge(&ty(), ID).await, Ok(true), "it is not being dropped");
    assert!(shown(s, all()).await.starts_with("0000:1 0001:1"));
    assert!(update(s, Some((Some(1), Phase::Dropping)), Vec::new()).await);
    assert!(!update(s, Some((None, Phase::Filling)), Vec::new()).await, "its old entries must go first");
    commit(s, [save(2, 0, "1")]).await.expect("free");
    assert_eq!(
        [IndexStore(s).purge(&ty(), ID).await, IndexStore(s).purge(&ty(), ID).await],
        [Ok(false), Ok(true)]
    );
    assert_eq!((IndexStore(s).list(&ty()).await, shown(s, all()).await), (Ok(Vec::new()), String::new()));
    register(s).await;
    commit(s, [save(1, 1, "2").with_rows(vec![record("", &["0000"])])]).await.expect("current");
    assert_eq!(shown(s, all()).await, "0000:1");
}
