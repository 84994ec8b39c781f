//! Two builds of one type side by side: what the older one does not know survives its saves.

use std::collections::BTreeMap;

use millet_codec::json::{Loaded, load, save};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

#[derive(Serialize, Deserialize, Default)]
struct Player {
    name: String,
    coins: u64,
    #[serde(default)]
    guild: Guild,
    #[serde(default)]
    bag: Vec<Item>,
    #[serde(default)]
    friends: BTreeMap<u64, Friend>,
    #[serde(default)]
    slot: Slot,
}
#[derive(Serialize, Deserialize, Default)]
struct Guild {
    name: String,
}
#[derive(Serialize, Deserialize)]
struct Item {
    id: u64,
    count: u64,
}
#[derive(Serialize, Deserialize)]
struct Friend {
    since: u64,
}
#[derive(Serialize, Deserialize, Default)]
#[serde(tag = "kind")]
enum Slot {
    #[default]
    Empty,
    Sword {
        level: u64,
    },
}

/// Loads, changes and saves, as a turn does.
pub fn turn<T: Serialize + DeserializeOwned>(
    json: &str,
    change: impl FnOnce(&mut T),
) -> (String, Vec<String>) {
    let Loaded { mut value, kept } = load::<T>(json.as_bytes()).unwrap_or_else(|e| panic!("{json}: {e}"));
    change(&mut value);
    let saved = save(&value, kept.as_ref()).unwrap_or_else(|e| panic!("{json}: {e}"));
    (saved.json, saved.dropped.into_iter().map(str::to_owned).collect())
}
#[track_caller]
pub fn becomes<T: Serialize + DeserializeOwned>(json: &str, change: impl FnOnce(&mut T), wanted: &str) {
    assert_eq!(turn(json, change), (wanted.to_owned(), vec![]));
}

#[test]
fn unknown_fields_stay_where_they_were() {
    let rest = r#""guild":{"name":""},"bag":[],"friends":{},"slot":{"kind":"Empty"}"#;
    becomes::<Player>(
        r#"{"name":"anna","level":9.50,"coins":5}"#,
        |p| p.coins += 1,
        &format!(r#"{{"name":"anna","coins":6,{rest},"level":9.50}}"#),
    );
    becomes::<Guild>(
        r#"{"name":"a","motto":{"text": "b"}}"#,
        |g| g.name = "c".into(),
        r#"{"name":"c","motto":{"text": "b"}}"#,
    );
    let (json, dropped) =
        turn::<BTreeMap<u64, Friend>>(r#"{"7":{"since":1,"note":"x"},"8":{"since":2,"note":"y"}}"#, |f| {
            f.remove(&7);
            f.insert(9, Friend { since: 3 });
            f.get_mut(&8).expect("there").since = 4;
        });
    assert_eq!(json, r#"{"8":{"since":4,"note":"y"},"9":{"since":3}}"#);
    assert_eq!(dropped, ["note"], "the entry may have moved");
}

/// An item is known by its first field, wherever it moves.
#[test]
fn unknown_fields_follow_the_items_of_a_list() {
    becomes::<Vec<Item>>(
        r#"[{"id":1,"count":1,"rare":true},{"id":2,"count":1},{"id":3,"count":1,"rare":false}]"#,
        |bag| {
            bag.push(Item { id: 4, count: 1 });
            bag.reverse();
            bag[1].count = 7;
        },
        r#"[{"id":4,"count":1},{"id":3,"count":7,"rare":false},{"id":2,"count":1},{"id":1,"count":1,"rare":true}]"#,
    );
    let (json, dropped) = turn::<Vec<Item>>(r#"[{"id":1,"count":1,"rare":true}]"#, |bag| bag[0].id = 2);
    assert_eq!((json.as_str(), dropped), (r#"[{"id":2,"count":1}]"#, vec!["rare".to_owned()]));
}

/// What belongs to one variant would be read as a field of another.
#[test]
fn unknown_fields_of_a_variant_go_with_it() {
    let sword = r#"{"kind":"Sword","level":1,"gem":"ruby"}"#;
    let up = |slot: &mut Slot| {
        if let Slot::Sword { level } = slot {
            *level += 1
        }
    };
    becomes::<Slot>(sword, up, r#"{"kind":"Sword","level":2,"gem":"ruby"}"#);
    let (json, dropped) = turn::<Slot>(sword, |slot| *slot = Slot::Empty);
    assert_eq!((json.as_str(), dropped), (r#"{"kind":"Empty"}"#, vec!["gem".to_owned()]));
}

#[derive(Serialize, Deserialize)]
struct Flat {
    id: u64,
    #[serde(flatten)]
    guild: Guild,
}

#[test]
fn unknown_fields_beside_flattened_ones_stay() {
    becomes::<Flat>(r#"{"id":1,"name":"a","level":2}"#, |f| f.id = 3, r#"{"id":3,"name":"a","level":2}"#);
}

#[derive(Serialize, Deserialize)]
struct Renamed {
    #[serde(alias = "coins")]
    gold: u64,
    /// Read for the last time: how a field is dropped on purpose.
    #[serde(default, skip_serializing)]
    legacy: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    title: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Wrapped {
    #[serde(flatten)]
    inner: Renamed,
}

/// Only what no field reads is unknown, however it is read.
#[test]
fn a_field_that_is_read_and_not_written_is_dropped() {
    let json = r#"{"coins":5,"legacy":1,"title":null,"level":2}"#;
    let wanted = r#"{"gold":5,"level":2}"#;
    becomes::<Renamed>(json, |_| {}, wanted);
    becomes::<Wrapped>(json, |w| assert_eq!(w.inner.legacy, Some(1)), wanted);
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(deny_unknown_fields)]
struct Strict {
    gold: u64,
}

#[test]
fn a_type_that_denies_unknown_fields_is_obeyed() {
    let why = load::<Strict>(br#"{"gold":5,"level":2}"#).map(|l| l.value.gold).expect_err("denied");
    assert_eq!(why.to_string(), "field level: unknown field \"level\"; known: gold");
}

/// What an error needs to tell a renamed field from a new one.
#[test]
fn a_missing_field_is_told_with_those_that_nobody_reads() {
    let why = load::<Vec<Renamed>>(br#"[{"golds":5,"title":"x"}]"#).map(|_| ()).expect_err("no gold");
    let missing = why.missing().expect("a missing field");
    assert_eq!((why.to_string().as_str(), missing.field), ("field [0].gold is missing", "gold"));
    assert_eq!(missing.unread, ["golds"]);
}

/// Two saves by one activation: what the first one deleted is not there for the second.
#[test]
fn what_was_deleted_does_not_come_back_with_the_next_of_its_name() {
    fn turns<T: Serialize + DeserializeOwned>(
        json: &str,
        remove: impl FnOnce(&mut T),
        add: impl FnOnce(&mut T),
    ) -> String {
        let Loaded { mut value, kept } = load::<T>(json.as_bytes()).expect("readable");
        remove(&mut value);
        let first = save(&value, kept.as_ref()).expect("saved");
        add(&mut value);
        save(&value, first.kept.as_ref()).expect("saved").json
    }
    let json = r#"{"7":{"since":1,"note":"x"},"8":{"since":1,"note":"y"}}"#;
    let again = turns::<BTreeMap<u64, Friend>>(
        json,
        |f| f.retain(|id, _| *id != 7),
        |f| f.extend([(7, Friend { since: 1 })]),
    );
    assert_eq!(again, r#"{"7":{"since":1},"8":{"since":1,"note":"y"}}"#);
    let again = turns::<Option<Friend>>(
        r#"{"since":1,"note":"x"}"#,
        |f| *f = None,
        |f| *f = Some(Friend { since: 1 }),
    );
    assert_eq!(again, r#"{"since":1}"#);
    let again = turns::<Slot>(
        r#"{"kind":"Sword","level":1,"gem":"ruby"}"#,
        |s| *s = Slot::Empty,
        |s| *s = Slot::Sword { level: 1 },
    );
    assert_eq!(again, r#"{"kind":"Sword","level":1}"#);
    let again = turns::<Vec<Item>>(r#"[{"id":1,"count":1,"rare":true}]"#, Vec::clear, |bag| {
        bag.push(Item { id: 1, count: 1 })
    });
    assert_eq!(again, r#"[{"id":1,"count":1}]"#);
}

#[derive(Serialize, Deserialize)]
struct Stack {
    kind: String,
    count: u64,
}

/// A first field that several items share names none of them.
#[test]
fn unknown_fields_are_not_given_to_an_item_that_only_looks_like_theirs() {
    let bag = r#"[{"kind":"sword","count":1},{"kind":"sword","count":50,"gem":"ruby"}]"#;
    becomes::<Vec<Stack>>(bag, |_| {}, bag);
    becomes::<Vec<Stack>>(
        bag,
        |bag| bag.reverse(),
        r#"[{"kind":"sword","count":50,"gem":"ruby"},{"kind":"sword","count":1}]"#,
    );
    let gone = |json: &str, change: fn(&mut Vec<Stack>), wanted: &str| {
        assert_eq!(turn(json, change), (wanted.to_owned(), vec!["gem".to_owned()]));
    };
    gone(bag, |bag| bag[1].count = 49, r#"[{"kind":"sword","count":1},{"kind":"sword","count":49}]"#);
    gone(bag, |bag| drop(bag.pop()), r#"[{"kind":"sword","count":1}]"#);
    // Nobody here can tell which of the two was sold.
    let twins = r#"[{"kind":"sword","count":1},{"kind":"sword","count":1,"gem":"ruby"}]"#;
    becomes::<Vec<Stack>>(
        twins,
        |bag| bag.push(Stack { kind: "bow".into(), count: 1 }),
        &twins.replace("}]", r#"},{"kind":"bow","count":1}]"#),
    );
    gone(twins, |bag| drop(bag.pop()), r#"[{"kind":"sword","count":1}]"#);
    // One more of the kind has come, before the first was changed.
    gone(
        r#"[{"kind":"sword","count":2,"gem":"ruby"}]"#,
        |bag| {
            bag.insert(0, Stack { kind: "sword".into(), count: 9 });
            bag[1].count = 1;
        },
        r#"[{"kind":"sword","count":9},{"kind":"sword","count":1}]"#,
    );
}

/// An `Option` is like a list of one; a map in it has no first field.
#[test]
fn unknown_fields_do_not_pass_to_what_has_replaced_theirs() {
    let pet = r#"{"id":1,"count":1,"rare":true}"#;
    becomes::<Option<Item>>(
        pet,
        |pet| pet.iter_mut().for_each(|pet| pet.count = 2),
        r#"{"id":1,"count":2,"rare":true}"#,
    );
    let (json, dropped) = turn::<Option<Item>>(pet, |pet| *pet = Some(Item { id: 2, count: 1 }));
    assert_eq!((json.as_str(), dropped), (r#"{"id":2,"count":1}"#, vec!["rare".to_owned()]));
    becomes::<Option<BTreeMap<u64, Friend>>>(
        r#"{"7":{"since":1,"note":"x"}}"#,
        |friends| friends.iter_mut().for_each(|f| f.extend([(1, Friend { since: 1 })])),
        r#"{"1":{"since":1},"7":{"since":1,"note":"x"}}"#,
    );
}

#[derive(Serialize, Deserialize, PartialEq, Eq, Hash)]
struct Badge {
    id: u64,
    #[serde(default)]
    tier: u64,
}

/// A set is written in another order than it was read in.
#[test]
fn unknown_fields_in_a_set_stay_with_their_item_or_go() {
    let badges: Vec<String> = (0..20).map(|id| format!(r#"{{"id":{id},"tier":1,"note":{id}}}"#)).collect();
    for _ in 0..5 {
        let (json, _) = turn::<std::collections::HashSet<Badge>>(&format!("[{}]", badges.join(",")), |_| {});
        let all: Vec<BTreeMap<String, u64>> = millet_codec::json::parse(&json).expect("readable");
        assert!(all.iter().all(|badge| badge.get("note").is_none_or(|note| *note == badge["id"])), "{json}");
    }
}

#[derive(Serialize, Deserialize)]
struct Place {
    x: u64,
}
#[derive(Serialize, Deserialize)]
struct Tower {
    #[serde(default)]
    id: u64,
    at: Place,
    height: u64,
}
#[derive(Serialize, Deserialize)]
struct Camp {
    at: Place,
    tents: u64,
}

/// What the newer build added inside the first field, or left out of it, is no change.
#[test]
fn an_item_is_known_by_what_its_type_writes() {
    becomes::<Vec<Camp>>(
        r#"[{"at":{"x":1,"y":2},"tents":3}]"#,
        |camps| camps[0].tents = 4,
        r#"[{"at":{"x":1,"y":2},"tents":4}]"#,
    );
    becomes::<Vec<Tower>>(
        r#"[{"at":{"x":1,"y":2},"height":3}]"#,
        |towers| towers[0].height = 4,
        r#"[{"id":0,"at":{"x":1,"y":2},"height":4}]"#,
    );
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "t", content = "c")]
enum Held {
    Sword {
        level: u64,
    },
    Axe {
        level: u64,
    },
    #[serde(alias = "Sling")]
    Bow(Bow),
}
#[derive(Serialize, Deserialize)]
struct Bow {
    level: u64,
}
#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Inner {
    Sword { level: u64 },
    Axe { level: u64 },
}
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Bare {
    Sword { level: u64, edge: u64 },
    Axe { level: u64 },
}
#[derive(Serialize, Deserialize)]
struct Hand<T> {
    #[serde(default, skip_serializing)]
    #[expect(dead_code, reason = "only read")]
    legacy: Option<u64>,
    holds: T,
}
#[derive(Serialize, Deserialize)]
struct Fist<T> {
    id: u64,
    #[serde(flatten)]
    holds: T,
}

/// However a variant is written.
#[test]
fn unknown_fields_do_not_pass_from_one_variant_to_another() {
    fn gone<T: Serialize + DeserializeOwned>(json: &str, change: impl FnOnce(&mut T), wanted: &str) {
        becomes::<T>(json, |_| {}, &json.replace(r#""legacy":1,"#, ""));
        assert_eq!(turn(json, change), (wanted.to_owned(), vec!["gem".to_owned()]));
    }
    gone::<Held>(
        r#"{"t":"Sword","c":{"level":1,"gem":"ruby"}}"#,
        |held| *held = Held::Axe { level: 1 },
        r#"{"t":"Axe","c":{"level":1}}"#,
    );
    gone::<Fist<Held>>(
        r#"{"id":1,"t":"Bow","c":{"level":1,"gem":"ruby"}}"#,
        |hand| hand.holds = Held::Sword { level: 1 },
        r#"{"id":1,"t":"Sword","c":{"level":1}}"#,
    );
    gone::<Hand<Inner>>(
        r#"{"legacy":1,"holds":{"kind":"Sword","level":1,"gem":"ruby"}}"#,
        |hand| hand.holds = Inner::Axe { level: 1 },
        r#"{"holds":{"kind":"Axe","level":1}}"#,
    );
    gone::<Fist<Inner>>(
        r#"{"id":1,"kind":"Sword","level":1,"gem":"ruby"}"#,
        |hand| hand.holds = Inner::Axe { level: 1 },
        r#"{"id":1,"kind":"Axe","level":1}"#,
    );
    gone::<Bare>(
        r#"{"level":1,"edge":2,"gem":"ruby"}"#,
        |held| *held = Bare::Axe { level: 1 },
        r#"{"level":1}"#,
    );
    gone::<Fist<Bare>>(
        r#"{"id":1,"level":1,"edge":2,"gem":"ruby"}"#,
        |hand| hand.holds = Bare::Axe { level: 1 },
        r#"{"id":1,"level":1}"#,
    );
}

#[derive(Serialize, Deserialize)]
enum Weapon {
    #[serde(alias = "Sowrd")]
    Sword { level: u64 },
}

#[test]
fn a_variant_that_is_read_by_its_old_name_is_no_unknown_field() {
    becomes::<Hand<Weapon>>(
        r#"{"holds":{"Sowrd":{"level":1}},"gem":"ruby"}"#,
        |_| {},
        r#"{"holds":{"Sword":{"level":1}},"gem":"ruby"}"#,
    );
}

#[derive(Serialize, Deserialize)]
struct Base {
    home: Place,
    score: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    title: Option<String>,
}

#[test]
fn a_change_beside_unknown_fields_in_a_flattened_struct_keeps_them() {
    becomes::<Fist<Base>>(
        r#"{"id":1,"home":{"x":1,"y":2},"score":3,"level":4}"#,
        |hand| {
            hand.holds.home.x = 5;
            hand.holds.score = 6;
            hand.holds.title = Some("a".into());
        },
        r#"{"id":1,"home":{"x":5,"y":2},"score":6,"title":"a","level":4}"#,
    );
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Shelf {
    Both { names: BTreeMap<String, u8>, numbers: BTreeMap<i64, u8> },
}

/// Texts that look like numbers are written in a form of their own there.
#[test]
fn unknown_fields_stay_in_every_form() {
    let json = r#"{"kind":"Both","names":{"\u0032024":1},"numbers":{"-7":2},"level":3}"#;
    becomes::<Shelf>(json, |_| {}, json);
}

/// In 1,000 items, each with a field that only the newer build knows.
#[test]
fn many_are_kept() {
    let items =
        (0..1000).map(|n| format!(r#"{{"id":{n},"count":1,"rare":{n}}}"#)).collect::<Vec<_>>().join(",");
    let json = format!("[{items}]");
    becomes::<Vec<Item>>(&json, |_| {}, &json);
}

#[derive(Serialize, Deserialize)]
struct Nested {
    id: u64,
    inner: Option<Box<Nested>>,
}

/// On the stack of a test's thread.
#[test]
fn many_are_kept_in_one_another() {
    let end = r#"{"id":1,"inner":null,"rare":true}"#.to_owned();
    let json = (1..1000).fold(end, |inner, _| format!(r#"{{"id":1,"inner":{inner},"rare":true}}"#));
    becomes::<Nested>(&json, |_| {}, &json);
    let (_, dropped) = turn::<Nested>(&json, |nested| nested.inner = None);
    assert_eq!(dropped, ["rare"]);
}
