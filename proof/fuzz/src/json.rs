//! JSON from and to players: arguments whose numbers are written as text, and the quoting of long integers.

use std::collections::BTreeMap;

use millet_codec::json::{Form, parse, quote_long_integers, travel, write};
use serde::{Deserialize, Serialize, de::IgnoredAny};

#[derive(Serialize, Deserialize, Debug)]
struct Arguments {
    orders: Option<Vec<Order>>,
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(tag = "type")]
enum Order {
    Give { item: u64, to: String },
    Pack { item: String, slots: BTreeMap<i64, (f64, String)> },
}

pub(crate) fn run(input: &[u8]) {
    let Ok(json) = std::str::from_utf8(input) else { return };
    let quoted = quote_long_integers(json);
    if serde_json::from_str::<IgnoredAny>(json).is_ok() {
        serde_json::from_str::<IgnoredAny>(&quoted).expect("it is still JSON");
        assert_eq!(quote_long_integers(&quoted), quoted);
    }
    drop(travel::pack(json, &["orders"]).and_then(|packed| travel::unpack::<Arguments>(&packed)));
    if let Ok(value) = parse::<Arguments>(json) {
        let back: Arguments =
            parse(&write(&value, Form::Sent).expect("it has a form")).expect("it is taken back");
        assert_eq!(format!("{back:?}"), format!("{value:?}"));
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let orders = r#"{"orders":[{"type":"Give","item":9007199254740993,"to":"9007199254740993"},
        {"type":"Pack","item":"5","slots":{"-1":["NaN","NaN"],"2":[1e20,"\"\u00e9"]}}]}"#;
    vec![orders.into()]
}
