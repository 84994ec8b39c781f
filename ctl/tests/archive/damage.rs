//! What a restore says to a damaged archive, and to wrong arguments.

use std::fs;

use super::game::{Game, mark};

#[tokio::test(flavor = "multi_thread")]
async fn a3_bad_input_is_refused_with_the_last_good_moment_and_nothing_is_written() {
    let mut game = Game::new().await;
    let mut archiver = game.archiver("");
    game.archived().await;
    let mut times = Vec::new();
    for key in 1..=3 {
        game.write(key, "a secret note").await;
        times.push(game.archived().await);
    }
    archiver.kill().await.unwrap();
    game.stop().await;
    let is_plain = |object| fs::read(object).unwrap().windows(6).any(|bytes| bytes == b"secret");
    assert!(!game.objects("").iter().any(is_plain));

    let refused = async |options: &str, exit: i32, says: &str| {
        let restore = format!("archive restore archive --data-dir new --addr {} {options}", game.peer);
        let said = game.run(&restore, exit, says).await;
        assert_eq!(fs::read_dir(game.path("new")).into_iter().flatten().count(), 0, "{options}");
        said
    };
    game.run("archive keygen --to other", 0, "").await;
    refused("", 5, "--identity FILE. With its key, 20").await;
    refused("--identity other", 5, "another key").await;
    refused("--identity archive", 2, "archive").await;
    refused("--identity key --from another", 1, "not the archive of the cluster").await;
    refused("--identity key --at 1000000000000", 1, "before the first good moment").await;
    refused(&format!("--identity key --at {}", mark().await + 3_600_000), 1, "The last good moment is").await;

    let (all, pieces) = (game.values("").await, game.objects("log"));
    let until_ms = |piece: &&std::path::PathBuf| {
        piece.to_str().unwrap().rsplit('-').nth(1).unwrap().parse::<u64>().unwrap()
    };
    // This one has the second note, or follows it. The third comes later.
    let piece = pieces.iter().find(|piece| until_ms(piece) >= times[1]).unwrap();
    let stored = fs::read(piece).unwrap();
    let altered =
        Vec::from_iter(stored.iter().enumerate().map(|(at, byte)| byte ^ u8::from(at == stored.len() / 2)));
    for (bytes, says) in
        [(Some(&altered[..]), "cut or altered"), (Some(&stored[..9]), "cut or altered"), (None, "lacks")]
    {
        bytes.map_or_else(|| fs::remove_file(piece), |bytes| fs::write(piece, bytes)).unwrap();
        let said = refused("--identity key", 1, says).await;
        let (_, named) = said.split_once("The last good moment is ").unwrap();
        assert!(game.values(&format!("--at {}", named.split(';').next().unwrap())).await <= all);
    }
    fs::write(piece, stored).unwrap();

    let part = game.objects("parts").remove(0);
    fs::rename(&part, game.path("part")).unwrap();
    refused("--identity key", 1, "is missing; so it has no whole base").await;
    fs::rename(game.path("part"), part).unwrap();
    game.run(
        &format!("archive restore archive --identity key --data-dir data --addr {}", game.peer),
        1,
        "not empty",
    )
    .await;
    game.run("archive status nowhere", 2, "no such folder").await;
    game.run("archive run archive", 2, "--recipient").await;
    game.run("archive fetch archive --identity key --to b", 0, "the state of").await;
    game.run("archive fetch archive --identity key --to b", 1, "exists").await;
}
