//! What to do about a contract that protox has refused, where more can be said than protox says.
//!
//! protox tells in which step it has failed, and where. The rest is read from the contract at that place, never from the
//! error's text, which any release of protox may reword.

use std::collections::BTreeMap;

use prost_reflect::{
    DescriptorPool,
    prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto},
};

use super::opened::{OPTIONS, Opened};

/// Types that have no name which could be looked up.
const SCALARS: [&str; 15] = [
    "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64",
    "sfixed32", "sfixed64", "bool", "string", "bytes",
];
/// Words that can stand before a name, as a field's type does.
const KEYWORDS: [&str; 15] = [
    "enum",
    "extend",
    "extensions",
    "group",
    "import",
    "message",
    "oneof",
    "option",
    "optional",
    "package",
    "repeated",
    "required",
    "reserved",
    "rpc",
    "service",
];

/// A file that protox has refused.
pub(super) struct Refused<'a> {
    pub(super) text: &'a str,
    name: &'a str,
    step: Step,
    folders: &'a str,
    /// All files that were read and have a valid syntax, by name.
    files: BTreeMap<&'a str, FileDescriptorProto>,
}

#[derive(Clone, Copy)]
enum Step {
    Parsing,
    FindingImports,
    Checking,
}

/// What is wrong at one place.
pub(super) struct Finding {
    /// The byte of the text.
    pub(super) at: usize,
    /// Replaces protox's words where those mislead.
    pub(super) why: Option<String>,
    /// Replaces protox's help.
    pub(super) advice: Option<String>,
}

/// The `why` and the `advice` of a [`Finding`].
type Words = (Option<String>, String);

impl<'a> Refused<'a> {
    pub(super) fn new(error: &protox::Error, name: &'a str, opened: &'a Opened, folders: &'a str) -> Self {
        let step = match (error.is_parse(), error.is_file_not_found()) {
            (true, _) => Step::Parsing,
            (false, true) => Step::FindingImports,
            (false, false) => Step::Checking,
        };
        let parse = |name: &str, text| protox::file::File::from_source(name, text).ok();
        let files =
            opened.0.iter().filter_map(|(name, (_, text))| Some((name.as_str(), parse(name, text)?.into())));
        Self { text: opened.text(name), name, step, folders, files: files.collect() }
    }

    /// Looks at the place that an error names, if it names one.
    pub(super) fn examine(&self, place: Option<usize>) -> Finding {
        let Some(at) = place else { return self.without_place() };
        let (before, after) = self.text.split_at_checked(at).unwrap_or_default();
        let words = match self.step {
            Step::Parsing => self.of_syntax(before.trim_end(), after),
            Step::FindingImports => {
                let folders = self.folders;
                Some((
                    None,
                    format!("it is looked up in the include folders ({folders}): add the one that holds it"),
                ))
            }
            Step::Checking => self.of_meaning(before, after),
        };
        let (why, advice) = words.unzip();
        Finding { at, why: why.flatten(), advice }
    }

    /// The end of the text has come too early, or imports form a circle.
    fn without_place(&self) -> Finding {
        let (at, advice) = match (self.step, self.import_that_leads_back()) {
            (Step::Parsing, _) => (self.text.trim_end().len(), None),
            (_, Some(next)) => {
                let at = self.text.find(&format!("\"{next}\"")).unwrap_or(0);
                (at, Some("move what both need into a file of its own".to_owned()))
            }
            (_, None) => (0, None),
        };
        Finding { at, why: None, advice }
    }

    fn import_that_leads_back(&self) -> Option<&String> {
        let imports = |name: &str| self.files.get(name).map_or(&[][..], |file| &file.dependency);
        imports(self.name).iter().find(|first| {
            let (mut reached, mut next) = (vec![first.as_str()], 0);
            while let Some(name) = reached.get(next) {
                let further = imports(name).iter().map(String::as_str);
                reached.extend(Vec::from_iter(further.filter(|name| !reached.contains(name))));
                next += 1;
            }
            reached.contains(&self.name)
        })
    }

    fn of_syntax(&self, before: &str, after: &str) -> Option<Words> {
        let is_import = ["import", "public", "weak"].iter().any(|word| before.ends_with(word));
        let (why, advice) = if is_import && after.starts_with(['"', '\'']) {
            // protox has the words of another error here.
            (
                Some("invalid import"),
                "name files as they are below an include folder, without ./ and ../ in front",
            )
        } else if before.ends_with('(') && after.starts_with(')') {
            let advice = "an rpc has one message each way: for none, import \"google/protobuf/empty.proto\" and \
                          write google.protobuf.Empty";
            (None, advice)
        } else if !begins(self.text, "syntax") {
            (None, "a file without syntax = \"proto3\"; in its first line is proto2")
        } else {
            return None;
        };
        Some((why.map(str::to_owned), advice.to_owned()))
    }

    fn of_meaning(&self, before: &str, after: &str) -> Option<Words> {
        let (word, rest) = name_at(after);
        let option = if word == "option" { rest } else { after };
        if let Some((name, rest)) = option.strip_prefix('(').map(|inner| name_at(inner.trim_start())) {
            return self.of_option(name, rest);
        }
        if is_enum_value(before, rest) && self.definitions(word) > 1 {
            let advice =
                "values of enums that stand side by side share their names; put the enum's name in front";
            return Some((None, advice.to_owned()));
        }
        if SCALARS.contains(&word) {
            return rest
                .starts_with(')')
                .then(|| (None, "an rpc takes and returns messages: put it in one".into()));
        }
        let is_type = rest.starts_with(|c: char| c.is_alphabetic() || "_)>".contains(c))
            || before.trim_end().ends_with("extend");
        let is_name = word.contains(char::is_alphabetic) && !KEYWORDS.contains(&word);
        if is_type && is_name { self.of_name(word) } else { None }
    }

    fn of_option(&self, name: &str, rest: &str) -> Option<Words> {
        let Some(ours) = name.strip_prefix("millet.") else {
            let has_fields = rest.trim_start_matches([')', '=', ' ']).starts_with('{');
            let advice = || format!("correct it, or include the file of {name} in a version that accepts it");
            return self.of_name(name).or_else(|| has_fields.then(|| (None, advice())));
        };
        if !self.imports(OPTIONS.0) {
            return Some((Some(undefined(name)), format!("add import \"{}\";", OPTIONS.0)));
        }
        let advice = match ours {
            "client" => "an rpc says once { option (millet.client) = OWN; }, or ANY, OPEN, JOINED or LEFT",
            "passes_errors" => "an rpc says { option (millet.passes_errors) = true; }",
            "outside" => "an rpc says { option (millet.outside) = true; }",
            "event" => "a message says option (millet.event) = true;",
            "key" => "a service says option (millet.key) = INT; or = TEXT;",
            _ => return Some((None, format!("{} has the options and their values", OPTIONS.0))),
        };
        Some((None, advice.to_owned()))
    }

    /// `None` if a file that was read defines the name.
    fn of_name(&self, name: &str) -> Option<Words> {
        let package = self.files.get(self.name)?.package();
        if let Some((first, _)) = name.split_once('.')
            && package.split('.').skip(1).any(|inner| inner == first)
        {
            let advice =
                format!("names are looked up from the inside out; .{name} is the one that begins outside");
            return Some((None, advice));
        }
        let standard = |name: &str| DescriptorPool::global().get_message_by_name(name);
        let advice = match (standard(name), standard(&format!("google.protobuf.{name}"))) {
            _ if self.definitions(name) > 0 => return None,
            (Some(message), _) if self.imports(message.parent_file().name()) => return None,
            (Some(message), _) => format!("add import \"{}\";", message.parent_file().name()),
            (None, Some(message)) => format!(
                "define it, or import the file that does; {}, of \"{}\", is a standard one",
                message.full_name(),
                message.parent_file().name()
            ),
            (None, None) if name.contains('.') => {
                "define it, or import the file that does, in a version that has it".to_owned()
            }
            (None, None) => "define it, or import the file that does".to_owned(),
        };
        Some((Some(undefined(name)), advice))
    }

    fn imports(&self, file: &str) -> bool {
        self.files.get(self.name).is_some_and(|own| own.dependency.iter().any(|import| import == file))
    }

    /// How many messages, enums, enum values and extensions have a full name that ends with this one.
    fn definitions(&self, name: &str) -> usize {
        let (mut names, ending) = (Vec::new(), format!(".{}", name.trim_start_matches('.')));
        for file in self.files.values() {
            let scope = format!(".{}", file.package());
            collect(&mut names, &scope, &file.message_type, &file.enum_type, &file.extension);
        }
        names.iter().filter(|full| full.ends_with(&ending)).count()
    }
}

fn collect(
    names: &mut Vec<String>,
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
    extensions: &[FieldDescriptorProto],
) {
    let values = enums.iter().flat_map(|it| &it.value).map(|value| value.name());
    let others = enums.iter().map(|it| it.name()).chain(extensions.iter().map(|it| it.name()));
    names.extend(values.chain(others).map(|name| format!("{scope}.{name}")));
    for message in messages {
        let scope = format!("{scope}.{}", message.name());
        collect(names, &scope, &message.nested_type, &message.enum_type, &message.extension);
        names.push(scope);
    }
}

fn undefined(name: &str) -> String {
    format!("name '{name}' is not defined")
}

/// The name with which a text begins, and what follows it after any space.
fn name_at(text: &str) -> (&str, &str) {
    let rest = text.trim_start_matches(|c: char| c.is_alphanumeric() || "_.".contains(c));
    (&text[..text.len() - rest.len()], rest.trim_start())
}

/// Whether a line of the text has this word first.
fn begins(text: &str, word: &str) -> bool {
    text.lines().any(|line| line.trim_start().starts_with(word))
}

/// Whether the name between these texts declares a value of an enum: fields have a type before their name.
fn is_enum_value(before: &str, after: &str) -> bool {
    let line = before.rsplit('\n').next().unwrap_or(before).trim_end();
    after.starts_with('=') && (line.is_empty() || line.ends_with(['{', ';', '}']))
}
