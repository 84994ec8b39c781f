//! `milletctl meta backup`: everything that the members hold, into a file that is whole or is not there.
//! With `--keep` the file goes into a `folder`, and `retention` chooses the older ones to delete.

mod folder;
mod retention;

use std::{
    fmt::Write as _,
    fs::File,
    io::{self, Read as _},
    num::NonZeroUsize,
    path::Path,
    time::Duration,
};

use futures::{Stream, StreamExt as _};
use millet_proto::{backup::Reader, wire};
use serde_json::json;
use tonic::{Status, Streaming};

use crate::{
    archive::Cipher,
    exit::{Exit, Trouble, one_line},
    input,
    new_file::NewFile,
    output::{Answer, tell},
    progress::{Progress, copied, watching},
    session::Session,
    store,
    text::{clean, size},
};
use folder::Folder;
use retention::ENCRYPTED;

/// The longest wait for the next piece.
const STALL_LIMIT: Duration = Duration::from_secs(600);
/// How much is checked between two lines of progress.
const CHECK_STEP_BYTES: u64 = 16 * 1024 * 1024;

/// Writes a backup to the file `path`, or with `keep` into the folder `path`.
pub(crate) async fn backup(
    session: &Session,
    path: &Path,
    keep: Option<NonZeroUsize>,
    recipients: &[String],
) -> Result<Answer, Trouble> {
    let cipher = Cipher::new(recipients)?;
    if let Some(keep) = keep {
        return rotate(session, path, keep, (&cipher, if recipients.is_empty() { "" } else { ENCRYPTED }))
            .await;
    }
    let disk = |e| NewFile::trouble(path, &e);
    let (part, checked) = take(session, path, &cipher, disk).await?;
    part.place(path).map_err(disk)?;
    Ok(answer(session, path, &checked, None).await)
}

/// Adds a backup to a folder. Older ones are deleted only when it is checked and its name is durable.
async fn rotate(
    session: &Session,
    path: &Path,
    keep: NonZeroUsize,
    (cipher, suffix): (&Cipher, &str),
) -> Result<Answer, Trouble> {
    let disk = |e| folder::trouble(path, &e);
    let folder = Folder::open(path)?;
    let (part, checked) = take(session, &folder.draft(), cipher, disk).await?;
    let files = folder.files().map_err(disk)?;
    let plan = retention::plan(&files, &checked.header.cluster, checked.header.taken_ms, keep);
    let file = path.join(plan.name + suffix);
    part.place(&file).map_err(disk)?;
    folder.delete(&plan.expired).map_err(|e| {
        Trouble::new(
            Exit::Unknown,
            format!("the new backup is whole, but {e}"),
            "delete the old file by hand",
        )
        .at(file.display().to_string())
    })?;
    let answer = answer(session, &file, &checked, Some(&plan.expired)).await;
    Ok(match plan.foreign_count {
        0 => answer,
        count => answer.note(format!(
            "backups of other clusters, or from before a restore, stay until you delete them: this folder has {count}"
        )),
    })
}

/// What a whole file holds.
struct Checked {
    header: wire::BackupHeader,
    bytes: u64,
    summary: String,
}

/// Writes a backup beside `file`, syncs it and checks it.
async fn take(
    session: &Session,
    file: &Path,
    cipher: &Cipher,
    disk: impl Fn(io::Error) -> Trouble + Copy,
) -> Result<(NewFile, Checked), Trouble> {
    let (part, out) = NewFile::create(file).map_err(disk)?;
    let mut out = cipher.writer(out).map_err(disk)?;
    let (addr, pieces) = start(session).await?;
    let mut progress = Progress::begin_quietly();
    fetch(addr, pieces, &mut out, &mut progress).await?.map_err(disk)?;
    out.finish().and_then(|out| out.sync_all()).map_err(disk)?;
    let checked = check(&part.0, cipher, &mut progress)
        .map_err(|e| Trouble::new(Exit::Failed, format!("what was written: {e}"), "take the backup again"))?;
    Ok((part, checked))
}

async fn answer(session: &Session, file: &Path, checked: &Checked, deleted: Option<&[String]>) -> Answer {
    let (file, Checked { bytes, summary, .. }) = (file.display().to_string(), checked);
    let outside = store::outside_backups(session).await;
    let mut value = json!({ "file": file, "bytes": bytes, "summary": summary, "without": outside });
    let mut text = format!("{}\n", clean(&format!("{file}: {summary}")));
    if let Some(deleted) = deleted {
        value["deleted"] = json!(deleted);
        text.extend(deleted.iter().map(|name| format!("deleted {name}\n")));
    }
    let note = match Vec::from_iter(outside).join(", ").as_str() {
        "" => "it holds the built-in store only: no state in PostgreSQL or in a store of your own".into(),
        stores => format!("it does not hold the state in {stores}: back that up with its own tools"),
    };
    Answer::value(value, text, vec![file]).note(note)
}

/// Asks each address until one starts a backup. A member that is far behind, or has lost its disk, takes connections
/// and makes none.
async fn start(session: &Session) -> Result<(&str, Streaming<wire::BackupPiece>), Trouble> {
    let mut addresses = input::each(&session.admin).peekable();
    loop {
        let addr = addresses.next().unwrap_or_default();
        let ask = async {
            let request = wire::BackupRequest { cluster: String::new() };
            session.member_at(addr).await?.backup(request).await.map_err(|status| lost(&status, addr))
        };
        let look = || std::future::ready(Some(format!("waiting for {addr} to prepare the backup")));
        match watching(ask, look).await {
            Ok(pieces) => return Ok((addr, pieces.into_inner())),
            Err(e) if addresses.peek().is_none() || matches!(e.exit, Exit::Usage | Exit::NotAllowed) => {
                return Err(e);
            }
            Err(e) => tell(&one_line(&format!("{addr}: {}; asking the next member", e.what))),
        }
    }
}

fn lost(status: &Status, addr: &str) -> Trouble {
    let mut trouble = Trouble::of_read(status, addr);
    if status.code() == tonic::Code::Unimplemented {
        trouble.next = "name the admin listener of a metadata member, not of a worker".into();
    }
    trouble
}

/// Takes the pieces as they come, for as long as they come.
async fn fetch(
    addr: &str,
    mut pieces: impl Stream<Item = Result<wire::BackupPiece, Status>> + Unpin,
    out: &mut impl io::Write,
    progress: &mut Progress,
) -> Result<io::Result<()>, Trouble> {
    let (mut bytes, mut estimate) = (0_u64, 0_u64);
    loop {
        let Ok(next) = tokio::time::timeout(STALL_LIMIT, pieces.next()).await else {
            let what = format!("the member has sent nothing for {} s", STALL_LIMIT.as_secs());
            return Err(Trouble::new(Exit::Failed, what, "read its log, or ask another member").at(addr));
        };
        let Some(piece) = next else { return Ok(Ok(())) };
        let piece = piece.map_err(|status| lost(&status, addr))?;
        if let Err(e) = out.write_all(&piece.data) {
            return Ok(Err(e));
        }
        bytes += piece.data.len() as u64;
        estimate = estimate.max(piece.total_bytes);
        progress.show(&format!("received {}", copied(bytes, estimate)));
    }
}

/// Reads the file back: what the disk has is what counts.
fn check(file: &Path, cipher: &Cipher, progress: &mut Progress) -> io::Result<Checked> {
    let total = size(file.metadata()?.len());
    let mut backup = Reader::new(cipher.reader(File::open(file)?)?)?;
    let mut text = format!("cluster {}", backup.header().cluster);
    while let Some(section) = backup.next_section()? {
        let mut bytes = 0;
        while let step @ 1.. = io::copy(&mut (&mut backup).take(CHECK_STEP_BYTES), &mut io::sink())? {
            bytes += step;
            progress.show(&format!("checked {} of {total}", size(backup.offset())));
        }
        // Writing to a String does not fail.
        let _ = write!(text, ", {} up to entry {} in {bytes} bytes", section.name, section.index);
    }
    let _ = write!(text, "; {} bytes, checked", backup.offset());
    Ok(Checked { header: backup.header().clone(), bytes: backup.offset(), summary: text })
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_backup_goes_on_until_its_pieces_stop() {
        let slow = stream::iter(0..5_u8).then(|byte| async move {
            // tidy: sleep: the clock is paused
            tokio::time::sleep(STALL_LIMIT / 2).await;
            Ok::<_, Status>(wire::BackupPiece { data: vec![byte].into(), total_bytes: 0 })
        });
        let (pieces, mut out) = (Box::pin(slow.chain(stream::pending())), tempfile::tempfile().unwrap());
        let trouble = fetch("a:1", pieces, &mut out, &mut Progress::begin_quietly()).await.unwrap_err();
        assert!(trouble.what.contains("has sent nothing"), "{}", trouble.what);
        assert_eq!(out.metadata().unwrap().len(), 5);
    }
}
