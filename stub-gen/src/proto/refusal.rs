//! Refusals of a contract, for whoever has to mend it: file, line and column, what is wrong, and what to do.

use std::path::Path;

use miette::Diagnostic;
use prost_reflect::DescriptorPool;

use super::{
    Error,
    opened::{OPTIONS, Opened},
};

/// Errors that are told of one file: the first ones, since later ones often follow from them.
const SHOWN: usize = 5;
/// Types that have no name which could be looked up.
const SCALARS: [&str; 15] = [
    "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64",
    "sfixed32", "sfixed64", "bool", "string", "bytes",
];

/// What protox refuses.
pub(super) fn explain(
    error: &protox::Error,
    asked: &Path,
    includes: &[impl AsRef<Path>],
    opened: &Opened,
) -> Error {
    let folders: Vec<String> = includes.iter().map(|i| i.as_ref().display().to_string()).collect();
    let folders = folders.join(", ");
    if error.is_file_not_found() && error.labels().is_none() {
        let asked = asked.display();
        return Error::new(match Path::new(&asked.to_string()).exists() {
            true => format!("{asked} is in none of the include folders ({folders}); add its folder to them"),
            false => format!(
                "{asked} does not exist, neither in the package's folder nor in the include folders ({folders})"
            ),
        });
    }
    let Some(name) = error.file() else { return Error::new(error) };
    let (file, text) = (opened.shown(name), opened.text(name));
    let mut lines = vec![line(error, &file, text, &folders)];
    lines.extend(
        error.related().into_iter().flatten().take(SHOWN - 1).map(|e| line(e, &file, text, &folders)),
    );
    lines.dedup();
    Error::new(lines.join("\n"))
}

/// `proto/chat.proto:4:3: message 'M' is defined twice; …`
fn line(error: &dyn Diagnostic, file: &str, text: &str, folders: &str) -> String {
    let mut why = error.to_string();
    if let Some(cause) = error.diagnostic_source() {
        why = format!("{why}: {cause}");
    }
    let help = error.help().map(|h| h.to_string());
    if help.as_ref().is_some_and(|h| h.starts_with("imports ")) {
        // protox has the words of another error here.
        why = "invalid import".to_owned();
    }
    if let Some(name) = unknown(&why) {
        why = format!("name '{name}' is not defined");
    }
    let at = offset(error, &why, text);
    let is_replaced = |h: &String| h.starts_with("imports ") || h.starts_with("The innermost scope ");
    let advice = help.filter(|h| !is_replaced(h)).or_else(|| advice(&why, text, at, folders));
    let advice = advice.map_or_else(String::new, |a| format!("; {a}"));
    let (line, column) = position(text, at);
    format!("{file}:{line}:{column}: {why}{advice}")
}

/// A name of which protox says that it resolves to itself, since it knows the package and nothing of that name in it.
fn unknown(why: &str) -> Option<&str> {
    let (name, found) = why.strip_prefix('\'')?.split_once("' resolves to '")?;
    (found.strip_suffix("', which is not defined")? == name).then_some(name)
}

/// Where an error is. Of two places, the one that has to change: the other was there first.
fn offset(error: &dyn Diagnostic, why: &str, text: &str) -> usize {
    let labels: Vec<_> = error.labels().into_iter().flatten().collect();
    let is_it =
        |l: &&miette::LabeledSpan| l.label().is_some_and(|l| l.contains("found") || l.contains("again"));
    if let Some(label) = labels.iter().find(is_it).or_else(|| labels.first()) {
        return label.offset();
    }
    // A circle of imports: "… a.proto -> b.proto -> a.proto".
    let circle = why.rsplit_once(" -> ").and_then(|(_, again)| {
        let next = why.split_once(&format!("{again} -> "))?.1.split(" -> ").next()?;
        text.find(&format!("\"{next}\""))
    });
    circle.unwrap_or_else(|| if why.contains("end of file") { text.trim_end().len() } else { 0 })
}

/// Line and column, counted from 1, of a byte in a text.
pub(super) fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let column = before.rsplit('\n').next().unwrap_or(before).chars().count();
    (before.matches('\n').count() + 1, column + 1)
}

/// What to do, where more can be said than protox says.
fn advice(why: &str, text: &str, at: usize, folders: &str) -> Option<String> {
    let named: Vec<&str> = why.split('\'').skip(1).step_by(2).collect();
    if named.iter().any(|name| name.trim_start_matches('(').starts_with("millet.")) {
        return Some(option(why, text));
    }
    let is = |begin: &str, end: &str| why.starts_with(begin) && why.ends_with(end);
    Some(match named.as_slice() {
        _ if why == "invalid import" => {
            "name files as they are below an include folder, without ./ and ../ in front".to_owned()
        }
        _ if is("import '", "not found") => {
            format!("it is looked up in the include folders ({folders}): add the one that holds it")
        }
        _ if is("import cycle", "") => "move what both need into a file of its own".to_owned(),
        _ if is("expected 'stream' or a type name", "')'") => {
            "an rpc has one message each way: for none, import \"google/protobuf/empty.proto\" and write \
             google.protobuf.Empty"
                .to_owned()
        }
        _ if is("fields must have a label with proto2", "") && !begins(text, "syntax") => {
            "a file without syntax = \"proto3\"; in its first line is proto2".to_owned()
        }
        [.., message] if why.contains("' not found for message '") => {
            format!("correct it, or include the file of {message} in a version that has it")
        }
        [name, _] if is("'", "which is not defined") => {
            format!("names are looked up from the inside out; .{name} is the one that begins outside")
        }
        [_] if is("name '", "is defined twice") && is_enum_value(text, at) => {
            "values of enums that stand side by side share their names; put the enum's name in front"
                .to_owned()
        }
        [name] if is("name '", "is not defined") => missing(name),
        _ => return None,
    })
}

/// What to do about an option of ours.
fn option(why: &str, text: &str) -> String {
    let is_import = text.lines().any(|line| begins(line, "import") && line.contains(OPTIONS.0));
    match (is_import, why.contains("millet.outside")) {
        (false, _) => format!("add import \"{}\";", OPTIONS.0),
        (true, false) if why.contains("millet.client") || why.contains("millet.ClientMark") => {
            "an rpc says once { option (millet.client) = OWN; }, or ANY, OPEN, JOINED or LEFT".to_owned()
        }
        (true, false) if why.contains("millet.passes_errors") => {
            "an rpc says { option (millet.passes_errors) = true; }".to_owned()
        }
        (true, false) if why.contains("millet.event") => {
            "a message says option (millet.event) = true;".to_owned()
        }
        (true, false) => "a service says option (millet.key) = INT; or = TEXT;".to_owned(),
        (true, true) => "an rpc says { option (millet.outside) = true; }".to_owned(),
    }
}

/// Whether a line of the text has this word first.
fn begins(text: &str, word: &str) -> bool {
    text.lines().any(|line| line.trim_start().starts_with(word))
}

/// What to do about a name that nothing has.
fn missing(name: &str) -> String {
    if SCALARS.contains(&name) {
        return "an rpc takes and returns messages: put it in one".to_owned();
    }
    let standard = |name: &str| DescriptorPool::global().get_message_by_name(name);
    if let Some(message) = standard(name) {
        return format!("add import \"{}\";", message.parent_file().name());
    }
    match standard(&format!("google.protobuf.{name}")) {
        Some(m) => format!(
            "define it, or import the file that does; {}, of \"{}\", is a standard one",
            m.full_name(),
            m.parent_file().name()
        ),
        None if name.contains('.') => {
            "define it, or import the file that does, in a version that has it".to_owned()
        }
        None => "define it, or import the file that does".to_owned(),
    }
}

/// Whether a value of an enum is declared there: fields have a type before their name.
fn is_enum_value(text: &str, at: usize) -> bool {
    let (before, after) = text.split_at_checked(at).unwrap_or_default();
    let line = before.rsplit('\n').next().unwrap_or(before).trim_end();
    let next = after.trim_start_matches(|c: char| c.is_alphanumeric() || c == '_').trim_start();
    next.starts_with('=') && (line.is_empty() || line.ends_with(['{', ';', '}']))
}
