//! Values of every form that serde has, made from a seed. The SDKs' property tests send them back as arguments.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hasher as _},
};

use millet::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sample {
    plain: Scalars,
    wide: u128,
    orders: Vec<Order>,
    #[serde(flatten)]
    flat: Scalars,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Scalars {
    id: u64,
    change: i64,
    single: f32,
    double: Option<f64>,
    name: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Order {
    Give { item: u64, to: String },
    Swap { item: String, pair: (u64, String) },
    Pack { slots: BTreeMap<u64, String>, names: BTreeMap<String, f64> },
    Pay { price: Price, target: Target },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "t", content = "c")]
enum Price {
    Coins(u64),
    Voucher(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Target {
    Unit { unit: u64, owner: String },
    Spot { x: f64, map: String },
}

pub struct Values;

impl Grain for Values {
    type Service = ValuesService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Values", key = text)]
impl Values {
    #[client]
    async fn sample(&self, _: &Ctx<Self>, seed: u32) -> Sample {
        Dice::sample(seed)
    }

    /// Refuses any value but that of the seed. `Debug` tells a text from a number, and compares `NaN`.
    #[client]
    async fn check(&self, _: &Ctx<Self>, seed: u32, sample: Sample) -> Result<(), String> {
        let [sent, back] = [Dice::sample(seed), sample].map(|it| format!("{it:?}"));
        if sent == back { Ok(()) } else { Err(format!("{sent} came back as {back}")) }
    }
}

struct Dice(DefaultHasher);

impl Dice {
    fn sample(seed: u32) -> Sample {
        let mut dice = Self(DefaultHasher::new());
        dice.0.write_u32(seed);
        let orders = (0..dice.pick([1, 3, 8])).map(|_| dice.order()).collect();
        Sample { plain: dice.scalars(), wide: u128::from(dice.id()).pow(2), orders, flat: dice.scalars() }
    }

    fn roll(&mut self) -> u64 {
        self.0.write_u8(0);
        self.0.finish()
    }

    fn pick<T: Clone, const N: usize>(&mut self, of: [T; N]) -> T {
        of[usize::from(self.roll().to_le_bytes()[0]) % N].clone()
    }

    fn id(&mut self) -> u64 {
        let any = self.roll();
        self.pick([any, any % 3, (1 << 53) - 1, (1 << 53) + 1, 1 << 63, u64::MAX])
    }

    fn float(&mut self) -> f64 {
        let any = f64::from_bits(self.roll());
        self.pick([any, 0.1, 3.0, 1e19, 1.5e20, 5e-324, f64::NAN, f64::INFINITY, f64::NEG_INFINITY])
    }

    fn text(&mut self) -> String {
        let id = self.id().to_string();
        self.pick([&id, &id, "NaN", "Infinity", "true", "1.5", "", "é\"😀\\"]).into()
    }

    fn scalars(&mut self) -> Scalars {
        let (single, double) = (f32::from_bits((self.roll() >> 32) as u32), self.float());
        Scalars {
            id: self.id(),
            change: self.id().cast_signed(),
            single: self.pick([single, 0.1, f32::MAX, f32::NAN]),
            double: self.pick([Some(double), Some(double), None]),
            name: self.text(),
        }
    }

    fn order(&mut self) -> Order {
        let orders = [
            Order::Give { item: self.id(), to: self.text() },
            Order::Swap { item: self.text(), pair: (self.id(), self.text()) },
            Order::Pack {
                slots: (0..3).map(|_| (self.id(), self.text())).collect(),
                names: (0..3).map(|_| (self.text(), self.float())).collect(),
            },
            Order::Pay {
                price: Price::Coins(self.id()),
                target: Target::Spot { x: self.float(), map: self.text() },
            },
            Order::Pay {
                price: Price::Voucher(self.text()),
                target: Target::Unit { unit: self.id(), owner: self.text() },
            },
        ];
        self.pick(orders)
    }
}
