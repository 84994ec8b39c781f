//! The field and what moves on it. Pure: `duel.rs` keeps the time and the state.

use millet_kit::Goods;
use serde::{Deserialize, Serialize};

const WIDTH: u16 = 960;
const HEIGHT: u16 = 600;
/// Nothing comes closer to a wall, and a runner picks up a gem at this distance.
pub const REACH: u16 = 40;
pub const STARTS: [Point; 2] = [Point { x: 80, y: HEIGHT / 2 }, Point { x: WIDTH - 80, y: HEIGHT / 2 }];
pub const KINDS: [Kind; 3] = [Kind::Ruby, Kind::Jade, Kind::Topaz];

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Ruby,
    Jade,
    Topaz,
}

impl Kind {
    /// One such gem, as a wallet holds it.
    pub fn goods(self) -> Goods {
        let name = match self {
            Self::Ruby => "ruby",
            Self::Jade => "jade",
            Self::Topaz => "topaz",
        };
        Goods::from([(name, 1)])
    }
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Point {
    x: u16,
    y: u16,
}

impl Point {
    /// A place for a gem, out of reach of both starts.
    pub fn scattered(random: u64) -> Self {
        let (x, y) = (random as u16, (random >> 16) as u16);
        Self { x: 4 * REACH + x % (WIDTH - 8 * REACH), y: REACH + y % (HEIGHT - 2 * REACH) }
    }

    pub fn distance(self, to: Self) -> u16 {
        f32::from(self.x.abs_diff(to.x)).hypot(self.y.abs_diff(to.y).into()) as u16
    }

    /// The place after one step, which stays within the walls.
    pub fn toward(self, to: Self, step: u16) -> Self {
        let to = Self { x: to.x.clamp(REACH, WIDTH - REACH), y: to.y.clamp(REACH, HEIGHT - REACH) };
        let share = f32::from(step) / f32::from(self.distance(to).max(step));
        let between = |from: f32, to: f32| (from + (to - from) * share).round() as u16;
        Self { x: between(self.x.into(), to.x.into()), y: between(self.y.into(), to.y.into()) }
    }
}
