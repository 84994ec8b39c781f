//! Compares the rows of one file. They are sent at the same time, and a dry run stores none, so the kit cannot do it.

use std::{
    collections::{BTreeSet, HashMap},
    mem::take,
};

use super::row::{Row, Step, User};

/// Merges a user's rows that differ only in devices, as a join writes them. Of two users with one credential, the
/// earlier keeps it and the later is refused.
pub(super) fn compare(read: impl Iterator<Item = Row>) -> Vec<Row> {
    let (mut rows, mut by_id, mut owners) = (Vec::<Row>::new(), HashMap::new(), HashMap::new());
    for mut row in read {
        if let Step::Send(user) = &mut row.step {
            let (index, claims) = (by_id.get(&user.id).copied().unwrap_or(rows.len()), claims(user));
            let rival = claims.iter().find_map(|claim| {
                owners.get(claim).filter(|owner| **owner != index).map(|owner: &usize| (&claim.0, *owner))
            });
            if let Some((what, owner)) = rival {
                row.step = Step::Refuse(format!("row {} has the same {what}", rows[owner].number));
            } else if let Some(first) = rows.get_mut(index) {
                row.step = merge(first, user);
            } else {
                by_id.insert(user.id.clone(), index);
            }
            if !matches!(row.step, Step::Refuse(_)) {
                owners.extend(claims.into_iter().map(|claim| (claim, index)));
            }
        }
        rows.push(row);
    }
    rows
}

fn merge(first: &mut Row, later: &mut User) -> Step {
    let devices = take(&mut later.devices);
    match &mut first.step {
        Step::Send(user) if *later == (User { devices: BTreeSet::new(), ..(**user).clone() }) => {
            user.devices.extend(devices);
            Step::Merge(first.number)
        }
        _ => Step::Refuse(format!("row {} has the same id, with other values", first.number)),
    }
}

/// The credentials that only one user can have, each with the word for its kind.
fn claims(user: &User) -> Vec<(String, String)> {
    let name = user.login_name.iter().map(|name| ("login name".into(), name.to_lowercase()));
    let address =
        user.email.iter().filter(|it| it.contains('@')).map(|it| ("address".into(), it.to_lowercase()));
    let devices = user.devices.iter().map(|secret| ("device".into(), secret.clone()));
    let links = user.links.iter().map(|(provider, subject)| (format!("{provider} id"), subject.clone()));
    name.chain(address).chain(devices).chain(links).collect()
}
