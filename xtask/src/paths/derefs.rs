//! A type that dereferences to a program's own type gets no new method. Rust looks for a name on the outer type first, so
//! a new `Persistent::upgrade` breaks each program that calls its state's `upgrade` through the field.
//!
//! rustdoc's pages tell which types these are, and which methods they have. The pages leave out `#[doc(hidden)]` methods,
//! which hide a name just as well, so those come from the source. A list has a line for each `Type` and `Type::method`.

use std::collections::BTreeSet;

/// The list of the releases.
pub const SAVED: &str = "compat/released/deref-methods.txt";
/// A target may begin with these and still lead to the program's type.
const POINTERS: [&str; 6] = ["&", "mut ", "Box<", "Arc<", "Rc<", "<"];

/// What rustdoc's pages show of such types.
#[derive(Default)]
pub struct Derefs {
    /// The name and the page of each type.
    types: Vec<(String, String)>,
    /// The names of Millet's public traits.
    traits: BTreeSet<String>,
}

impl Derefs {
    /// Reads the page `KIND.NAME.html`.
    pub fn read(&mut self, kind: &str, name: &str, page: &str) {
        if kind == "trait" {
            self.traits.insert(name.to_owned());
        } else if impls(page).any(|(name, block)| name == "Deref" && targets_a_parameter(block)) {
            self.types.push((name.to_owned(), page.to_owned()));
        }
    }

    /// Today's list. `sources` are the texts of the workspace's Rust files.
    pub fn list(&self, sources: &[&str]) -> BTreeSet<String> {
        let mut list = BTreeSet::new();
        for (ty, page) in &self.types {
            let (direct, blanket) = page.split_once("id=\"blanket-implementations\"").unwrap_or((page, ""));
            // Other crates' blanket implementations come and go with the dependencies.
            let blocks = impls(direct).chain(impls(blanket).filter(|(name, _)| self.traits.contains(*name)));
            let shown: Vec<_> = blocks.flat_map(|(_, block)| headers(block)).collect();
            let written = sources.iter().flat_map(|source| public_functions(ty, source));
            let methods = shown.iter().map(String::as_str).chain(written).filter_map(method_name);
            list.extend(methods.map(|method| format!("{ty}::{method}")).chain([ty.clone()]));
        }
        list
    }
}

/// The saved list, with the types that it lacks. A type that it has gets no further method.
pub fn with_new_types(saved: &BTreeSet<String>, now: &BTreeSet<String>) -> BTreeSet<String> {
    let is_new = |line: &&String| !saved.contains(line.split("::").next().unwrap_or_default());
    saved.iter().chain(now.iter().filter(is_new)).cloned().collect()
}

/// A message for each way in which today's list breaks the saved one.
pub fn findings(saved: &BTreeSet<String>, now: &BTreeSet<String>) -> Vec<String> {
    let added = now.difference(saved).filter_map(|line| match line.split_once("::") {
        Some((ty, method)) => saved.contains(ty).then(|| {
            format!(
                "{line} is new, and hides the method `{method}` of every type that a program keeps in a {ty}; \
                 make it an associated function without `self`, or a method of another type"
            )
        }),
        None => Some(format!(
            "{line} dereferences to a program's type, so its methods hide the program's; \
             give it as few as possible, and record them with `cargo xtask paths --save`"
        )),
    });
    // This also fails if rustdoc changes its pages so that no such type is recognized.
    let lost = saved.difference(now).filter(|line| !line.contains("::"));
    let lost =
        lost.map(|ty| format!("no page shows that {ty} dereferences to a program's type; bring that back"));
    added.chain(lost).collect()
}

/// The `impl` blocks of a page, each with the name of its trait, or of the type if it has no trait.
fn impls(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split(" id=\"impl-").skip(1).map(|block| (first_word(block), block))
}

/// The declarations in a part of a page, as plain text.
fn headers(block: &str) -> impl Iterator<Item = String> {
    block.split("class=\"code-header\">").skip(1).map(|rest| {
        let html = rest.split("</h").next().unwrap_or_default();
        let text: String =
            html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect();
        text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
    })
}

/// Whether the `Target` of this `impl Deref` is a type parameter, or an associated type of one.
fn targets_a_parameter(block: &str) -> bool {
    let headers: Vec<_> = headers(block).collect();
    let parameters =
        headers.first().and_then(|header| header.strip_prefix("impl<")?.split_once("> Deref for "));
    let target = headers.iter().find_map(|header| header.strip_prefix("type Target = "));
    let (Some((parameters, _)), Some(mut target)) = (parameters, target) else { return false };
    while let Some(inner) = POINTERS.iter().find_map(|pointer| target.strip_prefix(pointer)) {
        target = inner;
    }
    let name = first_word(target);
    !name.is_empty() && parameters.split(", ").any(|parameter| first_word(parameter) == name)
}

/// The signatures of the `pub` functions in the inherent `impl` blocks of `ty`. It relies on rustfmt's indentation.
fn public_functions<'a>(ty: &str, source: &'a str) -> Vec<&'a str> {
    let names = [format!(" {ty}<"), format!("::{ty}<")];
    let blocks = source.split("\nimpl").skip(1).filter_map(|rest| rest.split("\n}").next()?.split_once('{'));
    let inherent = blocks.filter(|(head, _)| {
        let head = head.split("\nwhere").next().unwrap_or_default();
        !head.contains(" for ") && names.iter().any(|name| head.contains(name))
    });
    let items = inherent.flat_map(|(_, body)| body.split("\n    pub ").skip(1));
    items.filter_map(|item| item.split(['{', '=']).next()).collect()
}

/// The name in a function's signature, if it takes `self`. A call with a dot finds no other function.
fn method_name(signature: &str) -> Option<&str> {
    let (_, rest) = signature.split_once("fn ")?;
    rest.split(is_separator).any(|word| word == "self").then(|| first_word(rest))
}

fn first_word(text: &str) -> &str {
    text.split(is_separator).next().unwrap_or_default()
}

fn is_separator(c: char) -> bool {
    !c.is_alphanumeric() && c != '_'
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// An `impl` block as rustdoc writes it, with fewer links.
    fn block(anchor: &str, headers: &[&str]) -> String {
        let header = |text: &&str| {
            let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            format!(
                r#"<h4 class="code-header">{}</h4>"#,
                text.replace("Deref", r#"<a class="trait">Deref</a>"#)
            )
        };
        format!(
            r#"<section id="impl-{anchor}" class="impl">{}"#,
            headers.iter().map(header).collect::<String>()
        )
    }

    fn page(target: &str) -> String {
        let target = format!("type Target = {target}");
        [
            block("Kept%3CT%3E", &["impl<T> Kept<T>", "pub fn save(&mut self)", "pub fn count(this: &Self)"]),
            block(
                "Deref-for-Kept%3CT%3E",
                &["impl<'a, T: Into<Key>> Deref for Kept<T>", &target, "fn deref(&self)"],
            ),
            r#"<h2 id="blanket-implementations">"#.to_owned(),
            block("Borrow%3CT%3E-for-T", &["impl<T> Borrow<T> for T", "fn borrow(&self)"]),
            block("Ours-for-T", &["impl<T> Ours for T", "fn describe(&self)"]),
        ]
        .concat()
    }

    fn list(target: &str, source: &str) -> Vec<String> {
        let mut derefs = Derefs::default();
        derefs.read("struct", "Kept", &page(target));
        derefs.read("trait", "Ours", "");
        derefs.list(&[source]).into_iter().collect()
    }

    fn lines(text: &str) -> BTreeSet<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn only_a_type_whose_target_a_program_chooses_is_listed() {
        for target in ["T", "T::State", "<T as Grain>::State", "Arc<T>"] {
            assert_eq!(list(target, ""), ["Kept", "Kept::deref", "Kept::describe", "Kept::save"], "{target}");
        }
        for target in ["Key", "[T]", "Table<T>"] {
            assert_eq!(list(target, ""), [""; 0], "{target}");
        }
    }

    #[test]
    fn a_hidden_method_is_listed_and_a_private_one_is_not() {
        let source = [
            "",
            "impl<T> Kept<T> {",
            "    #[doc(hidden)]",
            "    pub async fn unchecked(\n        mut self,\n    ) {\n    }",
            "    pub fn new() {\n        self::make()\n    }",
            "    pub(crate) fn reset(&self) {}",
            "}",
            "impl<T> NotKept<T> {\n    pub fn other(&self) {}\n}",
        ];
        let listed = list("T", &source.join("\n"));
        assert_eq!(listed, ["Kept", "Kept::deref", "Kept::describe", "Kept::save", "Kept::unchecked"]);
    }

    #[test]
    fn a_new_method_of_a_released_type_fails_also_after_a_save() {
        let (saved, now) = (lines("Kept Kept::save"), lines("Kept Kept::save Kept::upgrade"));
        assert_eq!(findings(&saved, &saved), [""; 0]);
        let found = findings(&with_new_types(&saved, &now), &now);
        assert_matches!(&found[..], [only] if only.starts_with("Kept::upgrade is new"), "{found:?}");
    }

    #[test]
    fn a_new_type_fails_until_it_is_saved() {
        let (saved, now) = (lines("Kept"), lines("Guard Guard::release Kept"));
        let found = findings(&saved, &now);
        assert_matches!(&found[..], [only] if only.starts_with("Guard dereferences"), "{found:?}");
        assert_eq!(with_new_types(&saved, &now), now);
    }

    #[test]
    fn a_released_type_that_is_not_found_fails() {
        assert_eq!(findings(&lines("Kept Kept::save"), &lines("")).len(), 1);
    }
}
