#![allow(unused)]
use millet_macros::Grain;

struct Persistent<T>(T);

#[derive(Grain)]
struct Rank {
    best: Persistent<u64>,
}

fn main() {}
