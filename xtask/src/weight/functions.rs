//! Compiles a program without optimization and lists its functions. It stops at LLVM's IR, which defines the functions that
//! the object file would hold, and names each in a comment. That needs no machine code, no linker and no unstable flag.

use std::{cmp::Reverse, collections::BTreeMap, fs, path::Path, process::Command};

use anyhow::{Context, Result};
use millet_process::said;

/// How many copies of each function there are. A name leaves out the generic arguments, so that copies share it.
#[derive(Default)]
pub struct Functions(BTreeMap<String, i64>);

impl Functions {
    /// Compiles the program in `file`, with these further arguments for rustc.
    pub fn of(file: &Path, source: &str, arguments: &[String]) -> Result<Self> {
        let ir = file.with_extension("ll");
        fs::write(file, source).with_context(|| format!("cannot write {}", file.display()))?;
        let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        rustc.args(["--edition=2024", "--crate-name=probe", "--emit=llvm-ir", "-Ccodegen-units=1"]);
        said(rustc.args(arguments).arg(file).arg("-o").arg(&ir))?;
        let text = fs::read_to_string(&ir).with_context(|| format!("cannot read {}", ir.display()))?;
        fs::remove_file(ir)?;
        Ok(Self::parse(&text))
    }

    fn parse(ir: &str) -> Self {
        let (mut found, mut name) = (Self::default(), None);
        for line in ir.lines() {
            match line.strip_prefix("; ") {
                Some(comment) if comment.starts_with("Function Attrs:") => {}
                Some(comment) => name = Some(comment),
                None if line.starts_with("define ") => {
                    *found.0.entry(group(name.take().unwrap_or("(no Rust name)"))).or_default() += 1;
                }
                None => name = None,
            }
        }
        found
    }

    /// What this program has more than the other. A function that it has less often counts below zero.
    pub fn without(mut self, other: &Self) -> Self {
        other.0.iter().for_each(|(name, count)| *self.0.entry(name.clone()).or_default() -= count);
        self.0.retain(|_, count| *count != 0);
        self
    }

    /// All copies of all functions.
    pub fn count(&self) -> i64 {
        self.0.values().sum()
    }

    /// A line for each name, the one with most copies first.
    pub fn lines(&self) -> Vec<String> {
        let mut names: Vec<_> = self.0.iter().collect();
        names.sort_by_key(|(_, count)| Reverse(**count));
        names.into_iter().map(|(name, count)| format!("{count:>6}  {name}")).collect()
    }
}

/// The name without its generic arguments. A `<` that follows no name begins a path, as in `<Vec as Drop>::drop`.
fn group(name: &str) -> String {
    let (mut group, mut depth) = (String::new(), 0);
    for c in name.replace("->", "").chars() {
        match c {
            '<' if depth > 0 || group.ends_with(|c: char| c.is_alphanumeric() || "_:".contains(c)) => {
                depth += 1
            }
            '>' if depth > 0 => {
                depth -= 1;
                group.truncate(group.trim_suffix("::").len());
            }
            _ if depth == 0 => group.push(c),
            _ => {}
        }
    }
    group
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_more_type_adds_a_copy_of_each_generic_function_that_it_reaches() {
        let dir = std::env::temp_dir().join(format!("millet-weight-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let functions = |calls: &str| {
            let source =
                format!("fn inner<T>() {{}} fn outer<T>() {{ inner::<T>() }} fn main() {{ {calls} }}");
            Functions::of(&dir.join("main.rs"), &source, &[]).unwrap()
        };
        let added = functions("outer::<u8>(); outer::<u16>();").without(&functions("outer::<u8>();"));
        fs::remove_dir_all(&dir).unwrap();
        assert_eq!(added.count(), 2);
        assert_eq!(added.lines(), ["     1  probe::inner", "     1  probe::outer"]);
    }

    #[test]
    fn declarations_are_not_counted_and_copies_are_grouped() {
        let ir = "; std::elsewhere\ndeclare void @a()\n\ndefine i32 @main() {\n}\n\n\
                  ; <Vec<u8> as Extend<u8>>::extend::<fn() -> u8>::{closure#0}\n; Function Attrs: uwtable\ndefine internal void @b() {\n}\n\n\
                  ; <Vec<Vec<u8>> as Extend<u8>>::extend::<()>::{closure#0}\ndefine internal void @c() {\n}\n";
        let lines = Functions::parse(ir).lines();
        assert_eq!(lines, ["     2  <Vec as Extend>::extend::{closure#0}", "     1  (no Rust name)"]);
    }
}
