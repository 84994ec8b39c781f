//! What another build has stored: unknown variants, a field under two names, a version.

use std::{
    collections::{BTreeMap, BTreeSet},
    marker::PhantomData,
};

use millet_codec::json::{known::is_in_message, load, named::skipped, versioned};
use serde::{Deserialize, Serialize};

use crate::json::kept::{becomes, turn};

#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    #[serde(alias = "Squire")]
    Knight,
    #[serde(other)]
    Other,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Pet {
    Dog,
    #[serde(other)]
    Other,
}

#[derive(Serialize, Deserialize)]
struct Hero {
    level: u8,
    class: Class,
    tried: Vec<Class>,
    pet: Option<Pet>,
}

#[test]
fn an_unknown_variant_stays_until_the_turn_replaces_it() {
    for pet in ["null", r#"{"kind":"Owl","wings":2}"#] {
        let json = format!(r#"{{"level":1,"class":"Druid","tried":["Knight","Bard"],"pet":{pet}}}"#);
        becomes::<Hero>(&json, |hero| hero.level = 7, &json.replace('1', "7"));
        let knight = json.replace("Druid", "Knight");
        assert_eq!(
            turn::<Hero>(&json, |hero| hero.class = Class::Knight),
            (knight.clone(), vec!["Druid".into()])
        );
        assert_eq!(turn::<Hero>(&json, |hero| hero.tried.reverse()).1, ["Bard"]);
        becomes::<Hero>(&json.replace("Druid", "Squire"), |_| {}, &knight);
    }
}

#[test]
fn an_unknown_variant_as_a_key_is_reported() {
    let dropped = |json| turn::<BTreeMap<Class, u8>>(json, |_| {}).1;
    assert_eq!(dropped(r#"{"Knight":1,"Druid":2,"Bard":3,"Other":4}"#), ["Bard", "Druid"]);
    assert_eq!(dropped(r#"{"Squire":1,"Other":4}"#), [""; 0]);
}

#[test]
fn an_unknown_key_is_reported_in_a_tagged_enum_and_in_a_flattened_map() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Wins { by: BTreeMap<Class, u8> },
    }
    #[derive(Serialize, Deserialize)]
    struct Flat {
        level: u8,
        #[serde(flatten)]
        by: BTreeMap<Class, u8>,
    }
    assert_eq!(turn::<Tagged>(r#"{"kind":"Wins","by":{"Squire":1,"Druid" :2}}"#, |_| {}).1, ["Druid"]);
    assert_eq!(turn::<Flat>(r#"{"level":1,"Squire":1,"Druid":2}"#, |_| {}).1, ["Druid"]);
}

#[test]
fn more_than_32_unknown_variants_are_kept_or_reported() {
    let json = serde_json::json!(BTreeMap::from_iter((10..50).map(|n| (n, format!("Class{n}"))))).to_string();
    becomes::<BTreeMap<u8, Class>>(&json, |_| {}, &json);
    let (_, dropped) = turn::<BTreeMap<u8, Class>>(&json.replace("Class49", "Squire"), |_| {});
    assert_eq!(dropped, ["(any variants among more than 32 changed texts)"]);
}

#[test]
fn a_tuple_with_more_elements_is_not_loaded() {
    assert!(load::<(u8, u8)>(b"[1,2,3]").is_err());
}

#[test]
fn what_a_set_loses_by_sorting_or_merging_its_items_is_reported() {
    #[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    struct Badge {
        class: Class,
    }
    let dropped = |json| turn::<BTreeSet<Option<Badge>>>(json, |_| {}).1;
    assert_eq!(dropped(r#"[{"class":"Knight"},{"class":"Knight","gem":"red"}]"#), ["gem"]);
    assert_eq!(dropped(r#"[{"class":"Knight","gem":"red"},null]"#), ["gem"]);
    assert_eq!(dropped(r#"[{"class":"Druid"},null]"#), ["Druid"]);
    assert_eq!(dropped(r#"[{"class":"Squire"},null]"#), [""; 0]);
}

#[test]
fn an_unknown_variant_under_an_alias_is_reported() {
    #[derive(Serialize, Deserialize)]
    struct Renamed {
        #[serde(alias = "job")]
        class: Class,
        #[serde(default, skip_serializing, rename = "motto")]
        _motto: String,
    }
    assert_eq!(turn::<Renamed>(r#"{"job":"Druid","motto":"on"}"#, |_| {}).1, ["Druid"]);
}

#[derive(Serialize, Deserialize, Default, Debug)]
#[serde(default)]
struct Purse {
    speed: u8,
    #[serde(alias = "coins")]
    gold: u64,
    #[serde(alias = "bags", skip_serializing_if = "Vec::is_empty")]
    inner: Vec<Purse>,
}

#[test]
fn of_a_field_under_two_names_the_later_counts_and_the_earlier_is_set_aside() {
    let json =
        r#"{"speed":1, "coins": 2, "inner":[{"gold":3,"coins":4,"millet.conflict.1.gold":0}], "gold": 501}"#;
    let inner = r#"{"speed":0,"gold":4,"millet.conflict.2.gold":3,"millet.conflict.1.gold":0}"#;
    let wanted = format!(r#"{{"speed":1,"gold":501,"inner":[{inner}],"millet.conflict.1.coins":2}}"#);
    assert_eq!(turn::<Purse>(json, |_| {}), (wanted.clone(), vec!["coins".into(), "gold".into()]));
    becomes::<Purse>(&wanted, |_| {}, &wanted);
    assert!(load::<Purse>(br#"{"speed":1,"gold":1,"gold":2}"#).is_err());
}

#[test]
fn what_a_rename_may_lose_is_reported() {
    assert_eq!(turn::<Purse>(r#"{"bags":[{"gold":1,"gem":2}]}"#, |_| {}).1, ["gem"]);
    let renamed = |json: &str| load::<Purse>(json.as_bytes()).unwrap().kept.unwrap().renamed().cloned();
    assert_eq!(renamed(r#"{"speed":1,"money":5}"#), Some(("gold".into(), "money".into())));
    assert_eq!(renamed(r#"{"speed":1,"gold":1,"money":5}"#), None);
}

#[test]
fn a_value_of_a_map_inherits_nothing_from_one_with_another_id() {
    #[derive(Serialize, Deserialize)]
    struct Item {
        wear: u8,
        id: u8,
    }
    let json = r#"{"1":{"wear":0,"id":1,"enchant":9}}"#;
    let put = |id| turn::<BTreeMap<u8, Item>>(json, |bag| _ = bag.insert(1, Item { wear: 5, id }));
    assert_eq!(put(1), (json.replace('0', "5"), vec![]));
    assert_eq!(put(2), (r#"{"1":{"wear":5,"id":2}}"#.into(), vec!["enchant".into()]));
}

#[test]
fn golden_versions_are_read_back_and_refused_by_a_type_without_versions() {
    let stored = versioned::join(2, r#"{"gold":1}"#.into());
    assert_eq!(stored, r#"[[true,[[-0.5]]],"millet.version",2,{"gold":1}]"#);
    assert_eq!(versioned::split(stored.as_bytes()), (2, &br#"{"gold":1}"#[..]));
    assert_eq!(
        versioned::split(b" [\n [ true, [ [ -0.5 ]\n] ], \"millet.version\" , 30 , [1] ]\n"),
        (30, &b"[1]"[..])
    );
    assert!(load::<Purse>(stored.as_bytes()).is_err());
    // A struct reads a list as a tuple does.
    assert!(load::<(String, u32, Purse)>(stored.as_bytes()).is_err());
    assert!(load::<(Purse, String, u32, Purse)>(stored.as_bytes()).is_err());
    for plain in [
        "",
        "[]",
        r#"[[true,[[-0.5]]],"millet.version"]"#,
        r#"[[true,[[-0.5]]],"millet.version","2",1]"#,
        r#"[[true,[[-0.5]]],"millet.version",2]"#,
    ] {
        assert_eq!(versioned::split(versioned::join(1, plain.into()).as_bytes()), (1, plain.as_bytes()));
    }
}

#[test]
fn a_value_is_found_in_a_message_only_as_it_is() {
    let message =
        rmp_serde::to_vec(&serde_json::json!({ "items": [{ "id": 1, "gem": 9, "new": 0 }] })).unwrap();
    assert!(is_in_message(r#"{"id":1,"gem":9}"#, &message));
    assert!(!is_in_message(r#"{"id":1,"gem":8}"#, &message));
    assert!(!is_in_message(r#"{"id":1,"gem":9}"#, &message[..9]));
}

#[test]
fn the_skipped_fields_of_a_message_are_named_up_to_a_limit() {
    type Nested = BTreeMap<String, Result<Option<Purse>, ()>>;
    let names = |purse: serde_json::Value| {
        let message = rmp_serde::to_vec(&serde_json::json!({ "ann": { "Ok": purse } })).unwrap();
        let mut names = Vec::new();
        skipped::during(|| skipped::read(&message, PhantomData::<Nested>).unwrap(), |all| names.extend(all));
        names
    };
    assert_eq!(names(serde_json::json!({ "a\n": 1, "bags": [{ "gem": { "cut": 1 } }] })), ["a\\n", "gem"]);
    assert_eq!(names(serde_json::json!({ "coins": 1 })), [""; 0]);
    assert_eq!(names((0..20).map(|n| (n.to_string().repeat(99), n)).collect()).concat().len(), 8 * 64);
}
