//! Pure quorum arithmetic for membership changes, with explanations that an administrator can check.

/// Why a removal is refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// The change could not be committed, or no voter would be left.
    Impossible(String),
    /// The group would tolerate no further loss. A typed confirmation forces the removal.
    Unwise(String),
}

/// Votes that make a majority.
pub(crate) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Checks the removal of `member` from one group's `voters` (id, whether it answers).
pub(crate) fn removal(group: &str, voters: &[(u64, bool)], member: u64) -> Result<(), Refusal> {
    if !voters.iter().any(|(id, _)| *id == member) {
        return Ok(());
    }
    let left: Vec<_> = voters.iter().copied().filter(|(id, _)| *id != member).collect();
    let (now, then) = (Tally::of(voters), Tally::of(&left));
    let ids = |of: &[(u64, bool)], that: bool| {
        let ids: Vec<_> = of.iter().filter(|(_, a)| *a == that).map(|(id, _)| id.to_string()).collect();
        ids.join(", ")
    };
    if left.is_empty() {
        return Err(Refusal::Impossible(format!("member {member} is the only voter of group {group}")));
    }
    if then.answering < majority(then.voters) {
        return Err(Refusal::Impossible(format!(
            "without member {member} group {group} has {} voters, of which {} must answer and {} do (silent: {}); bring them back or replace them first",
            then.voters,
            majority(then.voters),
            then.answering,
            ids(&left, false)
        )));
    }
    if then.voters == 1 || (then.spare() == 0 && now.spare() > 0) {
        return Err(Refusal::Unwise(balance(group, voters, &format!("without member {member}"), &left)));
    }
    Ok(())
}

struct Tally {
    voters: usize,
    answering: usize,
}

impl Tally {
    fn of(voters: &[(u64, bool)]) -> Self {
        Self { voters: voters.len(), answering: voters.iter().filter(|(_, answers)| *answers).count() }
    }

    /// How many more answering voters the group can lose.
    fn spare(&self) -> usize {
        self.answering.saturating_sub(majority(self.voters))
    }
}

/// Describes a group's fault tolerance before and after a change. `how` names the change.
pub(crate) fn balance(group: &str, now: &[(u64, bool)], how: &str, then: &[(u64, bool)]) -> String {
    let (now, then) = (Tally::of(now), Tally::of(then));
    format!(
        "group {group} has {} voters, {} answer, {} must: it bears the loss of {}; {how} it has {}, {} answer, {} must: it bears the loss of {}",
        now.voters,
        now.answering,
        majority(now.voters),
        now.spare(),
        then.voters,
        then.answering,
        majority(then.voters),
        then.spare()
    )
}

/// Checks that a change from `now` to `then` (ids, whether they answer) can be committed. Joint consensus needs a
/// majority of both sets, and a change that cannot be committed blocks all other writes.
pub(crate) fn joint(group: &str, now: &[(u64, bool)], then: &[(u64, bool)]) -> Result<(), String> {
    for (which, voters) in [("", now), ("new ", then)] {
        let answering = voters.iter().filter(|(_, answers)| *answers).count();
        if answering < majority(voters.len()) {
            let silent: Vec<_> = voters.iter().filter(|(_, a)| !a).map(|(id, _)| id.to_string()).collect();
            return Err(format!(
                "group {group}: {answering} of its {} {which}voters answer, {} must (silent: {})",
                voters.len(),
                majority(voters.len()),
                silent.join(", ")
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn voters(answers: &[bool]) -> Vec<(u64, bool)> {
        (1..).zip(answers.iter().copied()).collect()
    }

    #[test]
    fn a_removal_that_breaks_the_quorum_is_impossible_whatever_is_typed() {
        let Err(Refusal::Impossible(why)) = removal("meta", &voters(&[true, true, false]), 1) else {
            panic!("two voters, one of them silent")
        };
        assert!(why.contains("has 2 voters, of which 2 must answer and 1 do (silent: 3)"), "{why}");
        assert_matches!(removal("meta", &voters(&[true]), 1), Err(Refusal::Impossible(_)));
    }

    #[test]
    fn a_removal_after_which_nobody_may_be_lost_needs_a_typed_confirmation() {
        let Err(Refusal::Unwise(why)) = removal("meta", &voters(&[true, true, true]), 3) else {
            panic!("two voters bear no loss")
        };
        assert!(why.contains("3 voters, 3 answer, 2 must: it bears the loss of 1"), "{why}");
        assert!(why.contains("it has 2, 2 answer, 2 must: it bears the loss of 0"), "{why}");
        assert_matches!(removal("meta", &voters(&[true, true]), 2), Err(Refusal::Unwise(_)), "one disk left");
    }

    #[test]
    fn a_removal_that_costs_nothing_is_done() {
        assert_eq!(removal("meta", &voters(&[true, true, false]), 3), Ok(()), "the dead one of three");
        assert_eq!(removal("meta", &voters(&[true; 4]), 4), Ok(()), "four bear no more than three");
        assert_eq!(removal("meta", &voters(&[true; 5]), 5), Ok(()), "four bear one");
        assert_eq!(removal("meta", &voters(&[true; 3]), 9), Ok(()), "no voter at all");
    }

    /// R34: a voter that does not answer the probe counts in neither the old nor the new set.
    #[test]
    fn r34_voters_that_do_not_answer_hold_a_replacement_back_before_it_is_joint() {
        let (one, two, three, new) = ((1, true), (2, false), (3, true), (4, false));
        let why = joint("state", &[one, two, three], &[one, two, new]).expect_err("1 of 3 answer");
        assert_eq!(why, "group state: 1 of its 3 new voters answer, 2 must (silent: 2, 4)");
        assert_eq!(joint("state", &[one, two, three], &[one, three, new]), Ok(()), "the new one may be away");
        let why = joint("meta", &[one, two], &[one]).expect_err("the old ones have to agree");
        assert_eq!(why, "group meta: 1 of its 2 voters answer, 2 must (silent: 2)");
    }
}
