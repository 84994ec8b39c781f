//! Each rule of the comparison, as one edit of a manifest.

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
    let [from, to] = [from, to].map(|text| text.replace('\'', "\""));
    assert!(GOLDEN.contains(&from), "{from}");
    Manifest::from_json(&GOLDEN.replacen(&from, &to, 1)).unwrap()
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
'left':{'shape':'u32','absent':'default'} | | breaking (clients): H method buy result.left
'error':'text' | 'error':'u8' | breaking (forward): H method buy error; breaking (clients): H method buy error
'protobuf':true, | | breaking (forward): P encoding
'gold' | 'coins' | breaking (clients): P method Pay request.gold
'number':1 | 'number':2 | breaking (forward): P method Pay request.gold; breaking (clients): P method Pay request.gold
'news' | 'feed' | breaking (forward): topic news
'message':'text' | 'message':'u8' | breaking (forward): topic news; breaking (clients): topic news";

#[test]
fn d1_each_change_is_named_for_the_way_on_which_it_breaks() {
    for edit in EDITS.lines().skip(1) {
        let [from, to, expected] = Vec::from_iter(edit.split('|').map(str::trim))[..] else {
            panic!("{edit}")
        };
        let report = compare(&golden(), &edited(from, to)).unwrap();
        let heads = report.findings().map(|finding| finding.to_string().lines().next().unwrap().to_owned());
        assert_eq!(Vec::from_iter(heads).join("; "), expected, "{edit}");
        assert_eq!(report.is_safe(), !expected.contains("breaking") && !expected.contains("refused"));
    }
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
        assert!(matches!(Manifest::from_json(text), Err(ManifestError::Malformed(_))), "{text}");
    }
    assert!(!compare(&edited("'bag'", r"'\u001b[2J'"), &golden()).unwrap().to_string().contains('\x1b'));
}
