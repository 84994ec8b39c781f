//! Decides the name of a folder's next backup, and which backups it makes expire. `folder` does the I/O.
//!
//! A name is `CLUSTER.NUMBER.TIME.backup`. The number orders a cluster's backups, so a wrong clock cannot make a
//! newer one expire first. The time is for people.

use std::num::NonZeroUsize;

use crate::text;

/// What follows the name of an encrypted backup.
pub const ENCRYPTED: &str = ".age";

/// What to do with a folder, once a new backup has passed its check.
#[derive(Debug)]
pub struct Plan {
    /// The new backup's name.
    pub name: String,
    /// Backups to delete after that, oldest first.
    pub expired: Vec<String>,
    /// How many backups belong to other clusters. They stay: an empty cluster in the place of a lost one must not
    /// push them out.
    pub foreign_count: usize,
}

/// Plans for a folder with these files. `keep` includes the new backup.
pub fn plan(files: &[String], cluster: &str, taken_ms: u64, keep: NonZeroUsize) -> Plan {
    // The id ends in 128 random bits, so it stays unique.
    let cluster = cluster.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
    let (mut own, foreign): (Vec<_>, Vec<_>) =
        files.iter().filter_map(|file| Backup::parse(file)).partition(|backup| backup.cluster == cluster);
    own.sort_by_key(|backup| (backup.number, backup.file));
    let number = own.last().map_or(1, |newest| newest.number.saturating_add(1));
    own.truncate(own.len().saturating_sub(keep.get() - 1));
    let time = text::time(taken_ms.max(1)).replace(['-', ':'], "");
    Plan {
        name: format!("{cluster}.{number:06}.{time:.15}Z.backup"),
        expired: own.iter().map(|backup| backup.file.to_owned()).collect(),
        foreign_count: foreign.len(),
    }
}

/// A file whose name [`plan`] has made.
struct Backup<'a> {
    file: &'a str,
    cluster: &'a str,
    number: u64,
}

impl<'a> Backup<'a> {
    fn parse(file: &'a str) -> Option<Self> {
        let plain = file.strip_suffix(ENCRYPTED).unwrap_or(file);
        let [cluster, digits, time, "backup"] = plain.split('.').collect::<Vec<_>>()[..] else { return None };
        let number: u64 = digits.parse().ok()?;
        let is_time = time.replace(|c: char| c.is_ascii_digit(), "0") == "00000000T000000Z";
        (is_time && digits == format!("{number:06}")).then_some(Self { file, cluster, number })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn keep(count: usize) -> NonZeroUsize {
        NonZeroUsize::new(count).unwrap()
    }

    #[test]
    fn the_last_backups_stay_whatever_the_clock_says() {
        for count in 1..5 {
            let (mut files, mut taken) = (Vec::new(), Vec::new());
            for day in [5, 6, 9000, 7, 7, 0, 8, 9, 10] {
                let next = plan(&files, "game-1f", day * DAY_MS, keep(count));
                assert!(!taken.contains(&next.name), "{next:?}");
                files.insert(0, next.name.clone());
                files.retain(|file| !next.expired.contains(file));
                taken.insert(0, next.name);
                assert_eq!(files, taken[..count.min(taken.len())]);
            }
        }
    }

    #[test]
    fn a_lower_count_expires_several_in_the_order_of_their_numbers() {
        let name = |number: u32| format!("a.{number:06}.19700102T000000Z.backup");
        let next = plan(&[1_000_000, 3, 999_999].map(name), "a", DAY_MS, keep(2));
        assert_eq!(next.name, name(1_000_001));
        assert_eq!(next.expired, [3, 999_999].map(name));
    }

    #[test]
    fn other_clusters_and_other_names_never_expire() {
        let files = [
            "game-2e.000001.20260101T030000Z.backup",
            "game-1f0.000001.20260101T030000Z.backup",
            "game-1f.000001.20260101T030000Z.backup.kept",
            "game-1f.000001.20260101T030000Z.gz",
            "game-1f.000001.monday.backup",
            "game-1f.1.20260101T030000Z.backup",
            "game-1f.backup",
        ];
        let next = plan(&files.map(String::from), "game-1f", DAY_MS, keep(1));
        assert_eq!((next.expired.len(), next.foreign_count), (0, 2), "{next:?}");
    }

    #[test]
    fn a_cluster_with_dots_or_slashes_finds_its_backups_again() {
        let files = [plan(&[], "eu.game/1", DAY_MS, keep(1)).name];
        assert_eq!(files, ["eu_game_1.000001.19700102T000000Z.backup"]);
        assert_eq!(plan(&files, "eu.game/1", DAY_MS, keep(1)).expired, files);
    }
}
