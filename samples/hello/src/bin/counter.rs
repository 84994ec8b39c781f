//! A stored counter: `curl -d '{"by": 2}' http://127.0.0.1:7401/Counter/visits/add`.
use millet::all::*;

#[derive(Grain)]
struct Counter {
    #[state("count")]
    count: Persistent<u64>,
}

#[millet::grain(name = "Counter")]
impl Counter {
    async fn add(&mut self, by: u64) -> u64 {
        *self.count = self.count.saturating_add(by);
        *self.count
    }
}

fn main() -> std::process::ExitCode {
    Node::builder().grain::<Counter>().main()
}
