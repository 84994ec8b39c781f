//! What states and tables hold: the id of an act, in one of the shapes that real programs store.

use std::collections::{BTreeMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::history::ActId;

/// No act has this id, so the model takes a damaged entry for a foreign one.
const DAMAGED: ActId = ActId::MAX;

/// All of it follows from the act's id.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Entry {
    Number(ActId),
    Wide(ActId, u128, i128),
    Map(ActId, BTreeMap<i64, Option<String>>),
    Set(ActId, HashSet<(u8, bool)>),
    Tagged(ActId, Item),
    Flat(ActId, Stack),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
pub enum Item {
    Potion,
    Sword { price: u64, weight: f64 },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Stack {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    label: Option<char>,
    #[serde(flatten)]
    item: Item,
}

impl Entry {
    pub fn of(act: ActId) -> Self {
        let (number, is_odd) = (act as u64, act / 6 % 2 == 1);
        let sword = Item::Sword { price: u64::MAX - number, weight: number as f64 / 8.0 };
        let item = if is_odd { Item::Potion } else { sword };
        match act % 6 {
            0 => Self::Number(act),
            1 => Self::Wide(act, u128::MAX - u128::from(number), i128::MIN + i128::from(number)),
            2 => Self::Map(act, [(-1, None), (number.cast_signed(), Some("\"\n\u{1f33e}".into()))].into()),
            3 => Self::Set(act, [(0, is_odd), (1, true), (u8::MAX, false)].into()),
            4 => Self::Tagged(act, item),
            _ => Self::Flat(act, Stack { label: (act % 5 < 2).then_some('\\'), item }),
        }
    }

    /// The act that has added it, if it is still what that act made.
    pub fn act(&self) -> ActId {
        let (Self::Number(act)
        | Self::Wide(act, ..)
        | Self::Map(act, _)
        | Self::Set(act, _)
        | Self::Tagged(act, _)
        | Self::Flat(act, _)) = *self;
        if *self == Self::of(act) { act } else { DAMAGED }
    }
}

#[test]
fn a_changed_entry_belongs_to_no_act() {
    assert_eq!(Entry::of(7).act(), 7);
    assert_eq!(Entry::Wide(7, 0, 0).act(), DAMAGED);
}
