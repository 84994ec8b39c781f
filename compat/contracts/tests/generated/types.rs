//! Rust-first arguments whose types are called like something that is generated: a method, its arguments, or a struct
//! inside. Each means what it means where the grain stands.
#![allow(missing_docs, reason = "a test's types")]

use millet::{
    grain,
    rt::{Create, Ctx, Grain, Method},
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Default, Debug, PartialEq)]
pub struct Score {
    pub points: u64,
}
#[derive(Serialize, Deserialize, Default, Debug, PartialEq)]
pub struct Wire(u8);
#[derive(Serialize, Deserialize, Default, Debug, PartialEq)]
pub struct AddArgs(u8);

pub struct Table;
impl Grain for Table {
    type Service = TableService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}
#[grain(name = "realm.Table", key = text)]
impl Table {
    async fn score(&self, _: &Ctx<Self>) -> Score {
        Score::default()
    }
    async fn add(&mut self, _: &Ctx<Self>, score: Score, wire: Wire, more: self::AddArgs) -> u64 {
        score.points + u64::from(wire.0) + u64::from(more.0)
    }
}

#[test]
fn types_of_arguments_are_those_of_the_place_where_the_grain_stands() {
    let args = table::AddArgs { score: Score { points: 3 }, wire: Wire(4), more: AddArgs(5) };
    let read = table::Add::decode_args(table::Add::encode_args(&args).expect("small")).expect("good");
    assert_eq!((read.score, read.wire, read.more), (args.score, args.wire, args.more));
}
