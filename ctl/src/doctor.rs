//! `milletctl doctor`: looks at this machine, as far as a node would depend on it, and at the cluster's database. Asks
//! nobody but listeners of this machine and the admin listener.

use std::{
    fs::{File, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use clap::Args;
use millet_proto::admin::StoreVerdict;
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    input::address,
    output::{Answer, Grid, col},
    session::Session,
    status, store,
    text::time,
    version,
};

/// A node needs a file a connection, and some for its log and engine.
const FILES_LEAST: u64 = 4096;
/// A sync that takes longer delays every write of a member, and elections come near.
const SYNC_MOST: Duration = Duration::from_millis(50);
/// Syncs that are measured.
const SYNCS: usize = 20;
/// What each of them writes: a page.
const SYNC_BYTES: usize = 4096;
/// A port that takes longer is behind a filter.
const CONNECT: Duration = Duration::from_millis(500);
/// No clock that is right stands before this: the project's own beginning, 2026-01-01.
const CLOCK_LEAST_MS: u64 = 1_767_225_600_000;
/// What wall clock and monotonic clock may differ by while the disk is measured.
const CLOCK_STEP_MS: u64 = 250;

/// What to look at.
#[derive(Args)]
pub struct Doctor {
    /// The folder whose disk is measured; a node's data directory, or where it is to be.
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Ports that a node would listen on.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', value_parser = address,
        default_value = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402")]
    port: Vec<String>,
}

/// One look.
struct Row {
    check: String,
    is_good: bool,
    /// It is good enough, but worth reading.
    warns: bool,
    detail: String,
}

fn row(check: impl Into<String>, is_good: bool, detail: impl Into<String>) -> Row {
    Row { check: check.into(), is_good, warns: false, detail: detail.into() }
}

pub(crate) async fn run(doctor: &Doctor, session: &Session) -> Result<Answer, Trouble> {
    let mut rows = Vec::new();
    for addr in &doctor.port {
        rows.push(look_at_port(addr).await);
    }
    let before = (Instant::now(), SystemTime::now());
    rows.push(disk(&doctor.dir));
    rows.push(clock(before.0.elapsed(), before.1, SystemTime::now()));
    rows.push(files());
    rows.push(versions(session).await);
    rows.extend(database(session).await);
    let is_good = rows.iter().all(|r| r.is_good);
    let word = |r: &Row| match (r.is_good, r.warns) {
        (false, _) => "bad".to_owned(),
        (true, true) => "warning".to_owned(),
        (true, false) => "ok".to_owned(),
    };
    let values = rows
        .iter()
        .map(|r| json!({ "check": r.check, "ok": r.is_good, "warning": r.warns, "detail": r.detail }))
        .collect();
    let grid = Grid::of(
        &rows,
        &[col("CHECK", |r: &Row| r.check.clone()), col("RESULT", word), col("DETAIL", |r| r.detail.clone())],
    );
    let names = rows.iter().filter(|r| !r.is_good).map(|r| r.check.clone()).collect();
    let answer = Answer::local(values, grid, names);
    Ok(if is_good { answer } else { answer.exit(Exit::Failed) })
}

/// Free is good, and so is a node of ours; that somebody answers is said either way.
async fn look_at_port(addr: &str) -> Row {
    let check = format!("port {addr}");
    match tokio::time::timeout(CONNECT, tokio::net::TcpStream::connect(addr)).await {
        Ok(Ok(_)) => row(check, true, "somebody listens: a node, or what a node would collide with"),
        Ok(Err(e)) if e.kind() == io::ErrorKind::ConnectionRefused => match std::net::TcpListener::bind(addr)
        {
            Ok(_) => row(check, true, "free"),
            Err(e) => row(check, false, format!("cannot be listened on: {e}")),
        },
        Ok(Err(e)) => row(check, false, e.to_string()),
        Err(_) => row(check, false, "no answer: filtered, or not of this machine"),
    }
}

fn disk(dir: &Path) -> Row {
    match measure(dir) {
        Ok(mut took) => {
            took.sort();
            let (median, most) = (took[took.len() / 2], took[took.len() - 1]);
            let detail = format!("{median:.1?} median, {most:.1?} at most, of {SYNCS} in {}", dir.display());
            row("disk sync", median <= SYNC_MOST, detail)
        }
        Err(e) => row("disk sync", false, format!("{}: {e}", dir.display())),
    }
}

/// Writes and syncs as a log does, in a file of its own that is removed.
fn measure(dir: &Path) -> io::Result<Vec<Duration>> {
    let path = dir.join(format!(".milletctl-doctor-{}", std::process::id()));
    let mut file: File = OpenOptions::new().write(true).create_new(true).open(&path)?;
    let mut sync = || {
        file.write_all(&[0; SYNC_BYTES])?;
        let begun = Instant::now();
        file.sync_data()?;
        Ok(begun.elapsed())
    };
    let took = (0..SYNCS).map(|_| sync()).collect();
    std::fs::remove_file(&path)?;
    took
}

/// The wall clock stands for nothing in the protocol, but for what people read, and for restores.
fn clock(monotonic: Duration, from: SystemTime, to: SystemTime) -> Row {
    let ms = |at: SystemTime| at.duration_since(UNIX_EPOCH).map_or(0, crate::text::millis);
    let apart = ms(to).abs_diff(ms(from + monotonic));
    let now = ms(to);
    if now < CLOCK_LEAST_MS {
        return row("clock", false, format!("the wall clock says {}: set it", time(now)));
    }
    match apart > CLOCK_STEP_MS {
        true => row("clock", false, format!("the wall clock stepped by {apart} ms just now")),
        false => row("clock", true, time(now)),
    }
}

fn files() -> Row {
    let (soft, hard) = millet_world::os::file_limits();
    let shown = |n: Option<u64>| n.map_or_else(|| "unlimited".into(), |n| n.to_string());
    let is_good = soft.is_none_or(|n| n >= FILES_LEAST);
    let most = format!("{} (at most {})", shown(soft), shown(hard));
    let detail =
        if is_good { most } else { format!("{most}: raise it to {FILES_LEAST}, ulimit -n {FILES_LEAST}") };
    row("open files", is_good, detail)
}

async fn versions(session: &Session) -> Row {
    match status::ask(session).await {
        Err(trouble) => row("version", true, format!("milletctl {}; {}", version::OWN, trouble.what)),
        Ok(s) if s.version == version::OWN => {
            row("version", true, format!("milletctl and node are {}", s.version))
        }
        Ok(s) => {
            let detail = format!(
                "milletctl is {}, the node at {} is {}: take one of its version",
                version::OWN,
                session.admin,
                s.version
            );
            row("version", false, detail)
        }
    }
}

/// A node that cannot be asked, such as one of an older build, is no fault of this machine.
async fn database(session: &Session) -> Vec<Row> {
    let findings = match store::ask(session).await {
        Ok(status) => store::findings(&status),
        Err(trouble) => return vec![row("store", true, format!("not looked at: {}", trouble.what))],
    };
    if findings.is_empty() {
        return vec![row("store", true, "no node has a database")];
    }
    let rows = findings.iter().map(|found| Row {
        warns: found.verdict() == StoreVerdict::Warning,
        ..row(format!("store {}", found.subject), found.verdict() != StoreVerdict::Error, &found.text)
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_steps_or_stands_in_the_past_is_bad() {
        let at = |ms: u64| UNIX_EPOCH + Duration::from_millis(ms);
        let now = CLOCK_LEAST_MS + 1000;
        let took = Duration::from_millis(100);
        assert!(clock(took, at(now), at(now + 100)).is_good);
        assert!(!clock(took, at(now), at(now + 900)).is_good);
        assert!(!clock(took, at(now), at(now - 900)).is_good);
        assert!(!clock(took, at(1000), at(1100)).is_good);
    }
}
