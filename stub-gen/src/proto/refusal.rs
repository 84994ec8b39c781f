//! Refusals of a contract, for whoever has to mend it: file, line and column, what is wrong, and what to do.

use std::path::Path;

use miette::Diagnostic;

use super::{
    Error,
    advice::{Finding, Refused},
    opened::Opened,
};

/// Errors that are told of one file: the first ones, since later ones often follow from them.
const SHOWN: usize = 5;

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
    let refused = Refused::new(error, name, opened, &folders);
    let mut lines = vec![line(error, &refused, &opened.shown(name))];
    let related = error.related().into_iter().flatten().take(SHOWN - 1);
    lines.extend(related.map(|error| line(error, &refused, &opened.shown(name))));
    lines.dedup();
    Error::new(lines.join("\n"))
}

/// `proto/chat.proto:4:3: name 'M' is defined twice; …`
fn line(error: &dyn Diagnostic, refused: &Refused<'_>, file: &str) -> String {
    // Of two places, the later one has to change: the other was there first.
    let place = error.labels().into_iter().flatten().map(|label| label.offset()).max();
    let Finding { at, why, advice } = refused.examine(place);
    let why = why.unwrap_or_else(|| match error.diagnostic_source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    });
    let advice = advice.or_else(|| Some(error.help()?.to_string()));
    let advice = advice.map_or_else(String::new, |advice| format!("; {advice}"));
    let (line, column) = position(refused.text, at);
    format!("{file}:{line}:{column}: {why}{advice}")
}

/// Line and column, counted from 1, of a byte in a text.
pub(super) fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let column = before.rsplit('\n').next().unwrap_or(before).chars().count();
    (before.matches('\n').count() + 1, column + 1)
}
