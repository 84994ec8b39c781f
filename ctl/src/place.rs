//! Where a command goes, and what is shown there: flag, then environment, then context, then default. What a context has
//! for its own cluster, authority and token, goes to its addresses only, unless it is named for the command.

use std::{collections::BTreeMap, path::Path};

use millet_core::{Secret, limits, text};

use crate::{
    context::{self, Context},
    exit::{Exit, Trouble},
    global::Global,
    input::{each, read},
};

const ADMIN: &str = "127.0.0.1:7402";
const ENDPOINT: &str = "127.0.0.1:7401";

/// For who would show a token in plaintext.
pub const AUTHORITY: &str = "name the authority that signed the nodes' certificates with --ca";

/// Listeners of one kind, and what secures the way there.
#[derive(Clone, Default)]
pub struct Place {
    /// Separated by commas.
    pub addresses: String,
    /// Of the nodes' certificates, in PEM; without one nodes are asked in plaintext.
    pub authority: Option<Vec<u8>>,
    pub token: Option<Secret>,
    /// A context whose authority or token stayed here, since the address is not one of its own.
    pub left_out: Option<String>,
}

impl Place {
    /// Adds what a context has and was not shown, where that may be what is missing.
    pub fn explain(&self, mut trouble: Trouble) -> Trouble {
        let is_about_papers =
            matches!(trouble.exit, Exit::Unreachable | Exit::NotAllowed) || trouble.next == AUTHORITY;
        if let Some(name) = self.left_out.as_ref().filter(|_| is_about_papers) {
            let more =
                format!("; what context {name} has goes to its own addresses, or with --context {name}");
            trouble.next.push_str(&more);
        }
        trouble
    }
}

/// Admin and API listeners.
pub struct Places {
    pub admin: Place,
    pub endpoint: Place,
}

/// What one kind of place is called.
struct Kind {
    flag: fn(&Global) -> &Option<String>,
    variable: &'static str,
    of: fn(&Context) -> &Option<String>,
    default: &'static str,
}

const KINDS: [Kind; 2] = [
    Kind { flag: |g| &g.admin, variable: "MILLET_ADMIN", of: |c| &c.admin, default: ADMIN },
    Kind { flag: |g| &g.endpoint, variable: "MILLET_ENDPOINT", of: |c| &c.endpoint, default: ENDPOINT },
];

impl Places {
    /// For commands that ask nobody.
    pub fn unasked() -> Self {
        let [admin, endpoint] =
            [ADMIN, ENDPOINT].map(|at| Place { addresses: at.to_owned(), ..Place::default() });
        Self { admin, endpoint }
    }

    /// What the flags, the environment and the file of contexts come to.
    pub fn choose(global: &Global) -> Result<Self, Trouble> {
        let file = context::File::read()?;
        let wish = match &global.context {
            Some(name) => Some((name.clone(), true)),
            None => variable("MILLET_CONTEXT")?.or(file.current.clone()).map(|name| (name, false)),
        };
        // An empty name asks for none.
        let wish = wish.filter(|(name, _)| !name.is_empty());
        let context = match &wish {
            Some((name, is_named)) => Some(InUse { name, is_named: *is_named, context: file.named(name)? }),
            None => None,
        };
        let mut files = Files::default();
        let [admin, endpoint] = KINDS.map(|kind| kind.choose(global, context.as_ref(), &mut files));
        Ok(Self { admin: admin?, endpoint: endpoint? })
    }
}

/// The context that counts.
struct InUse<'a> {
    name: &'a str,
    /// For this command, by its flag; else it is whichever is in use.
    is_named: bool,
    context: &'a Context,
}

impl InUse<'_> {
    /// Whether all of these are its own addresses.
    fn has(&self, addresses: &str) -> bool {
        let known = [&self.context.admin, &self.context.endpoint];
        let known: Vec<&str> = known.into_iter().flatten().flat_map(|all| each(all)).collect();
        each(addresses).all(|address| known.contains(&address))
    }
}

impl Kind {
    fn choose(&self, global: &Global, context: Option<&InUse>, files: &mut Files) -> Result<Place, Trouble> {
        let flag = (self.flag)(global).clone();
        let (named, current) = match context {
            Some(c) if c.is_named => (Some(c), None),
            other => (None, other),
        };
        let of = |c: Option<&InUse>, field: fn(&Context) -> &Option<String>| {
            c.and_then(|c| field(c.context).clone())
        };
        let said = match flag.or_else(|| of(named, self.of)) {
            Some(said) => Some(said),
            None => variable(self.variable)?,
        };
        // Whoever names an address may mean another cluster.
        let at_home = current.filter(|c| said.as_deref().is_none_or(|said| c.has(said)));
        let addresses = said.or_else(|| of(current, self.of)).unwrap_or_else(|| self.default.to_owned());

        let file = |flag: &Option<String>, name, field| -> Result<Option<String>, Trouble> {
            let path = match flag.clone().or_else(|| of(named, field)) {
                Some(path) => Some(path),
                None => variable(name)?.or_else(|| of(at_home, field)),
            };
            // An empty name asks for none.
            Ok(path.filter(|path| !path.is_empty()))
        };
        let authority = file(&global.ca, "MILLET_CA_FILE", |c| &c.ca)?;
        let token = file(&global.token_file, "MILLET_TOKEN_FILE", |c| &c.token_file)?;
        let token = match token {
            Some(path) => Some(secret(&files.read(&path, "--token-file")?, &path)?),
            None if global.token_file.is_some() => None,
            None => {
                variable("MILLET_TOKEN")?.map(|text| secret(text.as_bytes(), "MILLET_TOKEN")).transpose()?
            }
        };
        let has_papers = |c: &&InUse| c.context.ca.is_some() || c.context.token_file.is_some();
        let left_out = current.filter(|_| at_home.is_none()).filter(has_papers).map(|c| c.name.to_owned());
        let authority = authority.map(|path| files.read(&path, "--ca")).transpose()?;
        Ok(Place { addresses, authority, token, left_out })
    }
}

/// A variable that says something.
fn variable(name: &str) -> Result<Option<String>, Trouble> {
    match std::env::var_os(name).map(std::ffi::OsString::into_string) {
        None => Ok(None),
        Some(Ok(text)) => Ok(Some(text).filter(|text| !text.is_empty())),
        Some(Err(_)) => Err(Trouble::usage(format!("{name} is not UTF-8"), "set it anew, or unset it")),
    }
}

/// The token in a file or a variable, however that was saved.
fn secret(bytes: &[u8], from: &str) -> Result<Secret, Trouble> {
    const NEXT: &str = "write the token there and nothing else: no role, no name, no Bearer, no quotes";
    let text = text::read(bytes).map_err(|e| Trouble::usage(format!("{from} {e}"), NEXT))?;
    let is_quoted = text.trim_start().starts_with(['"', '\'']);
    match text.split_whitespace().count() {
        1 if !is_quoted => Ok(Secret::new(&text)),
        1 => Err(Trouble::usage(format!("{from} has quotes around the token"), NEXT)),
        0 => Err(Trouble::usage(format!("{from} holds no token"), NEXT)),
        n => Err(Trouble::usage(format!("{from} holds {n} words, and a token is one"), NEXT)),
    }
}

/// Files that were read: one may be a pipe, which is read once.
#[derive(Default)]
struct Files(BTreeMap<String, Vec<u8>>);

impl Files {
    /// What the file holds that `flag` names.
    fn read(&mut self, path: &str, flag: &str) -> Result<Vec<u8>, Trouble> {
        if let Some(bytes) = self.0.get(path) {
            return Ok(bytes.clone());
        }
        let next = || format!("name a file that can be read with {flag}");
        let bytes = read(Path::new(path), limits::TEXT_FILE_BYTES)
            .map_err(|e| Trouble::usage(format!("{path}: {e}"), next()))?;
        self.0.insert(path.to_owned(), bytes.clone());
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_however_it_was_saved_and_nothing_else_is() {
        const TOKEN: &str = "0123456789abcdef";
        for saved in [TOKEN.to_owned(), format!("\u{feff}{TOKEN}\r\n"), format!("\n  {TOKEN} \n\n")] {
            let read = secret(saved.as_bytes(), "token").unwrap_or_else(|e| panic!("{}", e.what));
            assert_eq!(read.expose(), TOKEN, "{saved:?}");
        }
        for (bad, part) in [
            (format!("\"{TOKEN}\""), "has quotes"),
            (format!("Bearer {TOKEN}"), "holds 2 words"),
            (format!("operate {TOKEN} ann"), "holds 3 words"),
            (String::new(), "holds no token"),
            ("a\0b\0".to_owned(), "is saved as UTF-16"),
        ] {
            let Err(said) = secret(bad.as_bytes(), "token") else { panic!("{bad:?} was taken") };
            assert!(said.what.contains(part) && !said.what.contains(TOKEN), "{}", said.what);
        }
    }

    #[test]
    fn addresses_are_those_of_a_context_however_they_are_spelled() {
        let context =
            Context { admin: Some("a:1, b:2".into()), endpoint: Some("a:3".into()), ..Context::default() };
        let in_use = InUse { name: "game", is_named: false, context: &context };
        for own in ["b:2", "http://a:1/, b:2", "a:3"] {
            assert!(in_use.has(own), "{own}");
        }
        assert!(!in_use.has("a:1,c:2") && !in_use.has("a:2"));
    }
}
