//! Finds the grains that a project defines and its program does not host. Players would only get `unknown_route`.

use std::{fs, path::Path};

use millet_codec::manifest::Manifest;
use syn::{Attribute, Item, ItemImpl, LitStr, Type};

/// A warning for each such grain at the top level of a Rust file. Cargo reports a file that cannot be read.
pub fn warnings(file: &Path, manifest: &Manifest) -> Vec<String> {
    let grains = grains(&fs::read_to_string(file).unwrap_or_default());
    let unhosted = grains.into_iter().filter(|(name, _)| !manifest.types.contains_key(name));
    unhosted.map(|(name, ty)| format!("warning: no node hosts {name}; add `.grain::<{ty}>()`")).collect()
}

/// The name of each grain type, and that of its struct.
fn grains(source: &str) -> Vec<(String, String)> {
    let items = syn::parse_file(source).map(|file| file.items).unwrap_or_default();
    items.iter().filter_map(|item| if let Item::Impl(item) = item { grain(item) } else { None }).collect()
}

fn grain(item: &ItemImpl) -> Option<(String, String)> {
    let Type::Path(ty) = &*item.self_ty else { return None };
    if item.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
        return None;
    }
    Some((item.attrs.iter().find_map(type_name)?, ty.path.segments.last()?.ident.to_string()))
}

/// The name is the only text literal that `#[millet::grain(…)]` takes.
fn type_name(attribute: &Attribute) -> Option<String> {
    attribute.path().segments.last().filter(|last| last.ident == "grain")?;
    let mut tokens = attribute.meta.require_list().ok()?.tokens.clone().into_iter();
    tokens.find_map(|token| syn::parse2::<LitStr>(token.into()).ok()).map(|name| name.value())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_grain_that_is_compiled_and_not_hosted_gets_a_warning() {
        let manifest = r#"{"millet_manifest": 1, "build": "", "topics": {}, "types": {"game.Hero": {
            "routing": {"key": "text"}, "versions": [1, 1], "states": {}, "methods": {}}}}"#;
        let source = r#"
            #[millet::grain(name = "game.Hero", key = text)] impl Hero {}
            #[millet::grain(key = int, name = "game.Jar")] impl TipJar {}
            #[cfg(test)] #[millet::grain(name = "game.Probe", key = int)] impl Probe {}
        "#;
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, source).unwrap();
        assert_eq!(
            warnings(file.path(), &Manifest::from_json(manifest).unwrap()),
            ["warning: no node hosts game.Jar; add `.grain::<TipJar>()`"]
        );
    }
}
