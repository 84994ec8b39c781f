//! Which field of a user a header or a JSON key names. Letter case, spaces and punctuation do not count.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use crate::exit::Trouble;

/// The note about unread columns names so many.
const NAMED_COLUMNS: usize = 30;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Field {
    Id,
    DisplayName,
    LoginName,
    Email,
    Hash,
    Salt,
    Device,
    Devices,
    Link(String),
    /// A way to log in that the kit lacks, so its rows get a note.
    OtherLogin,
    Banned,
    /// Nakama's time of a ban, which is in 1970 for none.
    DisableTime,
    BannedUntil,
    BanMessage,
    Ignored,
}

pub(super) struct Column {
    /// As the file spells it.
    pub name: String,
    pub field: Field,
}

/// A value that is not empty.
pub(super) struct Cell {
    pub column: Rc<Column>,
    pub text: String,
    /// Whether JSON has it without quotes.
    pub is_number: bool,
}

/// The columns that a file has shown so far.
pub(super) struct Columns {
    choices: BTreeMap<String, Field>,
    /// `None` for a name that means nothing.
    seen: BTreeMap<String, Option<Rc<Column>>>,
    /// The names of such columns that have a value.
    unread: BTreeSet<String>,
}

/// The value of `--map`.
pub(super) fn parse_choice(text: &str) -> Result<(String, Field), String> {
    let (header, name) = text.rsplit_once('=').ok_or("write HEADER=FIELD, as in custom_id=device")?;
    let field = match name.strip_prefix("links.") {
        Some(provider) if !provider.is_empty() => Some(Field::Link(provider.to_owned())),
        _ if name == "ignore" => Some(Field::Ignored),
        _ => usual_field(name).filter(|field| *field != Field::OtherLogin),
    };
    Ok((header.to_owned(), field.ok_or_else(|| format!("{name} is no field; --help lists them"))?))
}

impl Columns {
    pub(super) fn new(choices: &[(String, Field)]) -> Self {
        let choices = choices.iter().map(|(header, field)| (plain(header), field.clone())).collect();
        Self { choices, seen: BTreeMap::new(), unread: BTreeSet::new() }
    }

    pub(super) fn field(&self, name: &str) -> Option<Field> {
        self.choices.get(&plain(name)).cloned().or_else(|| usual_field(name))
    }

    /// `None` for an empty value, and for a column that is not read.
    pub(super) fn cell(&mut self, name: &str, text: &str) -> Option<Cell> {
        if !self.seen.contains_key(name) {
            let column = self.field(name).map(|field| Rc::new(Column { name: name.to_owned(), field }));
            self.seen.insert(name.to_owned(), column);
        }
        let text = Some(text.trim()).filter(|text| !text.is_empty())?;
        let Some(column) = self.seen[name].clone() else {
            self.unread.insert(name.to_owned());
            return None;
        };
        (column.field != Field::Ignored).then(|| Cell { column, text: text.to_owned(), is_number: false })
    }

    /// A mistyped `--map` would lose its column.
    pub(super) fn check_choices(&self) -> Result<(), Trouble> {
        let seen = BTreeSet::from_iter(self.seen.keys().map(|name| plain(name)));
        match self.choices.keys().find(|header| !seen.contains(*header)) {
            Some(header) => Err(Trouble::usage(format!("the file has no column {header}"), "correct --map")),
            None => Ok(()),
        }
    }

    pub(super) fn unread(&self) -> Option<String> {
        let names = Vec::from_iter(self.unread.iter().take(NAMED_COLUMNS).map(String::as_str)).join(", ");
        let more = if self.unread.len() > NAMED_COLUMNS { " and more" } else { "" };
        (!self.unread.is_empty()).then(|| format!("{names}{more}"))
    }
}

impl Cell {
    /// A reason that names this column.
    pub(super) fn refusal(&self, why: &str) -> String {
        format!("column {}: {why}", self.column.name)
    }
}

pub(super) fn plain(name: &str) -> String {
    name.to_lowercase().chars().filter(|c| c.is_alphanumeric()).collect()
}

fn usual_field(name: &str) -> Option<Field> {
    if let Some(provider) = name.trim().to_lowercase().strip_prefix("links.") {
        return Some(Field::Link(provider.to_owned()));
    }
    Some(match plain(name).as_str() {
        "id" | "userid" | "uid" | "localid" | "playerid" | "accountid" => Field::Id,
        "displayname" | "name" | "nickname" | "playername" => Field::DisplayName,
        "loginname" | "username" | "login" => Field::LoginName,
        "email" | "emailaddress" => Field::Email,
        "passwordhash" | "password" => Field::Hash,
        "salt" | "passwordsalt" => Field::Salt,
        "device" | "deviceid" => Field::Device,
        "devices" | "deviceids" => Field::Devices,
        "steam" | "steamid" | "steamid64" => Field::Link("steam".into()),
        "google" | "googleid" => Field::Link("google".into()),
        "apple" | "appleid" => Field::Link("apple".into()),
        "customid"
        | "facebookid"
        | "facebookinstantgameid"
        | "gamecenterid"
        | "githubid"
        | "twitterid"
        | "microsoftid"
        | "yahooid"
        | "playgamesid"
        | "phonenumber" => Field::OtherLogin,
        "ban" | "banned" | "isbanned" | "disabled" => Field::Banned,
        "disabletime" => Field::DisableTime,
        "banneduntil" | "banuntil" | "banuntilms" => Field::BannedUntil,
        "banmessage" | "banreason" => Field::BanMessage,
        _ => return None,
    })
}
