//! Where one shape does not read what another has written. `compare` decides what that means for a deploy.

use std::collections::BTreeMap;

use crate::manifest::{Absent, Field, Shape};

/// One difference between a writer and a reader.
#[derive(Clone, Copy)]
pub(crate) enum Misfit<'a> {
    Retyped {
        written: &'a Shape,
        read: &'a Shape,
    },
    /// The reader's number is smaller.
    Narrower {
        written: &'a Shape,
        read: &'a Shape,
    },
    /// The reader needs a field that is not written.
    Missing,
    /// It takes a default for one.
    Defaulted,
    /// It skips a field of this struct.
    Skipped {
        of: &'a Shape,
    },
    /// It refuses a field that it does not know.
    Denied,
    /// It skips one field and lacks a like one. With `is_alias`, the writer says that they are the same.
    Renamed {
        written: &'a str,
        read: &'a str,
        is_alias: bool,
    },
    /// A protobuf field has another number.
    Renumbered,
    /// The reader lacks a variant.
    Variant {
        has_other: bool,
    },
    Unknown(&'a str),
}

/// How the fields of protobuf messages are matched. Other fields always go by name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Match {
    ByNumber,
    ByName,
}

/// All misfits, each with its path below `path`.
pub(crate) fn misfits<'a>(
    path: &str,
    written: &'a Shape,
    read: &'a Shape,
    by: Match,
) -> Vec<(String, Misfit<'a>)> {
    let mut search = Search { by, found: Vec::new(), lists: Vec::new() };
    search.value(path, written, read);
    search.found
}

/// The paths at which both shapes have a list.
pub(crate) fn common_lists(written: &Shape, read: &Shape) -> Vec<String> {
    let mut search = Search { by: Match::ByName, found: Vec::new(), lists: Vec::new() };
    search.value("", written, read);
    search.lists
}

struct Search<'a> {
    by: Match,
    found: Vec<(String, Misfit<'a>)>,
    lists: Vec<String>,
}

type Fields = BTreeMap<String, Field>;

impl<'a> Search<'a> {
    fn value(&mut self, path: &str, written: &'a Shape, read: &'a Shape) {
        use Shape::*;
        let misfit = match (written, read) {
            (_, Unknown(why)) | (Unknown(why), _) => Misfit::Unknown(why),
            (Option(written), Option(read)) => return self.value(path, written, read),
            (Unit, Option(_)) | (Char, Text) | (F32, F64) => return,
            (_, Option(read)) => return self.value(path, written, read),
            (List(written), List(read)) => {
                self.lists.push(path.into());
                return self.value(&format!("{path}[]"), written, read);
            }
            (Tuple(items), List(read)) => {
                return items.iter().for_each(|item| self.value(&format!("{path}[]"), item, read));
            }
            (Tuple(written), Tuple(read)) if written.len() == read.len() => {
                let pairs = written.iter().zip(read).enumerate();
                return pairs
                    .for_each(|(n, (written, read))| self.value(&format!("{path}.{n}"), written, read));
            }
            (Map(written_key, written), Map(read_key, read)) => {
                self.value(&format!("{path}[key]"), written_key, read_key);
                return self.value(&format!("{path}[]"), written, read);
            }
            (Struct { fields, .. }, Struct { fields: read, denies_unknown }) => {
                let unread = if *denies_unknown { Misfit::Denied } else { Misfit::Skipped { of: written } };
                return self.fields(path, fields, read, unread);
            }
            (Enum { variants, tag, .. }, Enum { variants: known, tag: read_tag, has_other })
                if tag == read_tag =>
            {
                for (name, content) in variants {
                    let variant = format!("{path}::{name}");
                    match known.get(name) {
                        // The unknown contents of a tagged enum are one finding.
                        Some(read) => self.value(if tag.is_some() { path } else { &variant }, content, read),
                        None => self.found.push((variant, Misfit::Variant { has_other: *has_other })),
                    }
                }
                return;
            }
            _ if written == read => return,
            (Recursive(_), Recursive(_) | Struct { .. } | Enum { .. })
            | (Struct { .. } | Enum { .. }, Recursive(_)) => {
                Misfit::Unknown("the type contains itself in another way than before")
            }
            (F64, F32) => Misfit::Narrower { written, read },
            _ => match (written.integer(), read.integer()) {
                (Some((is_signed, bits)), Some((has_sign, room)))
                    if bits <= room && (has_sign || !is_signed) =>
                {
                    return;
                }
                (Some(_), Some(_)) => Misfit::Narrower { written, read },
                _ => Misfit::Retyped { written, read },
            },
        };
        self.found.push((path.into(), misfit));
    }

    fn fields(&mut self, path: &str, written: &'a Fields, read: &'a Fields, if_unread: Misfit<'a>) {
        let (mut unwritten, mut unread) = (Vec::from_iter(read), Vec::new());
        for (name, field) in written {
            let is_it = |(own_name, own): &(&String, &Field)| match (self.by, field.number) {
                (Match::ByNumber, Some(_)) => own.number == field.number,
                _ => *own_name == name || own.aliases.contains(name),
            };
            let (path, found) = (format!("{path}.{name}"), take(&mut unwritten, is_it));
            match found {
                _ if read.get(name).is_some_and(|own| own.number != field.number) => {
                    self.found.push((path, Misfit::Renumbered));
                }
                Some((_, own)) => self.value(&path, &field.shape, &own.shape),
                None => unread.push((name, field)),
            }
        }
        // Aliases choose their partners before likeness does.
        unread.sort_by_key(|(_, field)| field.aliases.is_empty());
        for (name, field) in unread {
            let is_like = |own: &Field| own.number == field.number && own.shape.is_like(&field.shape);
            let partner = take(&mut unwritten, |(own_name, _)| field.aliases.contains(own_name))
                .or_else(|| take(&mut unwritten, |(_, own)| is_like(own)));
            let misfit = partner.map_or(if_unread, |(read, _)| Misfit::Renamed {
                written: name,
                read,
                is_alias: field.aliases.contains(read),
            });
            self.found.push((format!("{path}.{name}"), misfit));
            if partner.is_none() && field.number.is_none() && !unwritten.is_empty() {
                let why = "the other build lacks it, and has a field of another type; if that is a rename, it starts empty";
                self.found.push((format!("{path}.{name}"), Misfit::Unknown(why)));
            }
            // If it is no rename after all, the reader still lacks its field.
            if let Some((read, own)) = partner.filter(|(_, own)| own.absent == Absent::Refused) {
                self.lacks(path, read, own);
            }
        }
        unwritten.into_iter().for_each(|(name, own)| self.lacks(path, name, own));
    }

    fn lacks(&mut self, path: &str, name: &str, field: &Field) {
        let misfit = match field.absent {
            Absent::Refused => Misfit::Missing,
            Absent::Default => Misfit::Defaulted,
            Absent::Unknown => {
                Misfit::Unknown("only one build has it, and serde does not show whether it has a default")
            }
        };
        self.found.push((format!("{path}.{name}"), misfit));
    }
}

fn take<T>(list: &mut Vec<T>, is_it: impl FnMut(&T) -> bool) -> Option<T> {
    list.iter().position(is_it).map(|at| list.remove(at))
}
