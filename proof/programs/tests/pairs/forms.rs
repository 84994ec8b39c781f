//! The catalogue of stored types. Each holds the same [`Loot`], so a value can be compared across builds.

use std::collections::{BTreeMap, BTreeSet};

use millet::{Table, prelude::*};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// What a player has, whatever type stores it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Loot {
    pub coins: u32,
    pub gems: u32,
    pub potions: Vec<String>,
}

/// A state, or a table with one row.
pub trait Gear: Send + Sync {
    fn visit(&mut self, p: &mut Persist<'_>);
    fn put(&mut self, loot: &Loot);
    /// Reads it, and has it saved again.
    fn touch(&mut self) -> Loot;
}

macro_rules! catalogue {
    ($($name:ident: $form:ty $(, from $older:ty)?;)*) => {
        /// The type of a [`Gear`]. Those that come from another have an `upgrade` and a `downgrade`.
        #[derive(Clone, Copy)]
        pub enum Stored { $($name),* }

        impl Stored {
            pub fn declare<G: Grain>(self, c: &mut Create<'_, G>, is_table: bool) -> Box<dyn Gear> {
                match (self, is_table) {$(
                    (Self::$name, false) => Box::new(
                        c.state::<$form>("gear")$(.upgrade(2, convert::<$older, $form>).downgrade(convert::<$form, $older>))?
                    ),
                    (Self::$name, true) => Box::new(
                        c.table::<u32, $form>("gear")$(.upgrade(2, convert::<$older, $form>).downgrade(convert::<$form, $older>))?
                    ),
                )*}
            }
        }
    };
}

catalogue! {
    List: Listed;
    Wide: Purse<u128, Vec<String>>;
    Set: Unique;
    Map: Purse<u64, BTreeMap<String, u32>>;
    FoldedMap: Purse<u64, BTreeMap<Folded, u32>>;
    NoGems: NoGems;
    Renamed: Renamed;
    Aliased: Aliased;
    Flat: Flat<Listed>;
    FlatSet: Flat<Unique>;
    FlatRenamed: Flat<Renamed>;
    Tagged: Option<Tagged<Listed>>;
    TaggedRenamed: Option<Tagged<Renamed>>;
    Variant: Variant;
    TwoVariants: TwoVariants;
    Upgraded: Flat<Listed>, from Listed;
    UpgradedWithoutGems: Listed, from NoGems;
    UpgradedFromSet: Flat<Unique>, from Unique;
}

type Listed = Purse<u64, Vec<String>>;
type Unique = Purse<u64, BTreeSet<String>>;

trait Form: Serialize + DeserializeOwned + Default + Send + Sync + 'static {
    fn of(loot: &Loot) -> Self;
    fn loot(&self) -> Loot;
}

fn convert<A: Form, B: Form>(value: A) -> B {
    B::of(&value.loot())
}

impl<T: Form> Gear for Persistent<T> {
    fn visit(&mut self, p: &mut Persist<'_>) {
        p.visit(self);
    }
    fn put(&mut self, loot: &Loot) {
        **self = T::of(loot);
    }
    fn touch(&mut self) -> Loot {
        let value: &mut T = self;
        value.loot()
    }
}

impl<T: Form> Gear for Table<u32, T> {
    fn visit(&mut self, p: &mut Persist<'_>) {
        p.visit_table(self);
    }
    fn put(&mut self, loot: &Loot) {
        self.insert(1, T::of(loot));
    }
    fn touch(&mut self) -> Loot {
        self.get_mut(&1u32).map(|value| value.loot()).unwrap_or_default()
    }
}

/// A collection of potions.
trait Potions: Serialize + DeserializeOwned + Default + Send + Sync + 'static {
    fn add(&mut self, name: &str);
    fn names(&self) -> Vec<String>;
}

impl Potions for Vec<String> {
    fn add(&mut self, name: &str) {
        self.push(name.into());
    }
    fn names(&self) -> Vec<String> {
        self.clone()
    }
}

impl Potions for BTreeSet<String> {
    fn add(&mut self, name: &str) {
        self.insert(name.into());
    }
    fn names(&self) -> Vec<String> {
        self.iter().cloned().collect()
    }
}

impl<K> Potions for BTreeMap<K, u32>
where
    K: From<String> + Into<String> + Clone + Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    fn add(&mut self, name: &str) {
        *self.entry(name.to_owned().into()).or_default() += 1;
    }
    fn names(&self) -> Vec<String> {
        self.iter().flat_map(|(name, count)| vec![name.clone().into(); *count as usize]).collect()
    }
}

/// A name in lower case, so that two stored keys can become one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
struct Folded(String);

impl From<String> for Folded {
    fn from(name: String) -> Self {
        Self(name.to_lowercase())
    }
}

impl From<Folded> for String {
    fn from(name: Folded) -> Self {
        name.0
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Purse<C, P> {
    coins: C,
    #[serde(default)]
    gems: u32,
    potions: P,
}

impl<C, P: Potions> Form for Purse<C, P>
where
    C: From<u32> + Into<u128> + Copy + Serialize + DeserializeOwned + Default + Send + Sync + 'static,
{
    fn of(loot: &Loot) -> Self {
        let mut potions = P::default();
        loot.potions.iter().for_each(|name| potions.add(name));
        Self { coins: loot.coins.into(), gems: loot.gems, potions }
    }
    fn loot(&self) -> Loot {
        let coins: u128 = self.coins.into();
        Loot { coins: coins.try_into().unwrap(), gems: self.gems, potions: self.potions.names() }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct NoGems {
    coins: u64,
    potions: Vec<String>,
}

impl Form for NoGems {
    fn of(loot: &Loot) -> Self {
        Self { coins: loot.coins.into(), potions: loot.potions.clone() }
    }
    fn loot(&self) -> Loot {
        Loot { coins: self.coins.try_into().unwrap(), gems: 0, potions: self.potions.clone() }
    }
}

/// A purse whose `coins` are called `gold`.
macro_rules! renamed {
    ($name:ident, $($attribute:tt)*) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name {
            #[serde($($attribute)*)]
            gold: u64,
            gems: u32,
            potions: Vec<String>,
        }

        impl Form for $name {
            fn of(loot: &Loot) -> Self {
                Self { gold: loot.coins.into(), gems: loot.gems, potions: loot.potions.clone() }
            }
            fn loot(&self) -> Loot {
                Loot { coins: self.gold.try_into().unwrap(), gems: self.gems, potions: self.potions.clone() }
            }
        }
    };
}

renamed!(Renamed, default);
renamed!(Aliased, rename = "coins", alias = "gold");

#[derive(Default, Serialize, Deserialize)]
struct Flat<T> {
    #[serde(flatten)]
    inner: T,
}

impl<T: Form> Form for Flat<T> {
    fn of(loot: &Loot) -> Self {
        Self { inner: T::of(loot) }
    }
    fn loot(&self) -> Loot {
        self.inner.loot()
    }
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged<T> {
    Chest(T),
}

impl<T: Form> Form for Option<Tagged<T>> {
    fn of(loot: &Loot) -> Self {
        Some(Tagged::Chest(T::of(loot)))
    }
    fn loot(&self) -> Loot {
        self.as_ref().map(|Tagged::Chest(inner)| inner.loot()).unwrap_or_default()
    }
}

/// An enum whose values have its first variant.
macro_rules! variants {
    ($name:ident, $first:ident $(, $other:ident)?) => {
        #[derive(Default, Serialize, Deserialize)]
        enum $name {
            #[default]
            Nothing,
            $first(Listed),
            $($other(Listed),)?
        }

        impl Form for $name {
            fn of(loot: &Loot) -> Self {
                Self::$first(Listed::of(loot))
            }
            fn loot(&self) -> Loot {
                match self {
                    Self::Nothing => Loot::default(),
                    Self::$first(inner) $(| Self::$other(inner))? => inner.loot(),
                }
            }
        }
    };
}

variants!(Variant, Chest);
variants!(TwoVariants, Sack, Chest);
