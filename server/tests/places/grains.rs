//! Grain types that differ only in their options.

/// Declares a grain type in a module of its own.
macro_rules! spot {
    ($module:ident, $name:literal, $options:expr) => {
        pub mod $module {
            #![allow(dead_code, reason = "each test uses its part")]
            use millet::{NodeId, prelude::*};

            pub struct Spot(u64);

            impl Grain for Spot {
                type Service = SpotService;
                fn options() -> GrainOptions {
                    $options
                }
                fn create(_: &mut Create<'_, Self>) -> Self {
                    Self(0)
                }
            }

            #[millet::grain(name = $name, key = int)]
            impl Spot {
                /// Its node, its key, and how often this activation was called, after a turn of `ms`.
                async fn at(&mut self, ctx: &Ctx<Self>, ms: u64) -> (NodeId, Key, u64) {
                    if ms > 0 {
                        millet::testing::pass(std::time::Duration::from_millis(ms)).await;
                    }
                    self.0 += 1;
                    (ctx.node(), ctx.key().clone(), self.0)
                }

                /// Calls key 0 of its own type, `depth` deep.
                async fn nest(&mut self, ctx: &Ctx<Self>, depth: u64) -> Result<(), String> {
                    let Some(depth) = depth.checked_sub(1) else { return Ok(()) };
                    Box::pin(ctx.get::<SpotService>(0).nest(depth)).await.map_err(|e| e.to_string())
                }
            }

            /// How many of these grains each of the first `N` nodes runs when node `from` calls them.
            pub async fn spread<const N: usize>(
                cluster: &millet::testing::Cluster,
                from: usize,
                keys: std::ops::Range<u64>,
            ) -> [u64; N] {
                let mut counts = [0; N];
                for key in keys {
                    let (node, ..) = cluster.node(from).get::<SpotService>(key).at(0).await.expect("answers");
                    counts[crate::places::number(cluster, N, node)] += 1;
                }
                counts
            }
        }
    };
}

spot!(local, "test.Local", GrainOptions::default());
spot!(random, "test.Random", GrainOptions::default().placed(Placement::Random));
spot!(least, "test.Least", GrainOptions::default().placed(Placement::LeastLoaded));
spot!(rotating, "test.Rotating", GrainOptions::default().placed(Placement::RoundRobin));
spot!(ruled, "test.Ruled", GrainOptions::default().placed_by(crate::places::choices::by_parity));
spot!(zoned, "test.Zoned", GrainOptions::default().requires("zone=a").prefers("ssd"));
spot!(sharded, "test.Sharded", GrainOptions::sharded(8).requires("zone=a").prefers("ssd"));
spot!(pool, "test.Pool", GrainOptions::pool(3));
spot!(hash_pool, "test.HashPool", GrainOptions::pool_by_hash(3));
spot!(per_node, "test.PerNode", GrainOptions::per_node());
spot!(wrong, "test.Wrong", GrainOptions::default().requires("zone!=a"));
