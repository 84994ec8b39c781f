//! Export, import, list, erasure and expiry against stores in memory.

mod find;
mod replace;

use std::{assert_matches, sync::Arc};

use bytes::Bytes;
use millet_core::{
    BoxFuture, Epoch, GrainId, GrainType, Grant, Key, KeyKind, SessionId, ShardId, limits,
    memory_store::MemoryStore,
    store::{
        Change, Commit, MoveSource as _, Outgoing, Part, RowRange, StateStore, StoreError, Stored,
        TableHeader, Token, Version, Write,
    },
};
use millet_directory::NodeCall;

use crate::data::{
    DataError, ImportOptions, Stores,
    erase::{erase, probe, remove_void_tables},
    expiry::{self, Expiry},
    export::export,
    import::{self, Imported, piece::Piece, plan::Plan},
    list::list,
    stores::{DEFAULT, Held, Place, Store},
};

const KEEP: ImportOptions = ImportOptions { overwrite: false, unread: false, dry_run: false, rewind: false };
const OVERWRITE: ImportOptions = ImportOptions { overwrite: true, ..KEEP };

fn grain(key: u64) -> GrainId {
    GrainId::new(GrainType::new("a.Hero").unwrap(), key)
}

fn held(grain: &GrainId, activation: u32) -> Held<'_> {
    let epoch = Epoch { grant: Grant { generation: 1, index: 1 }, activation };
    Held { grain, shard: None, token: Token { epoch, session: SessionId(1) } }
}

/// The default store, also under a second name, and another one.
fn stores() -> (Stores, Store) {
    let [main, cold]: [Store; 2] = [Arc::new(MemoryStore::new()), Arc::new(MemoryStore::new())];
    (
        Stores::new(vec![
            ("alias".into(), main.clone()),
            ("cold".into(), cold),
            (DEFAULT.into(), main.clone()),
        ]),
        main,
    )
}

fn line(key: u64, rest: &str) -> String {
    format!("{{\"type\":\"a.Hero\",\"key\":\"{key}\",{rest}}}\n")
}

fn gold(key: u64, value: &str) -> String {
    line(key, &format!(r#""state":"gold","value":{value}"#))
}

fn bag(key: u64, rows: std::ops::Range<u64>, value: &str) -> String {
    let end = line(key, &format!(r#""table":"bag","rows":{}"#, rows.end - rows.start));
    rows.map(|row| line(key, &format!(r#""table":"bag","row":[{row}],"value":{value}"#)))
        .chain([end])
        .collect()
}

async fn step(
    stores: &Stores,
    text: &str,
    token: &str,
    options: ImportOptions,
) -> Result<Imported, DataError> {
    let deliver = |grain: GrainId, piece: Piece| -> BoxFuture<'_, _> {
        assert!(NodeCall::encode(&(&piece, options)).len() + 16 <= limits::MESSAGE_BYTES);
        Box::pin(async move {
            let held = held(&grain, 1);
            Plan::new(stores, &grain, Some(held.token), &piece, options).await?.write(held).await
        })
    };
    import::step(text, true, token, &|ty| (*ty == grain(0).ty).then_some(KeyKind::Int), &deliver).await
}

/// The grains that were written, unchanged and kept.
async fn import_all(stores: &Stores, mut text: &str, options: ImportOptions) -> Result<[u64; 3], DataError> {
    let (mut token, mut sum) = (String::new(), [0; 3]);
    while !text.is_empty() {
        let done = step(stores, text, &token, options).await?;
        sum = [sum[0] + done.written_count, sum[1] + done.unchanged_count, sum[2] + done.kept.len() as u64];
        (text, token) = (&text[done.taken_bytes..], done.token);
    }
    Ok(sum)
}

async fn export_from(stores: &Stores, only: Option<u64>, mut token: String) -> String {
    let mut text = String::new();
    loop {
        let part = export(stores, &grain(0).ty, only.map(Key::Int).as_ref(), &token).await.unwrap();
        text += &part.lines;
        token = part.token;
        if token.is_empty() {
            return text;
        }
    }
}

async fn export_all(stores: &Stores) -> String {
    export_from(stores, None, String::new()).await
}

#[tokio::test]
async fn odd_values_and_keys_come_back_byte_for_byte() {
    let ((from, source), (to, target)) = (stores(), stores());
    let plain: [&[u8]; 4] = [br#"{"b":-0.0, "a":1e308}"#, br#""\u0000""#, b"18446744073709551616", b"null"];
    let odd: [&[u8]; 7] = [b"", b" 1", b"1 ", b"{\r\n}", b"\xff", br#"1,"key":"2""#, b"{"];
    let values = || (0..).map(|n| grain(u64::MAX - n)).zip(plain.into_iter().chain(odd).map(Bytes::from));
    for (grain, value) in values() {
        source.save(held(&grain, 1).write("\"s\"", Version(0)), value).await.unwrap();
    }
    let keys = [
        r#""row":[{"int":"-9223372036854775808"},-1]"#,
        r#""row":[{"int":"9007199254740993"}]"#,
        r#""row":["a\u0000\n",7]"#,
        r#""row_base64":"/w==""#,
    ];
    let rows = keys.map(|key| line(1, &format!(r#""store":"cold","table":"t",{key},"value":1"#))).concat();
    let table = rows + &line(1, r#""store":"cold","table":"t","rows":4"#);
    import_all(&from, &table, KEEP).await.unwrap();
    let text = export_all(&from).await;
    assert!(text.starts_with(&table) && text.matches("value_base64").count() == odd.len(), "{text}");
    let saved = format!("\u{feff}{}", text.trim_end().replace('\n', " \r\n\r\n"));
    assert_eq!(import_all(&to, &saved, KEEP).await, Ok([12, 0, 0]));
    assert_eq!(export_all(&to).await, text);
    for (grain, value) in values() {
        assert_eq!(target.look(&grain, "\"s\"").await.unwrap().value, Some(value));
    }
}

#[tokio::test]
async fn lists_and_exports_merge_all_states_across_pages() {
    let (stores, main) = stores();
    let of = |key| match key % 3 {
        0 => gold(key, "1"),
        1 => bag(key, 0..2, "1") + &gold(key, "1"),
        _ => String::new(),
    };
    let text: String = (0..600).map(of).collect();
    assert_eq!(import_all(&stores, &text, KEEP).await, Ok([400, 0, 0]));
    for opened in (0..700).map(grain) {
        main.open(&opened, "never saved", held(&opened, 1).token).await.unwrap();
    }
    assert!(export_all(&stores).await == text);
    for key in 3..6 {
        assert_eq!(export_from(&stores, Some(key), String::new()).await, of(key));
    }
    let (mut token, mut found) = (None::<String>, Vec::new());
    while token.as_deref() != Some("") {
        let page = list(&stores, &grain(0).ty, &token.unwrap_or_default(), 50).await.unwrap();
        found.extend(page.grains.into_iter().map(|(key, states)| (key, states.len() as u64)));
        token = Some(page.token);
    }
    assert_eq!(
        found,
        Vec::from_iter((0..600).filter(|key| key % 3 < 2).map(|key| (Key::Int(key), 1 + key % 3)))
    );
}

#[tokio::test]
async fn a_large_table_is_empty_until_it_is_whole_and_is_replaced_only_on_request() {
    let (stores, main) = stores();
    let text = bag(1, 0..4200, "1") + &gold(1, "5") + &gold(2, "6");
    let first = step(&stores, &text, "", KEEP).await.unwrap();
    assert_eq!(export_all(&stores).await, bag(1, 0..0, ""), "interrupted");
    step(&stores, &bag(1, 9000..13200, "2"), "", KEEP).await.unwrap();
    let overtaken = step(&stores, &text[first.taken_bytes..], &first.token, KEEP).await;
    assert_matches!(overtaken, Err(DataError::Interrupted(_)));

    assert_eq!(import_all(&stores, &text, KEEP).await, Ok([2, 0, 0]));
    assert_eq!(main.look(&grain(1), "bag").await.unwrap().value, Some(TableHeader::Rows(4200).encode()));
    assert_eq!(import_all(&stores, &text, KEEP).await, Ok([0, 2, 0]));
    let other = bag(1, 0..4199, "1") + &bag(2, 0..3, "1") + &gold(2, "7");
    assert_eq!(import_all(&stores, &other, KEEP).await, Ok([0, 0, 2]));
    assert!(export_all(&stores).await == text);
    for rows in [5..9, 7..12] {
        let reordered = gold(2, "6") + &gold(1, "5") + &bag(1, rows.clone(), "3");
        assert_eq!(import_all(&stores, &reordered, OVERWRITE).await, Ok([1, 1, 0]));
        assert_eq!(export_all(&stores).await, bag(1, rows, "3") + &gold(1, "5") + &gold(2, "6"));
    }
}

#[tokio::test]
async fn a_table_that_changes_during_its_export_is_marked() {
    let (stores, main) = stores();
    let text = bag(1, 0..5, &format!("\"{}\"", "x".repeat(limits::PAGE_BYTES))) + &gold(1, "5");
    import_all(&stores, &text, KEEP).await.unwrap();
    let hero = grain(1);
    let first = export(&stores, &hero.ty, None, "").await.unwrap();
    assert!(first.lines + &export_from(&stores, None, first.token.clone()).await == text);
    for (header, row_count) in [(TableHeader::Rows(5), 5), (TableHeader::Void, 2)] {
        let version = main.look(&hero, "bag").await.unwrap().version;
        main.save(held(&hero, 1).write("bag", version), header.encode()).await.unwrap();
        let end = line(1, &format!(r#""table":"bag","rows":{row_count},"changed":true"#));
        assert!(export_from(&stores, None, first.token.clone()).await.ends_with(&(end + &gold(1, "5"))));
    }
    remove_void_tables(&*main, held(&hero, 2)).await.unwrap();
    assert_eq!(export_all(&stores).await, gold(1, "5"));
}

#[tokio::test]
async fn a_broken_line_is_named_with_its_remedy() {
    let (stores, _) = stores();
    let row = line(2, r#""table":"bag","row":[1],"value":1"#);
    for (broken, number, remedy) in [
        (gold(2, "1")[..30].to_owned(), 3, "one whole JSON object"),
        (gold(2, "1").replace("Hero", "Zero"), 3, "start one that does"),
        (gold(2, "1").replace("\"2\"", "1.8e19"), 3, "as a text"),
        (gold(2, r#"1,"stor":"cold""#), 3, "\"stor\" does not belong"),
        (gold(2, r#"{"millet.rows":3}"#), 3, "marks a table"),
        (gold(2, &format!("\"{}\"", "x".repeat(limits::STATE_BYTES))), 3, "shorten the value"),
        (gold(1, "2"), 3, "line 1 has gold"),
        (line(2, r#""state":"gold""#), 3, "\"value\" is missing"),
        (row.replace("[1]", "[1.5]"), 3, "integers"),
        (row.clone(), 3, "has no end"),
        (row.clone() + &bag(3, 0..0, ""), 4, "has no end"),
        (gold(2, "1") + &bag(1, 0..0, ""), 4, "lines together"),
        (row.repeat(2), 4, "sort the table's rows"),
        (row.clone() + &bag(2, 0..0, ""), 4, "the table has 1"),
    ] {
        let said = import_all(&stores, &(gold(1, "1") + "\n" + &broken), KEEP).await.unwrap_err().to_string();
        assert!(said.starts_with(&format!("line {number}: ")) && said.contains(remedy), "{remedy}: {said}");
    }
    assert_eq!(export_all(&stores).await, "");
}

#[tokio::test]
async fn an_erasure_reaches_all_stores_and_fences_earlier_writers() {
    let ((stores, main), hero, other) = (stores(), grain(1), grain(2));
    let text = bag(1, 0..1100, "1") + &line(1, r#""store":"cold","state":"old","value":1"#);
    import_all(&stores, &text, KEEP).await.unwrap();
    let sent = vec![Outgoing { to: hero.clone(), due_ms: 0, body: Bytes::new() }];
    let part = Part::new(held(&other, 1).write("gold", Version(0)), Change::Save("6".into())).with_sent(sent);
    main.commit(Commit::new(vec![part]).unwrap()).await.unwrap();
    let erased = erase(&stores, held(&hero, 2), &[]).await.unwrap();
    assert_eq!((erased.state_count, erased.row_count, erased.message_count), (2, 1100, 1));
    assert!(
        expiry::write(&*main, held(&hero, 1), Default::default(), Some(Expiry { at_ms: 5 })).await.is_err()
    );
    assert!(import_all(&stores, &gold(1, "1"), OVERWRITE).await.unwrap_err().to_string().contains("fenced"));
    assert_eq!(export_all(&stores).await, gold(2, "6"));
    assert_eq!(main.rows(RowRange::all(&hero, "bag")).await.unwrap().rows.items, []);
}

#[tokio::test]
async fn the_probe_finds_a_store_that_reads_but_takes_no_commit() {
    let (cold, hero) = (Arc::new(MemoryStore::new()), grain(1));
    let stores = Stores::new(vec![(DEFAULT.into(), stores().1), ("cold".into(), cold.clone())]);
    assert_eq!((probe(&stores, held(&hero, 1), None).await, cold.row_count()), (Ok(()), 0));
    cold.seal("elsewhere", false).await.unwrap();
    assert!(probe(&stores, held(&hero, 1), None).await.is_err());
}

/// Each write has looked before the one before it arrived.
#[tokio::test]
async fn a_renewal_is_not_taken_for_the_repeat_of_a_late_one_and_a_final_expiry_stays() {
    let ((_, main), hero) = (stores(), grain(1));
    for expiry in [Some(Expiry { at_ms: 5 }), Some(Expiry { at_ms: 9 }), None, Some(Expiry::FINAL)] {
        expiry::write(&*main, held(&hero, 1), Default::default(), expiry).await.unwrap();
        assert_eq!(Expiry::of(&main.look(&hero, expiry::NAME).await.unwrap()), Ok(expiry));
    }
    let cancelled = expiry::write(&*main, held(&hero, 1), Default::default(), None).await;
    assert_matches!(cancelled, Err(DataError::Refused(_)));
}

/// A store with only the methods that every store must have.
struct Plain(MemoryStore);

type Reply<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

impl StateStore for Plain {
    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Reply<'a, Stored> {
        self.0.open(grain, slot, token)
    }
    fn open_shard<'a>(&'a self, ty: &'a GrainType, at: ShardId, by: Grant, of: SessionId) -> Reply<'a, ()> {
        self.0.open_shard(ty, at, by, of)
    }
    fn load<'a>(&'a self, grain: &'a GrainId, slot: &'a str, at: ShardId, by: Token) -> Reply<'a, Stored> {
        self.0.load(grain, slot, at, by)
    }
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Reply<'a, Version> {
        self.0.save(write, value)
    }
    fn clear<'a>(&'a self, write: Write<'a>) -> Reply<'a, Version> {
        self.0.clear(write)
    }
}

#[tokio::test]
async fn a_store_without_tables_takes_and_loses_declared_states_and_is_named_as_skipped() {
    let (plain, hero): (Store, _) = (Arc::new(Plain(MemoryStore::new())), grain(1));
    let stores = Stores::new(vec![(DEFAULT.into(), plain.clone())]);
    assert_eq!(import_all(&stores, &gold(1, "5"), KEEP).await, Ok([1, 0, 0]));
    assert_matches!(import_all(&stores, &bag(1, 0..1, "5"), KEEP).await, Err(DataError::Invalid(_)));
    assert_eq!((export_all(&stores).await, stores.skipped()), (String::new(), vec![DEFAULT.into()]));
    let declared = [Place { store: DEFAULT.into(), name: "gold".into() }];
    assert_eq!(erase(&stores, held(&hero, 2), &declared).await.unwrap().state_count, 1);
    assert_eq!(plain.look(&hero, "gold").await.unwrap().value, None);
}
