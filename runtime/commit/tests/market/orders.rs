//! What the market's clients ask for, drawn from a seed.

use std::time::Duration;

use super::{
    MS, SECOND, SHOP_COUNT,
    stall::{Answer, StallRef, Step, Step::*},
};

pub const FULL_DEADLINE: Duration = SECOND.saturating_mul(10);

/// A seeded sequence of numbers.
pub struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, end: u64) -> u64 {
        self.0 = xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes());
        self.0 % end
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize].clone()
    }

    pub fn ms_below(&mut self, end: u64) -> Duration {
        Duration::from_millis(self.below(end))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Method {
    Plain,
    Atomic,
    Once,
    Read(Vec<u64>),
    Peek,
}

#[derive(Clone, Debug)]
pub struct Order {
    pub id: u64,
    pub root: u64,
    pub method: Method,
    pub steps: Vec<Step>,
    pub deadline: Duration,
}

impl Order {
    /// `own` is the client's stall. Each order keeps the sum of all coins.
    pub fn draw(dice: &mut Dice, id: u64, own: u64) -> Self {
        let first = if dice.one_in(2) { 0 } else { dice.below(SHOP_COUNT) };
        let stride = 1 + dice.below(SHOP_COUNT - 1);
        let [a, b, c] = [0, 1, 2].map(|place| (first + place * stride) % SHOP_COUNT);
        let (coins, wait) = (dice.below(19) as i64 - 9, WaitMs(dice.below(8) as u32));
        let (pay, earn) = (Book(-coins), Book(coins));
        let at = |key, steps| Join(vec![(key, steps)]);
        let atomic = if dice.one_in(4) { Method::Once } else { Method::Atomic };
        let (root, method, mut steps) = match dice.below(23) {
            0..=3 => (own, atomic, vec![pay, at(a, vec![earn]), wait]),
            4 => (own, atomic, vec![Read(vec![b]), pay, wait, at(a, vec![earn, Visit])]),
            5 => (own, atomic, vec![Read(vec![a]), wait, at(a, vec![earn]), pay]),
            6 => (own, atomic, vec![Join(vec![(a, vec![pay, wait]), (b, vec![earn])])]),
            7 => (own, atomic, vec![Read(vec![a, b]), wait, Read(vec![c])]),
            8 => (own, atomic, vec![at(a, vec![Post(b, vec![])]), wait, at(a, vec![Book(0)])]),
            9 => (own, atomic, vec![Read(vec![a]), wait, Book(0)]),
            10 => (a, atomic, vec![pay, at(b, vec![earn, Read(vec![c])])]),
            11 => (a, atomic, vec![pay, wait, at(own, vec![earn])]),
            12 => (a, atomic, vec![Post(b, vec![at(c, vec![Book(0)])])]),
            13 => (a, atomic, vec![Post(SHOP_COUNT, vec![]), wait]),
            14 | 15 => (a, atomic, vec![Book(0), wait]),
            16 => (a, Method::Read(vec![]), vec![]),
            17 => (a, Method::Read(vec![b, c]), vec![]),
            18 | 19 => (a, Method::Peek, vec![]),
            20 => (own, Method::Plain, vec![at(a, vec![pay, at(b, vec![earn])])]),
            _ => (a, Method::Plain, vec![dice.pick(&[Book(0), Post(b, vec![]), Visit, Timer])]),
        };
        if matches!(method, Method::Atomic | Method::Once) && dice.one_in(10) {
            steps.push(Refuse);
        }
        Self { id, root, method, steps, deadline: FULL_DEADLINE }
    }

    pub fn hurry(&mut self, dice: &mut Dice) {
        self.deadline = MS + dice.ms_below(300);
    }

    pub async fn call(&self, root: &StallRef) -> Answer {
        let root = StallRef::from((**root).clone().with_deadline(self.deadline));
        match &self.method {
            Method::Plain => root.plain(self.id, self.steps.clone()).await,
            Method::Atomic => root.atomic(self.id, self.steps.clone()).await,
            Method::Once => root.once(self.id, self.steps.clone()).await,
            Method::Read(others) => root.read(others.clone()).await,
            Method::Peek => root.peek().await,
        }
    }
}

/// The sum of `weight` over these steps and those of their calls.
pub fn sum(steps: &[Step], weight: fn(&Step) -> usize) -> usize {
    let of_step = |step: &Step| match step {
        Join(calls) => calls.iter().map(|(_, steps)| sum(steps, weight)).sum(),
        step => weight(step),
    };
    steps.iter().map(of_step).sum()
}
