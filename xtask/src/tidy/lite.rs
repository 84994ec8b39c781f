//! `millet-lite` compiles the sources of `millet`, so it needs the same dependencies. Cargo cannot share such a list:
//! the one in its manifest is written from that of `millet`.

use super::{Finding, Tree};

/// The manifest whose dependencies are written.
pub const MANIFEST: &str = "server/lite/Cargo.toml";
const SOURCE: &str = "server/Cargo.toml";
const HEAD: &str = "# Written by `cargo xtask bless` from ../Cargo.toml.\n[dependencies]\n";

/// The manifest with today's dependencies; `None` if it has no place for them.
pub fn manifest(tree: &Tree) -> Option<String> {
    let (own, _) = tree.get(MANIFEST)?.split_once(HEAD)?;
    let (features, rest) = tree.get(SOURCE)?.split_once("\n[dependencies]\n")?;
    let binary = features.lines().find(|line| line.starts_with("bin = "))?;
    let mut manifest = format!("{own}{HEAD}");
    for line in rest.lines().take_while(|line| !line.starts_with('[')) {
        let name = line.split(['.', ' ']).next()?;
        let feature = format!("\"dep:{name}\"");
        if name.is_empty() || binary.contains(&feature) {
            continue;
        }
        if own.contains(&format!("\"{name}/")) {
            // A feature of this package turns that one's on. A member cannot switch the workspace's defaults off.
            let (_, path) = tree.get("Cargo.toml")?.split_once(&format!("\n{name} = {{ path = \""))?;
            let (path, _) = path.split_once('"')?;
            manifest += &format!("{name} = {{ path = \"../../{path}\", default-features = false }}");
        } else if own.contains(&feature) {
            manifest += line;
        } else {
            manifest += &line
                .replace(", optional = true", "")
                .replace(" = { workspace = true }", ".workspace = true");
        }
        manifest.push('\n');
    }
    Some(manifest)
}

/// The manifest is today's.
pub fn check(tree: &Tree) -> Vec<Finding> {
    if manifest(tree).is_some_and(|wanted| tree.get(MANIFEST) == Some(&wanted)) {
        return Vec::new();
    }
    vec![Finding::new(
        MANIFEST,
        format!("does not have the dependencies of {SOURCE}; run `cargo xtask bless`"),
    )]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_optional_only_where_a_feature_of_lite_names_them() {
        let source = r#"bin = ["dep:clap"]
[dependencies]
clap = { workspace = true, optional = true }
client.workspace = true
http = { workspace = true, optional = true }
rustls = { workspace = true, optional = true }

[dev-dependencies]
proptest.workspace = true
"#;
        let own = format!("tls = [\"dep:rustls\", \"client/tls\"]\n{HEAD}");
        let files = [(SOURCE, source), (MANIFEST, &own), ("Cargo.toml", "\nclient = { path = \"sdk\" }\n")];
        let mut tree: Tree = files.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
        assert_eq!(check(&tree).len(), 1);
        let wanted = r#"client = { path = "../../sdk", default-features = false }
http.workspace = true
rustls = { workspace = true, optional = true }
"#;
        tree.insert(MANIFEST.to_owned(), own + wanted);
        assert_eq!(check(&tree), []);
    }
}
