//! `milletctl meta backup`: everything that the cluster holds, into a file that is whole or is not there.

use std::{
    collections::hash_map::RandomState,
    fmt::Write as _,
    fs::{self, File},
    hash::BuildHasher as _,
    io::{self, IsTerminal as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use millet_proto::{
    backup::Reader,
    wire::{self, members_client::MembersClient},
};
use serde_json::json;
use tonic::Status;

use crate::{
    exit::{Exit, Trouble},
    output::{Answer, tell},
    session::{Link, Session},
    text::clean,
};

/// Writes the file, and checks it.
pub(crate) async fn backup(session: &Session, file: &Path) -> Result<Answer, Trouble> {
    let disk = |e: io::Error| {
        let next = "name a file that does not exist, in a folder with room";
        Trouble::new(Exit::Failed, e.to_string(), next).at(file.display().to_string())
    };
    // Before anything is fetched; what counts is that `Part::place` fails.
    if file.symlink_metadata().is_ok() {
        return Err(disk(io::Error::from(io::ErrorKind::AlreadyExists)));
    }
    let (part, mut out) = Part::create(file).map_err(disk)?;
    let mut members = session.members().await?;
    let bytes = fetch(session, &mut members, &mut out).await?.map_err(disk)?;
    out.sync_all().map_err(disk)?;
    let summary = check(&part.0)
        .map_err(|e| Trouble::new(Exit::Failed, format!("what was written: {e}"), "take the backup again"))?;
    part.place(file).map_err(disk)?;
    let folder = file.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder).and_then(|folder| folder.sync_all()).map_err(disk)?;
    let value = json!({ "file": file.display().to_string(), "bytes": bytes, "summary": summary });
    let text = format!("{}\n", clean(&format!("{}: {summary}", file.display())));
    Ok(Answer::value(value, text, vec![file.display().to_string()]))
}

/// A backup that is not complete yet, under a name that nobody else has; gone when dropped.
struct Part(PathBuf);

impl Part {
    /// Beside the file, for its owner only: a backup has every grain's state.
    fn create(file: &Path) -> io::Result<(Self, File)> {
        // std seeds its hashers from the system's entropy, and makes each differ.
        let fresh = RandomState::new().hash_one(std::process::id());
        let mut path = file.as_os_str().to_owned();
        path.push(format!(".{fresh:016x}.part"));
        let path = PathBuf::from(path);
        let out = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        Ok((Self(path), out))
    }

    /// Gives it its name. Unlike a rename, a link fails if something has come there meanwhile.
    fn place(self, file: &Path) -> io::Result<()> {
        fs::hard_link(&self.0, file)
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Takes the pieces as they come; on a terminal, says how many bytes there are.
async fn fetch(
    session: &Session,
    members: &mut MembersClient<Link>,
    out: &mut File,
) -> Result<io::Result<u64>, Trouble> {
    let lost = |status: Status| Trouble::of_read(&status, &session.admin);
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

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn a_backup_is_for_its_owner_and_takes_nobodys_place() {
        let dir = tempfile::tempdir().expect("a folder");
        let file = dir.path().join("b");
        let (part, mut out) = Part::create(&file).expect("a part");
        out.write_all(b"all").expect("room");
        part.place(&file).expect("nothing is there");
        let mode = fs::metadata(&file).expect("the file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        let (part, _out) = Part::create(&file).expect("another part");
        assert!(part.place(&file).is_err_and(|e| e.kind() == io::ErrorKind::AlreadyExists));
        let link = dir.path().join("link");
        symlink(dir.path().join("elsewhere"), &link).expect("a link to nothing");
        let (part, _out) = Part::create(&link).expect("a third part");
        assert!(part.place(&link).is_err(), "a link is not followed");
        assert_eq!(fs::read(&file).expect("the file"), b"all");
        assert_eq!(fs::read_dir(dir.path()).expect("the folder").count(), 2, "parts are gone");
    }
}
