//! Fingerprints of `#[once]` calls are stored. Never change a golden number: repeats would be refused after an upgrade.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use millet::{
    prelude::*,
    rt::{
        Bytes, Hosted, Method, Service as _, ServiceInfo,
        codec::fingerprint::of_fields,
        marks::{Fingerprint, Marks, OnceMark, TransactionMark},
    },
};
use millet_ports::api::{Interfaces, JsonMethod};
use serde::{Deserialize, Serialize};

use crate::shop::{Till, till};

#[derive(Serialize, Deserialize)]
pub struct Receipt(String);

#[derive(Serialize, Deserialize)]
pub struct Cart {
    counts: HashMap<String, u8>,
    tags: HashSet<u16>,
    route: Vec<i32>,
}

/// Other containers, wider numbers, another order, and one field more.
#[derive(Serialize, Deserialize)]
pub struct LaterCart {
    #[serde(default)]
    coupon: Option<u64>,
    route: Vec<i64>,
    tags: BTreeSet<u64>,
    counts: BTreeMap<String, u64>,
}

#[derive(Default, Serialize, Deserialize)]
pub enum Wrap {
    Paper(f32),
    Cloth(bool, char),
    Chest {
        locks: u8,
    },
    #[default]
    Bare,
}

struct Store;

impl Grain for Store {
    type Service = StoreService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "shop.Store")]
#[expect(unused_variables, reason = "only the arguments matter")]
impl Store {
    #[once(receipt)]
    async fn buy(&mut self, _: &Ctx<Self>, receipt: Receipt, cart: Cart) {}
    #[once(receipt)]
    async fn buy_later(&mut self, _: &Ctx<Self>, wrap: Wrap, cart: LaterCart, receipt: String) {}
    #[once]
    async fn tip(&mut self, _: &Ctx<Self>) {}
}

/// JSON as the port `api` hands it on.
fn sent<M: Method>(json: &str) -> Bytes {
    let interfaces = Interfaces::new([ServiceInfo::of::<M::Service>()]).expect("a good interface");
    let method = JsonMethod::new(&interfaces, M::Service::NAME, M::INFO.name).expect("a method");
    method.arguments(json).expect("its arguments")
}

fn of<M: Method<Service: Hosted>>(args: Bytes) -> Fingerprint {
    M::Service::fingerprint(M::INFO.id, args).expect("readable")
}

fn of_json<M: Method<Service: Hosted>>(json: &str) -> Fingerprint {
    of::<M>(sent::<M>(json))
}

const CART: &str =
    r#"{"receipt":"r","cart":{"counts":{"a":1,"b":0,"c":3,"d":4},"tags":[5,1,900,3,2],"route":[-1,2]}}"#;
const ORDER: &str =
    r#"{"receipt":"r","parts":{"a":{},"b":{"parts":{"c":{},"d":{},"e":{}}},"f":{}},"notes":["x","y"]}"#;

#[test]
fn g11_fingerprints_are_golden() {
    let others =
        (Wrap::Paper(0.5), Wrap::Cloth(true, 'ß'), Wrap::Chest { locks: 2 }, Wrap::Bare, (), "x".repeat(600));
    let all = [
        of_json::<store::Buy>(CART),
        of_json::<store::Tip>("{}"),
        of_fields(&[], |fields| fields.add("others", &others, None)).unwrap(),
        of_json::<till::Buy>(ORDER),
        of_json::<till::Tip>(r#"{"number":300}"#),
    ];
    assert_eq!(all.each_ref().map(|f| f.id.as_deref()), [Some(&b"r"[..]), None, None, Some(b"r"), None]);
    assert_eq!(
        all.map(|f| f.digest),
        [
            1660120202684020704,
            3244421341483603138,
            4792901793180556507,
            5400750741387833424,
            11657820827966919021
        ]
    );
}

#[test]
fn g11_ids_are_golden() {
    fn id(value: impl Serialize) -> Vec<u8> {
        of_fields(&[], |fields| fields.id(&value)).unwrap().id.unwrap()
    }
    let take = |json| of_json::<till::Take>(json).id.unwrap();
    let bytes = [id(*b"42"), id(b"42".to_vec()), id(Bytes::from("42"))];
    assert_eq!(
        [id(42u8), id(42i128), id("42"), id(Receipt("42".into())), take(r#"{"number":42}"#)],
        [b"42"; 5]
    );
    assert_eq!(bytes, [b"42"; 3]);
    assert_eq!([id(0), take("{}")], [b"0"; 2]);
    assert_eq!(id(("a", -7)), b"\x04\x01a\x02\x02-7");
    assert_eq!(of_json::<till::Buy>("{}").id, Some(Vec::new()), "an empty id is refused by the grain's node");
}

#[test]
fn g11_equal_arguments_have_one_fingerprint_in_every_order_encoding_and_build() {
    let (cart, order) = (sent::<store::Buy>(CART), sent::<till::Buy>(ORDER));
    let wanted = (of::<store::Buy>(cart.clone()), of::<till::Buy>(order.clone()));
    // Each decoding seeds its maps anew.
    for _ in 0..20 {
        let cart = store::Buy::encode_args(&store::Buy::decode_args(cart.clone()).unwrap()).unwrap();
        // An overwritten receipt, and a discount of 0 that is written out.
        let order = Bytes::from([&b"\x0a\x01z\x20\x00"[..], &order].concat());
        assert_eq!((of::<store::Buy>(cart.clone()), of::<till::Buy>(order.clone())), wanted);
        assert_eq!((of::<store::BuyLater>(cart), of::<till::BuyLater>(order)), wanted);
    }
}

#[test]
fn g11_other_arguments_have_another_fingerprint() {
    let cart = CART.replacen('{', r#"{"wrap":"Bare","#, 1);
    let carts = [
        ("", ""),
        ("[-1,2]", "[2,-1]"),
        ("[-1,2]", "[]"),
        ("[-1,2]", "[0]"),
        (r#""b":0,"#, ""),
        ("900", "901"),
        (r#""route""#, r#""coupon":0,"route""#),
        (r#""Bare""#, r#"{"Chest":{"locks":0}}"#),
    ];
    let orders = [("", ""), (r#""x","y""#, r#""y","x""#), (r#""c":{},"#, ""), ("{}", r#"{"discount":1}"#)];
    let carts = carts.map(|(from, to)| of_json::<store::BuyLater>(&cart.replace(from, to)).digest);
    let orders = orders.map(|(from, to)| of_json::<till::BuyLater>(&ORDER.replace(from, to)).digest);
    assert_eq!((BTreeSet::from(carts).len(), BTreeSet::from(orders).len()), (carts.len(), orders.len()));
}

#[test]
fn options_of_a_contract_become_marks() {
    let wanted = [
        Marks::new(Some(TransactionMark::BeginOrJoin), Some(OnceMark::ByArgument)),
        Marks::new(None, Some(OnceMark::ByArgument)),
        Marks::new(Some(TransactionMark::Join), Some(OnceMark::ByArgument)),
        Marks::new(None, Some(OnceMark::ByRequest)),
    ];
    assert_eq!(Till::METHODS.iter().map(|m| Marks::of::<Till>(m.id)).collect::<Vec<_>>(), wanted);
}
