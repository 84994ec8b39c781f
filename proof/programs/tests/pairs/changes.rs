//! Draws a [`Pair`] from a seed. Any [`COUNT`] seeds in a row have every change.
//!
//! A change inside `flatten` or `tag`, or in a key's own `Deserialize`, is drawn only in the direction that a dry run
//! can judge. docs/changing.md lists the other one as not judged.

use millet::prelude::GrainOptions;
use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus, seq::IndexedRandom as _};

use super::{
    build::{Build, HOUR, Interface, MONTH, Mode, Name, Visits},
    forms::Stored,
};

pub const COUNT: u64 = (TYPES.len() + METHODS.len() + OPTIONS.len()) as u64;

/// Two builds, and how they are deployed.
pub struct Pair {
    pub seed: u64,
    pub old: Build,
    pub new: Build,
    pub changes: Vec<&'static str>,
    /// The check must pass it.
    pub is_harmless: bool,
    /// Players have several potions of one kind.
    pub has_repeats: bool,
    /// The new build is rolled back because its node has crashed.
    pub crashes: bool,
}

/// Its name, whether it is harmless, and what it does to the old and the new build.
type Change = (&'static str, bool, fn(&mut Build, &mut Build));

macro_rules! changes {
    ($field:ident of $ty:ident: $($name:literal $is_harmless:literal $old:ident $new:ident;)*) => {
        &[$(($name, $is_harmless, |old, new| (old.$field, new.$field) = ($ty::$old, $ty::$new))),*]
    };
}

const TYPES: &[Change] = changes! { stored of Stored:
    "stored u64 to u128" true List Wide;
    "new field" true NoGems List;
    "field renamed with `rename`" true List Aliased;
    "field renamed" false List Renamed;
    "list to set" false List Set;
    "set to list" false Set List;
    "list to map" false List Map;
    "keys that collapse" false Map FoldedMap;
    "struct to flatten" true List Flat;
    "list to set in flatten" false Flat FlatSet;
    "field renamed in flatten" false Flat FlatRenamed;
    "same tag enum" true Tagged Tagged;
    "field renamed in tag enum" false Tagged TaggedRenamed;
    "new variant" false Variant TwoVariants;
    "upgrade" true List Upgraded;
    "upgrade that lacks a field" false List UpgradedWithoutGems;
    "upgrade that reads a set" false List UpgradedFromSet;
};

const METHODS: &[Change] = changes! { interface of Interface:
    "once by another argument" false Usual OnceByOrder;
    "once by argument to bare" false Usual OnceByRequest;
    "bare once to argument" false OnceByRequest Usual;
    "same bare once" true OnceByRequest OnceByRequest;
    "once removed" false Usual WithoutOnce;
    "once added" false WithoutOnce Usual;
    "transaction removed" false Usual WithoutTransaction;
    "transaction added" true WithoutTransaction Usual;
    "argument u32 to u64" true Narrow Usual;
    "argument u64 to u128" false Usual Wide;
    "argument u128 to u64" false Wide Usual;
    "method with `formerly`" true Usual Formerly;
};

const OPTIONS: &[Change] = &[
    ("history added", true, |old, new| (old.options.history, new.options.history) = (None, Some(MONTH))),
    ("history removed", false, |old, new| (old.options.history, new.options.history) = (Some(MONTH), None)),
    ("longer history", true, |old, new| {
        (old.options.history, new.options.history) = (Some(MONTH), Some(2 * MONTH));
    }),
    ("shorter history", false, |old, new| {
        (old.options.history, new.options.history) = (Some(MONTH), Some(HOUR / 2));
    }),
    ("fewer bytes of history", false, |old, new| {
        (old.options.history, new.options.history) = (Some(MONTH), Some(MONTH));
        new.options.history_bytes = 4 << 10;
    }),
    ("answers kept longer", true, |_, new| new.options.requests_kept = MONTH),
    ("answers kept shorter", false, |_, new| new.options.requests_kept = HOUR / 2),
    ("secret added", false, |old, new| (old.visits.is_secret, new.visits.is_secret) = (false, true)),
    ("secret removed", false, |old, new| (old.visits.is_secret, new.visits.is_secret) = (true, false)),
    ("never_restored added", true, |old, new| {
        (old.visits.is_never_restored, new.visits.is_never_restored) = (false, true);
    }),
    ("never_restored removed", false, |old, new| {
        (old.visits.is_never_restored, new.visits.is_never_restored) = (true, false);
    }),
    ("write-behind to write-through", true, |old, _| old.visits.mode = Mode::Behind),
    ("write-through to write-behind", false, |_, new| new.visits.mode = Mode::Behind),
    ("write-through to manual", false, |_, new| new.visits.mode = Mode::Manual),
    ("state with `formerly`", true, |_, new| new.visits.name = Name::Formerly),
    ("state renamed", false, |_, new| new.visits.name = Name::Other),
];

impl Pair {
    /// Every other round through the changes is the hardest case for each: repeats, a crash, and no second change that
    /// the check would refuse.
    pub fn draw(seed: u64) -> Self {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let is_hard = (seed / COUNT).is_multiple_of(2);
        let lists = [TYPES, METHODS, OPTIONS];
        let all = Vec::from_iter((0..).zip(lists).flat_map(|(at, list)| list.iter().map(move |it| (at, it))));
        let (list, first): (u8, _) = all[(seed % COUNT) as usize];
        let others =
            all.iter().filter(|(other, (_, is_harmless, _))| *other != list && (*is_harmless || !is_hard));
        let second = Vec::from_iter(others).choose(&mut random).map(|(_, change)| *change);
        let changes = Vec::from_iter([first].into_iter().chain(second.filter(|_| random.random_bool(0.5))));

        let mut options = GrainOptions::default();
        options.history = random.random_bool(0.5).then_some(MONTH);
        let (is_secret, is_never_restored) = (random.random_bool(0.3), random.random_bool(0.3));
        let mut old = Build {
            is_new: false,
            interface: Interface::Usual,
            options,
            stored: Stored::List,
            is_table: random.random_bool(0.5),
            visits: Visits { is_secret, is_never_restored, ..Visits::default() },
        };
        let mut new = Build { is_new: true, ..old.clone() };
        changes.iter().for_each(|(_, _, apply)| apply(&mut old, &mut new));
        Self {
            seed,
            old,
            new,
            changes: changes.iter().map(|(name, ..)| *name).collect(),
            is_harmless: changes.iter().all(|(_, is_harmless, _)| *is_harmless),
            has_repeats: is_hard,
            crashes: is_hard || random.random_bool(0.5),
        }
    }
}
