//! Puts many changes into one source file, each behind a switch, so that one build serves them all.
//!
//! A function gets a changed copy of its body for each change: `if crate::mutant(7) { return { … }; }`.

use std::ops::Range;

use serde::Deserialize;

/// Names the change that is switched on. Without it a test prints the changes it passes, each behind [`REACHED`].
pub const SWITCH: &str = "MILLET_MUTANT";
/// What a test prints before each change that it passes, when none is switched on.
pub const REACHED: &str = "reached mutant ";

/// One change, as `cargo mutants --list --json` describes it.
#[derive(Deserialize, Debug)]
pub struct Change {
    pub name: String,
    pub package: String,
    pub file: String,
    function: Option<Function>,
    span: Span,
    replacement: String,
}

#[derive(Deserialize, Debug)]
struct Function {
    return_type: String,
    span: Span,
}

#[derive(Deserialize, Debug)]
struct Span {
    start: Place,
    end: Place,
}

/// Both count from 1; a column is a character.
#[derive(Deserialize, Debug)]
struct Place {
    line: usize,
    column: usize,
}

impl Span {
    fn bytes(&self, source: &str) -> Range<usize> {
        let offset = |place: &Place| {
            let line: usize = source.split_inclusive('\n').take(place.line - 1).map(str::len).sum();
            line + source[line..].chars().take(place.column - 1).map(char::len_utf8).sum::<usize>()
        };
        offset(&self.start)..offset(&self.end)
    }
}

impl Change {
    /// The file with this change alone, and no switch.
    pub fn alone(&self, source: &str) -> String {
        self.within(source, 0..source.len())
    }

    /// Whether it can stand behind a switch. Constants cannot ask one, and two bodies would give `impl Trait` two types.
    pub fn can_switch(&self, source: &str) -> bool {
        self.body(source).is_some()
    }

    fn within(&self, source: &str, part: Range<usize>) -> String {
        let span = self.span.bytes(source);
        format!("{}{} {}", &source[part.start..span.start], self.replacement, &source[span.end..part.end])
    }

    /// What stands between the function's braces. rustfmt ends a line with the first.
    fn body(&self, source: &str) -> Option<Range<usize>> {
        let function = self.function.as_ref().filter(|function| !function.return_type.contains("impl "))?;
        let whole = function.span.bytes(source);
        let mut start = whole.start;
        for line in source[whole.clone()].split_inclusive('\n') {
            start += line.len();
            match line.trim() {
                line if line.starts_with("//") => {}
                line if line.contains("const fn ") => return None,
                line if line.ends_with('{') => break,
                _ => {}
            }
        }
        (start <= self.span.bytes(source).start).then_some(start..whole.end - 1)
    }
}

/// A file with switches.
#[derive(Default)]
pub struct Woven {
    pub text: String,
    /// Each change's number, and the lines of its copy.
    copies: Vec<(usize, Range<usize>)>,
}

impl Woven {
    /// `source` with those of the numbered changes that can stand behind a switch.
    pub fn new<'a>(source: &str, changes: impl Iterator<Item = (usize, &'a Change)>) -> Self {
        let mut bodies: Vec<_> =
            changes.filter_map(|(n, change)| Some((change.body(source)?, n, change))).collect();
        bodies.sort_by_key(|(body, ..)| body.start);
        let (mut woven, mut done) = (Self::default(), 0);
        for (body, n, change) in bodies {
            woven.text += &source[done..body.start];
            done = body.start;
            let copy = format!("if crate::mutant({n}) {{ return {{\n{}}}; }}\n", change.within(source, body));
            let first = woven.text.lines().count() + 1;
            woven.copies.push((n, first..first + copy.lines().count()));
            woven.text += &copy;
        }
        woven.text += &source[done..];
        woven
    }

    /// The change whose copy has that line.
    pub fn change_at(&self, line: usize) -> Option<usize> {
        self.copies.iter().find(|(_, lines)| lines.contains(&line)).map(|(n, _)| *n)
    }
}

/// The function `mutant` for the root of a crate with so many changes.
pub fn switch(changes: usize) -> String {
    format!(
        r#"
fn mutant(n: usize) -> bool {{
    use std::sync::{{Once, OnceLock}};
    static ON: OnceLock<Option<usize>> = OnceLock::new();
    static SEEN: [Once; {changes}] = [const {{ Once::new() }}; {changes}];
    let on = *ON.get_or_init(|| std::env::var("{SWITCH}").ok()?.parse().ok());
    if on.is_none() {{
        SEEN[n].call_once(|| eprintln!("{REACHED}{{n}}"));
    }}
    on == Some(n)
}}
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "/// As in `if a {\nfn f(ä: u8) -> bool {\n    ä < 2\n}\n";

    fn change(return_type: &str) -> Change {
        let at = |line, column| Place { line, column };
        let function =
            Function { return_type: return_type.into(), span: Span { start: at(1, 1), end: at(4, 2) } };
        Change {
            name: "replace < with >".into(),
            package: "a".into(),
            file: "a.rs".into(),
            function: Some(function),
            span: Span { start: at(3, 7), end: at(3, 8) },
            replacement: ">".into(),
        }
    }

    #[test]
    fn a_changed_copy_stands_before_the_body_and_is_found_by_its_lines() {
        let woven = Woven::new(SOURCE, [(7, &change("-> bool"))].into_iter());
        let copy = "if crate::mutant(7) { return {\n    ä >  2\n}; }\n";
        assert_eq!(woven.text, SOURCE.replace("bool {\n", &format!("bool {{\n{copy}")));
        assert_eq!([2, 3, 5, 6].map(|line| woven.change_at(line)), [None, Some(7), Some(7), None]);
    }

    #[test]
    fn what_cannot_ask_a_switch_is_changed_alone() {
        assert!(!change("-> impl Copy").can_switch(SOURCE));
        assert!(!change("-> bool").can_switch(&SOURCE.replace("fn f", "const fn f")));
        assert_eq!(change("-> bool").alone(SOURCE), SOURCE.replace('<', "> "));
    }
}
