//! The data of 6bfb1ff8: the whole kit in every form, and stored work in mid-retry.

use millet_testkit::until_async;

use crate::{
    jobs::{KINDS, LIMIT, Seat},
    opens_whole, unpack,
};

fn kit_opens_whole(forms: &[&str]) {
    opens_whole("6bfb1ff8", "kit", env!("CARGO_BIN_EXE_kit-6bfb1ff8"), forms);
}

#[test]
fn the_kit_opens_from_its_data_directory_and_from_its_log() {
    kit_opens_whole(&["sled", "rebuilt"]);
}

#[test]
fn the_kit_opens_from_its_backup_and_its_export() {
    kit_opens_whole(&["backup", "export"]);
}

#[test]
fn the_kit_opens_from_its_postgres_dump() {
    kit_opens_whole(&["postgres"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn t14_an_upgrade_with_work_in_mid_retry_doubles_nothing() {
    let Some(dir) = unpack("6bfb1ff8", "retries", "retries.rs") else { return };
    let (seat, jobs) = (Seat::new(&dir.path().join("retries"), "data"), KINDS.map(String::from));
    let has_tried = |job: &str, label| seat.effects(job, "work").iter().any(|(build, _)| build == label);
    assert!(KINDS.iter().all(|job| has_tried(job, "old")));

    // Today's build fails and is killed too, so the work must keep its ids when that build stores it again.
    let node = seat.start();
    for job in KINDS.into_iter().filter(|job| *job != "parked") {
        until_async(&format!("{job} is tried again"), async || has_tried(job, "new"), LIMIT).await;
    }
    drop(node);
    let _node = seat.start();
    seat.finish(&jobs).await;
    assert!(has_tried("parked", "new"));
}
