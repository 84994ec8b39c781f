//! Repairs a stored object that has a field under both its name and its alias.
//!
//! A build that knows only one of the names reads the field as its default. It writes that, and then the unknown member
//! that it has preserved. So the later member is the older value, and wins. The earlier one is renamed to
//! `millet.conflict.N.NAME`, which no field reads.

use std::collections::BTreeSet;

use crate::json::{
    Form,
    raw::{Inside, Member, Node, parse},
    write,
};

/// Each try reads the whole value again. After so many bytes it stays unreadable.
const TRIED_BYTES: usize = 16 * 1024 * 1024;

/// JSON that has each field once, and the names of the members that were set aside. `twice_at` reads a text, and says
/// where it has found a field's second member.
#[cold]
pub(crate) fn set_aside(
    json: &str,
    twice_at: &dyn Fn(&str) -> Option<usize>,
) -> Option<(String, BTreeSet<String>)> {
    let (mut json, mut names, mut tries) = (json.to_owned(), BTreeSet::new(), TRIED_BYTES / json.len());
    while let Some(at) = twice_at(&json) {
        let root = parse(&json).ok()?;
        let (object, earlier, second) = find(&root, at)?;
        let (name, mended) = earlier.iter().filter(|m| m.name != second.name).find_map(|member| {
            tries = tries.checked_sub(1)?;
            let mended = renamed(&json, object, member)?;
            let has_helped = twice_at(&mended).is_none_or(|next| mended.len() - next < json.len() - at);
            has_helped.then(|| (member.name.to_string(), mended))
        })?;
        names.insert(name);
        json = mended;
    }
    Some((json, names))
}

/// The object with the member whose name ends at `at`, the members before that one, and itself.
fn find<'a>(mut node: &'a Node<'a>, at: usize) -> Option<(&'a Node<'a>, &'a [Member<'a>], &'a Member<'a>)> {
    while let Some(child) = node.children().find(|child| child.at < at && at < child.at + child.text.len()) {
        node = child;
    }
    let Inside::Object(members) = &node.inside else { return None };
    let index = members.iter().position(|member| member.value.at >= at)?;
    Some((node, &members[..index], &members[index]))
}

fn renamed(json: &str, object: &Node<'_>, member: &Member<'_>) -> Option<String> {
    let taken = object.by_name();
    let mut names = (1..=taken.len()).map(|number| format!("millet.conflict.{number}.{}", member.name));
    let name = write(&names.find(|name| !taken.contains_key(name.as_str()))?, Form::Stored).ok()?;
    let (before, value) = json.split_at(member.value.at);
    Some(format!("{}{name}:{value}", &before[..before.rfind(member.head)?]))
}
