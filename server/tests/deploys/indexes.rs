//! A build's manifest has its `#[index]` attributes, so that the check sees them change (K3).

use millet::{
    all::*,
    manifest::{Manifest, compare},
};

use super::heads;

/// A build whose one state has these attributes.
macro_rules! build {
    ($name:ident $(, #[$index:meta])?) => {
        mod $name {
            use super::*;

            #[derive(Grain)]
            pub struct Order {
                #[state("total")]
                $(#[$index])?
                total: Persistent<u64>,
            }

            #[millet::grain(name = "test.Order", key = int)]
            impl Order {
                async fn total(&self, _: &Ctx<Self>) -> u64 {
                    *self.total
                }
            }

            pub fn manifest() -> Manifest {
                let manifest = Node::builder().grain::<Order>().manifest().expect("a manifest");
                Manifest::from_json(&manifest.to_json()).expect("a manifest")
            }
        }
    };
}

build!(none);
build!(first, #[index(BY_TOTAL: u64 = |total| [*total])]);
build!(rounded, #[index(BY_TOTAL: u64 = |total| [*total / 10])]);
build!(retyped, #[index(BY_TOTAL: String = |total| [total.to_string()], show: u64 = |total| *total)]);
build!(raised, #[index(BY_TOTAL: String = |total| [total.to_string()], version = 2)]);
build!(unique, #[index(BY_TOTAL: u64 = |total| [*total], unique)]);

#[test]
fn k3_the_manifest_has_the_types_functions_and_versions_of_indexes() {
    assert!(!none::manifest().to_json().contains("index"));
    for (new, expected) in [
        (first::manifest(), ""),
        (none::manifest(), "note (forward): BY_TOTAL"),
        (rounded::manifest(), "unjudged (forward): BY_TOTAL function"),
        (retyped::manifest(), "breaking (forward): BY_TOTAL key; breaking (forward): BY_TOTAL projection"),
        (raised::manifest(), "note (forward): BY_TOTAL"),
        (unique::manifest(), "unjudged (forward): BY_TOTAL unique"),
    ] {
        let report = compare(&first::manifest(), &new).unwrap();
        assert_eq!(heads(&report).join("; "), expected.replace("BY_TOTAL", "test.Order index by_total"));
    }
}
