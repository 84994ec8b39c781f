//! `cargo xtask sbom`: what the shipped programs are made of, as a CycloneDX 1.5 document on standard output.
//! Read from `cargo metadata`, so it is exactly what `Cargo.lock` says, for the machine it runs on.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::Result;
use serde_json::{Value, json};

use crate::cargo::{list, text};

/// The packages whose programs are shipped.
const PROGRAMS: [&str; 2] = ["millet", "millet-ctl"];

/// Prints the document.
pub fn run(root: &Path) -> Result<bool> {
    let document = document(&crate::workspace::metadata(root)?);
    println!("{}", serde_json::to_string_pretty(&document)?);
    Ok(true)
}

fn document(metadata: &Value) -> Value {
    let packages: BTreeMap<&str, &Value> =
        list(&metadata["packages"]).iter().map(|p| (text(p, "id"), p)).collect();
    let needs: BTreeMap<&str, Vec<&str>> =
        list(&metadata["resolve"]["nodes"]).iter().map(|node| (text(node, "id"), linked(node))).collect();
    let is_program = |p: &&Value| PROGRAMS.contains(&text(p, "name"));
    let mut open: Vec<&str> = packages.values().copied().filter(is_program).map(|p| text(p, "id")).collect();
    let mut inside = BTreeSet::new();
    while let Some(id) = open.pop() {
        if inside.insert(id) {
            open.extend(needs.get(id).into_iter().flatten());
        }
    }
    let purl = |id: &str| {
        packages
            .get(id)
            .map_or_else(String::new, |p| format!("pkg:cargo/{}@{}", text(p, "name"), text(p, "version")))
    };
    let component = |id: &&str| {
        let package = packages.get(id)?;
        Some(json!({
            "type": "library",
            "bom-ref": purl(id),
            "name": text(package, "name"),
            "version": text(package, "version"),
            "purl": purl(id),
            "licenses": [{ "expression": text(package, "license").replace('/', " OR ") }],
        }))
    };
    let relation = |id: &&str| {
        let on: BTreeSet<String> = needs.get(id).into_iter().flatten().map(|id| purl(id)).collect();
        json!({ "ref": purl(id), "dependsOn": on })
    };
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "components": inside.iter().filter_map(component).collect::<Vec<_>>(),
        "dependencies": inside.iter().map(relation).collect::<Vec<_>>(),
    })
}

/// What a package links; not what only its tests and its build need.
fn linked(node: &Value) -> Vec<&str> {
    let is_linked = |dep: &&Value| list(&dep["dep_kinds"]).iter().any(|kind| kind["kind"].is_null());
    list(&node["deps"]).iter().filter(is_linked).map(|dep| text(dep, "pkg")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_lists_what_is_linked_and_nothing_else() {
        let package =
            |name: &str| json!({ "id": name, "name": name, "version": "1.0.0", "license": "MIT/Apache-2.0" });
        let dep = |name: &str, kind: Value| json!({ "pkg": name, "dep_kinds": [{ "kind": kind }] });
        let document = document(&json!({
            "packages": (["millet", "tokio", "proptest", "cc", "other"].map(package)),
            "resolve": { "nodes": [
                { "id": "millet", "deps": [dep("tokio", Value::Null), dep("proptest", json!("dev")), dep("cc", json!("build"))] },
                { "id": "tokio", "deps": [] },
                { "id": "other", "deps": [] },
            ]},
        }));
        let names: Vec<&str> = list(&document["components"]).iter().map(|c| text(c, "purl")).collect();
        assert_eq!(names, ["pkg:cargo/millet@1.0.0", "pkg:cargo/tokio@1.0.0"]);
        assert_eq!(document["components"][1]["licenses"][0]["expression"], "MIT OR Apache-2.0");
        assert_eq!(document["dependencies"][0]["dependsOn"], json!(["pkg:cargo/tokio@1.0.0"]));
    }
}
