//! `milletctl meta backup`: everything that the members hold, into a file that is whole or is not there.

use std::{
    fmt::Write as _,
    fs::File,
    io::{self, IsTerminal as _, Write as _},
    path::Path,
};

use millet_proto::{
    backup::Reader,
    wire::{self, members_client::MembersClient},
};
use serde_json::json;
use tonic::Status;

use crate::{
    exit::{Exit, Trouble},
    new_file::NewFile,
    output::{Answer, tell},
    session::{Link, Session},
    store,
    text::clean,
};

/// Writes the file, and checks it.
pub(crate) async fn backup(session: &Session, file: &Path) -> Result<Answer, Trouble> {
    let disk = |e| NewFile::trouble(file, &e);
    let (part, mut out) = NewFile::create(file).map_err(disk)?;
    let mut members = session.members().await?;
    let bytes = fetch(session, &mut members, &mut out).await?.map_err(disk)?;
    out.sync_all().map_err(disk)?;
    let summary = check(&part.0)
        .map_err(|e| Trouble::new(Exit::Failed, format!("what was written: {e}"), "take the backup again"))?;
    part.place(file).map_err(disk)?;
    let outside = store::outside_backups(session).await;
    let value =
        json!({ "file": file.display().to_string(), "bytes": bytes, "summary": summary, "without": outside });
    let text = format!("{}\n", clean(&format!("{}: {summary}", file.display())));
    let note = match Vec::from_iter(outside).join(", ").as_str() {
        "" => "it holds the built-in store only: no state in PostgreSQL or in a store of your own".into(),
        stores => format!("it does not hold the state in {stores}: back that up with its own tools"),
    };
    Ok(Answer::value(value, text, vec![file.display().to_string()]).note(note))
}

/// Takes the pieces as they come; on a terminal, says how many bytes there are.
async fn fetch(
    session: &Session,
    members: &mut MembersClient<Link>,
    out: &mut File,
) -> Result<io::Result<u64>, Trouble> {
    let lost = |status: Status| match (status.code(), Trouble::of_read(&status, &session.admin)) {
        (tonic::Code::Unimplemented, trouble) => Trouble {
            next: "name the admin listener of a metadata member, not of a worker".into(),
            ..trouble
        },
        (_, trouble) => trouble,
    };
    let ask = wire::BackupRequest { cluster: String::new() };
    let mut pieces = members.backup(ask).await.map_err(lost)?.into_inner();
    let is_terminal = io::stderr().is_terminal();
    let mut bytes = 0;
    while let Some(piece) = pieces.message().await.map_err(lost)? {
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
    Ok(Ok(bytes))
}

/// Reads the file back: what the disk has is what counts.
fn check(file: &Path) -> io::Result<String> {
    let mut backup = Reader::new(io::BufReader::new(File::open(file)?))?;
    let mut text = format!("cluster {}", backup.header().cluster);
    while let Some(section) = backup.next_section()? {
        let bytes = io::copy(&mut backup, &mut io::sink())?;
        // Writing to a String does not fail.
        let _ = write!(text, ", {} up to entry {} in {bytes} bytes", section.name, section.index);
    }
    let _ = write!(text, "; {} bytes, checked", backup.offset());
    Ok(text)
}
