//! Finds the shards that have no owner, for the cluster's status.

use millet_core::GrainType;
use millet_directory::View;
use millet_proto::admin::UnownedShards;

/// The types that have such shards, and a warning for each type that none of its hosts can ever serve.
pub(super) fn find(view: &View) -> (Vec<UnownedShards>, Vec<String>) {
    let (mut unowned, mut down) = (Vec::new(), Vec::new());
    for ty in view.type_names().into_iter().filter_map(|name| GrainType::new(name).ok()) {
        let count = view.unowned_shards(&ty);
        let Some((row, shards)) = view.type_row(&ty).zip(view.shard_count(&ty)).filter(|_| count > 0) else {
            continue;
        };
        let declared: Vec<_> =
            view.sessions().flat_map(|s| &s.node.types).filter(|decl| decl.ty == ty).collect();
        let is_hosted = !declared.is_empty();
        if is_hosted && declared.iter().all(|decl| (decl.ownership, decl.keys) != (row.ownership, row.keys)) {
            down.push(format!(
                "{ty} is down: it has {shards} shards and keys of kind {:?}, and no node declares it so; roll the program back",
                row.keys
            ));
        }
        unowned.push(UnownedShards { r#type: ty.to_string(), count, shards, is_hosted });
    }
    (unowned, down)
}
