//! Labels the engine's folder with its cluster. Runbooks move that folder, and the rows of another cluster would pass for
//! this member's own. The label is the name of an empty file, so no crash or flipped bit in a file can change it.

use std::{io, path::Path};

use millet_core::world::Disk;
use xxhash_rust::xxh3::xxh3_64;

const PREFIX: &str = "cluster-";

/// Refuses the folder of another cluster. Returns whether it has a label: older builds write none.
pub(crate) fn check(disk: &dyn Disk, dir: &Path, cluster: &str) -> io::Result<bool> {
    let mut labels = match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    labels.retain(|name| name.starts_with(PREFIX));
    if labels.iter().any(|found| *found != label(cluster)) {
        return Err(io::Error::other(format!(
            "{} is from another cluster than {cluster}; move it away, and put this member's own folder back if you have \
             it (docs/operate/engines.md)",
            dir.display()
        )));
    }
    Ok(!labels.is_empty())
}

/// Labels a folder that has no label.
pub(super) fn write(disk: &dyn Disk, dir: &Path, cluster: &str) -> io::Result<()> {
    disk.create_dir(dir)?;
    disk.create(&dir.join(label(cluster)), 0)?;
    disk.sync_dir(dir)
}

/// A hash, because a cluster's name need not be a valid file name.
fn label(cluster: &str) -> String {
    format!("{PREFIX}{:016x}", xxh3_64(cluster.as_bytes()))
}
