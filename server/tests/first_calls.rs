//! First calls on the built-in store, where one request opens all states of a grain together with its lease.

use millet::{Node, all::*};

use crate::cluster::Cluster;

#[derive(Grain)]
struct Shelf {
    #[state("sold")]
    sold: Persistent<u64>,
    #[state("books")]
    books: Table<u64, String>,
    #[state("notes")]
    notes: Table<u64, String>,
    /// The turns of this activation.
    turns: u64,
}

#[millet::grain(name = "test.Shelf", key = int)]
impl Shelf {
    async fn stock(&mut self, ctx: &Ctx<Self>, count: u64) {
        (0..count).for_each(|number| drop(self.books.insert(number, number.to_string())));
        self.notes.insert(count, "stocked".into());
        ctx.deactivate_after_turn();
    }

    #[once(receipt)]
    async fn sell(&mut self, receipt: String) -> u64 {
        self.notes.insert(*self.sold, receipt);
        *self.sold += 1;
        *self.sold
    }

    async fn close(&mut self, ctx: &Ctx<Self>) {
        ctx.deactivate_after_turn();
    }

    /// Saves, and returns the turns, the sum of the books and the number of notes.
    async fn look(&mut self) -> (u64, u64, usize) {
        self.turns += 1;
        self.notes.insert(u64::MAX, self.turns.to_string());
        (self.turns, self.books.iter().map(|(number, _)| number).sum(), self.notes.len())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r2_a_first_call_finds_all_rows_and_answers_and_a_call_through_another_node_fences_nothing() {
    let cluster = Cluster::of(|config| Node::builder().config(config).grain::<Shelf>()).await;
    cluster.levelled().await;
    let shelf = |node: usize, key: u64| cluster.nodes[node].get::<ShelfService>(key);
    // A node knows a type's states from its first grain on. Some of these tables have more than one page.
    for (key, count) in (0..12).zip([5, 1500].into_iter().cycle()) {
        let (node, sum) = (key as usize % 3, count * (count - 1) / 2);
        shelf(node, key).stock(count).await.unwrap();
        assert_eq!(shelf(node, key).sell("a".into()).await.unwrap(), 1);
        shelf(node, key).close().await.unwrap();
        assert_eq!(shelf(node, key).sell("a".into()).await.unwrap(), 1);
        assert_eq!(shelf(node, key).sell("b".into()).await.unwrap(), 2);
        for turn in 1..=3 {
            assert_eq!(shelf((node + turn) % 3, key).look().await.unwrap(), (turn as u64, sum, 4));
        }
    }
    cluster.end().await;
}
