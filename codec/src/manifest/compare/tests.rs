//! Each rule of the comparison, as one edit of a manifest.

use std::assert_matches;

use serde_json::{Value, json};

use crate::manifest::{Manifest, ManifestError, compare};

/// Format 1. Games keep such files, so every later build must read it.
const GOLDEN: &str = r#"{"millet_manifest":1,"build":"1.0","types":{"H":{"routing":{"key":"int","shards":4},"versions":[1,1],
"states":{"bag":{"store":"default","versions":[1,1],"row_key":{"tuple":["u32"]},"value":{"struct":{"fields":{
"id":{"shape":"u32"},"kind":{"shape":{"enum":{"variants":{"Axe":"unit"}}}},"wear":{"shape":"u32","absent":"default"}}}}}},
"methods":{"buy":{"open_to":["outside"],"once":true,"arguments":{"n":{"shape":"u32","absent":"default"}},
"result":{"struct":{"fields":{"left":{"shape":"u32","absent":"default"}}}},"error":"text"}}},
"P":{"routing":{"key":"text"},"versions":[1,1],"states":{},"protobuf":true,"methods":{"Pay":{"open_to":["outside"],
"arguments":{"gold":{"shape":"u64","absent":"default","number":1}},"result":"unit"}}}},
"topics":{"news":{"partitions":1,"open_to":["outside_readers"],"message":"text"}}}"#;

fn golden() -> Manifest {
    Manifest::from_json(GOLDEN).unwrap()
}

fn edited(from: &str, to: &str) -> Manifest {
    edit_of(GOLDEN, from, to)
}

fn edit_of(json: &str, from: &str, to: &str) -> Manifest {
    let [from, to] = [from, to].map(|text| text.replace('\'', "\""));
    assert!(json.contains(&from), "{from}");
    Manifest::from_json(&json.replacen(&from, &to, 1)).unwrap()
}

/// What is replaced, by what, and the findings.
const EDITS: &str = "
'1.0' | '1.1' |
'int' | 'text' | refused (forward): H key
,'shards':4 | | refused (forward): H ownership
{'key':'text'} | {'key':'text','shards':2} | refused (forward): P ownership
[1,1] | [2,2] | breaking (forward): H version 1 dropped; breaking (back): H version 2
'store':'default' | 'store':'cold' | breaking (forward): H table bag store
'row_key':{'tuple':['u32']}, | | breaking (forward): H table bag
['u32'] | ['text'] | breaking (forward): H table bag[key].0
[1,1],'row | [1,2],'row | breaking (back): H table bag version 2; unjudged (forward): H table bag version 2
[1,1],'row | [1,2],'downgrades':true,'row | note (back): H table bag version 2; unjudged (forward): H table bag version 2
'id':{'shape':'u32'} | 'id':{'shape':'i64'} |
'id':{'shape':'u32'} | 'id':{'shape':'i32'} | breaking (forward): H table bag.id
'id':{'shape':'u32'} | 'id':{'shape':{'option':'u32'}} | breaking (back): H table bag.id
'id':{'shape':'u32'} | 'id':{'shape':{'unknown':'hidden'}} | unjudged (forward): H table bag.id
'id':{'shape':'u32'}, | | breaking (back): H table bag.id
'id': | 'luck':{'shape':'u8'},'id': | breaking (forward): H table bag.luck
'id': | 'luck':{'shape':'u8','absent':'unknown'},'id': | unjudged (forward): H table bag.luck
'wear': | 'damage': | breaking (forward): H table bag.wear
'wear':{'shape':'u32' | 'damage':{'shape':{'option':'u64'} | breaking (forward): H table bag.wear
'wear':{'shape':'u32' | 'look':{'shape':'text' | unjudged (back): H table bag.look; unjudged (forward): H table bag.wear
'wear':{ | 'wear':{'aliases':['damage'], |
,'wear':{'shape':'u32','absent':'default'}} | } |
,'wear':{'shape':'u32','absent':'default'}} | },'denies_unknown':true | breaking (forward): H table bag.wear
'Axe' | 'Bow' | breaking (forward): H table bag.kind::Axe; breaking (back): H table bag.kind::Bow
'states':{'bag' | 'states_unknown':'it panicked','states':{'x' | unjudged (forward): H states
'buy' | 'get' | breaking (forward): H method buy; breaking (clients): H method buy
['outside'] | [] | breaking (clients): H method buy
'once':true, | | breaking (forward): H method buy once
'once':true, | 'once':true,'stream':true, | breaking (clients): H method buy result
'n': | '_n': |
'n':{'shape':'u32' | 'n':{'shape':'text' | breaking (clients): H method buy(n); note (forward): H method buy(n)
'n':{'shape':'u32','absent':'default'} | | breaking (clients): H method buy(n); note (back): H method buy(n)
'n': | 'm':{'shape':'u8','absent':'default'},'n': | breaking (clients): H method buy(m); note (back): H method buy(m)
'n': | 'm':{'shape':{'option':'u8'},'absent':'default'},'n': | note (back): H method buy(m)
'n':{'shape':'u32' | 'n':{'shape':'u64' |
'n':{'shape':'u32' | 'n':{'shape':'u128' | breaking (back): H method buy(n)
'n':{'shape':'u32' | 'n':{'shape':{'option':'i128'} | breaking (back): H method buy(n)
'left':{'shape':'u32' | 'left':{'shape':'u64' | note (clients): H method buy result.left
'left':{'shape':'u32' | 'left':{'shape':'u128' | breaking (back): H method buy result.left; breaking (clients): H method buy result.left
'id':{'shape':'u32'} | 'id':{'shape':'u128'} |
'left':{'shape':'u32','absent':'default'} | | breaking (clients): H method buy result.left
'error':'text' | 'error':'u8' | breaking (forward): H method buy error; breaking (clients): H method buy error
'protobuf':true, | | breaking (forward): P encoding
'gold' | 'coins' | breaking (clients): P method Pay request.gold
'number':1 | 'number':2 | breaking (forward): P method Pay request.gold; breaking (clients): P method Pay request.gold
'news' | 'feed' | breaking (forward): topic news
'message':'text' | 'message':'u8' | breaking (forward): topic news; breaking (clients): topic news";

/// The same format with what 0.1.3 has added.
const WITH_TERMS: &str = r#"{"millet_manifest":1,"build":"1.0","types":{"H":{"routing":{"key":"int"},"versions":[1,1],
"terms":{"answers_ms":86400000,"history":{"ms":60000,"bytes":8192}},"states":{
"log":{"store":"default","versions":[1,1],"value":{"list":"u8"},"mode":{"behind_ms":500},"never_restored":true},
"pin":{"store":"default","versions":[1,1],"value":{"list":"text"},"sets":[""],"secret":true}},"methods":{
"buy":{"once":true,"once_by":"receipt","arguments":{"order":{"shape":"text"},"receipt":{"shape":"u32"}},"result":"unit"},
"pay":{"transaction":"begin_or_join","arguments":{},"result":"unit"},"see":{"arguments":{},"result":"unit"}}}},
"topics":{"news":{"partitions":1,"message":"text","retention":{"ms":7000,"bytes":100}}}}"#;

const EDITS_OF_TERMS: &str = "
'once_by':'receipt' | 'once_by':'order' | breaking (forward): H method buy once
'once_by':'receipt', | | breaking (forward): H method buy once
'receipt':{'shape':'u32' | 'receipt':{'shape':'u64' |
'receipt':{'shape':'u32' | 'receipt':{'shape':{'option':'u32'} | breaking (forward): H method buy once; note (back): H method buy(receipt)
'once_by':'receipt','arguments':{'order':{'shape':'text'},'receipt' | 'once_by':'_receipt','arguments':{'order':{'shape':'text'},'_receipt' |
'see':{ | 'see':{'once':true, | breaking (back): H method see once
'transaction':'begin_or_join', | | breaking (forward): H method pay transaction
'begin_or_join' | 'join' | breaking (forward): H method pay transaction
'see':{ | 'see':{'transaction':'begin_or_join', | note (back): H method see transaction
86400000 | 3600000 | breaking (forward): H requests_kept
86400000 | 86400001 | note (back): H requests_kept
60000 | 59999 | breaking (forward): H history retention
8192 | 4096 | breaking (forward): H history bytes
,'history':{'ms':60000,'bytes':8192} | | breaking (forward): H history
,'never_restored':true | | breaking (forward): H state log never_restored
'secret':true | 'secret':true,'never_restored':true | note (back): H state pin never_restored
,'secret':true | | breaking (forward): H state pin secret
'never_restored':true | 'never_restored':true,'secret':true | breaking (forward): H state log secret
500 | 501 | breaking (forward): H state log mode
{'behind_ms':500} | 'manual' | breaking (forward): H state log mode
'mode':{'behind_ms':500}, | |
'sets':[''], | | breaking (back): H state pin
{'list':'u8'} | {'list':'u8'},'sets':[''] | unjudged (forward): H state log
7000 | 6000 | breaking (forward): topic news retention
'bytes':100 | 'bytes':99 | breaking (forward): topic news bytes";

/// The same format with an index.
const WITH_INDEX: &str = r#"{"millet_manifest":1,"build":"1.0","types":{"H":{"routing":{"key":"int"},"versions":[1,1],
"methods":{},"states":{"pin":{"store":"default","versions":[1,1],"value":"u8"}},"indexes":{
"by_pin":{"state":"pin","version":1,"key":{"tuple":["u8"]},"shown":"unit","code":"0a"}}}},"topics":{}}"#;

const EDITS_OF_INDEX: &str = "
['u8'] | ['text'] | breaking (forward): H index by_pin key
['u8'] | ['u8','u8'] | breaking (forward): H index by_pin key
'unit','code':'0a' | 'text','code':'0b' | breaking (forward): H index by_pin projection
'0a' | '0b' | unjudged (forward): H index by_pin function
1,'key':{'tuple':['u8']},'shown':'unit','code':'0a' | 2,'key':{'tuple':['text']},'shown':'text','code':'0b' | note (forward): H index by_pin
'state':'pin' | 'state':'other' | note (forward): H index by_pin
'by_pin' | 'by_code' | note (forward): H index by_code; note (forward): H index by_pin
'0a' | '0a','unique':true | unjudged (forward): H index by_pin unique
'version':1 | 'version':2,'unique':true | note (forward): H index by_pin; unjudged (forward): H index by_pin unique
'indexes' | 'none' | note (forward): H index by_pin
'u8'}},'indexes' | 'u8','secret':true}},'none' | breaking (forward): H index by_pin";

#[test]
fn k3_an_index_that_changes_needs_a_new_version() {
    let old = Manifest::from_json(WITH_INDEX).unwrap();
    assert_eq!(json!(old), WITH_INDEX.parse::<Value>().unwrap());
    assert_findings(WITH_INDEX, EDITS_OF_INDEX);
    for (from, to) in [("['u8']", "['text']"), ("'0a'", "'0b'")] {
        let report = compare(&old, &edit_of(WITH_INDEX, from, to)).unwrap().to_string();
        assert!(report.contains("raise its `version` to 2"), "{report}");
    }
    let unique = WITH_INDEX.replace(r#""0a""#, r#""0a","unique":true"#);
    assert_findings(&unique, "\n'1.0' | '1.1' |\n,'unique':true | | note (back): H index by_pin unique");
    let hidden = WITH_INDEX.replace(r#""unit""#, r#"{"unknown":"untagged"}"#);
    assert_findings(&hidden, "\n'1.0' | '1.1' | unjudged (forward): H index by_pin projection");
}

#[test]
fn the_first_index_ends_the_rollback_of_the_members_also_on_a_new_type() {
    let (none, mut new) =
        (edit_of(WITH_INDEX, "'indexes'", "'none'"), Manifest::from_json(WITH_INDEX).unwrap());
    let subjects = |new: &Manifest| {
        Vec::from_iter(compare(&none, new).unwrap().findings().map(|found| found.subject.clone()))
    };
    assert_eq!(subjects(&new), ["H index by_pin", "indexes"]);
    let indexed = new.types.insert("H".into(), none.types["H"].clone()).unwrap();
    new.types.insert("New".into(), indexed);
    assert_eq!(subjects(&new), ["indexes"]);
}

#[test]
fn d1_each_change_is_named_for_the_way_on_which_it_breaks() {
    assert_findings(GOLDEN, EDITS);
}

#[test]
fn a_build_that_promises_less_about_stored_data_breaks() {
    assert_eq!(json!(Manifest::from_json(WITH_TERMS).unwrap()), WITH_TERMS.parse::<Value>().unwrap());
    assert_findings(WITH_TERMS, EDITS_OF_TERMS);
}

#[test]
fn the_options_that_an_older_manifest_lacks_are_not_judged() {
    fn strip(json: &mut Value) {
        let added =
            ["terms", "sets", "mode", "secret", "never_restored", "once_by", "transaction", "retention"];
        if let Value::Object(members) = json {
            members.retain(|name, _| !added.contains(&name.as_str()));
            members.values_mut().for_each(strip);
        }
    }
    let mut older = WITH_TERMS.parse().unwrap();
    strip(&mut older);
    let [older, newer] =
        [older.to_string().as_str(), WITH_TERMS].map(|json| Manifest::from_json(json).unwrap());
    let report = compare(&older, &newer).unwrap();
    assert_eq!(Vec::from_iter(report.findings().map(|found| &*found.subject)), ["options"]);
    assert!(report.is_safe());
    assert_eq!(compare(&newer, &older).unwrap().findings().count(), 0);
}

fn assert_findings(json: &str, edits: &str) {
    for edit in edits.lines().skip(1) {
        let [from, to, expected] = Vec::from_iter(edit.split('|').map(str::trim))[..] else {
            panic!("{edit}")
        };
        let report = compare(&Manifest::from_json(json).unwrap(), &edit_of(json, from, to)).unwrap();
        let heads = report.findings().map(|finding| finding.to_string().lines().next().unwrap().to_owned());
        assert_eq!(Vec::from_iter(heads).join("; "), expected, "{edit}");
        assert_eq!(report.is_safe(), !expected.contains("breaking") && !expected.contains("refused"));
    }
}

#[test]
fn a_version_that_is_no_longer_read_is_named() {
    let report = compare(&edited("[1,1],'row", "[1,2],'row"), &edited("[1,1],'row", "[2,2],'row")).unwrap();
    assert_eq!(report.failures().next().unwrap().subject, "H table bag version 1 dropped");
}

#[test]
fn a_new_field_of_rows_without_an_id_is_named() {
    for (name, expected) in [("'id':", &[][..]), ("'size':", &["H table bag.luck"])] {
        let new = edited("'id':", &format!("'luck':{{'shape':'u8','absent':'default'}},{name}"));
        let report = compare(&edited("'id':", name), &new).unwrap();
        assert_eq!(Vec::from_iter(report.findings().map(|found| &*found.subject)), expected);
        assert!(report.is_safe());
    }
}

#[test]
fn a_breaking_change_can_be_accepted_and_a_refused_one_cannot() {
    for (mut new, is_safe) in [(edited("'bag'", "'sack'"), true), (edited(":4", ":8"), false)] {
        new.accepted = ["H table bag".into(), "H shards".into()].into();
        assert_eq!(compare(&golden(), &new).unwrap().is_safe(), is_safe);
    }
}

#[test]
fn another_game_or_format_is_an_error_and_names_stay_text() {
    assert_eq!(json!(golden()), GOLDEN.parse::<Value>().unwrap());
    let (old, mut other) = (edited("'P'", "'kit.Wallet'"), edited("'P'", "'kit.Wallet'"));
    let hero = other.types.remove("H").unwrap();
    other.types.insert("Car".into(), hero);
    assert_eq!(compare(&old, &other), Err(ManifestError::OtherGame { old: "H".into(), new: "Car".into() }));
    assert_eq!(Manifest::from_json(r#"{"millet_manifest":2}"#), Err(ManifestError::Format(2)));
    for text in ["", "{}", "7", &GOLDEN[..200]] {
        assert_matches!(Manifest::from_json(text), Err(ManifestError::Malformed(_)), "{text}");
    }
    assert!(!compare(&edited("'bag'", r"'\u001b[2J'"), &golden()).unwrap().to_string().contains('\x1b'));
}
