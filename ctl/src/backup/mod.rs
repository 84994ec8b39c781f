//! `milletctl meta backup`: everything that the members hold, into a file that is whole or is not there.
//! With `--keep` the file goes into a `folder`, and `retention` chooses the older ones to delete.

mod folder;
mod retention;

use std::{
    fmt::Write as _,
    fs::File,
    io::{self, IsTerminal as _, Write as _},
    num::NonZeroUsize,
    path::Path,
};

use millet_proto::{backup::Reader, wire};
use serde_json::json;
use tonic::{Status, Streaming};

use crate::{
    exit::{Exit, Trouble, one_line},
    input,
    new_file::NewFile,
    output::{Answer, tell},
    session::Session,
    store,
    text::clean,
};
use folder::Folder;

/// Writes a backup to the file `path`, or with `keep` into the folder `path`.
pub(crate) async fn backup(
    session: &Session,
    path: &Path,
    keep: Option<NonZeroUsize>,
) -> Result<Answer, Trouble> {
    if let Some(keep) = keep {
        return rotate(session, path, keep).await;
    }
    let disk = |e| NewFile::trouble(path, &e);
    let (part, checked) = take(session, path, disk).await?;
    part.place(path).map_err(disk)?;
    Ok(answer(session, path, &checked, None).await)
}

/// Adds a backup to a folder. Older ones are deleted only when it is checked and its name is durable.
async fn rotate(session: &Session, path: &Path, keep: NonZeroUsize) -> Result<Answer, Trouble> {
    let disk = |e| folder::trouble(path, &e);
    let folder = Folder::open(path)?;
    let (part, checked) = take(session, &folder.draft(), disk).await?;
    let files = folder.files().map_err(disk)?;
    let plan = retention::plan(&files, &checked.header.cluster, checked.header.taken_ms, keep);
    let file = path.join(&plan.name);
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
    disk: impl Fn(io::Error) -> Trouble + Copy,
) -> Result<(NewFile, Checked), Trouble> {
    let (part, mut out) = NewFile::create(file).map_err(disk)?;
    fetch(session, &mut out).await?.map_err(disk)?;
    out.sync_all().map_err(disk)?;
    let checked = check(&part.0)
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
        match ask.await {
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

/// Takes the pieces as they come; on a terminal, says how many bytes there are.
async fn fetch(session: &Session, out: &mut File) -> Result<io::Result<()>, Trouble> {
    let (addr, mut pieces) = start(session).await?;
    let is_terminal = io::stderr().is_terminal();
    let mut bytes = 0;
    while let Some(piece) = pieces.message().await.map_err(|status| lost(&status, addr))? {
        bytes += piece.data.len() as u64;
        if let Err(e) = out.write_all(&piece.data) {
            return Ok(Err(e));
        }
        if is_terminal {
            let _ = write!(io::stderr(), "\r{}  ", crate::text::size(bytes));
        }
    }
    if is_terminal {
        tell("");
    }
    Ok(Ok(()))
}

/// Reads the file back: what the disk has is what counts.
fn check(file: &Path) -> io::Result<Checked> {
    let mut backup = Reader::new(io::BufReader::new(File::open(file)?))?;
    let mut text = format!("cluster {}", backup.header().cluster);
    while let Some(section) = backup.next_section()? {
        let bytes = io::copy(&mut backup, &mut io::sink())?;
        // Writing to a String does not fail.
        let _ = write!(text, ", {} up to entry {} in {bytes} bytes", section.name, section.index);
    }
    let _ = write!(text, "; {} bytes, checked", backup.offset());
    Ok(Checked { header: backup.header().clone(), bytes: backup.offset(), summary: text })
}
