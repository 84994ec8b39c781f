//! The dry run names values that load, and would lose a part at their next save.

use millet::{
    Node, NodeBuilder, StartError,
    all::*,
    testing::{Cluster, grain_id},
};
use serde::{Deserialize, Serialize};

mod first {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Purse {
        coins: u64,
        gems: u64,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Pet {
        Dragon { hoard: u64 },
    }

    #[derive(Grain)]
    pub struct Chest {
        #[state("purse")]
        purse: Persistent<Purse>,
        #[state("pet")]
        pet: Persistent<Option<Pet>>,
        #[state("shelves")]
        shelves: Table<u32, Vec<String>>,
        #[state("codes", secret)]
        codes: Persistent<std::collections::BTreeMap<String, Vec<u8>>>,
        #[state("badges")]
        badges: Persistent<Vec<String>>,
    }

    #[millet::grain(name = "game.Chest", key = int)]
    impl Chest {
        async fn fill(&mut self) {
            (*self.purse, *self.pet) = (Purse { coins: 1, gems: 500 }, Some(Pet::Dragon { hoard: 900 }));
            self.shelves.insert(4, vec!["potion".into(); 3]);
            self.codes.insert("hunter2".into(), vec![7, 7]);
            *self.badges = vec!["silver".into(), "gold".into()];
        }
    }
}

mod second {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct OldPurse {
        coins: u64,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Pet {
        Dragon {
            #[serde(default)]
            treasure: u64,
        },
    }

    #[derive(Grain)]
    pub struct Chest {
        #[state("purse", upgrade(2, |old: OldPurse| old.coins), downgrade(|coins: u64| OldPurse { coins }))]
        purse: Persistent<u64>,
        #[state("pet")]
        pet: Persistent<Option<Pet>>,
        #[state("shelves")]
        shelves: Table<u32, BTreeSet<String>>,
        #[state("codes", secret)]
        codes: Persistent<BTreeMap<String, BTreeSet<u8>>>,
        /// It only gets another order.
        #[state("badges")]
        badges: Persistent<BTreeSet<String>>,
    }

    #[millet::grain(name = "game.Chest", key = int)]
    impl Chest {
        async fn fill(&mut self) {}
    }
}

fn strict(name: &str) -> NodeBuilder {
    Node::builder().build_name(name).strict_deploys(true)
}

#[tokio::test(start_paused = true)]
async fn the_dry_run_names_what_the_next_save_would_drop() {
    let mut cluster = Cluster::start(1, |_| strict("1").grain::<first::Chest>()).await.unwrap();
    cluster.get::<first::Chest>(7).fill().await.unwrap();
    let chest = grain_id::<first::Chest>(7);
    let before = cluster.node(0).runtime().stored_states(&chest).await.unwrap();
    cluster.add_with(|_| strict("1.1").grain::<first::Chest>()).await.expect("the same types lose nothing");

    let started = cluster.add_with(|_| strict("2").grain::<second::Chest>()).await;
    let Err(StartError::Incompatible(why)) = started else { panic!("{started:?}") };
    for (subject, words) in [
        ("state purse losses", "its next save drops gems"),
        ("state pet renamed field", "treasure gets its default, and nobody reads the stored hoard"),
        ("table shelves losses", "row [4]: its next save drops 2 of 3 items"),
        ("state codes losses", "its next save drops (secret)"),
    ] {
        let finding = format!("(data): game.Chest {subject}\n    1 found, first {chest}: {words}\n");
        assert!(why.contains(&finding), "{finding}: {why}");
    }
    assert!(why.contains("4 breaking") && !why.contains("hunter2"), "{why}");
    assert_eq!(cluster.node(0).runtime().stored_states(&chest).await, Ok(before));
}
