//! `milletctl meta`: the members of the metadata store, through the admin listener of any of them.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    num::NonZeroUsize,
    path::PathBuf,
    time::{Duration, Instant},
};

use clap::{Args, Subcommand};
use millet_proto::{
    admin::{GetStateHashesRequest, StateHash},
    wire::{self, plan_request::Write as Asked},
};
use tonic::{Code, Response, Status};

use crate::{
    backup::backup,
    exit::{Exit, Trouble},
    input::address,
    output::{Answer, Column, col, tell},
    progress::{copied, watching},
    session::Session,
    text::{clean, millis, parse_span, yes},
    write::{Confirmation, Once, again, planned},
};

/// A new member answers by then, also where names are known late.
const COMES: Duration = Duration::from_secs(60);
/// Between two tries.
const AGAIN: Duration = Duration::from_secs(2);
const TWO_VOTERS: &str = "warning: this makes two voters, and the cluster stops while either is down; \
    add a third next. With --standby, the second member gets its vote only together with the third";

/// The members of the metadata store.
#[derive(Subcommand)]
pub enum Command {
    /// Who is a member, how far each one is, what is under way.
    Status,
    /// Brings a fresh member in: it copies everything, then votes in every group.
    Add {
        /// Its peer address, as it calls itself; it runs with an empty data directory.
        #[arg(value_name = "HOST:PORT", value_parser = address)]
        addr: String,
        /// It gets its vote only together with the next member that is added: so a cluster grows from one voter to
        /// three, and never depends on both of two.
        #[arg(long)]
        standby: bool,
        #[command(flatten)]
        once: Once,
        #[command(flatten)]
        limit: Limit,
        #[command(flatten)]
        since: Since,
    },
    /// Puts a fresh member in the place of a lost one, in every group.
    Replace {
        /// The lost member's id.
        member: u64,
        /// The fresh one's peer address; it runs with an empty data directory.
        #[arg(value_name = "HOST:PORT", value_parser = address)]
        addr: String,
        #[command(flatten)]
        once: Once,
        #[command(flatten)]
        limit: Limit,
        #[command(flatten)]
        since: Since,
    },
    /// Takes a member out of every group. Its data directory never takes part again.
    Remove {
        /// Its id.
        member: u64,
        #[command(flatten)]
        confirmation: Confirmation,
        #[command(flatten)]
        once: Once,
        #[command(flatten)]
        limit: Limit,
        #[command(flatten)]
        since: Since,
    },
    /// Gives up a change that cannot be finished: its new member leaves again. Refused once any group has its
    /// new voters: then it can only be completed.
    Cancel {
        /// Only this change, as the status shows it; else the one that is under way now.
        #[arg(default_value_t = 0, hide_default_value = true)]
        change: u64,
        #[command(flatten)]
        once: Once,
        #[command(flatten)]
        limit: Limit,
    },
    /// Hands leadership over.
    Transfer {
        /// Only this group: meta or state.
        #[arg(long, value_parser = group)]
        group: Option<u32>,
        /// Only what this member leads.
        #[arg(long, value_name = "ID", default_value_t = 0, hide_default_value = true)]
        from: u64,
        /// To this member; else to the one that is furthest.
        #[arg(long, value_name = "ID", default_value_t = 0, hide_default_value = true)]
        to: u64,
        /// Each group to a member that leads no other.
        #[arg(long, conflicts_with = "to")]
        spread: bool,
        #[command(flatten)]
        once: Once,
    },
    /// Writes everything the cluster holds to a file that only its owner may read, while it runs, and checks
    /// the file.
    Backup {
        /// The file; it may not exist. With --keep, a folder that exists.
        file: PathBuf,
        /// For a schedule: adds a file to the folder. Once that is checked, deletes all but the last COUNT that were
        /// made there in this way of the same cluster.
        #[arg(long, value_name = "COUNT", value_parser = keep)]
        keep: Option<NonZeroUsize>,
        /// Encrypts the file for this public key of age. Repeat it for several.
        #[arg(long, value_name = "KEY")]
        recipient: Vec<String>,
    },
    /// A hash of the replicated state at each member. Exits with 1 if those at one revision differ.
    Hash,
}

/// How long to wait for the end of a change.
#[derive(Args, Clone)]
pub struct Limit {
    /// Wait at most this long; the change goes on by itself [default: until 10m pass without progress].
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    timeout: Option<Duration>,
}

/// What the wish was decided on.
#[derive(Args, Clone)]
pub struct Since {
    /// Refused if a change of members has begun after this metadata revision.
    #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
    if_revision: u64,
}

impl Limit {
    fn ms(&self) -> u64 {
        self.timeout.map_or(0, millis)
    }
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Status | Self::Hash)
    }
}

fn group(text: &str) -> Result<u32, String> {
    match text {
        "meta" => Ok(0),
        "state" => Ok(1),
        _ => Err("groups are meta and state".into()),
    }
}

fn keep(text: &str) -> Result<NonZeroUsize, String> {
    text.parse().map_err(|_| "give a number of files, 1 or more: the new backup counts".into())
}

const HASHES: &[Column<StateHash>] = &[
    col("MEMBER", |h| h.member.to_string()),
    col("ADDR", |h| h.addr.clone()),
    col("ANSWERS", |h| yes(h.answers)),
    col("REVISION", |h| if h.answers { h.revision.to_string() } else { String::new() }),
    col("HASH", |h| if h.answers { format!("{:016x}", h.hash) } else { String::new() }),
];

/// Whether any two members have answered at the same revision.
fn share_a_revision(hashes: &[StateHash]) -> bool {
    let mut seen = BTreeSet::new();
    hashes.iter().any(|hash| hash.answers && !seen.insert(hash.revision))
}

/// Runs a command.
pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let cluster = String::new();
    match command {
        Command::Status => {
            let status = status(session).await?;
            let members = nodes(&status);
            let names = members.iter().map(|n| n.id.to_string()).collect();
            Ok(Answer::one(&status, table(&status), names).rows(&members))
        }
        Command::Hash => {
            let mut hashes = session.cluster().await?;
            let found = session.read(hashes.get_state_hashes(GetStateHashesRequest {})).await?;
            let answer = Answer::list(&found, &found.members, HASHES, |h| h.member.to_string());
            Ok(match found.agree {
                true if share_a_revision(&found.members) => answer.note("members at one revision agree"),
                true if found.members.len() == 1 => answer.note("there is no other member to compare with"),
                true => answer.note(
                    "these hashes cannot be compared: run it again until two members answer at one revision",
                ),
                false => answer
                    .note("members at one revision differ: keep their data directories, and replace the odd one")
                    .exit(Exit::Failed),
            })
        }
        Command::Backup { file, keep, recipient } => backup(session, file, *keep, recipient).await,
        Command::Transfer { group, from, to, spread, once } => {
            let operation_id = once.id(session)?;
            let (group, from, to, spread) = (*group, *from, *to, *spread);
            let ask = wire::TransferLeadershipRequest { cluster, group, from, to, spread, operation_id };
            write(session, once, "leadership", Asked::Transfer(ask)).await
        }
        Command::Add { addr, standby, once, limit, since } => {
            if *standby {
                knows_standby(session).await?;
            } else if status(session).await.is_ok_and(|status| makes_two_voters(&status, addr)) {
                tell(TWO_VOTERS);
            }
            let (limit_ms, operation_id) = (limit.ms(), once.id(session)?);
            let (subject, addr, standby, if_revision) = (addr, addr.clone(), *standby, since.if_revision);
            let ask = wire::AddMemberRequest { cluster, addr, limit_ms, operation_id, if_revision, standby };
            write(session, once, subject, Asked::Add(ask)).await
        }
        Command::Replace { member, addr, once, limit, since } => {
            let (limit_ms, operation_id) = (limit.ms(), once.id(session)?);
            let (member, addr, if_revision) = (*member, addr.clone(), since.if_revision);
            let ask =
                wire::ReplaceMemberRequest { cluster, member, addr, limit_ms, operation_id, if_revision };
            write(session, once, &format!("member {member}"), Asked::Replace(ask)).await
        }
        Command::Remove { member, confirmation, once, limit, since } => {
            confirmation.ask(once, &format!("remove member {member} for ever"))?;
            let (limit_ms, operation_id) = (limit.ms(), once.id(session)?);
            let (member, confirm, if_revision) = (*member, confirmation.confirm.clone(), since.if_revision);
            let ask =
                wire::RemoveMemberRequest { cluster, member, confirm, limit_ms, operation_id, if_revision };
            write(session, once, &format!("member {member}"), Asked::Remove(ask)).await
        }
        Command::Cancel { change, once, limit } => {
            let (limit_ms, operation_id) = (limit.ms(), once.id(session)?);
            let change = if *change == 0 { under_way(session, once).await? } else { *change };
            let ask = wire::CancelChangeRequest { cluster, limit_ms, change, operation_id };
            write(session, once, "the change under way", Asked::Cancel(ask)).await
        }
    }
}

/// Whether a vote for the member at `addr` is the second. A member that stands by would get the third with it.
fn makes_two_voters(status: &wire::MembersStatus, addr: &str) -> bool {
    nodes(status).iter().filter(|node| node.addr != addr).count() == 1
}

/// A member of an earlier build would pass over the flag, and give the vote. It is known by what its status lacks.
async fn knows_standby(session: &Session) -> Result<(), Trouble> {
    if status(session).await?.groups.iter().all(|group| group.members_at != 0) {
        return Ok(());
    }
    Err(Trouble::new(Exit::Failed, "a member does not know --standby", "upgrade all members first")
        .at(&session.admin))
}

/// The change that is meant where none was named. Asked again with its operation's id, it may be another one.
async fn under_way(session: &Session, once: &Once) -> Result<u64, Trouble> {
    let next = "name the change, as milletctl meta status shows it";
    if once.operation_id.is_some() {
        return Err(Trouble::usage("--operation-id needs the change that it is about", next));
    }
    let change = status(session).await?.change.map(|change| change.id);
    change.ok_or_else(|| {
        Trouble::new(Exit::Failed, "no change of members is under way", next).at(&session.admin)
    })
}

/// Has a write done, or only reckoned with. What only reckons is a method of its own: a node that does not know
/// it does nothing.
async fn write(session: &Session, once: &Once, subject: &str, asked: Asked) -> Result<Answer, Trouble> {
    let mut members = session.members().await?;
    if once.dry_run {
        let plan = session.read(members.plan(wire::PlanRequest { write: Some(asked) })).await?;
        let text = planned(&plan.steps, subject, plan.revision);
        return Ok(Answer::one(&plan, text, plan.steps.clone()));
    }
    let look = move || async move { progress_line(&status(session).await.ok()?) };
    let (id, changed) = match asked {
        Asked::Add(ask) => {
            let add = async || members.clone().add(ask.clone()).await;
            (ask.operation_id.clone(), watching(once_it_answers(ask.limit_ms, add), look).await)
        }
        Asked::Replace(ask) => {
            let replace = async || members.clone().replace(ask.clone()).await;
            (ask.operation_id.clone(), watching(once_it_answers(ask.limit_ms, replace), look).await)
        }
        Asked::Remove(ask) => (ask.operation_id.clone(), watching(members.remove(ask), look).await),
        // Whoever asks again has to name it.
        Asked::Cancel(ask) => (
            format!("{} and change {}", ask.operation_id, ask.change),
            watching(members.cancel(ask), look).await,
        ),
        Asked::Transfer(ask) => {
            let id = ask.operation_id.clone();
            return transferred(&sent(session, &id, members.transfer(ask).await)?);
        }
    };
    let changed = sent(session, &id, changed)?;
    // Who comes has no id before the change has begun.
    let subject = if changed.member == 0 { subject.to_owned() } else { format!("member {}", changed.member) };
    let text = format!("{}: {}\n", clean(&subject), clean(&changed.text));
    let answer = Answer::one(&changed, text, vec![changed.member.to_string()]);
    Ok(if changed.done { answer } else { answer.note(see(&id)).exit(Exit::Unknown) })
}

/// Asks again for a while: who comes may have been started a moment ago, and its name may be known a little later. With
/// the same operation id nothing happens twice.
async fn once_it_answers<T>(
    limit_ms: u64,
    ask: impl AsyncFn() -> Result<Response<T>, Status>,
) -> Result<Response<T>, Status> {
    let limit = if limit_ms == 0 { COMES } else { COMES.min(Duration::from_millis(limit_ms)) };
    let (begun, mut is_told) = (Instant::now(), false);
    loop {
        let answer = ask().await;
        let away = answer.as_ref().err().filter(|status| status.code() == Code::Unavailable);
        let Some(away) = away.filter(|_| begun.elapsed() + AGAIN <= limit) else { return answer };
        if !std::mem::replace(&mut is_told, true) {
            tell(&format!("{}; trying again for {} s", clean(away.message()), limit.as_secs()));
        }
        tokio::time::sleep(AGAIN).await;
    }
}

fn transferred(led: &wire::TransferredLeadership) -> Result<Answer, Trouble> {
    let line = |l: &wire::GroupLeader| format!("{} is led by member {}\n", name(l.group), l.leader);
    let text = led.leaders.iter().map(line).collect();
    Ok(Answer::one(led, text, led.leaders.iter().map(|l| name(l.group)).collect()))
}

/// The node itself gives up at its limit; only a lost connection ends the wait here.
fn sent<T>(session: &Session, id: &str, answer: Result<Response<T>, Status>) -> Result<T, Trouble> {
    let answer = answer.map_err(|status| Trouble::of_write(&status, &session.admin, &see(id)))?;
    Ok(answer.into_inner())
}

/// What to do when the end was not seen.
fn see(id: &str) -> String {
    format!("see milletctl meta status; {}", again(id))
}

pub(crate) async fn status(session: &Session) -> Result<wire::MembersStatus, Trouble> {
    let mut members = session.members().await?;
    session.read(members.status(wire::MembersRequest { cluster: String::new() })).await
}

fn name(group: u32) -> String {
    match group {
        0 => "meta".into(),
        1 => "state".into(),
        other => format!("group {other}"),
    }
}

/// Every member once, as the first group that knows it has it.
fn nodes(status: &wire::MembersStatus) -> Vec<wire::GroupNode> {
    let mut found: Vec<wire::GroupNode> = Vec::new();
    for node in status.groups.iter().flat_map(|g| &g.nodes) {
        if found.iter().all(|known| known.id != node.id) {
            found.push(node.clone());
        }
    }
    found
}

/// The end of a line about a member that receives a snapshot.
fn copy_of(node: &wire::GroupNode) -> Option<String> {
    (node.snapshot_bytes != 0).then(|| format!(", has {}", copied(node.sent_bytes, node.snapshot_bytes)))
}

/// What the change under way waits for.
fn progress_line(status: &wire::MembersStatus) -> Option<String> {
    let change = status.change.as_ref().filter(|_| !status.stage.is_empty())?;
    // The stage names the last group that is being copied.
    let nodes = status.groups.iter().rev().flat_map(|group| &group.nodes);
    let copy = nodes.filter(|node| node.id == change.add).find_map(copy_of);
    Some(format!("{}{}", status.stage, copy.unwrap_or_default()))
}

fn table(status: &wire::MembersStatus) -> String {
    let mut text = format!("cluster {}, as member {} sees it\n", clean(&status.cluster), status.member);
    for g in &status.groups {
        let leader =
            if g.leader == 0 { "no leader answers".into() } else { format!("led by member {}", g.leader) };
        let joint = if g.joint { ", its voters are changing" } else { "" };
        // Writing to a String does not fail.
        let _ = writeln!(text, "{}: {leader}, term {}, entry {}{joint}", name(g.group), g.term, g.last_log);
        for n in &g.nodes {
            let role = match (n.voter, n.leaving) {
                (true, _) => "voter",
                (false, true) => "leaving",
                (false, false) => "learner",
            };
            let answers = if n.answers { "answers" } else { "silent" };
            let addr = clean(&n.addr);
            let copy = copy_of(n).unwrap_or_default();
            let _ = writeln!(text, "  {:>4}  {addr:<24} {role:<8} {answers:<8} at {}{copy}", n.id, n.matched);
        }
    }
    if let Some(c) = &status.change {
        let addr = clean(&c.addr);
        let what = match (c.add, c.remove) {
            (0, old) => format!("member {old} leaves"),
            (new, 0) => format!("member {new} at {addr} joins"),
            (new, old) => format!("member {new} at {addr} replaces member {old}"),
        };
        let stage = if status.stage.is_empty() { "just begun".into() } else { clean(&status.stage) };
        let _ = writeln!(text, "under way: {what}: {stage} (change {})", c.id);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_shown_with_its_estimate_until_that_is_exceeded() {
        for (sent_bytes, snapshot_bytes, end) in
            [(0, 0, ""), (5, 9, ", has 5B of about 9B"), (12, 9, ", has 12B")]
        {
            let node = wire::GroupNode { id: 4, sent_bytes, snapshot_bytes, ..Default::default() };
            let status = wire::MembersStatus {
                groups: vec![wire::GroupLook { nodes: vec![node], ..Default::default() }],
                change: Some(wire::MemberChange { add: 4, ..Default::default() }),
                stage: "it copies".into(),
                ..Default::default()
            };
            assert_eq!(progress_line(&status), Some(format!("it copies{end}")));
            assert!(table(&status).contains(&format!(" at 0{end}\n")));
        }
    }

    #[test]
    fn what_a_member_says_moves_no_cursor() {
        let odd = "a\u{1b}[2J\n".to_owned();
        let node = wire::GroupNode { addr: odd.clone(), ..Default::default() };
        let group = wire::GroupLook { nodes: vec![node], ..Default::default() };
        let change = wire::MemberChange { add: 4, addr: odd.clone(), ..Default::default() };
        let status = wire::MembersStatus {
            cluster: odd.clone(),
            groups: vec![group],
            change: Some(change),
            stage: odd,
            ..Default::default()
        };
        let text = table(&status);
        assert!(!text.contains('\u{1b}') && text.lines().count() == 4, "{text}");
    }
}
