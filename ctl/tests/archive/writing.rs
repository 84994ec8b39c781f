//! The archiver without its storage, beside another one, and over time. Encrypted backups.

use std::{fs, path::PathBuf};

use millet_testkit::until_async;

use super::game::{Game, LIMIT, mark};

/// Enough for several cuts of the log.
const SAVES: u64 = 600;

async fn fill_log(game: &Game) {
    for number in 0..SAVES {
        game.write(1, &number.to_string()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a1_members_hold_the_log_while_the_storage_is_away_and_what_is_lost_shows_as_a_gap() {
    let mut game = Game::new().await;
    let mut archiver = game.archiver("");
    game.archived().await;
    fs::rename(game.path("archive"), game.path("away")).unwrap();
    game.write(2, "never archived in time").await;
    fill_log(&game).await;
    assert!(!game.path("archive").exists());
    fs::rename(game.path("away"), game.path("archive")).unwrap();
    let last_good_ms = game.archived().await;
    assert_eq!(game.spans().await.len(), 1);

    // A member forgets its holds when it starts.
    archiver.kill().await.unwrap();
    game.stop().await;
    game.start("data").await;
    game.write(3, "in the gap").await;
    let lost_ms = mark().await;
    fill_log(&game).await;
    let _archiver = game.archiver("");
    game.archived().await;
    game.run("archive status archive", 0, "gap").await;
    game.run(&format!("archive check archive --identity key --at {lost_ms}"), 1, "The last good moment is")
        .await;
    assert!(game.values("").await > game.values(&format!("--at {last_good_ms}")).await);
    game.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a3_a_base_is_never_ahead_of_the_stored_log() {
    let mut game = Game::new().await;
    let _archiver = game.archiver("");
    until_async("there is a base", async || !game.spans().await.is_empty(), LIMIT).await;
    let time_in = |object: &PathBuf, field: usize| {
        object.file_name()?.to_str()?.split('-').nth(field)?.parse::<u64>().ok()
    };
    let base_ms = time_in(&game.objects("bases")[0], 0).unwrap();
    let log_ms = game.objects("log").iter().filter_map(|piece| time_in(piece, 4)).max().unwrap();
    assert!(log_ms >= base_ms, "the log ends {} ms before the base", base_ms - log_ms);
    game.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_is_emptied_gets_a_new_base() {
    let mut game = Game::new().await;
    let _archiver = game.archiver("");
    game.archived().await;
    fs::rename(game.path("archive"), game.path("old")).unwrap();
    fs::create_dir_all(game.path("archive")).unwrap();
    game.archived().await;
    game.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a5_two_archivers_remove_old_objects_and_keep_the_newest_moment() {
    let mut game = Game::new().await;
    let mut archivers = [(); 2].map(|()| game.archiver("--base-every 1s --keep 1s"));
    let first_ms = game.archived().await;
    let first = ["bases", "parts", "log"].map(|folder| game.objects(folder).remove(0));
    let note = first[0].with_file_name("notes.txt");
    fs::write(&note, "not the archiver's").unwrap();
    let is_gone = async || {
        game.write(1, &mark().await.to_string()).await;
        let has_moved_on =
            game.spans().await.first().is_some_and(|span| span["from_ms"].as_u64() > Some(first_ms));
        has_moved_on && !first.iter().any(|object| object.exists())
    };
    until_async("the first objects have expired", is_gone, LIMIT).await;
    game.archived().await;
    for archiver in &mut archivers {
        assert!(archiver.try_wait().unwrap().is_none());
        archiver.kill().await.unwrap();
    }
    assert!(note.exists() && game.values("").await > 0);
    game.run(&format!("archive check archive --identity key --at {first_ms}"), 1, "before the first good")
        .await;
    game.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a5_an_encrypted_backup_opens_only_with_its_key() {
    let mut game = Game::new().await;
    game.write(1, "a secret note").await;
    game.run(&format!("meta backup b.age --recipient {}", game.recipient), 0, "checked").await;
    game.run("meta backup never --recipient age1typo", 2, "no public key").await;
    game.run("archive keygen --to other", 0, "").await;
    game.run("archive keygen --to other", 1, "other").await;
    game.run("archive decrypt b.age --identity other --to b", 5, "another key").await;
    game.run("archive decrypt b.age --identity key --to b", 0, "bytes").await;
    let stored = fs::read(game.path("b.age")).unwrap();
    assert!(stored.starts_with(b"age-encryption.org/v1\n"));
    millet_raft_meta::backup::verify(&millet::world::RealDisk, &game.path("b")).unwrap();

    fs::write(game.path("cut"), &stored[..stored.len() - 1]).unwrap();
    game.run("archive decrypt cut --identity key --to half", 1, "name a whole backup").await;
    assert!(!game.path("half").exists() && !game.path("never").exists());
    game.stop().await;
}
